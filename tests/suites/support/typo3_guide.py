"""An operator who follows docs/typo3.md. A folder of this machine stands for the web server."""

import ipaddress
import json
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from threading import Event

from redis_ha.wait import wait_until
from tests.extension.installation import Administrator, Site, log_in
from tests.manual.reader import Reader, Step, steps
from tests.suites.support.machines import JUMP, Machines, enter_servers
from tests.unit.docs.pages import Page, page

SETTINGS = "<?php $GLOBALS['TYPO3_CONF_VARS']['SYS']['trustedHostsPattern'] = '.*';\n"
VISITORS = 2
COLLECT, COLLECT_LINK = "2. Collect the files for the site", "(#2-collect-the-files-for-the-site)"
INSTALL_LINK, FOLDER = "[install the passwords]", re.compile(r"folder=[^\s`]+")
BY_HAND, BY_HAND_LINK = "TYPO3 by hand", "[install the login by hand]"
STOP_HALFWAY = ("./inv secrets.rotate --only app", "./inv certificates.renew --ca")
"""The commands of the page that end with status 1."""


@dataclass
class Walk:
    """An operator who follows the page, on their own machine and on the web server."""

    machines: Machines
    site: Site
    operator: Reader
    web_server: Reader
    sections: dict[str, str] = field(default_factory=dict)
    collecting: str = ""
    """The step that later sections tell the operator to repeat."""
    by_hand: str = ""
    """The same for the login: this web server is outside the inventory."""

    @property
    def network(self) -> str:
        """Return the network from which this machine reaches the containers."""
        return str(ipaddress.ip_network(self.machines.addresses[JUMP]).supernet(prefixlen_diff=8))

    def begin(self, address: str, folder: Path, *more_pages: str) -> None:
        """Read the pages, with the site at this address and the web server's files in a folder."""
        (home := folder / "home").mkdir()
        replacements = {
            "192.0.2.0/24": self.network,
            "scp -r for-site ops@web.example:": f"cp -r for-site {home}",
            "ssh://ops@web.example": "",
            "https://web.example/": f"http://{address}/",
            "/srv/www": str(folder),
            "/etc/redis-ha": str(folder / "etc"),
            "/etc/cron.d/typo3": str(folder / "crontab"),
            "~": str(home),
            "sudo ": "",
            " -g www-data": "",
        }
        text = "".join(page(path).text for path in ("docs/typo3.md", *more_pages))
        reference = page("docs/reference/site-logins.md").text.split("\n## ")
        text += next(f"\n## {part}" for part in reference if part.startswith(BY_HAND))
        for old, new in replacements.items():
            assert old in text
            text = text.replace(old, new)
        self.sections = dict(part.split("\n", 1) for part in text.split("\n## ")[1:])
        self.collecting = self.sections[COLLECT]
        self.by_hand = self.sections.pop(BY_HAND)
        self.web_server.follow(Step("export COMPOSER_ALLOW_SUPERUSER=1"))

    def init_inventory(self) -> None:
        """Write and select the inventory, as the page on production servers says."""
        self.operator.follow(Step("./inv init --production"))
        self.operator.follow(Step("export INVOKE_INVENTORY=production INVOKE_PROVIDER=hosts"))

    def follow(self, title: str) -> str:
        """Follow one section, and return the output of its last command."""
        output = ""
        for block in Page(title, self.sections.pop(title)).tokens:
            if block.content.startswith("# inventories/"):
                (self.operator.folder / block.content.split()[1]).write_text(block.content)
            elif block.type == "inline":
                self._follow_links(block.content)
            elif block.info == "toml" and "[[site.logins]]" not in block.content:
                enter_servers(self.operator, self.machines, block.content)
            elif block.info == "php":
                additional = self.site.folder / self.site.settings / "additional.php"
                additional.write_text(SETTINGS + block.content)
            elif block.info == "console":
                reader = self.web_server if block.content.startswith("$ cd ") else self.operator
                for step in steps(Page("block", f"```console\n{block.content}```")):
                    output = self._type(reader, step)
        return output

    def _follow_links(self, paragraph: str) -> None:
        """Repeat the earlier steps to which a paragraph refers."""
        if COLLECT_LINK in paragraph:
            self.sections[COLLECT] = self.collecting
            self.follow(COLLECT)
        if BY_HAND_LINK in paragraph:
            self.sections[BY_HAND] = self.by_hand
            self.follow(BY_HAND)
        if INSTALL_LINK in paragraph:
            installing = next(block for block in self.by_hand.split("```") if "$ folder=" in block)
            commands = FOLDER.sub(FOLDER.findall(paragraph)[0], installing)
            for step in steps(Page("block", f"```{commands}```")):
                self.web_server.follow(step)

    def _type(self, reader: Reader, step: Step) -> str:
        if step.command not in STOP_HALFWAY:
            return reader.follow(step)
        status, output = reader.run(step.command)
        assert status == 1, output
        return output

    def findings(self) -> set[str]:
        output = self.operator.follow(Step(f"./inv typo3.check {self.site.folder} --json"))
        return {finding["name"] for finding in json.loads(output)}


def is_logged_in(user: Administrator) -> bool:
    status, body = user.request("typo3/")
    return status == 200 and "/typo3/logout" in body


@contextmanager
def visitors(address: str) -> Iterator[list[bool]]:
    """Let logged-in users request pages all the time; yield whether each request succeeded."""
    results: list[bool] = []
    has_ended = Event()

    def visit(user: Administrator) -> None:
        while not has_ended.is_set():
            results.append(is_logged_in(user))

    def wait_for_requests() -> None:
        count = len(results) + 5 * VISITORS
        wait_until(lambda: len(results) >= count, what="requests of visitors", timeout_s=120)

    users = [Administrator(address) for _ in range(VISITORS)]
    for user in users:
        log_in(user)
    with ThreadPoolExecutor() as threads:
        visits = [threads.submit(visit, user) for user in users]
        try:
            wait_for_requests()
            yield results
            wait_for_requests()
        finally:
            has_ended.set()
    for finished in visits:
        finished.result()
