"""Session locks on a host that hides its processes from PHP."""

from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.php import servers
from tests.php.servers import PAGES, PHP, Pair
from tests.php.visits import count, is_unavailable, running_request, visitor

RESTRICTIONS = {
    "no process functions": "getmypid,posix_getpid,gethostname,readlink,getenv,error_log",
    "no signals": "posix_kill",
    "no error numbers": "posix_get_last_error",
    "no APCu": "posix_kill,apcu_enabled,getmypid",
}


@pytest.mark.parametrize("restriction", RESTRICTIONS)
def test_a_running_request_keeps_its_lock(pair: Pair, folder: Path, restriction: str) -> None:
    with TemporaryDirectory(dir=folder) as path:
        pool = (
            f"php_admin_value[disable_functions] = {RESTRICTIONS[restriction]}\n"
            f"php_admin_value[open_basedir] = {path}:{PHP}:{PAGES}"
        )
        with servers.served(Path(path), pair.master, pool) as site:
            cookie = visitor(site)
            with running_request(site, cookie) as finish:
                site.configure(lock_wait_s=0.1)
                assert is_unavailable(site.get("counter", cookie))
                assert count(finish()) == 2
            assert count(site.get("counter", cookie)) == 3
            assert "PHP Warning" not in site.log()
