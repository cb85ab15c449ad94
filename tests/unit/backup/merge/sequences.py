"""Random commands around a deletion, and the result that docs/reference/undo.md asks for.

The expected result follows from what the clients have sent, and from the values that they see. It
uses nothing of the append-only file.
"""

from contextlib import suppress
from dataclasses import dataclass, field
from random import Random

import redis

from redis_ha.backup import deletions
from redis_ha.backup.merge import copying, master, rules
from redis_ha.wait import now_s, pause_until
from tests.unit.backup.merge.bench import Bench, Value

KEYS = "abc"
MEMBERS = "mnopq"
FAR_MS = 4_000_000_000_000
CREATIONS = {
    "string": ("SET K I", "SET K I", "SET K V", "PFADD K V"),
    "hash": ("HSET K m I n I o V", "HSET K M I N V", "HSET K m I n I o I p I q I"),
    "set": ("SADD K m n o", "SADD K M N"),
    "zset": ("ZADD K I m I n I o", "ZADD K I M I N"),
    "list": ("RPUSH K V V V V V", "LPUSH K V"),
    "stream": ("XADD K * M V",),
}
"""K and L are keys, M and N members, I is a number, V a text, and T a time that is far away."""
COMMANDS = {
    "string": {
        "INCR K | DECR K | INCRBY K I | DECRBY K I": "add",
        "APPEND K V | SETBIT K 3 1 | SETRANGE K 1 V | PFADD K V | INCRBYFLOAT K 0.5": "other",
    },
    "hash": {
        "HSET K M I | HSET K M V N I | HMSET K M I | HSETNX K M I": "assign",
        "HINCRBYFLOAT K M 0.5 | HSETEX K PXAT T FIELDS 1 M I": "assign",
        "HINCRBY K M I | HINCRBY K N I": "count",
        "HDEL K M | HDEL K M N | HGETDEL K FIELDS 1 M": "remove",
        "HPEXPIREAT K T FIELDS 1 M | HPERSIST K FIELDS 1 M": "add",
    },
    "set": {
        "SADD K M | SADD K M N": "assign",
        "SREM K M | SREM K M N": "remove",
        "SPOP K | SMOVE K L M": "add",
    },
    "zset": {
        "ZADD K I M | ZADD K CH I M I N | ZADD K GT I M | GEOADD K I I M": "assign",
        "ZADD K NX I M I N": "assign absent",
        "ZADD K XX I M I N": "assign present",
        "ZINCRBY K I M | ZADD K INCR I M": "count",
        "ZREM K M | ZREM K M N": "remove",
        "ZPOPMIN K | BZPOPMAX K 1 | ZMPOP 1 K MIN COUNT 2 | ZREMRANGEBYRANK K 0 0": "add",
        "ZREMRANGEBYSCORE K 0 I": "add",
    },
    "list": {
        "LPUSH K V V | LPUSHX K V": "push left",
        "RPUSH K V | RPUSH K V V | RPUSHX K V": "push right",
        "RPOPLPUSH K L | BRPOPLPUSH K L 1 | BLMOVE K L LEFT LEFT 1": "move left",
        "LMOVE K L LEFT RIGHT": "move right",
        "LPOP K | RPOP K 2 | BLPOP K 1 | LMPOP 1 K RIGHT | LTRIM K 0 0 | LREM K 0 V": "add",
        "LSET K 0 V": "other",
    },
    "stream": {"XADD K * M V": "other", "XGROUP CREATE K M $ MKSTREAM": "add"},
    "any": {
        "SET K V | SET K I NX | SET K V NX KEEPTTL | SET K V NX PXAT T | SETEX K 9999 V": "replace",
        "SETNX K V | GETSET K I | GETDEL K | DEL K | PEXPIREAT K 1 | SET K V KEEPTTL": "replace",
        "MSET K V L I | MSETNX K V L V | UNLINK K L | RENAME K L | RENAMENX K L": "replace all",
        "MSETEX 2 K V L V PXAT T": "replace all",
        "COPY K L | COPY K L REPLACE | SORT K ALPHA STORE L | SUNIONSTORE L K": "replace other",
        "ZUNIONSTORE L 1 K | ZRANGESTORE L K 0 1 | BITOP NOT L K": "replace other",
        "PEXPIREAT K T | EXPIRE K 9999 NX | PERSIST K | GETEX K PERSIST": "nothing",
    },
}
"""By the type that they need, with their meaning. A server skips those that it does not know."""


@dataclass
class Past:
    """What has happened to a key since the deletion."""

    kinds: set[str] = field(default_factory=set)
    is_replaced: bool = False
    pushed: str = ""
    assigned: set[str] = field(default_factory=set)
    counted: set[str] = field(default_factory=set)
    removed: set[str] = field(default_factory=set)


