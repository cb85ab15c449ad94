"""Compares the rendered files of an environment on two providers."""

import re

from redis_ha import providers, roles
from redis_ha.nodes.environment import Environment
from redis_ha.provision import files as provision_files
from redis_ha.provision import hooks as provision_hooks
from redis_ha.secrets import HASHES, MASK


def elsewhere(environment: Environment, provider: str) -> Environment:
    """Return the environment as if its nodes were on another provider, with the same passwords."""
    return Environment(
        environment.topology,
        providers.Choice(provider, "as asked"),
        providers.make_provider(provider, environment.topology),
        environment.folder,
        given_secrets=environment.secrets,
    )


def addressed(text: str, of: Environment, to: Environment) -> str:
    """Replace the addresses of nodes in a text with those in another environment."""
    new_addresses = {node.address: to.node(name).address for name, node in of.nodes.items()}
    pattern = "|".join(map(re.escape, new_addresses))
    return re.sub(rf"(?<!\d)({pattern})(?!\d)", lambda match: new_addresses[match[1]], text)


def files(environment: Environment, name: str, master: str) -> dict[str, str]:
    """Return the rendered files of a node by their paths; hashes of passwords are masked."""
    node = environment.node(name)
    context = provision_files.context_for(environment, node, master)
    texts = {}
    for role in roles.of(node.spec):
        variables = provision_hooks.VARIABLES.of(role.name)
        role_context = context.with_variables(variables(environment, node, {}) if variables else {})
        for file in provision_files.files_for(role_context, [role]):
            text = provision_files.render_file(role_context, file)
            texts[file.path] = HASHES.sub(MASK, text)
    return texts
