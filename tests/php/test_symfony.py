"""Symfony's sessions with the handler, as docs/frameworks.md sets them up."""

from pathlib import Path

from tests.manual.reader import blocks
from tests.php import fastcgi
from tests.php.servers import Pair, Site
from tests.unit.docs.pages import page


def test_a_session_is_in_redis_and_survives_a_new_id(
    site: Site, pair: Pair, tmp_path: Path
) -> None:
    (example,) = (code for code in blocks(page("docs/frameworks.md"), "php") if "Session" in code)
    (script := tmp_path / "symfony.php").write_text(f"""<?php
        require 'Symfony/Component/HttpFoundation/autoload.php';
        {example}
        $session->set('count', $session->get('count', 0) + 1);
        $session->migrate(destroy: true);
        echo $session->get('count');
    """)
    first = fastcgi.request(site.folder / "site.sock", script, "", "")
    second = fastcgi.request(site.folder / "site.sock", script, "", f"PHPSESSID={first.cookie()}")

    assert (first.body, second.body) == ("1", "2"), site.log()
    with pair.master.client as client:
        assert [client.exists(f"session:{one.cookie()}") for one in (first, second)] == [0, 1]
