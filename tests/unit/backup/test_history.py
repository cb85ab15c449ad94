"""The history: what the guard keeps, what is found in it, and the data that are built from it."""

import os
import random
import re
import shutil
import sys
import time
import tracemalloc
from datetime import datetime
from types import SimpleNamespace

import pytest
from pydantic import TypeAdapter

from redis_ha import proc
from redis_ha.backup import deletions, held_files, history, history_files, history_reader, rewind
from redis_ha.backup.plan import Plan
from redis_ha.cli import backup
from redis_ha.errors import RedisHaError
from redis_ha.guard import disk
from redis_ha.guard.history import FOLDER, UNDO_FOLDER, History
from redis_ha.guard.mark import Mark


def command(*words):
    texts = [str(word).encode() for word in words]
    return b"*%d\r\n" % len(texts) + b"".join(b"$%d\r\n%s\r\n" % (len(t), t) for t in texts)


def mark(at_s):
    return command(*Mark("abc", 1, 1, round(at_s * 1000), "def").command)


class Data:
    """The files of a Redis, and the history that its guard keeps."""

    def __init__(self, folder):
        self.folder, self.number, self.kept = folder, 0, History(1)
        self.manifest = folder / "aof" / "a.manifest"
        self.manifest.parent.mkdir()
        names = {"appenddirname": "aof", "appendfilename": "a", "appendonly": "yes"}
        self.settings = {"dir": str(folder), **names}
        self.rewrite()
        self.look()

    def rewrite(self):
        for file in self.manifest.parent.iterdir():
            file.unlink()
        self.number = n = self.number + 1
        self.manifest.write_text(f"file b{n} seq {n} type b\nfile i{n} seq {n} type i\n")
        self.manifest.with_name(f"b{n}").write_text(f"base {n}")
        os.utime(self.manifest.with_name(f"b{n}"), (100 * n, 100 * n))
        self.write()

    def write(self, *commands):
        with self.manifest.with_name(f"i{self.number}").open("ab") as file:
            file.writelines(commands)

    def look(self, *, is_linked=True, is_rewriting=False):
        info = {"aof_enabled": "1", "aof_rewrite_scheduled": "0"}
        info["aof_rewrite_in_progress"] = str(int(is_rewriting))
        server = SimpleNamespace(run_id="a", is_master=False, is_linked=is_linked, is_loading=False)
        self.kept.follow(server, info, self.settings)

    @property
    def paths(self):
        return str(self.folder / FOLDER), str(self.manifest)

    @property
    def chains(self):
        return history_files.main(*self.paths, now_s=time.time())

    def until(self, at_s):
        target = self.folder / "restore"
        target.mkdir(exist_ok=True)
        history_files.main(*self.paths, until=(self.chains[-1]["name"], at_s, str(target)))
        names = history_files.BASE, history_files.COMMANDS
        return tuple((target / name).read_bytes() for name in names)


@pytest.fixture
def data(tmp_path, monkeypatch):
    monkeypatch.setattr(disk, "free_percent", lambda _: 50)
    return Data(tmp_path)


@pytest.mark.parametrize("torn", [b"", command("MULTI") + command("FLUSHDB") + b"*2\r\n$3\r\nDE"])
def test_history_reads_past_a_hole_and_says_so(data, torn):
    before, after = mark(200), command("SET", "a", 1) + mark(300)
    data.write(before, torn + bytes(99), after, command("FLUSHALL"), mark(400))
    (chain,) = data.chains
    assert [deletion["command"] for deletion in chain["deletions"]] == ["FLUSHALL"]
    (damage,) = chain["damage"]
    assert f"byte {len(before)} " in damage
    assert data.until(350)[1] == before + after


def test_history_names_the_damage_at_which_it_stops(data):
    data.write(mark(200))
    assert data.chains[0]["damage"] == []
    data.write(bytes(99), b"lue\r\n", command("FLUSHALL"), mark(400))
    (damage,) = data.chains[0]["damage"]
    assert damage.endswith(f"byte {len(mark(200))}")


def test_a_chain_goes_on_after_a_rewrite_and_a_short_loss_of_the_link(data):
    data.look(is_linked=False)
    data.look()
    data.rewrite()
    assert not data.chains[0]["is_current"]
    data.look()
    assert [(chain["since_s"], chain["is_current"]) for chain in data.chains] == [(100, True)]


