"""What was ordered for the next epoch, and the charter that follows from it (pure)."""

from collections.abc import Iterable
from typing import NamedTuple

import msgspec

from engine.cluster.catalogues import ordered_catalogue, require_known
from engine.cluster.constitution import (
    Amended,
    Charter,
    Enacted,
    amendments_of,
    are_enough,
    catalogue_of,
)
from engine.cluster.fleet_edits import edited as apply_edits
from engine.cluster.fleet_edits import ordered_edits
from engine.cluster.fleet_manifest import Manifest, ServiceSpec, ordered_fleet
from engine.cluster.genesis import Genesis, Member
from engine.cluster.join_tokens import fleet_with_node
from engine.cluster.people import KeyIssuer, with_people
from engine.cluster.policy import Rules, ordered_rules
from engine.cluster.policy_in_force import Amendments, newcomer
from engine.codec import Malformed
from engine.signing import Verifier
from engine.vocabulary import (
    Accepted,
    AgentId,
    Appointed,
    Arranged,
    AuthorId,
    Configured,
    Digest,
    Dismissed,
    Edited,
    Enrolled,
    Expired,
    Invited,
    JoinTokenCreated,
    Moved,
    NodeJoined,
    Replaced,
    Sighted,
    Upgraded,
)

AGAIN = "order it again"
"""Stands in a refusal of what was signed for an epoch that ends: in the next one it may count."""
USED = "this invitation is used, withdrawn or over"


class Seen(NamedTuple):
    """What an agent has seen for itself; f+1 of these that say the same are a change."""

    agent: AuthorId
    sighted: Sighted | Expired


Order = (
    Replaced
    | Configured
    | Arranged
    | Appointed
    | Dismissed
    | Upgraded
    | Edited
    | Enrolled
    | Moved
    | Invited
    | Accepted
    | JoinTokenCreated
    | NodeJoined
)
"""What a person may order for the next epoch."""
Change = Order | Sighted | Expired
"""What may change a constitution."""