class Sequence:
    """The commands for three keys."""

    def __init__(self, bench: Bench, seed: int) -> None:
        self.bench, self.seed, self.chance = bench, seed, Random(seed)
        self.keys = [f"key:{seed}:{name}" for name in KEYS]
        self.kind = self.chance.choice([*CREATIONS])
        self.old: dict[str, Value] = {}
        self.pasts = {key: Past() for key in self.keys}
        self.sent: list[str] = []

    def before(self) -> None:
        for key in self.keys:
            if self.chance.random() < 0.9:
                self._send(self.chance.choice(CREATIONS[self._kind()]), key)
            if self.chance.random() < 0.3:
                self._send("PEXPIREAT K T", key)
        for _ in range(self.chance.randrange(3)):
            self._command()
        self.old = {key: self.bench.value(key) for key in self.keys}
        self.pasts = {key: Past() for key in self.keys}
        self.sent.append("-- the deletion --")

    def ending(self) -> list[str]:
        """Return the keys whose time to live shall end before the undo."""
        keys = [key for key in self.keys if self.chance.random() < 0.1]
        self.old |= dict.fromkeys(keys, Value())
        return keys

    def after(self) -> None:
        for _ in range(self.chance.randrange(14)):
            self._command()

    def _kind(self) -> str:
        return self.kind if self.chance.random() < 0.9 else self.chance.choice([*CREATIONS])

    def _command(self) -> None:
        kind = "any" if self.chance.random() < 0.15 else self._kind()
        forms = [(form, how) for line, how in COMMANDS[kind].items() for form in line.split(" | ")]
        form, meaning = self.chance.choice(forms)
        key, other = self.chance.sample(self.keys, 2)
        before = {name: self.bench.value(name) for name in (key, other)}
        if form.startswith("HINCRBY ") and self._hides_increments(key, before[key]):
            meaning = "assign"
        changes = self.bench.info("persistence", "rdb_changes_since_last_save")
        words = self._send(form, key, other)
        if self.bench.info("persistence", "rdb_changes_since_last_save") != changes:
            self._note(kind, meaning, words, (key, other), before)

    def _hides_increments(self, key: str, value: Value) -> bool:
        """Valkey records only the result of HINCRBY if a field of the hash has a time to live."""
        if value.kind != "hash" or "valkey_version:9" not in self.bench("INFO", "server"):
            return False
        return max(self.bench("HPEXPIRETIME", key, "FIELDS", len(MEMBERS), *MEMBERS)) > 0

    def _send(self, form: str, key: str, other: str = "") -> list[str]:
        """Send a command, sometimes in a script. There it never blocks."""
        first, second = self.chance.sample(MEMBERS, 2)
        fixed = {"K": key, "L": other, "M": first, "N": second, "T": FAR_MS}
        drawn = {
            "I": lambda: self.chance.randint(1, 9),
            "V": lambda: f"v{self.chance.randrange(9)}",
        }
        words = [str(drawn[w]() if w in drawn else fixed.get(w, w)) for w in form.split()]
        self.sent.append(" ".join(words))
        is_wrapped = words[0].startswith(("BL", "BR", "BZ")) or self.chance.random() < 0.2
        with suppress(redis.ResponseError):
            if is_wrapped:
                self.bench("EVAL", "return redis.call(unpack(ARGV))", 0, *words)
            else:
                self.bench(*words)
        return words

    def _note(self, kind, meaning, words, keys, before) -> None:
        key, other = keys
        named = [name for name in keys if name in words]
        if kind == "any":
            replaced = {"replace": [key], "replace all": keys, "replace other": [other]}
            for name in replaced.get(meaning, ()):
                self.pasts[name].is_replaced = True
            return
        for name in named:
            past, now = self.pasts[name], self.bench.value(name).members
            past.kinds.add("other" if meaning == "other" else kind)
            past.removed |= before[name].members.keys() - now.keys()
        past, members = self.pasts[key], {*words} & {*MEMBERS}
        present = before[key].members.keys()
        assigned = {"assign": members, "assign absent": members - present}
        past.assigned |= {**assigned, "assign present": members & present}.get(meaning, set())
        past.counted |= members if meaning == "count" else set()
        past.removed |= members if meaning == "remove" else set()
        if meaning.startswith(("push", "move")):
            target = self.pasts[named[-1]]
            target.pushed = target.pushed or meaning.split()[1]

    def saved(self, key: str) -> Value:
        """Return what the private file must have for a key."""
        past = self.pasts[key]
        return self.old[key] if past.is_replaced or past.kinds else Value()

    def expected(self, key: str) -> tuple[Value, bool]:
        """Return the value after the undo, and whether it is a conflict."""
        old, past, now = self.old[key], self.pasts[key], self.bench.value(key)
        if old.kind == "none" or past.is_replaced:
            return now, False
        if not past.kinds:
            return old, False
        content = merged(old, now, past) if past.kinds == {old.kind} else None
        if content is None:
            return now, True
        if not content and old.kind != "stream":
            return Value(), False
        return Value(old.kind, content, (old if now.kind == "none" else now).expires_ms), False


