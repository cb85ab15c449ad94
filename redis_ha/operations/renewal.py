"""Replace the certificates of a running set while clients write.

If a renewal is interrupted, the next run resumes it.
"""

from redis_ha.cluster.changing import hung
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.patience import patient
from redis_ha.errors import CheckFailed
from redis_ha.monitor import credentials
from redis_ha.nodes import identity
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log, no_log
from redis_ha.provision import application_servers, apply, checks, plan
from redis_ha.provision.access import certificates
from redis_ha.provision.access.clients import other_clients
from redis_ha.provision.plan import Confirm
from redis_ha.provision.scripts import OnStep, ScriptRun
from redis_ha.roles import sentinel


@patient()
def renew(environment: Environment, on_step: OnStep, log: Log) -> None:
    """Replace the certificates of all nodes, even if they have expired.

    Raises:
        RedisHaError: a server rejects its certificate, or does not answer.
    """
    environment = environment.accepting_expired()
    identity.require_own(environment)
    environment = _check_sentinels(environment)
    store = certificates.store_of(environment)
    hung.require_none(environment)
    certificates.follow_nodes(environment, store)
    store.renew(environment.server_nodes)
    _install(environment, on_step, log)


@patient()
def replace_authority(
    environment: Environment,
    on_step: OnStep,
    log: Log,
    confirm: Confirm,
    *,
    always_asks: bool = False,
) -> None:
    """Replace the CA, and the certificates of all nodes.

    Args:
        confirm: asks whether other clients trust the new CA.
        always_asks: ask even if no such client is connected.

    Raises:
        CheckFailed: the operator did not confirm; the old CA is still in use.
        NotApplicable: an application server does not answer; nothing was changed.
        RedisHaError: as for `renew`.
    """
    environment = environment.accepting_expired()
    store = certificates.store_of(environment)
    environment = _check_sentinels(checks.before_new_credentials(environment, log))
    identity.join(environment)
    application_servers.require_no_lockout(environment, certificates.NEW_CA)
    hung.require_none(environment)
    store.prepare_authority()
    _install(environment, on_step, log)
    log("every node trusts the old and the new CA")
    clients = other_clients(environment, query.read_snapshot(environment))
    if credentials.are_outdated(environment):
        clients.append(credentials.SERVICES)
    if always_asks:
        clients.append(
            f"{'and any other' if clients else 'every'} client that does not use the proxy"
        )
    need = f"{', '.join(clients)} must trust the CAs in {store.path}"
    if clients and not confirm(need):
        raise CheckFailed(f"{need}; then run `{CMD} certificates.renew --ca --yes`")
    store.use_next_authority()
    apply.provision(environment, plan.available_roles(environment), on_step, log)


def _check_sentinels(environment: Environment) -> Environment:
    """Only the Sentinels restart for a certificate."""
    run = ScriptRun(environment, [sentinel.ROLE], lambda _: None, no_log)
    return checks.before_change(run, checks.Scope.RENEWAL).environment


def _install(environment: Environment, on_step: OnStep, log: Log) -> None:
    roles = plan.available_roles(environment)
    certificates.install(ScriptRun(environment, roles, on_step, log))
