"""The session handler as the role `proxy` installs it for an operator's own site."""

import json
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.optional.proxy import provision as proxy_provision
from redis_ha.optional.proxy import role as proxy
from redis_ha.optional.web import provision as web_provision
from redis_ha.optional.web import role as web
from redis_ha.provision import files
from tests.php.servers import ADDRESS, PATIENT, Pair, running_fpm
from tests.unit.builders import folders, make_folders


def rendered(folder: Path, name: str, table: proxy.Proxy) -> dict[str, str]:
    """Return the files of a node with the proxy and the role `web`."""
    environment = folders(folder, inventory.load(name).with_tables(table))
    make_folders(environment)
    node, texts = environment.node("web1"), {}
    for role, provision in ((proxy.ROLE, proxy_provision), (web.ROLE, web_provision)):
        context = files.context_for(environment, node, "redis1")
        context = context.with_variables(provision.variables(environment, node, {}))
        for file in files.files_for(context, [role]):
            texts[file.path] = files.render_file(context, file)
    return texts


@pytest.mark.parametrize("name", ["default", "two-nodes"])
def test_timeouts_and_confirmations_are_those_of_a_web_node(tmp_path: Path, name: str) -> None:
    texts = rendered(tmp_path, name, proxy.Proxy(php_sessions=True))
    defaults = json.loads(texts[f"{proxy.HANDLER}/defaults.json"])
    assert defaults.items() <= json.loads(texts[web.SESSIONS]).items()


def test_handler_is_installed_only_on_request(tmp_path: Path) -> None:
    assert not any(proxy.HANDLER in path for path in rendered(tmp_path, "default", proxy.Proxy()))


def test_save_path_names_the_settings_of_a_site(tmp_path: Path, pair: Pair) -> None:
    table = proxy.Proxy(port=pair.master.port, php_sessions=True)
    for path, text in rendered(tmp_path, "default", table).items():
        if path.startswith(proxy.HANDLER):
            copy = tmp_path / "handler" / Path(path).relative_to(proxy.HANDLER)
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_text(text)
    login = {"address": ADDRESS, "password": pair.master.password, "database": 1}
    (tmp_path / "site.json").write_text(json.dumps(login | PATIENT))
    line = f"php_admin_value[session.save_path] = {tmp_path}/site.json"
    with running_fpm(tmp_path, {}, line, php=tmp_path / "handler") as site:
        response = site.get("counter", site.get("counter").cookie())
        assert '"count":2' in response.body, site.log()
