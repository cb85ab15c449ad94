"""Directives that `CONFIG GET *` omits."""

from dataclasses import replace

DELAY = "key-load-delay"


def test_hidden_directive_is_applied_watched_and_removed(fake):
    def provision(directives):
        fake.change(replace(fake.topology.redis, directives=directives))
        fake.provision()
        return {fake.redis(name).settings[DELAY] for name in fake.world.machines}

    assert provision({DELAY: 5}) == {"5"}
    assert fake.restarts() == []
    fake.redis("redis2").settings[DELAY] = "7"
    assert DELAY in fake.status()["changed"][0]
    assert provision({}) == {"0"}
