"""The changes pending for the next epoch, and the configuration that results from them. No I/O."""

from collections.abc import Iterable
from typing import NamedTuple

import msgspec

from engine.consensus.cluster.catalogues import decode_catalogue, require_supported_format
from engine.consensus.cluster.effective_policy import Amendments, discovered_service_spec
from engine.consensus.cluster.epoch_config import (
    AmendedEpochStart,
    EpochConfig,
    PolicyEpochStart,
    amendments_of,
    catalogue_of,
    has_weak_quorum,
)
from engine.consensus.cluster.fleet_edits import apply_edits as apply_edits
from engine.consensus.cluster.fleet_edits import decode_edits
from engine.consensus.cluster.genesis import AgentMember, Genesis
from engine.consensus.cluster.join_tokens import fleet_with_node
from engine.consensus.cluster.key_holders import KeyIssuer, apply_key_changes
from engine.consensus.cluster.policy import Rules, decode_rules
from engine.core.codec import Malformed
from engine.core.signing import Verifier
from engine.core.types import (
    AgentId,
    AgentKeyReplaced,
    AuthorId,
    CatalogueUpgraded,
    ClientAuthorized,
    DeviceEnrolled,
    Digest,
    FleetEdited,
    FleetReplaced,
    InvitationAccepted,
    InvitationExpired,
    JoinTokenCreated,
    KeyRevoked,
    MemberEnrolled,
    MemberMoved,
    NodeJoined,
    OperatorInvited,
    PolicyChanged,
    RoleGranted,
    ServiceDiscovered,
    WorkloadsChanged,
)
from engine.observe.fleet.manifest import Manifest, ServiceSpec, decode_fleet

RETRY_HINT = "order it again"
"""Phrase in a rejection that marks a command as worth retrying in the next epoch.

Released clients search rejections for this phrase and the next one, so neither may change.
"""
INVITATION_UNUSABLE = "this invitation is used, withdrawn or over"


class AgentObservation(NamedTuple):
    """One agent's report of a new service, or of an expired invitation or join token.

    It takes effect once f+1 agents have reported the same, so that at least one is honest.
    """

    agent: AuthorId
    sighted: ServiceDiscovered | InvitationExpired


OperatorChange = (
    AgentKeyReplaced
    | PolicyChanged
    | FleetReplaced
    | RoleGranted
    | KeyRevoked
    | CatalogueUpgraded
    | FleetEdited
    | MemberEnrolled
    | MemberMoved
    | OperatorInvited
    | InvitationAccepted
    | JoinTokenCreated
    | NodeJoined
    | DeviceEnrolled
    | ClientAuthorized
    | WorkloadsChanged
)
"""A configuration change that an operator, an invitee, a joining node or the actuator submits."""
Change = OperatorChange | ServiceDiscovered | InvitationExpired
"""Any operation that can change the epoch configuration."""


