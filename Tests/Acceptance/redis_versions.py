"""Flotilla follows Redis 7.0, which Debian 12 has. This module lists how Debian 13's Redis 8.0 differs."""

ADDED_COMMANDS = set(
    """CLUSTER|MYSHARDID HEXPIRE HEXPIREAT HEXPIRETIME HGETDEL HGETEX HPERSIST HPEXPIRE HPEXPIREAT HPEXPIRETIME HPTTL
    HSETEX HTTL WAITAOF VADD VCARD VDIM VEMB VGETATTR VINFO VISMEMBER VLINKS VRANDMEMBER VREM VSETATTR VSIM""".split()
)
ADDED_CLIENT_FIELDS = {"watch", "lib-name", "lib-ver", "io-thread"}
# 8.0 adds the first two, and computes the others differently after entries are deleted.
CHANGED_XINFO_FIELDS = {b"$active-time", b"$inactive", b"$lag", b"$entries-read"}
# By the command's name and its arity in 8.0.
ARITIES = {(b"$command|getkeys", b":-3"): b":-4", (b"$zrank", b":-3"): b":3", (b"$zrevrank", b":-3"): b":3"}


def is_redis_7(line):
    return b"redis_version:7.0." in line.ask("INFO", "server")


def version_independent(commands):
    """Rewrites random commands so that both versions execute them alike."""
    for words in commands:
        if words[0] == "XSETID":
            # 8.0 refuses an ID below that of a deleted entry, so only an ID above all others is comparable.
            words = [*words[:2], str(int(words[2].partition("-")[0]) + 8)]
        elif words[0] == "ZRANGE" and "LIMIT" in words:
            # With a negative offset, 7.0 returns nothing, and 8.0 sometimes counts from the end.
            offset = words.index("LIMIT") + 1
            words = [*words[:offset], words[offset].lstrip("-"), *words[offset + 1 :]]
        # 8.0 also creates a consumer that receives no entry.
        elif words[0] == "XREADGROUP":
            yield ["XGROUP", "CREATECONSUMER", words[-2], *words[2:4]]
        elif words[0] in ("XCLAIM", "XAUTOCLAIM"):
            yield ["XGROUP", "CREATECONSUMER", *words[1:4]]
        yield words


def without_changed_fields(reply):
    """For a reply to XINFO."""
    if not isinstance(reply, tuple):
        return reply
    for name in CHANGED_XINFO_FIELDS.intersection(reply):
        reply = reply[: reply.index(name)] + reply[reply.index(name) + 2 :]
    return tuple(map(without_changed_fields, reply))


def as_redis_7(command, reply):
    """The reply of Redis 7.0 to this command line, given that of either version."""
    if command.startswith("HELLO"):
        if isinstance(reply, tuple):
            # The last field lists the modules, and 8.0 has one built in.
            return (*reply[:-1], ("*",))
        return reply.replace(b"HELLO <proto> AUTH", b"HELLO AUTH")
    if command in ("COMMAND GETKEYS GET", "COMMAND GETKEYS PING"):
        # 7.0 refuses them by their arity.
        return b"-ERR wrong number of arguments for 'command|getkeys' command"
    return reply
