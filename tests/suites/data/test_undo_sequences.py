"""Random commands around a deletion agree with the manual, on every server."""

from pathlib import Path

import pytest

from tests.servers import SERVERS, Server
from tests.suites.support.bare_sets import provided
from tests.unit.backup.merge.bench import running
from tests.unit.backup.merge.sequences import differences

pytestmark = pytest.mark.night

SEQUENCES, PER_DELETION = 2000, 25


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("server", SERVERS, ids=lambda server: server.name)
def test_random_sequences_agree_with_the_table(
    tmp_path: Path, server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in provided(server).items():
        monkeypatch.setenv(name, value)
    with running(tmp_path) as bench:
        assert f"_version:{server.version.number}." in bench("INFO", "server")
        for first in range(0, SEQUENCES, PER_DELETION):
            assert differences(bench, range(first, first + PER_DELETION), monkeypatch) == []