@pytest.mark.parametrize("gap", ["copy", "join", "new guard", "two rewrites"])
def test_a_possible_gap_begins_a_new_chain(data, gap):
    {
        "copy": lambda: data.look(is_linked=False),
        "join": data.kept.interrupt,
        "new guard": lambda: setattr(data, "kept", History(1)),
        "two rewrites": data.rewrite,
    }[gap]()
    if gap != "two rewrites":
        data.look(is_rewriting=True)
    data.rewrite()
    data.look()
    assert [chain["is_current"] for chain in data.chains] == [False, True]


@pytest.mark.parametrize(
    ("age_s", "free", "since_s"), [(3000, 50, 100), (4000, 50, 200), (0, 9, 200)]
)
def test_files_go_when_they_are_old_or_the_disk_is_full(data, monkeypatch, age_s, free, since_s):
    os.utime(data.manifest.with_name("i1"), (0, time.time() - age_s))
    data.rewrite()
    data.look()
    monkeypatch.setattr(disk, "free_percent", lambda _: free)
    for _ in range(3):
        data.kept.prune(data.settings)
    assert [chain["since_s"] for chain in data.chains] == [since_s]


def test_the_history_takes_less_than_the_free_space(data, monkeypatch):
    data.write(bytes(1000))
    data.rewrite()
    data.look()
    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_bavail=999, f_frsize=1))
    data.kept.prune(data.settings)
    assert data.chains[0]["since_s"] == 200


@pytest.mark.parametrize(("age_s", "free", "count"), [(0, 50, 0), (4000, 9, 0), (3000, 9, 1)])
def test_lack_of_space_is_reported_while_writes_are_missing(data, monkeypatch, age_s, free, count):
    def warnings():
        data.kept.prune(data.settings)
        return history.space_warnings(history.Chain(**one, node="redis1") for one in data.chains)

    os.utime(data.manifest.with_name("i1"), (0, time.time() - age_s))
    data.rewrite()
    data.look()
    monkeypatch.setattr(disk, "free_percent", lambda _: free)
    assert len(warnings()) == len(warnings()) == count
    later_s = time.time() + 700
    monkeypatch.setattr(time, "time", lambda: later_s)
    assert warnings() == []


def test_without_hours_there_is_no_history(data):
    data.kept = History(0)
    data.kept.prune(data.settings)
    data.look()
    assert not (data.folder / FOLDER).exists()


def test_deletions_are_found_with_their_database_and_never_in_values(data):
    chance, expected = random.Random(1), []
    bait = (command("SELECT", 99) + command("FLUSHALL") + mark(1)).decode() * 20
    for number in range(1, 300):
        database = chance.randrange(16)
        data.write(command("SELECT", database), b"#TS:1\r\n")
        data.write(*(command("SET", "k", bait[: chance.randrange(2000)]) for _ in range(9)))
        data.write(command("DEL", *range(98)), command("MSET", *range(200)))
        words, found = chance.choice(
            [
                (["flushdb", "async"], ("FLUSHDB", database, None)),
                (["FLUSHALL"], ("FLUSHALL", None, None)),
                (["UNLINK", *range(99)], ("UNLINK", database, 99)),
            ]
        )
        data.write(command(*words), mark(number))
        expected.append((number, *found))
    data.write(command("FLUSHDB", "SYNC")[:-3])
    listed = data.chains[0]["deletions"]
    assert [(d["at_s"], d["command"], d["database"], d["keys"]) for d in listed] == expected
    assert len({deletion["id"] for deletion in listed}) == len(listed)


def test_deletions_of_a_drill_are_not_listed(data):
    own = [f"redis-ha:drill:{number}" for number in range(100)]
    data.write(command("UNLINK", *own), command("UNLINK", *own, "cart"), mark(110))
    assert [deletion["keys"] for deletion in data.chains[0]["deletions"]] == [101]


def pages(prefix, count, size=50):
    return [
        command("UNLINK", *(f"{prefix}{page * size + key}" for key in range(size)))
        for page in range(count)
    ]


def transaction(*commands):
    return [command("MULTI"), *commands, command("EXEC")]


FIRST, SECOND = pages("cart:", 2)
SINGLES = pages("cart:", 100, 1)
OTHERS = [command("DEL", f"cart:other{number}") for number in range(10)]
PAIR = command("DEL", "cart:x", "cart:y")


