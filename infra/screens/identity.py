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
from engine.core.installation import COMMAND
from engine.core.types import AuthorId, Digest
from engine.stream.saved_engines import SavedEngine, SavedEngines
from infra.deploy.cloud import AwsAccountClient, CloudFailed
from infra.environments import ACCOUNTS_FILE, NAMES, Environment
from infra.names import ResourceNames
from infra.operator_key import local_operator_entry

MAX_HEARTBEAT_AGE_S = 60.0
"""Maximum heartbeat age, the same as in the health check. A live engine sends one every 15 s."""
FIRST_PORT = 8710


class EngineNotDeployed(CloudFailed):
    """Nothing is deployed, or no engine has ever sent a heartbeat."""


class DeployedEngineIdentity(NamedTuple):
    """The cluster ID and TLS certificate that an engine publishes in its heartbeat."""

    cluster: Digest
    certificate: str


def tunnel_port(environment: Environment) -> int:
    """Return the local port for the tunnel to the engine in the given environment.

    Each environment has a fixed port, so that the engine's address can be saved.
    """
    return FIRST_PORT + NAMES.index(environment.name)


def read_engine_identity(
    cloud: AwsAccountClient, environment: Environment
) -> DeployedEngineIdentity:
    """Read the engine's identity from its latest heartbeat.

    Raises:
        EngineNotDeployed: Nothing is deployed.
        CloudFailed: The heartbeat is stale, or the build is too old to accept UI clients.
    """
    names = ResourceNames(environment)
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
                f"nothing is deployed. Run {COMMAND} deploy apply {environment.name}"
            ) from None
        raise CloudFailed(f"cannot read the engine's heartbeat: {error}") from None
    if item is None:
        raise EngineNotDeployed(
            f"the engine has not sent a heartbeat yet. Run {COMMAND} deploy health {environment.name}"
        )
    silent_s = time.time() - int(item["at_ms"]["N"]) / 1000
    if silent_s > MAX_HEARTBEAT_AGE_S:
        raise CloudFailed(
            f"the engine's last heartbeat was {silent_s / 60:.0f} minutes ago. Run "
            f"{COMMAND} deploy health {environment.name} to see why, or {COMMAND} deploy resume "
            f"{environment.name} if the environment is paused."
        )
    if CERTIFICATE not in item:
        raise CloudFailed(
            f"the deployed build is too old to accept UI clients. Run {COMMAND} deploy apply "
            f"{environment.name}"
        )
    return DeployedEngineIdentity(Digest(bytes.fromhex(item[CLUSTER]["S"])), item[CERTIFICATE]["S"])


def register_engine(
    environment: Environment, identity: DeployedEngineIdentity, engines: SavedEngines
) -> None:
    """Save the deployed engine's address and certificate locally, for later use with ``--connect``.

    The entry is named after the environment, for example ``ic-dev``.

    Raises:
        Malformed: The swarm does not have this user's key. The message explains how to add it.
    """
    name, url = ResourceNames(environment).prefix, f"wss://127.0.0.1:{tunnel_port(environment)}"
    before = engines.read(name) if name in engines.names() else None
    person = before.person if before is not None else _operator_name(environment, engines)
    known = SavedEngine(url, person, identity.cluster, identity.certificate)
    if known != before:
        engines.describe(name, known)


def _operator_name(environment: Environment, engines: SavedEngines) -> AuthorId:
    """Return the operator name under which the deployed swarm knows this user's key."""
    user, key = local_operator_entry(environment, engines)
    for name, known in environment.owner.operators.items():
        if known == key:
            return AuthorId(name)
    if environment.starts_emulator:
        return AuthorId(user)
    if user in environment.owner.operators:  # Inviting that name would require revoking its key.
        user = "NEW_NAME"
    nobody = (
        f". {ACCOUNTS_FILE.name} lists no operators. If the swarm was bootstrapped "
        f"without any, nobody can invite you. In that case add operators = {{ {user} = "
        f'"{key}" }} to [{environment.name}] in that file, and run: {COMMAND} deploy apply '
        f"{environment.name}; {COMMAND} deploy screens {environment.name} --do access enrol"
    )
    raise Malformed(
        f"your key is not registered at {environment.name}. Ask an admin to run {COMMAND} "
        f"deploy screens {environment.name} --do access invite {user}, then run {COMMAND} "
        f"deploy screens {environment.name} --accept "
        f"INVITATION{'' if environment.owner.operators else nobody}"
    )


def operator_setup_hint(environment: Environment, engines: SavedEngines) -> str:
    """Return instructions for adding this user as an operator before the first deployment.

    Return ``""`` if no setup is needed.
    """
    user, key = local_operator_entry(environment, engines)
    if environment.emulated or key in environment.owner.operators.values():
        return ""
    return (
        "your key has been created. To become an operator, add this line to "
        f"[{environment.name}] of {ACCOUNTS_FILE} before the first deployment: operators = {{ "
        f'{user} = "{key}" }}'
    )
