import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.contract.places import copy_checkout
from tests.manual.reader import INV, Reader, reading
from tests.package.conftest import installed, wheel

__all__ = ["installed", "wheel"]


@pytest.fixture(params=["checkout", pytest.param("installed", marks=pytest.mark.night)])
def reader(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Reader]:
    """Return a reader who has just cloned or installed redis-ha."""
    folder, program, path = tmp_path / "work", INV, os.environ["PATH"]
    folder.mkdir()
    if request.param == "checkout":
        copy_checkout(folder)
    else:
        file = request.getfixturevalue("installed").program
        program, path = file.name, f"{file.parent}{os.pathsep}{path}"
    with reading(folder, program, path) as opened:
        yield opened
