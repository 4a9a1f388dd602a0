"""What counts in one epoch: catalogue, policy, fleet, and who may order or say what (pure).

A cluster is founded with three files, which its genesis pins. What was changed since stands in the
charter of each epoch as ``Amendments``: whoever holds charter and founding files knows the law.
"""

from collections.abc import Mapping
from functools import reduce
from typing import NamedTuple

import msgspec

from engine.cluster.action_catalogue import tag_of
from engine.cluster.catalogues import Catalogue, founding_catalogue
from engine.cluster.fleet_manifest import Manifest, ServiceSpec
from engine.cluster.genesis import Genesis
from engine.cluster.policy import Rules
from engine.vocabulary import AuthorId, Duty, Plan, Policy, Post

_RANK = {duty: place for place, duty in enumerate(Duty)}


class Posted(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """Hands or a watcher: who holds a key beside agents, operators and the engine's processes."""

    post: Post
    public_key: bytes


class Invitation(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A one-time key, good only for putting a person's own in its place."""

    public_key: bytes
    duty: Duty
    until_ms: int


class JoinToken(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A reusable key that can add new nodes, and nothing else."""

    public_key: bytes
    mode: Policy
    until_ms: int


class Amendments(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """What operators and agents changed since the founding; None where nothing did."""

    rules: Rules | None = None
    catalogue: Catalogue | None = None
    fleet: Manifest | None = None
    joined: tuple[ServiceSpec, ...] = ()
    """Services that f+1 agents have seen since that fleet was ordered."""
    duties: dict[AuthorId, Duty] = {}
    """Of operators who may not order everything."""
    speakers: dict[AuthorId, bytes] = {}
    """Keys of processes that tell people and speak for them."""
    posts: dict[AuthorId, Posted] = {}
    invitations: dict[AuthorId, Invitation] = {}
    places: dict[AuthorId, str] = {}
    """Where agents, hands and watchers stand, where that is not the engine's own machine."""
    join_tokens: dict[AuthorId, JoinToken] = {}
    """From format 4 on."""
    issuers: dict[AuthorId, AuthorId] = {}
    """By holder of a key, the operator or join token that issued the key. From format 4 on."""

    @property
    def expiring(self) -> dict[AuthorId, int]:
        """Return when each invitation and join token expires, in Unix milliseconds."""
        invited = {name: it.until_ms for name, it in self.invitations.items()}
        return invited | {name: it.until_ms for name, it in self.join_tokens.items()}

    @property
    def keys(self) -> dict[AuthorId, bytes]:
        """The key of everyone who may sign something by these."""
        posted = {name: it.public_key for name, it in self.posts.items()}
        invited = {name: it.public_key for name, it in self.invitations.items()}
        tokens = {name: it.public_key for name, it in self.join_tokens.items()}
        return {**self.speakers, **posted, **invited, **tokens}

    def fleet_in(self, founding: Manifest) -> Manifest:
        """The fleet in force, in a cluster founded with ``founding``."""
        return _joined(self.fleet or founding, self.joined)


class Law(NamedTuple):
    """What counts now."""

    catalogue: Catalogue
    rules: Rules
    fleet: Manifest
    duties: Mapping[AuthorId, Duty] = {}

    @property
    def fold(self) -> int:
        """By which rules the council counts."""
        return self.catalogue.fold

    def mode(self, plan: Plan) -> Policy:
        """How much the swarm may do alone with ``plan``: the strictest word of policy and fleet.

        Where trust is earned, the word for a service takes the place of the policy's.
        """
        general = self.rules.automation.mode(plan.risk)
        words = []
        for action in plan.actions:
            spec = self.fleet.spec(action.service)
            words.append(general if spec is None else self.mode_at(spec, tag_of(action), general))
        return reduce(Policy.stricter, words) if words else general

    def mode_at(self, spec: ServiceSpec, repair: str, general: Policy) -> Policy:
        """The most that may be done alone with ``repair`` at one service, where ``general`` is the policy's word."""
        if self.fleet.earns_trust:
            return spec.word(repair) or general
        return general.stricter(spec.mode(repair))

    def in_words(self) -> str:
        """For a screen: the policy, and how many services people said something else of."""
        own = sum(bool(spec.may) for spec in self.fleet.service)
        more = f"; otherwise at {own} service{'s' if own > 1 else ''}" if own else ""
        return f"{self.rules.in_words()}{more}"

    def lets(self, operator: AuthorId, duty: Duty) -> bool:
        """Whether ``operator`` may do what takes ``duty``."""
        return _RANK[self.duties.get(operator, Duty.GOVERN)] >= _RANK[duty]

    def amended(self, amendments: Amendments) -> "Law":
        """This founding law with ``amendments``."""
        return Law(
            amendments.catalogue or self.catalogue,
            amendments.rules or self.rules,
            amendments.fleet_in(self.fleet),
            amendments.duties,
        )


def founding_law(genesis: Genesis, rules: Rules, manifest: Manifest) -> Law:
    """The law of the first epoch.

    Raises:
        Malformed: a later release founded the cluster.
    """
    return Law(founding_catalogue(genesis.catalogue), rules, manifest)


def _joined(fleet: Manifest, services: tuple[ServiceSpec, ...]) -> Manifest:
    new = tuple(spec for spec in services if fleet.spec(spec.name) is None)
    return msgspec.structs.replace(fleet, service=(*fleet.service, *new)) if new else fleet


def newcomer(name: str, kind: str, release: str, shown: str) -> ServiceSpec:
    """A service that agents have seen: it is watched, and nothing is done to it until people say so.

    Raises:
        msgspec.ValidationError: it cannot be called so, or is of no known kind.
    """
    aliases = (shown,) if shown and shown != name else ()
    found = {"name": name, "kind": kind, "release": release or "unknown", "aliases": aliases}
    return msgspec.convert({**found, "may": {"*": Policy.OBSERVE}}, ServiceSpec)
