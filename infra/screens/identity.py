"""Establishes the user's identity at a deployed engine, and the engine's identity for the user.

The user's key is created locally and never leaves the machine. Its public key is either in
``accounts.toml`` when the swarm is bootstrapped, or is added later by invitation. The engine
publishes its certificate in its heartbeat, which only users who may read the account's state table
can see. Nothing is sent to an engine with another certificate.
"""

import time
from typing import NamedTuple

from botocore.exceptions import BotoCoreError, ClientError

from engine.core.aws.clients import error_code
from engine.core.aws.metrics_publisher import CERTIFICATE, CLUSTER, HEARTBEAT_KEY
from engine.core.codec import Malformed
from engine.core.types import AuthorId, Digest
from engine.stream.saved_engines import SavedEngine, SavedEngines
from infra.deploy.cloud import AwsAccountClient, CloudFailed
from infra.environments import ACCOUNTS_FILE, NAMES, Environment
from infra.names import ResourceNames
from infra.operator_key import local_operator_entry

__all__ = [
    "DeployedEngineIdentity",
    "EngineNotDeployed",
    "operator_setup_hint",
    "read_engine_identity",
    "register_engine",
    "tunnel_port",
]

MAX_HEARTBEAT_AGE_S = 60.0
"""Maximum heartbeat age, the same as in the health check. A live engine sends one every 15 s."""
FIRST_PORT = 8710


class EngineNotDeployed(CloudFailed):
    """Nothing is deployed, or no engine has ever sent a heartbeat."""


class DeployedEngineIdentity(NamedTuple):
    """The cluster ID and TLS certificate that an engine publishes in its heartbeat."""

    cluster: Digest
    certificate: str


def tunnel_port(place: Environment) -> int:
    """Return the local port for the tunnel to the engine in the environment ``place``.

    Each environment has a fixed port, so that the engine's address can be saved.
    """
    return FIRST_PORT + NAMES.index(place.name)


def read_engine_identity(cloud: AwsAccountClient, place: Environment) -> DeployedEngineIdentity:
    """Read the engine's identity from its latest heartbeat.

    Raises:
        EngineNotDeployed: Nothing is deployed.
        CloudFailed: The heartbeat is stale, or the build is too old to accept UI clients.
    """
    names = ResourceNames(place)
    try:
        item = (
            cloud.client("dynamodb")
            .get_item(
                TableName=names.state_table, Key={"key": {"S": HEARTBEAT_KEY}}, ConsistentRead=True
            )
            .get("Item")
        )
    except (ClientError, BotoCoreError) as error:
        if isinstance(error, ClientError) and error_code(error) == "ResourceNotFoundException":
            raise EngineNotDeployed(
                f"nothing is deployed: main.py deploy apply {place.name}"
            ) from None
        raise CloudFailed(f"the engine's heartbeat cannot be read: {error}") from None
    if item is None:
        raise EngineNotDeployed(
            f"no engine was heard there yet: main.py deploy health {place.name}"
        )
    silent_s = time.time() - int(item["at_ms"]["N"]) / 1000
    if silent_s > MAX_HEARTBEAT_AGE_S:
        raise CloudFailed(
            f"the engine was last heard {silent_s / 60:.0f} minutes ago: main.py deploy health "
            f"{place.name} says why; after a pause: main.py deploy resume {place.name}"
        )
    if CERTIFICATE not in item:
        raise CloudFailed(f"its build lets no screens in: main.py deploy apply {place.name}")
    return DeployedEngineIdentity(Digest(bytes.fromhex(item[CLUSTER]["S"])), item[CERTIFICATE]["S"])


def register_engine(
    place: Environment, heard: DeployedEngineIdentity, engines: SavedEngines
) -> None:
    """Save the deployed engine's address and certificate locally, for later use with ``--connect``.

    The entry is named after the environment ``place``, for example ``ic-dev``.

    Raises:
        Malformed: The swarm does not have this user's key. The message explains how to add it.
    """
    name, url = ResourceNames(place).prefix, f"wss://127.0.0.1:{tunnel_port(place)}"
    before = engines.read(name) if name in engines.names() else None
    person = before.person if before is not None else _operator_name(place, engines)
    known = SavedEngine(url, person, heard.cluster, heard.certificate)
    if known != before:
        engines.describe(name, known)


def _operator_name(place: Environment, engines: SavedEngines) -> AuthorId:
    """Return the operator name under which the deployed swarm knows this user's key."""
    user, key = local_operator_entry(place, engines)
    for name, known in place.owner.operators.items():
        if known == key:
            return AuthorId(name)
    if place.emulated:
        return AuthorId(user)
    nobody = (
        f"; {ACCOUNTS_FILE.name} names no operators: if it was founded so, nobody can invite you. Then write "
        f'operators = {{ {user} = "{key}" }} into [{place.name}] there, and run: main.py deploy apply '
        f"{place.name}; main.py deploy screens {place.name} --do operator enrol"
    )
    raise Malformed(
        f"nobody at {place.name} knows your key yet. Who commands there invites you: main.py deploy screens "
        f"{place.name} --do operator invite {user}; then you: main.py deploy screens {place.name} "
        f"--accept INVITATION{'' if place.owner.operators else nobody}"
    )


def operator_setup_hint(place: Environment, engines: SavedEngines) -> str:
    """Return instructions for adding this user as an operator before the first deployment.

    Return ``""`` if no setup is needed.
    """
    user, key = local_operator_entry(place, engines)
    if place.emulated or key in place.owner.operators.values():
        return ""
    return (
        f"your key is made; to command there, write into [{place.name}] of {ACCOUNTS_FILE} before the "
        f'first deployment: operators = {{ {user} = "{key}" }}'
    )
