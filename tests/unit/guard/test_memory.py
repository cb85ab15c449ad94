"""The guard notices lost data, and a power cut alone leaves a server intact."""

from redis_ha.guard.mark import Mark
from redis_ha.guard.memory import NOTE_LAG_S, Memory
from redis_ha.guard.view import Report, Server


def mark(second):
    return Mark("set", 0, 1, second * 1000, "master")


def linked(loaded):
    return Server("a", "first", loaded=loaded, is_linked=True, is_running=True)


def restarted(loaded):
    return Server("a", "second", loaded=loaded)


def watched(seconds):
    memory = Memory(None)
    for second in range(seconds + 1):
        memory.observe(linked(mark(second)), second)
    return memory


def lost(memory, server):
    memory.observe(server, 100)
    return memory.lost(server)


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
    assert memory.had(linked(None)) == memory.had(linked(mark(2))) == mark(10)


def test_report_survives_as_the_name_of_a_connection():
    report = Report("waiting", mark(1), None, 12, True, False, True, 2, 1, 7)
    assert Report.parse(str(report)) == report
    assert Report.parse(str(report).removesuffix(",free=-1")) == report  # of an older guard
    assert Report.parse(str(report._replace(free=4))).free == 4
    assert " " not in str(report)
    assert Report.parse("redis-ha-guard:state=") is Report.parse("redis-ha-guard-peer") is None
