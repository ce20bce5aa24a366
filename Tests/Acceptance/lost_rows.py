"""Deletes a key from a stopped node through its engine's own library, so that no checksum shows the loss."""

import ctypes
import ctypes.util
import sqlite3
from ctypes import POINTER, byref, c_char_p, c_size_t, c_uint, c_void_p
from pathlib import Path

from harness import require


def delete_in_sqlite(path, row):
    database = sqlite3.connect(path / "engine.db")
    for (table,) in database.execute("SELECT name FROM sqlite_master WHERE name GLOB 'f[0-9]*'").fetchall():
        database.execute(f"DELETE FROM {table} WHERE k = ?", [row])
    database.commit()
    database.close()


def delete_in_lmdb(path, row):
    class Value(ctypes.Structure):
        _fields_ = [("size", c_size_t), ("data", c_char_p)]

    lmdb = ctypes.CDLL(ctypes.util.find_library("lmdb"))
    environment, transaction, table = c_void_p(), c_void_p(), c_uint()
    lmdb.mdb_env_create(byref(environment))
    lmdb.mdb_env_set_maxdbs(environment, 512)
    require(lmdb.mdb_env_open(environment, bytes(path), 0, 0o600) == 0, "LMDB refuses the directory")
    lmdb.mdb_txn_begin(environment, None, 0, byref(transaction))
    for family in range(512):
        if lmdb.mdb_dbi_open(transaction, b"f%d" % family, 0, byref(table)) == 0:
            lmdb.mdb_del(transaction, table, byref(Value(len(row), row)), None)
    lmdb.mdb_txn_commit(transaction)
    lmdb.mdb_env_close(environment)


def delete_in_rocksdb(path, row):
    rocks = ctypes.CDLL(ctypes.util.find_library("rocksdb"))
    for function in (rocks.rocksdb_options_create, rocks.rocksdb_writeoptions_create):
        function.restype = c_void_p
    rocks.rocksdb_open_column_families.restype = c_void_p
    rocks.rocksdb_list_column_families.restype = POINTER(c_char_p)
    options, count, error = c_void_p(rocks.rocksdb_options_create()), c_size_t(), c_char_p()
    names = rocks.rocksdb_list_column_families(options, bytes(path), byref(count), byref(error))
    pointers = c_void_p * count.value
    handles = pointers()
    database = c_void_p(rocks.rocksdb_open_column_families(
        options, bytes(path), count.value, names, pointers(*[options] * count.value), handles, byref(error)))
    require(error.value is None, f"RocksDB refuses the directory: {error.value}")
    writing = c_void_p(rocks.rocksdb_writeoptions_create())
    for handle in map(c_void_p, handles):
        rocks.rocksdb_delete_cf(database, writing, handle, row, c_size_t(len(row)), byref(error))
        rocks.rocksdb_column_family_handle_destroy(handle)
    rocks.rocksdb_close(database)


def delete_key(node, key):
    delete = {"sqlite": delete_in_sqlite, "lmdb": delete_in_lmdb, "rocksdb": delete_in_rocksdb}[node.engine]
    delete(Path(node.directory, "engine"), b"\x10" + key.encode())