@pytest.mark.parametrize(
    ("commands", "listed"),
    [
        (pages("cart:", 21), [(1050, "cart:")]),
        (pages("cart", 21), [(1050, "cart")]),
        (pages("cart:", 49, 2), []),
        (pages("cart:", 200, 1), []),
        (pages("", 1, 90) * 2, []),
        ([*pages("product:", 1), *pages("profile:", 1)], []),
        ([FIRST, mark(110), command("DEL", "cart:x"), *pages("a:", 1), SECOND], [(100, "cart:")]),
        ([FIRST, mark(100), SECOND], []),
        ([FIRST, command("SELECT", 1), SECOND], []),
        ([FIRST, command("FLUSHDB"), SECOND], [(None, "")]),
        ([*pages("shop:cart:", 2), command("DEL", "shop:a", "shop:b")], [(100, "shop:cart:")]),
        ([FIRST, command("DEL", "cart:1:a", "cart:1:b"), SECOND], [(100, "cart:")]),
        ([*pages("cart", 1), *pages("cache", 1)], []),
        ([*pages("größe:", 1), *pages("grün:", 1)], []),
        ([SINGLES[0], *transaction(*SINGLES), SINGLES[1]], [(100, "cart:")]),
        (transaction(*SINGLES, command("DEL", "lock")), [(101, "")]),
        ([*transaction(*SINGLES[:50]), SECOND], [(100, "cart:")]),
        ([part for single in SINGLES for part in transaction(single)], []),
        ([*transaction(command("SET", "a", 1)), *SINGLES], []),
        (transaction(*pages("redis-ha:drill:", 100, 1)), []),
        ([*transaction(*OTHERS[:9]), FIRST, *transaction(*OTHERS[:2]), SECOND], [(100, "cart:")]),
        ([FIRST, *transaction(*OTHERS[:7], PAIR), SECOND], [(100, "cart:")]),
        ([FIRST, *transaction(*OTHERS[:5] * 3), SECOND], [(100, "cart:")]),
        ([FIRST, *transaction(*OTHERS), SECOND], [(110, "cart:")]),
        ([FIRST, *transaction(*OTHERS[:8], PAIR), SECOND], [(110, "cart:")]),
        ([part for page in pages("cart:", 60, 2) for part in transaction(page)], []),
        (transaction(PAIR, command("FLUSHDB")), [(None, "")]),
        ([PAIR] * 60, []),
        ([FIRST, *[PAIR] * 60, FIRST, SECOND], [(102, "cart:")]),
    ],
    ids=[
        *("pages", "no separator", "few", "expiry", "no prefix", "other prefix"),
        *("others between", "pause", "other database", "flush between"),
        *("shorter prefix", "longer prefix", "other word", "other word with umlauts"),
        *("transaction", "transaction without a prefix", "transaction and page"),
        *("one key in each transaction", "expiry after a transaction", "transaction of a drill"),
        *("routine transactions", "nine keys", "five keys thrice", "ten singles", "ten keys"),
        *("only routine", "flush in a transaction", "same keys", "repeats count once"),
    ],
)
def test_deletion_by_a_pattern_is_one_deletion(data, commands, listed):
    data.write(*commands, mark(111))
    assert [(one["keys"], one["prefix"]) for one in data.chains[0]["deletions"]] == listed


def test_large_commands_have_the_ids_of_release_0_4(data):
    data.write(*pages("a:", 2, 100), command("DEL", "a:x", "a:y"), command("FLUSHDB"), mark(110))
    (chain,) = TypeAdapter(list[history.Chain]).validate_python(data.chains)
    run, flush = chain.deletions
    assert [one.id for one in (*run.parts, flush)] == ["d4075f590d", "25cbc85d2b", "ef8737ad80"]


def test_large_command_is_listed_below_the_run_of_an_application(data, capsys):
    data.write(command("DEL", "cart:a", "cart:b"), *pages("cart:", 1, 2000), mark(110))
    chains = TypeAdapter(list[history.Chain]).validate_python(data.chains)
    (run,) = history.as_json(chains)["deletions"]
    (part,) = run["parts"]
    backup._show_history(chains)
    text = capsys.readouterr().out
    assert re.search(
        rf"^{run['id']} .* 2,?002 cart: .*\n  {part['id']} .* 2,?000 cart: ", text, re.M
    )


def test_history_and_plan_show_when_a_run_began_and_ended(data, capsys):
    data.write(FIRST, mark(110), SECOND, mark(112), command("FLUSHDB"), mark(120))
    chains = TypeAdapter(list[history.Chain]).validate_python(data.chains)
    run, flush = history.deletions(chains)
    began, ended = history.shown(110), history.shown(112).split()[1]
    assert str(run) == f"UNLINK in database 0 from {began} to {ended}"
    assert str(flush) == f"FLUSHDB in database 0 at {history.shown(120)}"
    assert [run.as_json()[field] for field in ("time", "end")] == [*map(history.iso, (110, 112))]
    backup._show_history(chains)
    backup._show_plan(Plan("", (), None, {}, {}, deletions=[run, flush]))
    assert len(re.findall(rf"{re.escape(began)} +{ended} ", capsys.readouterr().out)) == 2


