"""Tasks that read, change and repair the fake set."""

from dataclasses import replace
from ipaddress import ip_network
from pathlib import Path

from redis_ha.inventory.access import Access
from redis_ha.inventory.hosts import Hosts
from redis_ha.monitor import credentials
from redis_ha.nodes import write_file
from redis_ha.optional.proxy.role import Proxy
from redis_ha.provision import cache_databases
from redis_ha.provision.access.firewall import RULES
from redis_ha.roles import guard
from tests.options.checklist import covers
from tests.unit.procedures.steps import running, stop


@covers("status --json")
def test_status_reports_a_stopped_server(inv, fake):
    fake.machine("redis3").stop("redis")
    nodes = inv("status --json", status=1).record["nodes"]
    assert [node["role"] for node in nodes] == ["master", "replica", "down"]


@covers("sentinel --json")
def test_sentinel_reports_a_stopped_sentinel(inv, fake):
    assert inv("sentinel --json").record["ok"]
    fake.machine("redis3").stop("sentinel")
    checks = inv("sentinel --json", status=1).record["checks"]
    assert "redis3:26379" in {check["sentinel"] for check in checks if not check["ok"]}


@covers("switchover --to")
def test_switchover_to_a_node_that_is_not_preferred(inv, fake):
    inv("switchover --to redis3")
    assert fake.master is fake.redis("redis3")


@covers("reset-master")
def test_preferred_node_becomes_master_again(inv, fake):
    inv("switchover")
    assert fake.master is fake.redis("redis2")
    inv("reset-master")
    assert fake.master is fake.redis("redis1")


@covers("maintenance --node --state")
def test_node_in_maintenance_cannot_be_promoted(inv, fake):
    for state, priority in (("on", "0"), ("off", "100")):
        inv(f"maintenance --node redis2 --state {state}")
        assert fake.redis("redis2").settings["replica-priority"] == priority


@covers("restart --rolling")
def test_master_restarts_last_and_as_a_replica(inv, fake):
    inv("restart --rolling")
    assert fake.restarts()[:4] == ["redis2", "redis3", "promotes redis2", "redis1"]


@covers("upgrade")
def test_only_the_node_with_a_newer_package_restarts(inv, fake):
    fake.machine("redis3").has_update = True
    inv("upgrade")
    assert (fake.restarts(), fake.machine("redis3").has_update) == (["redis3"], False)


@covers("heal --json")
def test_heal_starts_a_stopped_server(inv, fake):
    fake.machine("redis3").stop("redis")
    assert inv("heal --json").record["healthy"]
    assert "redis3" in running(fake)


@covers("heal --acknowledge")
def test_replaced_writes_are_acknowledged(inv, fake):
    fake.machine("redis3").stop("redis")
    fake.write(order="paid")
    fake.sleep(5)
    stop(fake)
    fake.machine("redis3").files[f"{guard.STATE}/chosen"] = b""
    for machine in fake.world.machines.values():
        for process in ("redis", "sentinel", "guard"):
            machine.start(process)
    assert "--acknowledge" in inv("heal", status=1).error
    inv("heal --acknowledge")
    inv("status")


@covers("down restart --confirm")
def test_production_servers_stop_only_with_their_name(inv, production, task):
    production.change(Hosts(allow=(task,)))
    assert "--confirm default" in inv(task, status=2).error
    assert production.restarts() == []
    inv(f"{task} --confirm default")
    assert "redis2" in production.restarts()


@covers("leave --check --yes")
def test_leave_removes_the_guard(inv, production):
    assert "--yes" in inv("leave", status=2).error
    assert "redis-guard.service" in inv("leave --check").out
    assert "guard" in production.machine("redis1").running
    inv("leave --yes")
    assert {*production.machine("redis1").running} == {"redis", "sentinel"}


@covers("leave --open-ports")
def test_leave_removes_the_firewall(inv, production):
    production.change(Access(allow_from=(ip_network("203.0.113.0/24"),)))
    inv("provision")
    assert RULES[0] in production.machine("redis1").files
    inv("leave --yes --open-ports")
    assert RULES[0] not in production.machine("redis1").files


@covers("connect --form --user")
def test_connect_prints_the_login_of_a_user(inv, fake):
    password = fake.environment.secrets["user_monitor"]
    assert password not in inv("connect --form env --no-cache").out
    assert password in inv("connect --form env --user monitor").out
    assert inv("connect php-sessions --user monitor --site shop").record["password"] == password


@covers("connect --site")
def test_connect_prints_the_prefix_of_a_site(inv, fake):
    assert inv("connect php-sessions --site shop").record["prefix"] == "shop:session:"
    assert inv("connect php-sessions --site default").record["prefix"] == "session:"
    assert "`--site default`" in inv("connect php-sessions", status=2).error
    assert "takes letters" in inv("connect php-sessions --site shop:*", status=2).error
    assert "--site: only" in inv("connect redis-py --site shop", status=2).error


