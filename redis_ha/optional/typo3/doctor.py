"""Rules about the environment's own TYPO3 site. The rules for any site are in `check`."""

from collections.abc import Iterator

from redis_ha.doctor import hooks
from redis_ha.doctor.settings import Settings
from redis_ha.finding import Finding, Severity
from redis_ha.optional.typo3.role import NAME as SITE
from redis_ha.optional.typo3.role import Typo3
from redis_ha.optional.typo3.versions import VERSIONS


def site_version(settings: Settings) -> Iterator[Finding]:
    """Check that the site's version of TYPO3 gets security fixes."""
    version = settings.topology.table(Typo3).version
    if settings.topology.nodes_with(SITE) and not VERSIONS[version].is_secure:
        better = next(name for name in VERSIONS if VERSIONS[name].is_secure)
        why = "free security fixes for this version have ended"
        yield Finding("typo3.version", Severity.RISKY, version, better, why)


RULES = hooks.RULES.offer((site_version,))