ORDINARY = {
    "transactions": lambda n: transaction(command("DEL", f"a:{n}"), command("DEL", f"a:{n}:b")),
    "long values": lambda n: transaction(command("SET", "a", "x" * 1000), *OTHERS[:2]),
    "one endless run": lambda n: [command("DEL", f"a:{n}", f"a:{n}:b")],
    "short runs": lambda n: [command("DEL", f"a:{n}:a", f"a:{n}:b")],
}


@pytest.mark.night
@pytest.mark.parametrize("has_marks", [True, False], ids=["guard", "stopped guard"])
@pytest.mark.parametrize("load", ORDINARY)
def test_memory_does_not_grow_with_ordinary_commands(data, monkeypatch, load, has_marks):
    monkeypatch.setattr(history_reader, "BACKLOG_KEYS", 100)
    monkeypatch.setattr(deletions, "OPEN_RUNS", 100)

    def peak_bytes(numbers):
        for number in numbers:
            is_due = has_marks and not number % 20
            data.write(*ORDINARY[load](number), *[mark(200 + number / 20)] * is_due)
        assert data.chains  # this compiles the patterns
        tracemalloc.start()
        try:
            assert data.chains
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    small = peak_bytes(range(600))
    assert peak_bytes(range(600, 2400)) < small + 30_000


def test_commands_that_do_not_fit_into_the_backlog_keep_their_ids(data, monkeypatch):
    first = command(*Mark("abc", 2, 2, 110_001, "eee", 1, 110_000).command)
    data.write(*pages("a:", 5, 100), mark(110), *pages("b:", 4), first, *transaction(*SINGLES))
    data.write(mark(120), *pages("c:", 3, 100))
    expected = data.chains[0]["deletions"]
    monkeypatch.setattr(history_reader, "BACKLOG_KEYS", 150)
    assert (data.chains[0]["deletions"], len(expected)) == (expected, 4)


def test_kernel_kills_the_reader_before_redis(data):
    program = (
        "import sys; from redis_ha.backup import history_files; history_files.main(*sys.argv[1:]); "
        "print(open('/proc/self/oom_score_adj').read())"
    )
    assert proc.run(sys.executable, "-c", program, *data.paths).stdout.strip() == "1000"


def test_run_that_goes_on_while_the_nodes_are_read_is_listed_once(data):
    data.write(FIRST, SECOND, mark(110))
    earlier = data.chains
    data.write(pages("cart:", 3)[-1], mark(111))
    chains = TypeAdapter(list[history.Chain]).validate_python([*earlier, *data.chains])
    assert [deletion.keys for deletion in history.deletions(chains)] == [150]


def test_node_with_only_the_end_of_a_run_lists_no_second_deletion(data):
    first, *others = pages("cart:", 3)
    data.write(first, mark(110))
    data.rewrite()
    data.look()
    data.write(*others, mark(111))
    whole = data.chains
    shutil.rmtree(data.folder / FOLDER)
    chains = TypeAdapter(list[history.Chain]).validate_python([*whole, *data.chains])
    assert [chain.deletions[0].keys for chain in chains] == [150, 100]
    assert [deletion.keys for deletion in history.deletions(chains)] == [150]


@pytest.fixture(params=[0, 1], ids=["history off", "history on"])
def held(data, request):
    """Return data whose files an undo holds, after two rewrites and a clean-up."""
    data.kept = History(request.param)
    data.kept.prune(data.settings)
    data.write(command("FLUSHDB"), mark(110))
    os.utime(data.manifest.with_name("i1"), (0, 0))
    held_files.main(*data.paths, begins=["abc"])
    for _ in range(2):
        data.look()
        data.rewrite()
    data.look()
    assert not data.kept.prune(data.settings)
    return data


def can_undo(data):
    return any(chain["is_current"] and chain["deletions"] for chain in data.chains)


def test_held_files_stay_until_the_last_undo_is_finished(held):
    assert held_files.main(*held.paths, begins=["def"])
    held_files.main(*held.paths, ends=["def"])
    assert can_undo(held)
    held_files.main(*held.paths, ends=["abc"])
    assert (can_undo(held), (held.folder / UNDO_FOLDER).exists()) == (False, False)


def test_nearly_full_disk_releases_held_files(held, monkeypatch):
    monkeypatch.setattr(disk, "free_percent", lambda _: 4)
    assert held.kept.prune(held.settings)
    assert not (held.folder / UNDO_FOLDER).exists()


