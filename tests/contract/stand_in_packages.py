"""Small packages that take the place of TYPO3."""

import json
import shutil
from pathlib import Path

from redis_ha.optional.typo3.provision import CORE_PACKAGE, EXTENSIONS, REQUIRED_PACKAGES

STAND_IN = Path(__file__).parent / "stand_in"


def write_repository(folder: Path) -> Path:
    """Write a Composer repository with them below a folder, and return its path."""
    shutil.copytree(STAND_IN, folder / "core")
    core = json.loads((STAND_IN / "composer.json").read_text())
    dist = {"type": "path", "url": str(folder / "core")}
    others = (*REQUIRED_PACKAGES, *(f"typo3/cms-{name}" for name in EXTENSIONS))
    packages = {
        CORE_PACKAGE: {"13.4.0": {**core, "version": "13.4.0", "dist": dist}},
        **{
            name: {"13.4.0": {"name": name, "version": "13.4.0", "type": "metapackage"}}
            for name in others
        },
    }
    (source := folder / "packages").mkdir()
    (source / "packages.json").write_text(json.dumps({"packages": packages}))
    return source
