"""The settings of a TYPO3 site, and their check."""

from pathlib import Path

import pytest

from tests.options.checklist import covers

SETTINGS = {
    "--typo3 12.4": "TYPO3 12.4",
    "--mode sentinel": ":26379",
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


@covers(f"typo3.settings {' '.join(line.split()[0] for line in SETTINGS)}")
def test_each_option_changes_the_settings(inv):
    plain = inv("typo3.settings").out
    for options, text in SETTINGS.items():
        assert text not in plain
        assert text in inv(f"typo3.settings {options}").out


def test_port_without_a_host_is_refused_unless_it_is_that_of_the_environment(inv):
    result = inv("typo3.settings --port 6379")
    assert result.out == inv("typo3.settings").out
    assert "warning: --port has no effect" in result.err
    assert "needs --host" in inv("typo3.settings --port 7000", status=2).error


def test_only_caches_needs_the_extension(inv):
    assert "--mode sentinel" in inv("typo3.settings --only-caches", status=2).err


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
