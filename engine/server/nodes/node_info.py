"""Publishes a node's software version and how it controls its services (its resource bindings)."""

import asyncio
from collections.abc import Mapping, Sequence

import msgspec

from engine.consensus.cluster.node_status import INFO_SUBJECT, NodeInfo, sign_status
from engine.core.interfaces import Bus
from engine.core.process.release import version_running
from engine.core.signing import Signer
from engine.core.types import AuthorId, Digest
from engine.remediation.resources.bindings import Binding
from engine.remediation.user_actions import UserAction

PUBLISH_EVERY_S = 4.0


async def publish_node_info(
    bus: Bus,
    cluster: Digest,
    author: AuthorId,
    signer: Signer,
    resources: Mapping[str, Binding],
    actions: Sequence[UserAction] = (),
) -> None:
    """Periodically publish the node's version and how it controls its services, until cancelled.

    The entries in ``resources`` may name a password file, but never contain a password.
    """
    bindings = {name: msgspec.json.encode(binding) for name, binding in resources.items()}
    commands = tuple(map(msgspec.json.encode, actions))
    signed = sign_status(NodeInfo(cluster, author, version_running(), bindings, commands), signer)
    while True:
        await bus.publish(f"{INFO_SUBJECT}.{author}", signed)
        await asyncio.sleep(PUBLISH_EVERY_S)
