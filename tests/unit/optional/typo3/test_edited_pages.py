"""Pages that drills edit, compared with the database."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from redis_ha.drill.web_history import EditedPage, edit_number, edited_path
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.typo3 import drill
from redis_ha.optional.typo3.drill import read_edited_pages
from redis_ha.optional.web import service as web_service
from redis_ha.proc import Result
from tests.unit import builders

EDIT = "redis-ha:drill:ab12cd34:typo3-editor-1:{}"
RECORDS = {"11": f"<p>{EDIT.format('1.3')}</p>", "12": "<p>Version 0</p>", "14": "<p>other</p>"}
PAGES = {
    "story-1": f'<p>{EDIT.format("1.2")}</p><p id="made">page 11</p>',
    "story-2": "<p>Version 0</p>",
}


def test_edit_has_its_page_and_its_number() -> None:
    assert edited_path(EDIT.format("12.7")) == "/story-12"
    assert edit_number(EDIT.format("12.7")) == 7
    assert edit_number(None) == 0


def test_pages_are_compared_with_their_records(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    environment = builders.folders(tmp_path)
    (node, *_) = environment.redis_nodes

    @contextmanager
    def tunnel(_: Environment, __: Node) -> Iterator[str]:
        yield "http://127.0.0.1:8080/"

    def text(url: str) -> str | None:
        return PAGES.get(url.rpartition("/")[2])

    output = Result(("php",), 0, json.dumps(RECORDS), "")
    monkeypatch.setattr(node, "run", lambda *_, **__: output)
    monkeypatch.setattr(web_service, "tunnel", tunnel)
    monkeypatch.setattr(drill, "get_text", text)
    pages = read_edited_pages(
        environment, node, [EDIT.format(number) for number in ("4.4", "1.1", "2.2", "1.3")]
    )
    assert pages == {
        "/story-1": EditedPage(EDIT.format("1.3"), EDIT.format("1.2")),
        "/story-2": EditedPage(None, None),
        "/story-4": EditedPage(None, None, served=False),
    }
    assert [path for path, page in pages.items() if page.is_stale] == ["/story-1"]