class PendingEpoch:
    """The configuration changes that await the next epoch, and the entry at which this epoch ends."""

    def __init__(
        self, epoch_config: Genesis, verifier: Verifier, period: int, used: Iterable[bytes] = ()
    ) -> None:
        """Start the given epoch with no pending configuration changes.

        ``period`` is the number of entries between checkpoints. ``used`` holds the keys of all
        earlier epochs.

        Raises:
            Malformed: The epoch uses the format of a newer release.
        """
        self.epoch_config = epoch_config
        self.catalogue = catalogue_of(epoch_config)
        require_supported_format(self.catalogue)
        self.period = period
        self.ordered: list[OperatorChange | AgentObservation | KeyIssuer] = []
        """The accepted changes and the agents' reports, in log order."""
        self.first = 0
        """The number of the entry with the first change, or 0 if there is none yet."""
        self.verifier = verifier
        self.used = {*used, *epoch_config.author_keys().values()}
        """All keys that were ever active or pending. None of them may be reused."""

    def resume(
        self,
        ordered: Iterable[OperatorChange | AgentObservation | KeyIssuer],
        first: int,
        used: Iterable[bytes],
    ) -> None:
        """Restore the changes that were accepted earlier in this epoch."""
        self.ordered, self.first = list(ordered), first
        self.used.update(used)

    # --- pending changes --------------------------------------------------------------------------

    @property
    def orders(self) -> list[OperatorChange]:
        """The pending configuration changes from operators, invitees and joining nodes."""
        return [it for it in self.ordered if not isinstance(it, AgentObservation | KeyIssuer)]

    @property
    def pending(self) -> dict[AgentId, AgentKeyReplaced]:
        """The pending key replacements by agent. A later one overrides an earlier one."""
        return {it.agent: it for it in self.orders if isinstance(it, AgentKeyReplaced)}

    @property
    def rules(self) -> Rules | None:
        """The most recently submitted policy rules, or None if there are none."""
        found = [it.rules for it in self.orders if isinstance(it, PolicyChanged)]
        return decode_rules(found[-1]) if found else None

    @property
    def joining(self) -> tuple[ServiceSpec, ...]:
        """The new services that f+1 agents reported identically, so at least one honest agent did."""
        found = {it.service: it for it in self._agreed if isinstance(it, ServiceDiscovered)}
        return tuple(map(sighted_service_spec, found.values()))

    @property
    def expired(self) -> frozenset[AuthorId]:
        """The invitations and join tokens that f+1 agents reported as expired."""
        return frozenset(it.name for it in self._agreed if isinstance(it, InvitationExpired))

    @property
    def _agreed(self) -> list[ServiceDiscovered | InvitationExpired]:
        votes: dict[ServiceDiscovered | InvitationExpired, set[AuthorId]] = {}
        for it in self.ordered:
            if isinstance(it, AgentObservation):
                votes.setdefault(it.sighted, set()).add(it.agent)
        return [it for it, who in votes.items() if has_weak_quorum(who, self.epoch_config)]

    @property
    def boundary(self) -> int | None:
        """The number of this epoch's last ledger entry, or None while no change is pending.

        The epoch ends at the first checkpoint that is at least two checkpoint periods after the
        first change. Replicas never vote further ahead than that, so each learns of the end in
        time.
        """
        if not self.first:
            return None
        due = self.first + 2 * self.period
        return -(-due // self.period) * self.period

    # --- the next epoch -------------------------------------------------------------------------

    def build_next_config(self, chain: bytes) -> EpochConfig:
        """Build the next epoch's configuration, given the ledger's hash after this epoch's last entry."""
        now, boundary, pending = self.epoch_config, self.boundary, self.pending
        assert boundary is not None, "an epoch ends only when something changes"
        members = tuple(
            AgentMember(
                it.id, it.role, pending[it.id].public_key if it.id in pending else it.public_key
            )
            for it in now.agents
        )
        due = self.due
        return EpochConfig(
            name=now.name,
            nonce=now.nonce,
            epoch=now.epoch + 1,
            n=now.n,
            f=now.f,
            agents=members,
            operators=self.operators,
            actuator=now.actuator,
            probe=now.probe,
            policy=now.policy if due.rules is None else due.rules.digest,
            catalogue=now.catalogue if due.catalogue is None else due.catalogue.digest,
            manifest=now.manifest if due.fleet is None else due.fleet.digest,
            genesis_digest=now.cluster,
            after=boundary,
            begins=self._beginning(Digest(chain), due),
        )

    @property
    def due(self) -> Amendments:
        """All changes since bootstrap that will be in effect in the next epoch."""
        due = self.ordered_so_far
        due = msgspec.structs.replace(due, joined=(*due.joined, *self.joining))
        return apply_key_changes(due, self.ordered, self.expired)

    @property
    def ordered_so_far(self) -> Amendments:
        """The next epoch's rules, catalogue and fleet, without the services discovered in this epoch."""
        due = amendments_of(self.epoch_config)
        if self.rules is not None:
            due = msgspec.structs.replace(due, rules=self.rules)
        for it in self.orders:
            match it:
                case CatalogueUpgraded():
                    due = msgspec.structs.replace(due, catalogue=decode_catalogue(it.catalogue))
                case FleetReplaced():
                    due = due.with_fleet(decode_fleet(it.fleet))
                case FleetEdited():
                    due = due.with_fleet(fleet_after(it, due))
                case JoinTokenCreated() if due.fleet is None:
                    due = msgspec.structs.replace(due, fleet=decode_fleet(it.bootstrap_fleet))
                case NodeJoined():
                    due = due.with_fleet(fleet_after_join(it, due))
                case WorkloadsChanged():
                    due = due.with_workloads(due.workloads.after(it))
                case _:
                    pass
        if due.catalogue == self.catalogue:
            # A change that was submitted and then reverted has no effect.
            due = msgspec.structs.replace(due, catalogue=amendments_of(self.epoch_config).catalogue)
        return due

    @property
    def operators(self) -> dict[AuthorId, bytes]:
        """The operators of the next epoch, with their public keys."""
        operators = dict(self.epoch_config.operators)
        for it in self.orders:
            if isinstance(it, InvitationAccepted) or (
                isinstance(it, RoleGranted) and it.role is not None
            ):
                operators[it.name] = it.public_key
            elif isinstance(it, KeyRevoked):
                operators.pop(it.name, None)
        return operators

    def _beginning(
        self, chain: Digest, due: Amendments
    ) -> Digest | PolicyEpochStart | AmendedEpochStart:
        if due == Amendments():
            return chain
        if self.catalogue.format_version == 1 and due.rules is not None and due.catalogue is None:
            return PolicyEpochStart(chain, due.rules)
        return AmendedEpochStart(chain, due)


def fleet_after(edited: FleetEdited, due: Amendments) -> Manifest:
    """Return the next epoch's fleet manifest with the given edits applied.

    The edits are applied on top of the configuration changes accepted so far.

    Raises:
        Malformed: An edit's old value no longer matches.
    """
    edits = decode_edits(edited.edits)
    # The epoch configuration has no fleet before the first change, so the command carries the
    # initial one.
    bootstrap_fleet = due.fleet if due.fleet is not None else decode_fleet(edits.fleet)
    return apply_edits(due.fleet_in(bootstrap_fleet), edits.edits)


def fleet_after_join(joined: NodeJoined, due: Amendments) -> Manifest:
    """Return the next epoch's fleet manifest with the services of a joining node added.

    The services are added on top of the configuration changes accepted so far.

    Raises:
        Malformed: The node cannot add these services.
    """
    assert due.fleet is not None, "creating a join token adds the fleet to the epoch configuration"
    return fleet_with_node(due.fleet_in(due.fleet), joined, due.join_tokens[joined.token].mode)


def sighted_service_spec(sighted: ServiceDiscovered) -> ServiceSpec:
    """Return the manifest entry for a service that an agent discovered.

    Raises:
        Malformed: The service name is invalid.
    """
    try:
        return discovered_service_spec(
            sighted.service, sighted.kind, sighted.release, sighted.shown
        )
    except msgspec.ValidationError as error:
        raise Malformed(f"invalid service name: {error}") from None
