"""Prints a log with every command kind of a cluster version: generate.py controller|group VERSION

The encoders follow the format reference and share no code with the product.
"""

import random
import struct
import sys

START = 1_000_000
STEP = 100
MEMBER = struct.pack("<QQ", 1, 1)


def activate(version):
    return struct.pack("<I", version) + b"\x01" + MEMBER


def encode(*fields):
    """Integers become varints and strings blobs; bytes are copied."""
    out = bytearray()
    for field in fields:
        if isinstance(field, str):
            out += encode(len(field)) + field.encode()
        elif isinstance(field, bytes):
            out += field
        else:
            while field >= 0x80:
                out.append(field & 0x7F | 0x80)
                field >>= 7
            out.append(field)
    return bytes(out)


PASSWORD = encode(1, struct.pack("<I", 210_000), "salt", "hash")
SESSION_MASK = bytes(range(16))


def controller_log(version):
    def finish_migrations(*epochs, outcome=1):
        return [("", 5, shard, epoch, event) for epoch in epochs for shard in range(6) for event in (outcome, 3)]

    def join(gid):
        report = [("", 11, gid, 0, 1, f"g{gid}:1", f"id{gid}")] if version >= 2 else []
        return [(f"join{gid}", 2, 1, gid, 1, f"g{gid}:1"), *report]

    hold = "h" * 16
    log = [("", 17, activate(version))] if version >= 3 else []
    log += [("", 1, 6, "cluster"), *join(1), *join(2), *join(3), *finish_migrations(2, 3)]
    log += [("leave", 3, 1, 2), ("leave", 3, 1, 2), ("unknown", 3, 1, 9), *finish_migrations(3, 4)]
    log += [("", 6, 1, 5, 2, "g1:1", "g1:2"), ("", 4, 5, 3), *finish_migrations(2, outcome=2)]
    log += [("hold", 7, hold, "backup", 500), ("", 4, 5, 3), ("", 8, hold, 900), ("", 9, hold), *finish_migrations(3)]
    log += [("", 7, hold, "backup", 250), *join(4), ("", 10), ("", 10), *finish_migrations(2, 3, 4, 5)]
    if version >= 2:
        log += [("", 14, 4, 0), ("", 16, 1, 3, 3000), *finish_migrations(2, 3, 4, 5, 6), ("", 15, 1, 4)]
        log += [("", 14, 4, 4), ("", 13, 4, 0), ("", 13, 4, 1), ("", 12, 3), ("", 3, 1, 3)]
    if version >= 3:
        shard_map = encode(1, 500, "cluster", 1, 1, 0, 1, "g1:1", 0, 6, *[1, 9, 0] * 6, 0)
        state = encode(1, len(log) + 1, len(shard_map), shard_map, 0, 0)
        log += [("", 18, len(state), state), *join(5), ("", 18, len(state), state)]
        changes = [
            (10,), (6, "shop", 2, 2, 3, "a/"), (1, "kim", PASSWORD, 1, "shop", SESSION_MASK), (4, "kim", 1, "admin"),
            (10,), (3, "kim"), (8, "shop", 2, 1, 4, "a/"), (5, "kim", 1, "admin"), (9, "shop", 1, 2), (2, "kim", 0),
            (11,), (7, "shop"), (3, "kim"),
        ]
        log += [(f"auth{number}", 19, *change) for number, change in enumerate(changes)]
    if version >= 4:
        log += [("", 20, priority) for priority in (1, 3, 3, 2)]
        # The second entry has a stale revision.
        log += [("", 21, 1, "{}", 1, 6, 1, "g6:1", 0), ("", 21, 1, "{}", 0, 1, 6), ("", 21, 2, "[]", 0, 1, 6)]
        log += [("", 22, flags) for flags in (0x1BFF, 0)]
    if version >= 5:
        # Placement by size: a join, valid and outdated moves, an abort, an operator's move, and the end of the balance.
        log += [*finish_migrations(10, 11, 12), ("", 23, 3, "{}", 1, 7, 1, "g7:1", 0, 0, 0, 0)]
        moves = [field for shard in range(4) for source in (1, 5) for field in (shard, source, 7)]
        log += [("", 23, 4, "{}", 0, 0, 8, *moves, 0, 0), ("", 23, 5, "{}", 0, 0, 0, 1, 0, 0)]
        log += [("", 4, 5, 7), ("", 16, 1, 7, 3000), ("", 15, 1, 5)]
        log += [("", 23, 6 + step, "{}", 0, 0, 0, 0, 510 + step) for step in range(20)]
    return log


def typed(text, prefix_length=0):
    name, *words = text.split()
    return encode(words[0], 33, name, len(words), *words, prefix_length, 7, 0)


