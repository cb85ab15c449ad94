from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.servers import SERVERS
from tests.suites.support.bare_proxy import BareProxy

SERIES = [
    pytest.param(None, id="installed"),
    *(pytest.param(server, id=server.name, marks=pytest.mark.night) for server in SERVERS),
]


@pytest.fixture(params=SERIES)
def variables(request: pytest.FixtureRequest) -> dict[str, str] | None:
    """Return the variables of this machine's server, and each night of the tested series."""
    if request.param is None:
        return None
    request.param.provide()
    return request.param.variables


@pytest.fixture
def bare(tmp_path: Path, variables: dict[str, str] | None) -> Iterator[BareProxy]:
    """Return a proxy that confirms writes, before a master with two replicas."""
    with BareProxy(tmp_path, min_replicas=1, variables=variables) as bare:
        bare.start_replicated()
        yield bare
