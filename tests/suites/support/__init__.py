"""The code and the files that the suites share."""

from pathlib import Path

FILES = Path(__file__).with_name("files")
INVENTORIES = Path(__file__).parents[1] / "inventories"