def typed_steps():
    commands = f"""hset h a 1 b 2, hincrbyfloat h a 0.5, rpush l {"x" * 1100} a b, lpop l, linsert l after a c,
        sadd s a b c d, spop s 2, zadd z -1 a 2 {"y" * 500} 3 c, zpopmin z, setbit bits 9 1, xadd x * a 1, xadd x * b 2,
        xgroup|create x g 0, xadd x 9999999 c 3, xclaim x g c 0 9999999 force, xtrim x maxlen 2,
        rpush long {"e " * 40}"""
    # Script effects without commands, and with a digest that does not match.
    effects = [encode("h", 35, "\0", 0), encode("h", 35, "\0", 1, 1, typed("hset h c 3"), "stale", 1, 0, 0)]
    return [*map(typed, commands.split(",")), *effects, encode("h", 32), encode("long", 2, 0)]


def group_log(version):
    draw = random.Random(1)
    log = [(21, activate(version))] if version >= 3 else []
    origin = struct.pack("<I", 7)

    def now():
        return START + STEP * len(log)

    def key():
        return "{t}" + draw.choice("abcd")

    def value():
        return draw.choice(["1", "25", "x"])

    def token():
        return f"{len(log) // 25:016}"

    def session():
        return encode(token(), START + (len(log) // 25 + 2) * 25 * STEP, len(log), max(0, len(log) - 3))

    def condition():
        return encode(*draw.choice([(0,), (0,), (1,), (2,), (3, value()), (4, value(), 0), (5, len(log))]))

    def ttl():
        return encode(*draw.choice([(0,), (1,), (2, 450), (3, now() + 900)]))

    def write():
        prefix = (20,) if version >= 2 else ()
        for operation in [(1, value()), (2, value()), (4, 1, value(), 1, "7"), (4, 0, 1, "8"), (3,), (1, value())]:
            log.append((*prefix, 1, key(), 1, session(), *operation))
        log.extend([log[-5], (1, key(), 0, 1, value()), (1, "", 0, 3), (9,)])
        if version < 2:
            return
        steps = [
            (0,), (1, value(), condition(), ttl()), (2, condition()), (3, value()), (4, 1, value()),
            (5, struct.pack("<q", -3)), (6, ttl(), draw.choice([0, 1, 2, 4, 8])), (7, key()), (8, key()), (9, key()),
            (10, key()), (11, "0.5"), (12, "", 5), (13, 1), (14, condition(), 1), (15, "{t}a", "{t}c", 5),
        ]
        for step in steps:
            guards = (1, key(), condition()) if draw.random() < 0.2 else (0,)
            first = "{t}" if step[0] in (12, 13, 15) else key()
            last = (key(), 1, value(), 0, ttl())
            log.append((20, 17, 1, origin, session(), draw.randrange(2), *guards, 2, first, *step, *last))
        log.append((20, 10, key(), origin, 1, session(), 1, value()))

    def activation(source_time):
        return encode(0, bytes(16), 0, bytes(16), source_time, 1, 1, MEMBER)

    phases = [
        [(2, 0, 1, 1)],
        [(3, 0, 2, 8), (1, "frozen", 0, 1, "x"), (4, 0, 2)],
        [(3, 0, 3, 8), (5, 0, 3), (8, 0, 4), (7, 0, 10, activation(0))],
    ]
    if version >= 2:
        phases += [
            [(12, 0, 11, 8)],
            [(14, 0, 11), (3, 0, 12, 8), (15, 0, 13), (18, 0, "{t}a")],
            [(3, 0, 14, 8), (5, 0, 14), (16, 0, 20), (19, 0, 20, activation(START + 16_000), 5000)],
        ]
    if version >= 5:
        # The shard's clock starts with wide bounds, and restarts at the first narrow ones.
        phases[-1].insert(-1, (22, 0, START + 60_000, bytes(8), 0, *phases[-1][-1]))
    for phase in phases:
        log.extend(phase)
        write()
    if version >= 2:
        log.append((11, 0, token()))
    if version >= 3:
        def bounds(width):
            return encode(22, now(), now() + width, struct.pack("<Q", 1), len(log) * STEP)

        log.append((bounds(60_000), 17, 0, 0, 0, 1, "padded", 1, "x", 0, 2, 450))
        log.append((bounds(0), 9))
        log.append((23, 0, 21))
        log.append((30, bytes(8)))
        policy = encode(1, struct.pack("<Q", 3), 1, 1, "kim", PASSWORD, 1, "ops", SESSION_MASK, 1, "ops", 1, 1)
        log.append((40, len(policy), policy))
        write()
        log.extend((20, 17, 0, 2, 1, "watched", 1, since, 1, "watched", 1, "x", 0, 0) for since in (1, 1 << 60))
        batch = [(0, 0, 1, "b1", 1, "x" * 600, 0, 0), (0, 0, 1, "b1", 0), (0, 0, 1, "b2", 3, "y")] * 2
        for stamp in ((0,), (1, origin, session())):
            log.append((20, 24, *stamp, len(batch) - 1, *(encode(*transaction) for transaction in batch)))
        for step in typed_steps():
            log.append((20, 17, 1, origin, session(), 0, 0, 1, step))
    if version >= 4:
        # A native transaction with a large result, and its retry.
        read = (20, 17, 1, origin, session(), 0, 0, 2, "large", 1, "x" * 2000, 0, 0, "large", 0)
        log += [read, read]
        # Timed script effects in a transaction whose key has just expired: one revives it, and one deletes it.
        ran_at = now()
        log.append((20, 17, 0, 0, 0, 1, "lease", 1, "x", 0, 2, 50))
        log.extend((20, 17, 0, 0, 0, 2, "lease", 36, ran_at, "\0", 0, "lease", *step) for step in [(6, 0, 0), (2, 0)])
        # Appends to the large value: within the allowance, over its total, over its row size, and within it again.
        for allowance in [(3000, 0), (3000, 0), (9000, 1, 1024), (9000, 1, 4096)]:
            log.append((20, 31, *allowance, 17, 1, origin, session(), 0, 0, 1, "large", 3, "y"))
        # Rank counts with two levels that shrink again, and a set that is relocated.
        members = " ".join(map(str, range(40)))
        for text in ["zadd ranked " + " ".join(f"{n % 9} {n:x}" for n in range(4_500)), "zadd ranked 4 new 8 0",
                     "zremrangebyrank ranked 1000 4000", f"sadd used kept {members}", f"srem used {members}",
                     "sadd used new"]:
            log.append((20, 17, 0, 0, 0, 1, typed(text)))
        # A long key, and a sorted set that a removal rebuilds.
        for text in [f"sadd {'k' * 600} a", "zremrangebyscore ranked 0 7"]:
            log.append((20, 17, 0, 0, 0, 1, typed(text)))
        # The rows of standalone mode, and numbers that no host may change. Sessions keep the results.
        commands = """rpush @l 1 2 3, hset @h1 f 9, hset @h2 f 4, flotilla.sort_ro 2 @l @h @l by h*->f desc,
            flotilla.sort 3 @s @l @h @l get h*->f get # store @s, flotilla.scan @ @h1 2 * list, flotilla.dbsize @,
            geoadd @g 13.36 38.11 a 15.08 37.5 b 180 -85 c, georadius @g -100 70 inf m storedist @d,
            pfadd @p a b 0123456789abcdefg, pfmerge @q @p, pfcount @q, lcs @p @q idx, memory|usage @g"""
        for text in commands.replace("@", "{db0}").split(","):
            log.append((20, 17, 1, origin, session(), 0, 0, 1, typed(text, len("{db0}"))))
        # Watch history: trimmed by size and age, with a lapse, during a migration, after a forced command, discarded.
        log += [(41, 0, "used", 400, 600, 1, 0), (41, 1, "{t}", 2_400, 600, 1, 0)]
        log += [(20, 17, 0, 0, 0, 1, typed(text)) for text in ("sadd used watched", "flotilla.flush used")]
        write()
        log += [(12, 0, 30, 8), (41, 1, "{t}", 1_600, 1 << 20, 1, 0)]
        write()
        log += [(9,), (18, 0, "{t}"), (15, 0, 31), (41, 1, "", 9_000, 600, 1, 0), (20, 1, "k", 0, 1, "x"), (42,)]
    if version >= 5:
        # Interests with owners: spared rows, a refusal, a release and a displacement.
        log += [(43, 1, "{t}", 8_000, 2_000, 1, 0, 1, 7, 1, 1, 99), (43, 0, "k", 8_000, 2_000, 1, 0, 1, 0, 1, 1, 99)]
        log += [(20, 1, key, 0, 1, "x" * 100) for key in ["k"] + ["{t}busy"] * 20]
        other = (43, 1, "other", 8_000, 2_000, 1, 0, 1, 0, 1, 1, 99)
        log += [other, (43, 1, "{t}", 8_000, 2_000, 1, 0, 2), other]
        # Renewals of a watched key: longer, shorter, with padding that is then trimmed, and of an absent key.
        log.append((20, 17, 0, 0, 0, 1, "k", 1, "x", 0, 2, 450))
        log += [(20, 17, 1, origin, session(), 0, 0, 1, "k", 6, 2, 2_000, 16), (20, 17, 0, 0, 0, 1, "k", 6, 2, 1, 16)]
        log += [(bounds(60_000), 17, 0, 0, 0, 1, "k", 6, 2, 450, 16), (bounds(0), 9)]
        log.append((20, 17, 0, 0, 0, 1, "absent", 6, 2, 450, 16))
        # Puts whose session keeps their versions, in full and as a distance.
        for _ in range(3):
            log.append((20, 1, "k", 1, session(), 1, "x"))
    return log + [(9,)] * 20


if __name__ == "__main__":
    entries = {"controller": controller_log, "group": group_log}[sys.argv[1]](int(sys.argv[2]))
    for position, entry in enumerate(entries):
        print(START + STEP * position, encode(*entry).hex())
