"""The timing of alerts, and their delivery by a real shell."""

import email.policy
import json
import re
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread
from types import SimpleNamespace

import pytest

from redis_ha import wait
from redis_ha.errors import Diagnosis, NotApplicable
from redis_ha.guard.view import MAINTENANCE_HOURS
from redis_ha.kinds import Effect, Kind
from redis_ha.monitor import alerts, delivery, outbox, services, symptoms, trends
from redis_ha.monitor.alerts import Alerts
from redis_ha.monitor.rules import rule_for
from redis_ha.monitor.store import Store
from redis_ha.places import PROJECT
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
        f"writes[{alerts.FLAP_WINDOW_S // 60}m]) >= {alerts.FLAPS} and",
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
    assert labels_of(clock, DOWN, is_down, range(0, 3 * wait.DAY_S, 15)) == labels.split()


def labels_of(clock, symptom, is_present, times_s):
    history, lines = Alerts(), []
    for clock.now_s in times_s:
        lines += history.update([symptom] * is_present(clock.now_s), bool)
    return [line.split()[1].rstrip(":") for line in lines]


@pytest.mark.parametrize(
    ("length_s", "period_s", "count"),
    [(15, 20, 1), (5, 60, 1), (20, 240, 1), (5, 120, 0), (25, 400, 0)],
)
def test_frequent_short_outages_are_one_problem(clock, length_s, period_s, count):
    def is_present(at_s):
        return at_s < 3600 and at_s % period_s < length_s

    labels = labels_of(clock, replace(DOWN, is_outage=True), is_present, range(0, 4000, 5))
    assert labels == ["PROBLEM", "RESOLVED"] * count


def deliveries(folder):
    return delivery.Deliveries(Store(folder / "delivery"))


def errors(folder):
    attempts = delivery.parse(Store(folder / "delivery").load())
    return {key: attempt.error for key, attempt in attempts.items() if attempt.error}


@pytest.fixture
def post(clock, tmp_path, monkeypatch):
    """Return a function that queues lines, lets time pass, and returns what was logged."""
    monkeypatch.chdir(tmp_path)
    log = []
    box = outbox.Outbox("shop", log.append, Store(tmp_path / "outbox"), deliveries(tmp_path))

    def post(command, *lines, after_s=outbox.GROUP_S, heartbeat=None):
        log.clear()
        box.command, box.heartbeat = command, heartbeat or box.heartbeat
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
    assert files.keys() == {"input", "first", "second", "delivery"}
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


def test_subject_is_that_of_the_worst_line(post):
    assert post("true", "[info] a; ", "[warning] b; ").endswith("shop] [warning] b")
    assert post("true", "[warning] b; ", "[critical] c; ").endswith("shop] [critical] c")


def test_json_and_mail_carry_any_text(post, tmp_path):
    text = 'Größe "…" \\ %s'
    post('cat >text; printf %s "$NOTIFY_JSON" >json; printf %s "$NOTIFY_MAIL" >mail', f"{text}; x")
    body, raw = (tmp_path / "text").read_text().strip(), (tmp_path / "mail").read_text("ascii")
    mail = email.message_from_string(raw, policy=email.policy.strict)
    assert json.loads((tmp_path / "json").read_text()).strip() == mail.get_content().strip() == body
    assert mail["Subject"] == f"[redis-ha shop] {text}"
    assert {"Date", "Message-ID", "MIME-Version"} <= set(mail)


@pytest.mark.parametrize("receiver", ["true", "false"])
def test_missing_program_in_a_pipe_is_named(post, receiver):
    log = post(f"PATH=/none; jq -Rs '{{text: .}}' | {receiver}", "down")
    assert "needs `jq`, which is not installed; trying again" in log


@pytest.mark.parametrize("command", ["jq | false || true", "jq; true | true"])
def test_missing_program_elsewhere_repeats_no_message(post, command):
    assert post(f"PATH=/none; {command}", "down").startswith("sent")


def test_unsent_lines_outlast_a_restart_and_are_sent_once(post, tmp_path):
    post("true", "down", after_s=0)
    for command in ("false", "cat >>sent", "cat >>sent"):
        box = outbox.Outbox("shop", print, Store(tmp_path / "outbox"), deliveries(tmp_path))
        box.command = command
        box.flush()
    assert (tmp_path / "sent").read_text().count("down") == 1


def test_lines_are_sent_although_they_cannot_be_stored(post, tmp_path):
    (tmp_path / "outbox").mkdir()
    assert post("true", "down").startswith("sent")


def test_heartbeat_needs_a_minute_a_new_reading_and_delivered_messages(post, tmp_path):
    def beats(*words, after_s=60, heartbeat="touch beat"):
        (tmp_path / "beat").unlink(missing_ok=True)
        post(*words, after_s=after_s, heartbeat=heartbeat)
        return (tmp_path / "beat").exists()

    assert [beats("", after_s=30) for _ in range(3)] == [True, False, True]
    assert not beats("true", heartbeat=None)
    assert not beats("false", "down")
    assert beats("true")


def test_failed_heartbeat_is_logged_without_its_words(post):
    log = post("", heartbeat="echo TOKEN; exit 7")
    assert ("heartbeat` ended with status 7" in log, "TOKEN" in log) == (True, False)


def test_failure_is_recorded_with_its_server_until_a_message_arrives(post, tmp_path):
    post("echo http://ada:SECRET@localhost:8099/TOKEN; exit 7", "down")
    (error,) = errors(tmp_path).values()
    assert re.search("status 7: .*localhost:8099", error)
    assert not re.search("SECRET|TOKEN", error)
    post("true", heartbeat="false")
    assert errors(tmp_path).keys() == {delivery.HEARTBEAT}


class Webhook(BaseHTTPRequestHandler):
    """Answers with the status that the path names."""

    def do_GET(self):
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        self.send_response(int(self.path[1:]))
        self.send_header("Location", "/200")
        self.end_headers()

    do_POST = do_GET  # noqa: N815


@pytest.mark.programs("curl")
@pytest.mark.parametrize("status", [200, 302, 308, 500])
@pytest.mark.parametrize("path", ["docs/monitoring.md", "inventories/production.example.toml"])
def test_recipes_take_only_a_success_for_delivered(post, path, status):
    recipes = re.findall(r"(curl .*) https://", (PROJECT / path).read_text())
    with HTTPServer(("127.0.0.1", 0), Webhook) as server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        url = f"--noproxy '*' http://127.0.0.1:{server.server_port}/{status}"
        logs = [post(f"{recipe} {url}", "down", after_s=400) for recipe in recipes]
        server.shutdown()
    assert {log.startswith("sent") for log in logs} == {status == 200}


@pytest.mark.parametrize("folder", ["/var/tmp/a", "//tmp", "/usr/local/a", "/var/lib/a/../../tmp"])
def test_folder_that_the_sandbox_loses_is_refused(folder):
    services.require_lasting("/var/tmp-backups")
    with pytest.raises(NotApplicable, match=r"`backup\.folder` is in"):
        services.require_lasting(folder)
