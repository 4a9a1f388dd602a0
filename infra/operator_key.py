"""The deploying user's operator key, which is created on the user's machine and never leaves it."""

import getpass
import json
import re
from collections.abc import Callable, Mapping
from dataclasses import replace

from msgspec import structs

from engine.core.signing import Ed25519Signer
from engine.stream.saved_engines import SavedEngines
from infra.environments import Environment
from infra.names import OPERATORS_OUTPUT, ResourceNames


def with_first_operators(
    environment: Environment, outputs: Callable[[list[str]], Mapping[str, str]]
) -> Environment:
    """Give an environment that ``accounts.toml`` does not list its deployed operators, or else this user."""
    if environment.user_settings is None or environment.owner.operators:
        return environment
    deployed = outputs([ResourceNames(environment).stack("Tunnel")]).get(OPERATORS_OUTPUT, "{}")
    operators = json.loads(deployed) or dict([local_operator_entry(environment, SavedEngines())])
    return replace(environment, owner=structs.replace(environment.owner, operators=operators))


def local_operator_entry(environment: Environment, engines: SavedEngines) -> tuple[str, str]:
    """Return the user's operator name and public key for the given deployment environment.

    The key is created on first use.
    """
    name = ResourceNames(environment).prefix
    engines.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    signer = Ed25519Signer.load_or_create(engines.key_file(name))
    user = re.sub(r"[^a-z0-9_]", "_", getpass.getuser().lower())[:32].lstrip("_0123456789")
    return user or "operator", signer.public_key.hex()
