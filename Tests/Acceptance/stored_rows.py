"""Edits the rows of a stopped SQLite node, to produce the state that another release would have left."""

import json
import sqlite3
import struct
from pathlib import Path


def crc32c(data, crc=0):
    crc ^= 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def directory_format(node):
    return json.loads(Path(node.directory, "FLOTILLA").read_text())["format"]


class StoredRows:
    def __init__(self, node):
        self.node = node
        self.database = sqlite3.connect(Path(node.directory, "engine", "engine.db"))
        self.log, self.meta = struct.unpack(">QQ", self.get(1, b"group/" + struct.pack(">Q", node.gid)))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.database.commit()
        self.database.close()

    def get(self, family, key):
        return self.database.execute(f"SELECT v FROM f{family} WHERE k = ?", [key]).fetchone()[0]

    def put(self, family, key, value):
        self.database.execute(f"REPLACE INTO f{family} VALUES (?, ?, ?)", [key, value, crc32c(key + value, len(key))])

    def last_index(self):
        return int.from_bytes(self.database.execute(f"SELECT max(k) FROM f{self.log}").fetchone()[0], "big")

    def entries(self):
        """Yields (is_command, stamp, payload) for each log entry. Terms must be below 128."""
        for (row,) in self.database.execute(f"SELECT v FROM f{self.log} ORDER BY k"):
            end = next(offset for offset in range(6, len(row)) if row[offset] < 0x80) + 1
            yield row[5] == 0, sum((byte & 0x7F) << 7 * place for place, byte in enumerate(row[6:end])), row[end:]

    def put_entry(self, index, payload):
        """Writes a command with the term of the entry before it, which must be below 128."""
        entry = self.get(self.log, struct.pack(">Q", index - 1))[4:5] + b"\0\0" + payload
        checksum = crc32c(struct.pack("<QQ", self.node.gid, index) + entry)
        self.put(self.log, struct.pack(">Q", index), struct.pack("<I", checksum) + entry)

    def revert_map(self, number):
        history = int.from_bytes(self.get(self.meta, b"\x20configs"), "big")
        self.put(self.meta, b"\x40current", self.get(history, struct.pack(">Q", number)))

    def revert_to_version_2(self):
        self.database.execute(f"DELETE FROM f{self.meta} WHERE k = ?", [b"\x40version"])
        identity = Path(self.node.directory, "FLOTILLA")
        identity.write_text(json.dumps({**json.loads(identity.read_text()), "format": 4}))
