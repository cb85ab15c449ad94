"""Which entries of ACL LOG name a client."""

from types import SimpleNamespace

from redis_ha.operations import rotation


def entry(reason: str, user: str, age_s: float, address: str) -> list[str]:
    info = f"id=7 addr={address} laddr=10.0.0.1:6379 name="
    pairs = {"reason": reason, "username": user, "age-seconds": str(age_s), "client-info": info}
    return [word for pair in pairs.items() for word in pair]


def test_only_new_refused_logins_count(monkeypatch) -> None:
    log = [
        entry("auth", "app", 1.5, "10.0.0.5:4711"),
        entry("auth", "app", 9.0, "10.0.0.6:4711"),
        entry("command", "app", 1.0, "10.0.0.7:4711"),
        entry("auth", "console", 0.5, "[fd00::1]:4711"),
    ]
    monkeypatch.setattr(rotation, "send", lambda *_: log)
    monkeypatch.setattr(rotation, "now_s", lambda: 102.0)
    trial = SimpleNamespace(_trial_s=100.0)
    assert list(rotation._Trial._refused(trial, None, None)) == [
        ("app", "10.0.0.5"),
        ("console", "fd00::1"),
    ]
