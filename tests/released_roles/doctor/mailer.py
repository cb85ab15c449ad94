from redis_ha.doctor.settings import Settings
from redis_ha.finding import Finding, Severity


def queue(settings: Settings):
    yield Finding("mailer.queue", Severity.WRONG, str(settings.min_replicas), "1", "mails get lost")


def findings_on(topology, kernels):
    for node, kernel in kernels.items():
        yield Finding("mailer.kernel", Severity.NOTE, kernel, better="BSD", why=f"{node} is slow")


RULES = (queue,)
