"""Real snapshots (RDB) of short strings, without a checksum."""

START, END = b"REDIS0009\xfe\x00", b"\xff" + bytes(8)


def dump(keys):
    pairs = ((key.encode(), value.encode()) for key, value in keys.items())
    entries = (b"\0%c%s%c%s" % (len(key), key, len(value), value) for key, value in pairs)
    return START + b"".join(entries) + END


def load(content):
    """Return the keys of a snapshot, None if it has another format."""
    if not (content.startswith(START) and content.endswith(END)):
        return None
    keys, rest = {}, content[len(START) : -len(END)]
    while rest:
        key, rest = rest[2 : 2 + rest[1]], rest[2 + rest[1] :]
        keys[key.decode()], rest = rest[1 : 1 + rest[0]].decode(), rest[1 + rest[0] :]
    return keys
