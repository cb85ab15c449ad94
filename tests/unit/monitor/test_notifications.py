"""The timing of alerts, and their delivery by a real shell."""

from types import SimpleNamespace

import pytest

from redis_ha import wait
from redis_ha.errors import Diagnosis
from redis_ha.guard.view import MAINTENANCE_HOURS
from redis_ha.kinds import Effect, Kind
from redis_ha.monitor import outbox, symptoms, trends
from redis_ha.monitor.alerts import Alerts
from redis_ha.monitor.rules import rule_for
from redis_ha.templates import read_source

DOWN = symptoms.Symptom(rule_for(Kind.DOWN), Diagnosis("is down", "redis3"))


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now_s=0, monotonic=lambda: clock.now_s)
    monkeypatch.setattr(wait, "time", clock)
    return clock


def test_every_problem_has_a_rule_but_not_every_warning():
    assert all(rule_for(kind) for kind in Kind if kind.effect is not Effect.WARNING)
    assert (rule_for(Kind.LOW_MEMORY).delay_s, rule_for(Kind.REPLACED_DATA).delay_s) == (30, 0)
    assert rule_for(Kind.MAINTENANCE) is None


@pytest.mark.parametrize(
    "text",
    [
        f"redis_ha_uptime_seconds < {symptoms.STARTING_S} or",
        f"offset {MAINTENANCE_HOURS}h",
        f"}}[{trends.RESTART_WINDOW_S // 60}m]) >= {trends.REDIS_RESTARTS}\n",
        f"seconds[{trends.RESTART_WINDOW_S // 60}m]) >= {trends.SENTINEL_RESTARTS}\n",
        f"keys[{trends.KEY_WINDOW_S // 60}m]) >= {trends.MANY_KEYS}\n",
    ],
)
def test_limits_match_the_rules(text):
    assert text in read_source("monitor/alerts.yml")


@pytest.mark.parametrize(
    ("is_down", "labels"),
    [
        (lambda at_s: at_s < 2.5 * wait.DAY_S, "PROBLEM REMINDER REMINDER RESOLVED"),
        (lambda at_s: at_s < 80_000 and at_s % 180 < 60, "PROBLEM RESOLVED " * 3),
        (lambda at_s: at_s % 60 < 30, ""),
    ],
    ids=["for days", "flapping", "briefly"],
)
def test_lines_of_three_days(clock, is_down, labels):
    alerts, lines = Alerts(), []
    for clock.now_s in range(0, 3 * wait.DAY_S, 15):
        lines += alerts.update([DOWN] * is_down(clock.now_s), bool)
    assert [line.partition(":")[0] for line in lines] == labels.split()


@pytest.fixture
def post(clock, tmp_path, monkeypatch):
    """Return a function that queues lines, lets time pass, and returns what was logged."""
    monkeypatch.chdir(tmp_path)
    log = []
    box = outbox.Outbox("shop", log.append)

    def post(command, *lines, after_s=outbox.GROUP_S):
        log.clear()
        box.command = command
        for line in lines:
            box.add(line)
        clock.now_s += after_s
        box.send_due()
        return "".join(log)

    return post


def test_lines_share_a_message_which_is_only_data(post, tmp_path):
    text = "$(touch ran) `touch ran` '\" %s"
    command = 'cat >input; printf "%s\\n" "$1" >first; printf %s "$2" >second'
    assert post(command, f"{text}\nTo: x; fix", after_s=1) == ""
    post(command, "another")
    files = {path.name: path.read_text() for path in tmp_path.iterdir() if path.is_file()}
    assert files.keys() == {"input", "first", "second"}
    assert "\nanother" in files["input"] == files["first"]
    assert files["second"] == f"[redis-ha shop] {text}\\nTo: x"
    assert post(command) == ""


def test_failed_command_is_logged_without_its_words_and_tried_again(post):
    log = post("echo https://host/TOKEN; exit 7", "down")
    assert ("status 7" in log, "TOKEN" in log) == (True, False)
    assert post("true", after_s=1) == ""
    assert post("true").startswith("sent: [redis-ha shop] down")


def test_hung_command_is_killed(post, monkeypatch):
    monkeypatch.setattr(outbox, "TIMEOUT_S", 0.1)
    assert "still running after 0.1 s; trying again" in post("sleep 600 | cat", "down")


def test_long_queue_is_sent_in_messages_that_a_chat_accepts(post):
    command = '[ "${#1}" -le 2000 ]'
    logs = [post(command, *(letter * 5000 for letter in "abcd")), post(command), post(command)]
    assert [log[:4] for log in logs] == ["sent", "sent", ""]


def test_long_line_keeps_its_fix(post):
    assert post("grep -q 'the fix'", f"{'problem ' * 200}; the fix").startswith("sent")
