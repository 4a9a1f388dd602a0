"""What an operator's command asks of a running engine beside the log: a successor, and news of orders.

Signed with the operator's key in a domain of its own. The engine may start a process for it; whether
that process ever counts is for the log to say (``Replaced``), as it is which policy counts.
"""

from typing import Any, cast

import msgspec

from engine.cluster.fleet_manifest import Manifest
from engine.cluster.genesis import Genesis
from engine.cluster.policy import Rules
from engine.cluster.policy_in_force import JoinToken
from engine.codec import Malformed, decode, encode
from engine.signing import Domain, Signer, Verifier
from engine.vocabulary import AgentId, AuthorId, CommandId, Digest, Duty, ServiceName, Signed

FRESH_MS = 60_000
"""A wish older than this is not granted: whoever recorded it cannot have it again tomorrow."""


class Wished(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """What every wish names: where it counts, who has it and when."""

    cluster: Digest
    operator: AuthorId
    at_ms: int
    """By the operator's clock, Unix milliseconds."""


class SuccessorWanted(Wished, frozen=True, tag="successor-wanted"):
    """A new process with a new key for an agent, that waits until it is ordered in."""

    agent: AgentId


class OrderGiven(Wished, frozen=True, tag="order-given"):
    """A signed submission, to be brought into the log."""

    submission: bytes


class StandingWanted(Wished, frozen=True, tag="standing-wanted"):
    """How far an agent's replacement has come."""

    agent: AgentId


class PolicyWanted(Wished, frozen=True, tag="policy-wanted"):
    """Which policy is in force, and which one is ordered."""


class LawWanted(Wished, frozen=True, tag="law-wanted"):
    """What counts now, and what became of an order."""

    command: CommandId


class ReleaseWanted(Wished, frozen=True, tag="release-wanted"):
    """The engine and its agents shall run this release, which is on disk."""

    release: str
    """Empty: they start anew in any case, with whichever is there."""


class ReadingWanted(Wished, frozen=True, tag="reading-wanted"):
    """What a command prints that only reads the run, for somebody on another machine."""

    words: tuple[str, ...]
    minutes_east: int
    """Of Greenwich, where he is: he reads times as his clock has them."""
    columns: int = 0
    """Of his terminal; 0 where he has none."""


Wish = (
    SuccessorWanted
    | OrderGiven
    | StandingWanted
    | PolicyWanted
    | LawWanted
    | ReleaseWanted
    | ReadingWanted
)


class Standing(msgspec.Struct, frozen=True):
    """How far an agent's replacement has come, as the engine sees it."""

    epoch: int
    executed: int
    """The newest entry of the engine's copy of the ledger."""
    public_key: bytes
    """The agent's key in this epoch."""
    boundary: int = 0
    """The last entry of this epoch; 0 while nothing is about to change."""
    pending_key: bytes = b""
    """The agent's key in the next epoch, where that is ordered already."""
    generation: int = 0
    """Of the successor that waits; 0 when there is none."""
    ready: bool = False
    """Whether the agent in office says that it is well."""
    convicted: tuple[AgentId, ...] = ()
    fault_budget: int = 0
    """How many more agents may lie or be missing: f, less those who do."""
    objection: str = ""
    """Why the newest order about the agent did not count; empty when it did."""


class LawStanding(msgspec.Struct, frozen=True):
    """What counts now, and what became of the order that was asked about."""

    epoch: int
    executed: int
    """The newest entry of the engine's copy of the ledger."""
    boundary: int
    """The last entry of this epoch; 0 while nothing is about to change."""
    fold: int
    """The cluster's format."""
    fleet: Manifest
    older: tuple[AgentId, ...] = ()
    """Agents of a release that does not know the newest format."""
    paused: dict[ServiceName, int] = {}
    """By service with planned work, until when, in Unix milliseconds."""
    answered: bool = False
    """Whether that order is in the log."""
    objection: str = ""
    """Why it does not count; empty when it does."""
    ordered_in: int | None = None
    """The epoch in which that order came into the log; it may have ended meanwhile."""
    policy: str = ""
    """What the policy says for each risk, in words."""
    results: dict[str, tuple[bool, ...]] = {}
    """By service and repair, whether each of the newest ones helped there, the oldest first."""
    catalogue: bytes = b""
    """The encoded catalogue in force."""
    founding: bytes = b""
    """The encoded fleet that an order about parts of it has to bring along; empty once one was ordered."""
    people: dict[AuthorId, Duty] = {}
    """Who may order something now, and what."""
    invited: dict[AuthorId, int] = {}
    """Who may put his own key in the place of a one-time one, until when, in Unix milliseconds."""
    posts: dict[AuthorId, str] = {}
    """By hands and watchers, at which place they stand."""
    agents: dict[AgentId, str] = {}
    """By agent, the same; empty for the engine's own machine."""
    issuers: dict[AuthorId, AuthorId] = {}
    """By holder of a key, the operator or join token that issued the key, where the ledger records that."""
    join_tokens: dict[AuthorId, JoinToken] = {}
    node_keys: dict[AuthorId, bytes] = {}
    """The public key of each node that can act."""


class PolicyStanding(msgspec.Struct, frozen=True):
    """Which policy is in force and which one is ordered, as the engine sees it."""

    epoch: int
    executed: int
    """The newest entry of the engine's copy of the ledger."""
    policy: Digest
    """Of the policy in force, as certificates name it."""
    rules: Rules
    """The policy in force, without its hand-over: that is not the log's, and may hold secrets."""
    since_epoch: int
    since_entry: int
    """The first entry that it counts for."""
    pending: Rules | None = None
    """The policy of the next epoch, where one is ordered already."""
    boundary: int = 0
    """The last entry of this epoch; 0 while nothing is about to change."""
    answered: CommandId = CommandId("")
    """The newest order for another policy that the engine has seen in the log."""
    objection: str = ""
    """Why that one does not count; empty when it does."""


def signed_wish(wish: Wish, signer: Signer) -> bytes:
    """The encoded ``Signed`` around ``wish``."""
    payload = encode(wish)
    return encode(Signed(payload, signer.sign(Domain.WISH, payload)))


def read_wish(raw: bytes, constitution: Genesis, verifier: Verifier, now_ms: int) -> Wish:
    """The wish in ``raw``, if an operator of this cluster has it now.

    Raises:
        Malformed: it is none, or nobody's who may wish; the message says why.
    """
    signed = decode(raw, Signed)
    wish = decode(signed.payload, cast("type[Wish]", cast("Any", Wish)))
    key = constitution.operators.get(wish.operator)
    if key is None or wish.cluster != constitution.cluster:
        raise Malformed("not of an operator of this cluster")
    if not verifier.verify(key, Domain.WISH, signed.payload, signed.signature):
        raise Malformed("the signature does not verify")
    if abs(now_ms - wish.at_ms) > FRESH_MS:
        raise Malformed("too old, or from a clock that is wrong; say it again")
    return wish