class Ordered:
    """What operators and agents have changed in one epoch, and when it ends for that."""

    def __init__(
        self, constitution: Genesis, verifier: Verifier, period: int, used: Iterable[bytes] = ()
    ) -> None:
        """Begin an epoch under ``constitution``; ``used`` are the keys of all epochs before it.

        ``period`` is the number of entries between two checkpoints.

        Raises:
            Malformed: the epoch goes by rules of a later release than this one.
        """
        self.constitution = constitution
        self.catalogue = catalogue_of(constitution)
        require_known(self.catalogue)
        self.period = period
        self.ordered: list[Order | Seen | KeyIssuer] = []
        """Those that count, and what agents have seen, in the log's order."""
        self.first = 0
        """The entry that ordered the first change; 0 while there is none."""
        self.verifier = verifier
        self.used = {*used, *constitution.author_keys().values()}
        """Every key that anybody ever had or was to have: none of them may come back."""

    def resume(
        self, ordered: Iterable[Order | Seen | KeyIssuer], first: int, used: Iterable[bytes]
    ) -> None:
        """Go on with what was counted in this epoch before."""
        self.ordered, self.first = list(ordered), first
        self.used.update(used)

    # --- what is ordered ------------------------------------------------------------------------

    @property
    def orders(self) -> list[Order]:
        """What operators ordered."""
        return [it for it in self.ordered if not isinstance(it, Seen | KeyIssuer)]

    @property
    def pending(self) -> dict[AgentId, Replaced]:
        """Whose key changes: a later order for an agent takes the place of an earlier one."""
        return {it.agent: it for it in self.orders if isinstance(it, Replaced)}

    @property
    def rules(self) -> Rules | None:
        """The policy that was ordered last; None when none was."""
        found = [it.rules for it in self.orders if isinstance(it, Configured)]
        return ordered_rules(found[-1]) if found else None

    @property
    def joining(self) -> tuple[ServiceSpec, ...]:
        """The services of which f+1 agents say the same: at least one of them is honest."""
        found = {it.service: it for it in self._agreed if isinstance(it, Sighted)}
        return tuple(map(newcomer_in, found.values()))

    @property
    def expired(self) -> frozenset[AuthorId]:
        """Whose invitation is over, as f+1 agents say."""
        return frozenset(it.name for it in self._agreed if isinstance(it, Expired))

    @property
    def _agreed(self) -> list[Sighted | Expired]:
        voices: dict[Sighted | Expired, set[AuthorId]] = {}
        for it in self.ordered:
            if isinstance(it, Seen):
                voices.setdefault(it.sighted, set()).add(it.agent)
        return [it for it, who in voices.items() if are_enough(who, self.constitution)]

    @property
    def boundary(self) -> int | None:
        """The last entry of this epoch; None while nothing changes.

        The first checkpoint a whole window above the first change: whoever votes on a number above
        it has executed the change, and so knows that it must not.
        """
        if not self.first:
            return None
        due = self.first + 2 * self.period
        return -(-due // self.period) * self.period

    # --- the next epoch -------------------------------------------------------------------------

    def charter(self, chain: bytes) -> Charter:
        """The constitution of the next epoch, when this one's last entry left ``chain``."""
        now, boundary, pending = self.constitution, self.boundary, self.pending
        assert boundary is not None, "an epoch ends only when something changes"
        members = tuple(
            Member(it.id, it.role, pending[it.id].public_key if it.id in pending else it.public_key)
            for it in now.agents
        )
        due = self.due
        return Charter(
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
            founded=now.cluster,
            after=boundary,
            begins=self._beginning(Digest(chain), due),
        )

    @property
    def due(self) -> Amendments:
        """What will have been changed since the founding when the next epoch begins."""
        due = self.ordered_so_far
        due = msgspec.structs.replace(due, joined=(*due.joined, *self.joining))
        return with_people(due, self.ordered, self.expired)

    @property
    def ordered_so_far(self) -> Amendments:
        """The same of rules, repairs and fleet, without the services that agents have seen since."""
        due = amendments_of(self.constitution)
        if self.rules is not None:
            due = msgspec.structs.replace(due, rules=self.rules)
        for it in self.orders:
            match it:
                case Upgraded():
                    due = msgspec.structs.replace(due, catalogue=ordered_catalogue(it.catalogue))
                case Arranged():
                    due = msgspec.structs.replace(due, fleet=ordered_fleet(it.fleet), joined=())
                case Edited():
                    due = msgspec.structs.replace(due, fleet=fleet_after(it, due), joined=())
                case JoinTokenCreated() if due.fleet is None:
                    due = msgspec.structs.replace(due, fleet=ordered_fleet(it.founding))
                case NodeJoined():
                    due = msgspec.structs.replace(due, fleet=fleet_after_join(it, due), joined=())
                case _:
                    pass
        if due.catalogue == self.catalogue:
            # What was ordered and taken back again has changed nothing.
            due = msgspec.structs.replace(due, catalogue=amendments_of(self.constitution).catalogue)
        return due

    @property
    def operators(self) -> dict[AuthorId, bytes]:
        """Who may order something in the next epoch."""
        operators = dict(self.constitution.operators)
        for it in self.orders:
            if isinstance(it, Accepted) or (isinstance(it, Appointed) and it.duty is not None):
                operators[it.name] = it.public_key
            elif isinstance(it, Dismissed):
                operators.pop(it.name, None)
        return operators

    def _beginning(self, chain: Digest, due: Amendments) -> Digest | Amended | Enacted:
        if due == Amendments():
            return chain
        if self.catalogue.fold == 1 and due.rules is not None and due.catalogue is None:
            return Amended(chain, due.rules)
        return Enacted(chain, due)


def fleet_after(edited: Edited, due: Amendments) -> Manifest:
    """The fleet that ``edited`` makes of what is due without it.

    Raises:
        Malformed: it changes something that is not so any more.
    """
    edits = ordered_edits(edited.edits)
    # A charter has no fleet before one is ordered; then the order brings the founders' along.
    founding = due.fleet if due.fleet is not None else ordered_fleet(edits.fleet)
    return apply_edits(due.fleet_in(founding), edits.edits)


def fleet_after_join(joined: NodeJoined, due: Amendments) -> Manifest:
    """Return the fleet that is due, with the services of the node that ``joined``.

    Raises:
        Malformed: the node cannot add these services.
    """
    assert due.fleet is not None, "the order for a join token brings the fleet into the charter"
    return fleet_with_node(due.fleet_in(due.fleet), joined, due.join_tokens[joined.token].mode)


def newcomer_in(sighted: Sighted) -> ServiceSpec:
    """The service that an agent has seen, as the fleet would have it.

    Raises:
        Malformed: it cannot be called so.
    """
    try:
        return newcomer(sighted.service, sighted.kind, sighted.release, sighted.shown)
    except msgspec.ValidationError as error:
        raise Malformed(f"no name for a service: {error}") from None
