"""The commands of docs/typo3-production.md work, with containers as the Redis servers.

A folder of this machine stands for the web server, so the test needs no sudo and no SSH for it.
"""

import ipaddress
import os
import shutil
from collections.abc import Mapping
from pathlib import Path

import pytest

from redis_ha.templates import PROJECT
from tests.contract.places import copy_checkout
from tests.extension.installation import install
from tests.manual.reader import INV, Step, reading, steps
from tests.suites.support.machines import JUMP, Machines, enter_servers, machines
from tests.unit.docs.pages import Page, page

__all__ = ["machines"]
pytestmark = [pytest.mark.timeout(1800), pytest.mark.needs("TYPO3")]

SETTINGS = "<?php $GLOBALS['TYPO3_CONF_VARS']['SYS']['trustedHostsPattern'] = '.*';\n"


def adapted_page(replacements: Mapping[str, str]) -> Page:
    text = page("docs/typo3-production.md").text
    for old, new in replacements.items():
        assert old in text
        text = text.replace(old, new)
    return Page("adapted", text)


def test_page_leads_to_a_site_that_survives_a_failover(machines: Machines, tmp_path: Path) -> None:
    checkout, home = tmp_path / "work", tmp_path / "home"
    checkout.mkdir()
    home.mkdir()
    copy_checkout(checkout)
    shutil.copytree(PROJECT / "php", checkout / "php", symlinks=True)
    site = install(tmp_path / "site", "13.4", None, is_classic=False)
    additional = site.folder / site.settings / "additional.php"
    additional.write_text(SETTINGS)
    network = ipaddress.ip_network(machines.addresses[JUMP]).supernet(prefixlen_diff=8)
    with (
        site.served() as user,
        reading(checkout, INV, os.environ["PATH"]) as operator,
        reading(site.folder, INV, os.environ["PATH"]) as web_server,
    ):
        document = adapted_page(
            {
                "192.0.2.0/24": str(network),
                "scp -r for-site ops@web.example:": f"cp -r for-site {home}",
                "ssh://ops@web.example": "",
                "https://web.example/": user.base,
                "/srv/www/site": str(site.folder),
                "/etc/redis-ha": str(tmp_path / "etc"),
                "~": str(home),
                "sudo ": "",
                " -g www-data": "",
            }
        )
        web_server.follow(Step("export COMPOSER_ALLOW_SUPERUSER=1"))
        try:
            for block in (token for token in document.tokens if token.type == "fence"):
                if block.info == "toml":
                    enter_servers(operator, machines, block.content)
                elif block.info == "php":
                    additional.write_text(SETTINGS + block.content)
                else:
                    reader = web_server if block.content.startswith("$ cd ") else operator
                    commands = steps(Page("block", f"```console\n{block.content}```"))
                    outputs = [reader.follow(step) for step in commands]
        finally:
            operator.run("./inv down --purge-data --confirm production")
    assert "valid: 0 of " in outputs[-1]
    assert "site-page" in outputs[-1]
