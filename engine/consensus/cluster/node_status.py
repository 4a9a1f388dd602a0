"""Signed messages in which a node publishes its freeze state, version and addresses. No I/O.

These messages never enter the ledger. Readers ignore unknown fields, so a later release may add some.
"""

from collections.abc import Mapping
from typing import Annotated

import msgspec

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import ACTUATOR, Genesis
from engine.core.codec import MAX_FRAME_BYTES, Malformed, decode, encode
from engine.core.signing import Domain, Signer, Verifier
from engine.core.types import AuthorId, Digest, EnrolledRole, Signed
from engine.observe.fleet.command_triggers import MAX_COMMANDS
from engine.observe.fleet.manifest import MAX_SERVICES
from engine.observe.topology.peers import Announcement

FREEZE_SUBJECT = "frozen"
INFO_SUBJECT = "node"
PEERS_SUBJECT = "peers"
"""The first token of each bus subject. The second token is the author."""
MAX_FREEZE_BYTES = 1_024
"""A signed freeze takes about 250 bytes."""

_Version = Annotated[str, msgspec.Meta(pattern=r"\A[0-9A-Za-z.+-]{1,40}\Z")]


class FreezeStatus(msgspec.Struct, frozen=True, tag="freeze-status"):
    """The freeze state of one actuator."""

    cluster: Digest
    author: AuthorId
    frozen: bool
    counter: int
    """The counter of the newest freeze or unfreeze that it applied, in Unix milliseconds."""
    freeze: Annotated[bytes, msgspec.Meta(max_length=MAX_FREEZE_BYTES)] = b""
    """The signed freeze that is active, for actuators that missed it."""

    def confirms(self, *, frozen: bool, counter: int) -> bool:
        """Check whether the actuator has applied the freeze or unfreeze command numbered ``counter``."""
        return self.frozen == frozen and self.counter >= counter


class NodeInfo(msgspec.Struct, frozen=True, tag="node-info"):
    """The version of a node or an external monitor, and how it controls its services."""

    cluster: Digest
    author: AuthorId
    version: _Version
    bindings: Annotated[dict[str, bytes], msgspec.Meta(max_length=MAX_SERVICES)] = {}
    """Each service's binding as JSON, so that one of an unknown kind does not hide the others."""
    actions: Annotated[tuple[bytes, ...], msgspec.Meta(max_length=MAX_COMMANDS)] = ()
    """Each of the node's ``[[action]]`` settings as JSON, so that approvals can show the command."""


class NodeAnnouncement(msgspec.Struct, frozen=True, tag="node-announcement"):
    """The addresses and calls of one machine, for the maps of the others."""

    cluster: Digest
    author: AuthorId
    reported_ms: int = msgspec.field(name="said_ms")
    announcement: Announcement


def actuator_keys(epoch_config: Genesis) -> Mapping[AuthorId, bytes]:
    """Return the key of each process that can act: the engine's actuator and each node's."""
    posts = amendments_of(epoch_config).posts
    nodes = {name: it.public_key for name, it in posts.items() if it.post is EnrolledRole.EXECUTOR}
    return {ACTUATOR: epoch_config.actuator, **nodes}


def node_name(author: AuthorId) -> str:
    """Return the node name to show to users for ``author``: "engine" for the engine's own actuator."""
    return "engine" if author == ACTUATOR else author


def sign_status(status: FreezeStatus | NodeInfo | NodeAnnouncement, signer: Signer) -> bytes:
    """Sign a node's status and return it as an encoded message."""
    payload = msgspec.msgpack.encode(status)
    return encode(Signed(payload, signer.sign(Domain.NODE_STATUS, payload)))


def read_status[Status: (FreezeStatus, NodeInfo, NodeAnnouncement)](
    raw: bytes, kind: type[Status], epoch_config: Genesis, verifier: Verifier
) -> Status:
    """Decode a node's signed status message and verify its signature.

    Raises:
        Malformed: The data is not a status of this kind from a member of this cluster.
    """
    if len(raw) > MAX_FRAME_BYTES:
        raise Malformed(f"a node status of {len(raw)} bytes is too large")
    signed = decode(raw, Signed)
    try:
        status = msgspec.msgpack.decode(signed.payload, type=kind)
    except (msgspec.DecodeError, RecursionError, UnicodeDecodeError) as error:
        raise Malformed(f"invalid node status: {error}") from None
    key = epoch_config.actuator if status.author == ACTUATOR else None
    post = amendments_of(epoch_config).posts.get(status.author)
    if post is not None and (
        post.post is EnrolledRole.EXECUTOR or (kind is NodeInfo and key is None)
    ):
        key = post.public_key
    if key is None or status.cluster != epoch_config.cluster:
        raise Malformed(f"{status.author[:64]!r} is not a node of this cluster")
    if not verifier.verify(key, Domain.NODE_STATUS, signed.payload, signed.signature):
        raise Malformed("the signature is invalid")
    return status
