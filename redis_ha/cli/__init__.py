"""The command line: each task parses its options, calls the library and sets the exit status."""

from runpy import run_path

from invoke.collection import Collection

from redis_ha.places import PROJECT


def namespace() -> Collection:
    """Return a new collection with the tasks of `tasks.py`, which an installed package has too."""
    collection: Collection = run_path(str(PROJECT / "tasks.py"))["ns"]
    return collection