@covers("connect --no-cache")
def test_env_asks_for_a_name_where_a_cache_or_sessions_may_be(inv, fake):
    assert "--site is needed" in inv("connect env", status=2).error
    logins = inv("connect env --no-cache").out
    assert ("REDIS_PASSWORD=" in logins, "REDIS_CACHE" in logins) == (True, False)
    assert "--no-cache: only" in inv("connect env --no-cache --site shop", status=2).error
    fake.change(replace(fake.topology.redis, maxmemory_policy="noeviction"))
    assert inv("connect env").out == logins
    fake.change(Proxy(php_sessions=True))
    assert "--site is needed" in inv("connect env", status=2).error
    assert cache_databases.reserved(fake.environment) == {}


def test_no_database_is_reserved_in_a_dry_run_or_beside_another_command(inv, fake):
    assert "this is a dry run" in inv("--dry connect env --site shop", status=2).error
    inv("--dry connect env --no-cache")
    inv("connect env --site blog")
    with fake.environment.changing():
        assert "another command" in inv("connect env --site shop", status=2).error
        inv("connect env --site blog")
    assert cache_databases.reserved(fake.environment) == {"blog": 15}


def test_reservations_outlive_the_machines(inv, fake):
    inv("connect env --site shop")
    for node in fake.environment.server_nodes:
        node.run("rm", "-f", cache_databases.FILE, sudo=True)
    inv("provision")
    (fake.environment.folder / cache_databases.NAME).unlink()  # as for a colleague
    assert "\nREDIS_CACHE_DB=14\n" in inv("connect env --site blog").out


def test_state_folder_does_not_bring_back_a_released_database(inv, fake):
    inv("connect env --site shop")
    for node in fake.environment.server_nodes:
        write_file(node, cache_databases.FILE, '{"sites": {}}')
    inv("provision")
    assert cache_databases.reserved(fake.environment) == {}


def test_each_site_keeps_a_cache_database_of_its_own(inv, fake):
    for site, number in (("default", 15), ("shop", 14), ("default", 15)):
        assert f"\nREDIS_CACHE_DB={number}\n" in inv(f"connect env --site {site}").out
    third = inv("connect env --site blog", status=2)
    assert (third.out, "`redis.databases = 64`" in third.err) == ("", True)
    fake.change(replace(fake.topology.redis, databases=32))
    typo3 = "typo3.settings --mode sentinel --sql-database any --first-database"
    assert "database 15 has the cache of" in inv(f"{typo3} 12", status=2).error
    inv(f"{typo3} 16")


def test_typo3_commands_name_the_policy_that_caches_need(inv, fake):
    for policy, is_named in (("volatile-ttl", False), ("noeviction", True)):
        fake.change(replace(fake.topology.redis, maxmemory_policy=policy))
        for command in ("connect typo3", "typo3.settings --mode sentinel"):
            notes = inv(f"{command} --site blog --sql-database any").err
            assert ('"volatile-ttl"' in notes) is is_named


@covers("connect --sql-database")
def test_connect_tells_a_typo3_site_from_others_and_from_its_copies(inv, fake):
    settings = inv("connect typo3 --site blog --sql-database blog_live").out
    assert ("'blog_'" in settings, "'blog_live'" in settings) == (True, True)
    assert "add --site, --sql-database" in inv("connect typo3", status=2).error
    assert "--sql-database: only" in inv("connect env --sql-database any", status=2).error


@covers("monitor --once --backups")
def test_monitor_warns_until_the_folder_has_a_backup(inv, fake):
    assert "OK" in inv("monitor --once").out
    assert "backup" in inv("monitor --once --backups saved", status=1).out
    inv("backup --to saved")
    inv("monitor --once --backups saved")


@covers("monitor --textfile --precious")
def test_monitor_counts_the_keys_of_a_precious_database(inv, fake):
    inv("monitor --textfile redis.prom --precious 7")
    lines = Path("redis.prom").read_text().splitlines()
    (sample,) = (line for line in lines if line.startswith("redis_ha_precious_keys"))
    assert 'db="7"' in sample


@covers("monitor.services --removed")
def test_removed_services_are_forgotten(inv, fake):
    inv("monitor.services")
    assert credentials.issued(fake.environment)
    inv("monitor.services --removed")
    assert not credentials.issued(fake.environment)


@covers("monitor.services --to --listen --account --program")
def test_unit_of_the_monitor_has_the_typed_values(inv, fake):
    inv("monitor.services --to units --listen 127.0.0.1:9999 --account olga --program /opt/ha")
    lines = Path("units/redis-ha-default-monitor.service").read_text().splitlines()
    (command,) = (line for line in lines if line.startswith("ExecStart="))
    assert "User=olga" in lines
    assert "/opt/ha" in command
    assert "127.0.0.1:9999" in command
