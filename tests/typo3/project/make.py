"""Make a small TYPO3 project as a team would bring it: code, a MySQL dump and files.

usage: python -m tests.typo3.project.make LAYOUT FOLDER

LAYOUT is `plain`, `packages` (with a package of its own in a folder) or `ddev`. TYPO3 comes from
the folders in REDIS_HA_COMPOSER_REPOSITORY.
"""

import gzip
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from redis_ha.optional.typo3 import provision as typo3_provision

HERE = Path(__file__).parent
VERSIONS = {"plain": "13.4", "packages": "14.3", "ddev": "12.4"}
EXTENSIONS = ("filelist", "fluid-styled-content", "rte-ckeditor", "scheduler")
SITE = """\
rootPageId: 1
base: 'https://www.acme.example/'
baseVariants:
  - base: 'https://acme.ddev.site/'
    condition: 'applicationContext == "Development"'
languages:
  - {title: English, enabled: true, languageId: 0, base: /, locale: en_GB.UTF-8, flag: gb}
"""
LIVE = """\
<?php
return [
    'DB' => ['Connections' => ['Default' => [
        'driver' => 'mysqli', 'host' => 'db.acme.example', 'dbname' => 'live',
        'user' => 'live', 'password' => 'live', 'charset' => 'utf8mb4',
    ]]],
    'MAIL' => ['transport' => 'smtp', 'transport_smtp_server' => 'smtp.acme.example:25'],
    'SYS' => ['encryptionKey' => '%s', 'sitename' => 'Acme'],
];
"""
DDEV = """\
<?php
if (getenv('IS_DDEV_PROJECT') == 'true') {
    $GLOBALS['TYPO3_CONF_VARS']['DB']['Connections']['Default']['host'] = 'db';
}
"""
PACKAGE = {
    "name": "acme/site",
    "type": "typo3-cms-extension",
    "version": "1.0.0",
    "require": {"typo3/cms-core": "*"},
    "autoload": {"psr-4": {"Acme\\Site\\": "Classes/"}},
    "extra": {"typo3/cms": {"extension-key": "acme_site"}},
}


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")


def run(folder: Path, *words: str, **variables: str) -> str:
    environment = os.environ | {"COMPOSER_ALLOW_SUPERUSER": "1", **variables}
    result = subprocess.run(
        words, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True, check=True
    )
    return result.stdout


def write_code(layout: str, folder: Path) -> None:
    names = (*typo3_provision.REQUIRED_PACKAGES, *(f"typo3/cms-{name}" for name in EXTENSIONS))
    required = dict.fromkeys((typo3_provision.CORE_PACKAGE, *names), f"{VERSIONS[layout]}.*")
    definition = json.loads(typo3_provision.project_files(required, typo3_provision.repositories()))
    definition["name"] = "acme/website"
    if layout == "packages":
        definition["repositories"].insert(0, {"type": "path", "url": "packages/*"})
        definition["require"]["acme/site"] = "*"
        write(folder / "packages/site/composer.json", json.dumps(PACKAGE))
        write(folder / "packages/site/Classes/Nothing.php", "<?php\n")
        write(folder / "packages/site/Resources/Public/Css/site.css", "body { margin: 2em }\n")
        write(folder / "packages/site/node_modules/left/out.js", "")
    if layout == "ddev":
        write(folder / ".ddev/config.yaml", "name: acme\ntype: typo3\ndocroot: public\n")
        write(folder / "config/system/additional.php", DDEV)
    write(folder / "composer.json", json.dumps(definition, indent=4))
    write(folder / "config/sites/main/config.yaml", SITE)


def main() -> None:
    layout, folder = sys.argv[1], Path(sys.argv[2]).resolve()
    project = folder / "website"
    write_code(layout, project)
    with TemporaryDirectory() as name:
        site = shutil.copytree(project, Path(name) / "site")
        run(site, "composer", "update", "--no-progress", "--quiet")
        shutil.copy2(site / "composer.lock", project)
        words = ("--no-interaction", "--server-type=other", "--driver=sqlite", "--force")
        accounts = (
            "--admin-username=boss",
            "--admin-email=boss@acme.example",
            "--project-name=Acme",
        )
        run(
            site,
            "vendor/bin/typo3",
            "setup",
            *words,
            *accounts,
            TYPO3_SETUP_ADMIN_PASSWORD="Acme-2026!",
        )
        dump = run(site, "php", str(HERE / "fill.php"), str(site))
    write(project / "config/system/settings.php", LIVE % ("0123456789abcdef" * 6))
    (folder / "dump.sql.gz").write_bytes(gzip.compress(dump.encode()))
    for number in range(20):
        write(
            folder / f"fileadmin/images/Bild {number} ä.svg",
            "<svg xmlns='http://www.w3.org/2000/svg'/>",
        )


if __name__ == "__main__":
    main()
