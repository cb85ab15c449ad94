"""The guard notices lost data, and a power cut alone leaves a server intact."""

from redis_ha.guard.mark import Mark
from redis_ha.guard.memory import NOTE_LAG_S, Memory
from redis_ha.guard.view import Report, ServerView


def mark(second):
    return Mark("set", 0, 1, second * 1000, "master")


def linked(loaded):
    return ServerView("a", "first", stored_mark=loaded, is_linked=True, has_replicated=True)


def restarted(loaded):
    return ServerView("a", "second", stored_mark=loaded)


def watched(seconds):
    memory = Memory(None)
    for second in range(seconds + 1):
        memory.observe(linked(mark(second)), second)
    return memory


def lost(memory, server):
    memory.observe(server, 100)
    return memory.lost_mark(server)


def test_new_guard_accepts_the_loss_of_two_seconds():
    note = watched(10).note
    assert note == mark(10 - int(NOTE_LAG_S))
    assert not lost(Memory(note), restarted(mark(8)))
    assert lost(Memory(note), restarted(mark(5))) == note
    assert lost(Memory(note), restarted(None)) == note
    assert lost(Memory(note), restarted(mark(10)._replace(set_id="other"))) == note


def test_guard_that_outlives_its_server_accepts_no_loss():
    assert not lost(watched(10), restarted(mark(10)))
    assert lost(watched(10), restarted(mark(9))) == mark(10)


def test_full_copy_is_noted_before_it_is_on_the_disk():
    memory = Memory(mark(1))
    memory.join()
    memory.observe(linked(mark(10)), 10, is_rewriting=True)
    assert memory.note == mark(10)


def test_mark_outlives_function_flush():
    memory = watched(10)
    assert not lost(memory, linked(None))
    assert memory.last_mark(linked(None)) == memory.last_mark(linked(mark(2))) == mark(10)


def test_mark_of_another_set_counts_only_if_it_goes_on_rising():
    memory, foreign = watched(10), mark(50)._replace(set_id="other")
    for second in (11, 20):
        memory.observe(linked(foreign), second)
    assert memory.last_mark(linked(foreign)) == memory.note == mark(10)
    memory.observe(linked(later := foreign._replace(time_ms=51_000)), 21)
    assert memory.last_mark(linked(later)) is None


def test_report_has_the_words_that_released_guards_read():
    assert str(Report(last_mark=mark(1), kept_copies=2, min_tail=3)).startswith(
        f"redis-ha-guard:state=waiting,note=None,had={mark(1)},tail=-1,is_exact=False,"
        "is_eligible=True,is_chosen=False,kept=2,alarms=0,changes=0,least=3,free=-1,maintenance="
    )


def test_report_survives_as_the_name_of_a_connection():
    report = Report("waiting", mark(1), None, 12, True, False, True, 2, 1, 7)
    assert Report.parse(str(report)) == report
    assert Report.parse(str(report).partition(",free=")[0]) == report  # of an older guard
    assert Report.parse(str(report._replace(free=4))).free == 4
    assert " " not in str(report)
    assert Report.parse("redis-ha-guard:state=") is Report.parse("redis-ha-guard-peer") is None
