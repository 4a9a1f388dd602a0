"""Applies an epoch's changes to key holders: notifiers, operator roles, nodes, invitations. No I/O."""

from collections.abc import Collection, Iterable

import msgspec

from engine.consensus.cluster.effective_policy import (
    Amendments,
    ApiClient,
    EnrolledKey,
    JoinToken,
    PendingInvitation,
)
from engine.core.types import (
    AuthorId,
    ClientAuthorized,
    DeviceEnrolled,
    EnrolledRole,
    InvitationAccepted,
    JoinTokenCreated,
    KeyRevoked,
    MemberEnrolled,
    MemberMoved,
    NodeJoined,
    OperatorInvited,
    RoleGranted,
)


class KeyIssuer(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag="key-issuer"):
    """A record of who issued the key of ``name``, stored after the change that added the key."""

    SINCE = 4
    name: AuthorId
    issuer: AuthorId
    """An operator, or the join token that a node used."""


def apply_key_changes(  # noqa: C901 -- one case for each order
    due: Amendments, orders: Iterable[object], expired: Collection[AuthorId]
) -> Amendments:
    """Return the next epoch's configuration with the given key additions, moves and revocations applied.

    Expired invitations and join tokens are removed.
    """
    speakers, roles, posts = dict(due.speakers), dict(due.roles), dict(due.posts)
    invitations, tokens = dict(due.invitations), dict(due.join_tokens)
    nodes, issuers = dict(due.nodes), dict(due.issuers)
    devices, clients = dict(due.devices), dict(due.clients)

    def void(names: Iterable[AuthorId]) -> None:
        """Remove the invitations and join tokens with the given names.

        A key that was already registered through one of them stays valid.
        """
        for name in [it for it in names if it in invitations or it in tokens]:
            for held in (invitations, tokens, issuers):
                held.pop(name, None)

    def revoke_devices(operator: AuthorId) -> None:
        for name in [it for it in devices if issuers[it] == operator]:
            del devices[name], issuers[name]

    for it in orders:
        match it:
            case RoleGranted(role=None):
                speakers[it.name] = it.public_key
            case RoleGranted(role=role) if role is not None:
                roles[it.name] = role
                revoke_devices(it.name)  # The grant replaces the key that enrolled them.
            case MemberEnrolled():
                posts[it.name] = EnrolledKey(it.post, it.public_key)
                nodes[it.name] = it.node
            case NodeJoined():
                posts[it.name] = EnrolledKey(EnrolledRole.EXECUTOR, it.public_key)
                nodes[it.name] = it.name
            case MemberMoved():
                nodes[it.name] = it.node
            case OperatorInvited():
                invitations[it.name] = PendingInvitation(it.public_key, it.role, it.until_ms)
            case JoinTokenCreated():
                tokens[it.name] = JoinToken(it.public_key, it.mode, it.until_ms)
            case DeviceEnrolled():
                devices[it.name] = it.public_key
            case ClientAuthorized():
                clients[it.name] = ApiClient(it.public_key, it.scopes)
            case KeyIssuer():
                issuers[it.name] = it.issuer
            case InvitationAccepted() if it.name in invitations:
                roles[it.name] = invitations.pop(it.name).role
            case KeyRevoked():
                for held in (speakers, roles, posts, invitations, tokens, nodes, issuers):
                    held.pop(it.name, None)
                devices.pop(it.name, None)
                clients.pop(it.name, None)
                revoke_devices(it.name)
                void(name for name, issuer in issuers.items() if issuer == it.name)
            case _:
                pass
    void(expired)
    return msgspec.structs.replace(
        due,
        speakers=speakers,
        roles=roles,
        posts=posts,
        invitations=invitations,
        join_tokens=tokens,
        issuers=issuers,
        devices=devices,
        clients=clients,
        nodes={name: node for name, node in nodes.items() if node},
    )
