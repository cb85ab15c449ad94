"""Sessions of a drill, as PHP saves them."""

from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.optional.web import drill
from tests.unit import builders, resp

DRILL = "redis-ha:drill:ab12"
PLAIN = f'drill|s:19:"{DRILL}";seen|s:33:"php-session-1:1,php-session-1:2";count|i:2;'
WHOLE = f'a:2:{{s:5:"drill";s:19:"{DRILL}";s:4:"seen";s:15:"php-session-1:1";}}'


@pytest.mark.parametrize(("text", "count"), [(PLAIN, 2), (WHOLE, 1), ('drill|s:1:"x";', 0)])
def test_both_session_formats_are_read(text: str, count: int) -> None:
    expected = {f"{DRILL}:php-session-1:{number}" for number in range(1, count + 1)}
    assert drill.session_requests(text, DRILL) == expected


def test_only_sessions_of_the_drill_are_returned_and_removed(tmp_path: Path) -> None:
    sessions = {
        "session:one": PLAIN,
        "session:other": PLAIN.replace("ab12", "cd34"),
        "session:visitor": 'basket|s:3:"tea";',
        "session:gone": None,
    }
    commands: list[list[str]] = []

    def answer(words: list[str]) -> bytes:
        commands.append(words)
        match words:
            case ["SCAN", *_]:
                return resp.array(resp.bulk("0"), resp.array(*map(resp.bulk, sessions)))
            case ["MGET", *names]:
                return resp.array(*(resp.bulk(sessions[name]) for name in names))
        return resp.OK if words[0] != "UNLINK" else b":1\r\n"

    with resp.served(answer) as port:
        default = inventory.load("default")
        topology = builders.changed(default, redis=builders.changed(default.redis, port=port))
        host = builders.folder_host(default.node("redis1"), tmp_path, "127.0.0.1")
        running = builders.environment([host], topology, tmp_path)
        node = running.node("redis1")
        drill_sessions = drill.drill_sessions(running, node, DRILL)
        drill.remove_sessions(running, node, DRILL)
    assert drill_sessions.keys() == {"session:one"}
    assert len(drill_sessions["session:one"]) == 2
    assert ["SELECT", "1"] in commands
    assert [words for words in commands if words[0] == "UNLINK"] == [["UNLINK", "session:one"]]
