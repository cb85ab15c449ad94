"""Real snapshots (RDB) of short strings, without a checksum."""

HEAD, MARK = b"REDIS0009", b"\xfa\x04mark\x40"
"""The mark is an auxiliary field here. A real snapshot has its function."""
START, END = b"\xfe\x00", b"\xff" + bytes(8)


def dump(keys, mark=None):
    pairs = ((key.encode(), value.encode()) for key, value in keys.items())
    entries = (b"\0%c%s%c%s" % (len(key), key, len(value), value) for key, value in pairs)
    field = b"%s%c%s" % (MARK, len(mark), mark.encode()) if mark else b""
    return HEAD + field + START + b"".join(entries) + END


def mark_of(content):
    return content.partition(START)[0].partition(MARK)[2][1:].decode() or None


def load(content):
    """Return the keys of a snapshot, None if it has another format."""
    if not (content.startswith(HEAD) and content.endswith(END)):
        return None
    keys, rest = {}, content.partition(START)[2][: -len(END)]
    while rest:
        key, rest = rest[2 : 2 + rest[1]], rest[2 + rest[1] :]
        keys[key.decode()], rest = rest[1 : 1 + rest[0]].decode(), rest[1 + rest[0] :]
    return keys