def test_full_disk_leaves_held_files_that_take_no_room(data, monkeypatch):
    held_files.main(*data.paths, begins=["abc"])
    monkeypatch.setattr(disk, "free_percent", lambda _: 0)
    assert not data.kept.prune(data.settings)


def test_full_copy_ends_a_held_chain_for_good(held):
    held.look(is_linked=False)
    held.rewrite()
    for _ in range(3):
        held.look()
    assert not can_undo(held)
    assert not held_files.main(*held.paths, begins=["abc"])


def test_present_files_serve_without_a_history(data):
    shutil.rmtree(data.folder / FOLDER)
    data.write(command("SET", "a", 1), mark(110), command("FLUSHDB"), mark(120))
    (chain,) = data.chains
    assert (chain["is_current"], len(chain["deletions"])) == (True, 1)
    assert data.until(120) == (b"base 1", command("SET", "a", 1) + mark(110))


def test_until_ends_at_the_last_mark_before_the_time(data):
    first = command("SET", "a", 1) + mark(110)
    data.write(first, command("FLUSHDB"), mark(120))
    data.rewrite()
    data.look()
    data.write(command("SET", "a", 2), mark(210))
    assert data.until(105) == (b"base 1", b"")
    assert data.until(120) == (b"base 1", first)
    assert data.until(211) == (b"base 2", command("SET", "a", 2) + mark(210))


def test_first_mark_of_a_master_has_no_time_of_its_own(data):
    first = command(*Mark("abc", 2, 2, 110_001, "eee", 1, 110_000).command)
    data.write(mark(110), command("FLUSHDB"), first, mark(900))
    (chain,) = data.chains
    assert (chain["deletions"][0]["at_s"], chain["uncertain"]) == (900, [])
    assert data.until(900) == (b"base 1", mark(110))


HOUR_AHEAD = (110, 111, 3712, 3715, 3715.001, 3715.002)


@pytest.mark.parametrize(
    ("marks", "uncertain"),
    [
        ((110, 111, 5000, 5001), []),
        (HOUR_AHEAD, [(111, None)]),
        ((*HOUR_AHEAD, 3800), [(111, 3800)]),
        ((*range(101, 200), *(199 + n / 1000 for n in range(1, 40)), 203), [(199, 203)]),
        ((110, 111, time.time() + 3600), [(111, None)]),
    ],
    ids=["idle", "ahead", "caught up", "back", "still ahead"],
)
def test_step_of_the_clock_makes_a_period_uncertain(data, marks, uncertain):
    data.write(*map(mark, marks))
    assert data.chains[0]["uncertain"] == uncertain


def test_uncertain_time_is_named_and_refused(data):
    data.write(*map(mark, HOUR_AHEAD[:-1]), command("FLUSHDB"), mark(HOUR_AHEAD[-1]), mark(3800))
    chains = TypeAdapter(list[history.Chain]).validate_python(data.chains)
    assert history.deletions(chains)[0].row[1] == "uncertain"
    assert rewind.fitting(chains, 111) == rewind.fitting(chains, 3800) == chains
    with pytest.raises(RedisHaError, match=r"a clock jumped, so the times from .* uncertain"):
        rewind.fitting(chains, 200)


def test_the_periods_of_all_nodes_are_joined():
    times = (10, 20, False), (15, 30, False), (50, 60, True), (40, 55, False)
    chains = [history.Chain("", *fields, ()) for fields in times]
    assert [*history.ranges(chains)] == [(10, 30), (40, None)]


NOW = datetime.fromisoformat("2026-03-01 15:00").astimezone()


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        ("9:05", "2026-03-01 09:05"),
        ("Yesterday  14:05:30", "2026-02-28 14:05:30"),
        ("14:05 UTC", "2026-03-01 14:05Z"),
        ("2026-03-01T14:05:00.250Z", "2026-03-01 14:05:00.250Z"),
        ("2026-03-01 14:05 +0100", "2026-03-01 13:05Z"),
        ("10 minutes ago", "2026-03-01 14:50"),
        ("1.5h", "2026-03-01 13:30"),
        (history.shown(NOW.timestamp()), "2026-03-01 15:00"),
    ],
)
def test_times_are_taken_as_people_type_them(text, meant):
    assert history.parse_time(text, NOW) == datetime.fromisoformat(meant).timestamp()


@pytest.mark.parametrize("text", ["soon", "25:00", "3 months ago", "14", "2026-13-01"])
def test_other_texts_are_no_times(text):
    with pytest.raises(RedisHaError, match="cannot parse"):
        history.parse_time(text, NOW)
