"""The load of the web node."""

import json
import pickle
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.drill import load, web_history
from redis_ha.errors import RedisHaError
from redis_ha.optional.web.clients import SITE_REQUESTS_PER_S, WebLoad
from tests.unit import builders


def test_site_visitors_run_on_node_of_site(tmp_path: Path) -> None:
    built = builders.folders(tmp_path, inventory.load("site"))
    (web_load,) = load.visitor_config(built, (web_history.PAGE, web_history.EDITOR))
    assert pickle.loads(pickle.dumps(web_load)) == web_load
    assert web_load.node == "web1"
    assert web_load.kinds == (web_history.PAGE, web_history.EDITOR)
    assert (web_load.visitors, web_load.locks) == (0, 0)
    assert web_load.typo3
    assert web_load.typo3.requests_per_s == SITE_REQUESTS_PER_S
    assert web_load.typo3.editor_password == built.secrets["typo3_editor"]
    assert web_load.typo3.editor_password not in repr(web_load)


def test_site_visitors_need_typo3_node(tmp_path: Path) -> None:
    with pytest.raises(RedisHaError, match="no node of `default` has the role `typo3`"):
        load.visitor_config(builders.folders(tmp_path), (web_history.VISITOR,))


def test_web_load_has_no_password() -> None:
    visits = WebLoad("web1", ("ssh", "web1"), "127.0.0.1", 8080, {"10.0.0.2": "redis2"}, visitors=1)
    config = json.loads(visits.config_line("drill"))
    assert config["prefix"] == "drill"
    assert not [key for key in config if "password" in key]
