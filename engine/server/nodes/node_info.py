"""The task with which a node or an external monitor publishes its version and resource bindings."""

import asyncio
from collections.abc import Mapping

import msgspec

from engine.consensus.cluster.node_status import INFO_SUBJECT, NodeInfo, sign_status
from engine.core.interfaces import Bus
from engine.core.process.release import version_running
from engine.core.signing import Signer
from engine.core.types import AuthorId, Digest
from engine.remediation.resources.bindings import Binding

__all__ = ["publish_node_info"]

PUBLISH_EVERY_S = 4.0


async def publish_node_info(
    bus: Bus, cluster: Digest, author: AuthorId, signer: Signer, resources: Mapping[str, Binding]
) -> None:
    """Publish the node's version and resource bindings periodically, until cancelled.

    A binding names the file that holds a password and never contains the password.
    """
    bindings = {name: msgspec.json.encode(binding) for name, binding in resources.items()}
    signed = sign_status(NodeInfo(cluster, author, version_running(), bindings), signer)
    while True:
        await bus.publish(f"{INFO_SUBJECT}.{author}", signed)
        await asyncio.sleep(PUBLISH_EVERY_S)