def is_integer(text: str) -> bool:
    return text.removeprefix("-").isdecimal()


def merged(old: Value, now: Value, past: Past):
    """Return the content of a key that was only added to or taken from, None for a conflict."""
    if old.kind == "string":
        return str(int(old.content) + int(now.content)) if is_integer(old.content) else None
    if old.kind in ("list", "stream"):  # such a stream has no new entries
        items = now.content or []
        return old.content + items if past.pushed == "right" else items + old.content
    kept = {name: value for name, value in old.members.items() if name not in past.removed}
    counters = kept.keys() & past.counted - past.assigned
    if old.kind != "hash":
        return kept | now.members | {name: kept[name] + now.members[name] for name in counters}
    if any(kept[name] != now.members[name] for name in kept.keys() & past.assigned):
        return None
    if not all(is_integer(kept[name]) for name in counters):
        return None
    sums = {name: str(int(kept[name]) + int(now.members[name])) for name in counters}
    return kept | now.members | sums


def delete(bench: Bench, chance: Random, keys: list[str]) -> None:
    """Delete all keys in one of the ways that `history` lists."""
    pause(bench)
    padding = [f"key:missing:{number}" for number in range(99)]
    script = "redis.call('SET', 'a', 1) redis.call('FLUSHDB') redis.call('SET', 'b', 1)"
    forms = [("FLUSHDB",), ("FLUSHALL", "ASYNC"), ("UNLINK", *keys, *padding), ("EVAL", script, 0)]
    names = [*keys, *padding, *chance.sample(keys, 2)]  # SCAN may return a key twice
    chance.shuffle(names)  # Redis records no command that finds nothing
    run = [("DEL", f"key:{at}", *names[at : at + 30]) for at in range(0, len(names), 30)]
    for command in chance.choice([run, *([form] for form in forms)]):
        bench(*command)
    pause(bench)


def pause(bench: Bench) -> None:
    """Let so much time pass by the marks that no run of deletions continues."""
    for _ in range(deletions.RUN_PAUSE_S + 1):
        bench.mark()


def interrupt(patch, commits: int) -> None:
    """Let a connection break once, after some transactions and before their reply is used."""
    commit, numbers = master.Master.commit, iter(range(commits, -1000_000, -1))

    def breaking(self, commands):
        replies = commit(self, commands)
        if not next(numbers):
            raise ConnectionError("broken")
        return replies

    patch.setattr(master.Master, "commit", breaking)


def differences(bench: Bench, seeds: range, monkeypatch) -> list[str]:
    """Run sequences around one deletion and undo it; return the keys that differ from the table.

    Some rounds treat small keys as large ones. All interrupt the undo, and repeat it twice.
    """
    chance, sequences = Random(seeds.start), [Sequence(bench, seed) for seed in seeds]
    keys = [key for sequence in sequences for key in sequence.keys]
    bench.reset()
    bench("SELECT", chance.randrange(16))
    for sequence in sequences:
        sequence.before()
    if chance.random() < 0.5:
        bench.rewrite()
    for key in (key for sequence in sequences for key in sequence.ending()):
        bench("PEXPIRE", key, 50)
    ended_s = now_s() + 0.06
    delete(bench, chance, keys)
    for sequence in sequences:
        sequence.after()
    pause_until(ended_s)
    expected = {key: (one, *one.expected(key)) for one in sequences for key in one.keys}
    with monkeypatch.context() as patch:
        if chance.random() < 0.5:
            patch.setattr(copying, "LARGE", 0)
            patch.setattr(rules, "PIECE_ITEMS", 2)
        interrupt(patch, chance.randrange(20))
        reports = [bench.undo() for _ in range(3)]
    assert {report.get("error") for report in reports} <= {"broken", None}, reports
    found, saved = {key: bench.value(key) for key in keys}, bench.saved()
    wrong = [
        f"{key}: expected {value}, and {one.saved(key)} in the file; found {found[key]}, and "
        f"{saved.get(key)}; {one.sent}"
        for key, (one, value, _) in expected.items()
        if (found[key], saved.get(key, Value())) != (value, one.saved(key))
    ]
    conflicts = sum(is_conflict for *_, is_conflict in expected.values())
    counts = reports[-1]["counts"]
    return (
        wrong if counts["conflict"] == conflicts else [*wrong, f"{conflicts} conflicts: {counts}"]
    )
