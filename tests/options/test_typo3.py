"""The settings of a TYPO3 site, and their check."""

from pathlib import Path

import pytest

from tests.options.checklist import covers

NEEDED = {"--mode": "proxy", "--site": "default", "--sql-database": "any"}
SETTINGS = {
    "--typo3 12.4": "TYPO3 12.4",
    "--mode sentinel": ":26379",
    "--site blog": "'blog_'",
    "--sql-database shop,shop2": "'shop', 'shop2'",
    "--caches hash": "Redis for TYPO3 13.4: hash;",
    "--only-caches --mode sentinel": "redis-caches.php",
    "--with distributed-locks": "['locking']",
    "--user shop": "'shop'",
    "--tls": "tls://",
    "--host cache.example": "'cache.example'",
    "--port 7000 --host cache.example": "7000",
    "--socket /run/cache.sock": "'/run/cache.sock'",
    "--env": "getenv('REDIS_HOST')",
    "--folder /srv/secrets": "'/srv/secrets/",
    "--more news": "'news' =>",
    "--prefix shop_": "'shop_'",
    "--first-database 40 --host cache.example": "'database' => 42",
    "--persistent": "'persistentConnection' => true",
    "--watch": "systemctl",
    "--off": "redis.php.off",
}
"""What the first option of each line adds to the output."""
SITE = """<?php
$options = ['hostname' => __DIR__ . '/redis.sock', 'port' => 0];
$options += getenv('SHOP_TYPO') ? ['pasword' => 'secret'] : [];
$session = ['backend' => 'RedisSessionBackend', 'options' => $options];
return ['SYS' => ['session' => ['FE' => $session]]];
"""
"""With the variable the site has a misspelled option."""
TYPO = "sessions FE: pasword"


def command(options=""):
    """Return the command with these options, and with the needed ones that they leave open."""
    given = options.replace("--prefix", "--site").split()
    needed = (f"{name} {value}" for name, value in NEEDED.items() if name not in given)
    return f"typo3.settings {' '.join(needed)} {options}"


@covers(f"typo3.settings {' '.join(line.split()[0] for line in SETTINGS)}")
def test_each_option_changes_the_settings(inv):
    plain = inv(command()).out
    for options, text in SETTINGS.items():
        assert text not in plain
        assert text in inv(command(options)).out


@pytest.mark.parametrize("missing", NEEDED)
def test_option_that_decides_on_the_keys_is_asked_for(inv, missing):
    result = inv(command().replace(f"{missing} {NEEDED[missing]}", ""), status=2)
    assert (result.out, f"add {missing}, so that" in result.error) == ("", True)


def test_service_for_stale_pages_needs_only_the_site(inv):
    assert " blog_ " in inv("typo3.settings --watch --site blog").out
    assert "add --site, so that" in inv("typo3.settings --watch", status=2).error


def test_extension_takes_a_name_in_typo3_12(inv):
    assert "'blog_'" in inv(command("--typo3 12.4 --site blog --mode sentinel")).out
    assert "--first-database" in inv(command("--typo3 12.4 --site blog"), status=2).error


def test_port_without_a_host_is_refused_unless_it_is_that_of_the_environment(inv):
    result = inv(command("--port 6379"))
    assert result.out == inv(command()).out
    assert "warning: --port has no effect" in result.err
    assert "needs --host" in inv(command("--port 7000"), status=2).error


def test_only_caches_needs_the_extension(inv):
    assert "--mode sentinel" in inv(command("--only-caches"), status=2).err


@pytest.mark.needs("PHP")
@covers("typo3.check --site --env --php --json")
def test_site_is_read_with_its_variables_and_its_php(inv):
    def findings(options=""):
        record = inv(f"typo3.check --site shop --json {options}", status=1).record
        return {finding["name"] for finding in record}

    Path("shop/config/system").mkdir(parents=True)
    Path("shop/config/system/settings.php").write_text(SITE)
    Path("shop.env").write_text("SHOP_TYPO=1\n")
    Path("own-php").touch(0o700)
    Path("own-php").write_text('#!/bin/sh\nSHOP_TYPO=1 exec php "$@"\n')
    assert TYPO not in findings()
    assert TYPO in findings("--env shop.env")
    assert TYPO in findings("--php ./own-php")
