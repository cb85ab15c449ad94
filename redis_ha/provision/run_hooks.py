"""The hooks that get the whole run. They are apart from `hooks`, which a run itself uses."""

from collections.abc import Callable

from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles import Hook

INSTALL_LOGINS = Hook[Callable[[ScriptRun], None]]("provision", "install_logins")
INSTALL_AUTHORITIES = Hook[Callable[[ScriptRun, str], None]]("provision", "install_authorities")
