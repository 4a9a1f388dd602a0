"""The action catalogue, policy rules, fleet and operator roles in effect in an epoch. No I/O.

A cluster is bootstrapped with three files whose hashes are in its genesis. Each epoch configuration
holds all changes since then as ``Amendments``, so it and those files together determine the
effective policy.
"""

from collections.abc import Mapping
from functools import reduce
from typing import NamedTuple

import msgspec

from engine.consensus.cluster.action_catalogue import tag_of
from engine.consensus.cluster.action_guards import mandatory_approval_reason
from engine.consensus.cluster.catalogues import Catalogue, genesis_catalogue
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.plan_nodes import executing_service
from engine.consensus.cluster.policy import Rules
from engine.consensus.cluster.watched_workloads import WorkloadAmendments, with_workloads
from engine.core.types import (
    AddedWorkload,
    AuthorId,
    ClientScope,
    EnrolledRole,
    OperatorRole,
    Policy,
    RemediationPlan,
    RemovedWorkload,
    WorkloadLink,
)
from engine.observe.fleet.manifest import Manifest, ServiceSpec

_RANK = {role: rank for rank, role in enumerate(OperatorRole)}


class EnrolledKey(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The role and public key of a node's executor or of an external monitor."""

    post: EnrolledRole
    public_key: bytes


class PendingInvitation(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A one-time key whose only use is to register the invitee's own key."""

    public_key: bytes
    role: OperatorRole = msgspec.field(name="duty")
    until_ms: int


class JoinToken(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A reusable key that can add new nodes, and nothing else."""

    public_key: bytes
    mode: Policy
    until_ms: int


class ApiClient(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The public key and the permissions of a program that may request plans or declare changes."""

    public_key: bytes
    scopes: tuple[ClientScope, ...]


class _RemovalsAndLinks(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The removed workloads with the calls and moved ports of format 5.1.

    A sixteenth field in ``Amendments`` would lengthen its header and change every stored digest.
    """

    removed: tuple[RemovedWorkload, ...]
    links: tuple[WorkloadLink, ...]


class Amendments(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """All configuration changes since bootstrap. A field is None or empty if it is unchanged."""

    rules: Rules | None = None
    catalogue: Catalogue | None = None
    fleet: Manifest | None = None
    joined: tuple[ServiceSpec, ...] = ()
    """The services that f+1 agents have discovered since the last fleet change."""
    roles: dict[AuthorId, OperatorRole] = msgspec.field(name="duties", default={})
    """The roles of the operators. An operator who is not listed is an admin."""
    speakers: dict[AuthorId, bytes] = {}
    """The keys of the notifier processes, which relay responses on behalf of users."""
    posts: dict[AuthorId, EnrolledKey] = {}
    invitations: dict[AuthorId, PendingInvitation] = {}
    nodes: dict[AuthorId, str] = msgspec.field(name="places", default={})
    """The node of each agent, executor and external monitor that is not on the engine's own node."""
    join_tokens: dict[AuthorId, JoinToken] = {}
    """The active join tokens by name. Requires format 4 or later."""
    issuers: dict[AuthorId, AuthorId] = {}
    """By key holder, the operator or join token that issued the key. Requires format 4 or later."""
    devices: dict[AuthorId, bytes] = {}
    """The public keys of the operators' devices, by device name. Requires format 4.3 or later."""
    clients: dict[AuthorId, ApiClient] = {}
    """The API clients by name. Requires format 4.3 or later."""
    added_workloads: tuple[AddedWorkload, ...] = ()
    """The workloads that were discovered since the last fleet change. Requires format 4.4 or later."""
    removed_workloads: tuple[RemovedWorkload, ...] | _RemovalsAndLinks = ()
    """The services whose workloads were deleted since then. Requires format 4.4 or later."""

    @property
    def workloads(self) -> WorkloadAmendments:
        """The workloads that were added and removed since the last fleet change."""
        if isinstance(rest := self.removed_workloads, _RemovalsAndLinks):
            return WorkloadAmendments(self.added_workloads, rest.removed, rest.links)
        return WorkloadAmendments(self.added_workloads, rest)

    def with_workloads(self, workloads: WorkloadAmendments) -> Amendments:
        """Return these amendments with another net result of the actuator's reports."""
        added, removed, links = workloads
        return msgspec.structs.replace(
            self,
            added_workloads=added,
            removed_workloads=_RemovalsAndLinks(removed, links) if links else removed,
        )

    def with_fleet(self, fleet: Manifest) -> Amendments:
        """Return these amendments with a whole new manifest, which supersedes what was discovered."""
        return msgspec.structs.replace(self, fleet=fleet, joined=()).with_workloads(
            WorkloadAmendments()
        )

    @property
    def device_owners(self) -> dict[AuthorId, AuthorId]:
        """By device name, the operator for whom the device signs."""
        return {name: self.issuers[name] for name in self.devices}

    def operator_of(self, author: AuthorId) -> AuthorId:
        """Return the owner of the device ``author``, or ``author`` itself if it is not a device."""
        return self.issuers[author] if author in self.devices else author

    @property
    def expiring(self) -> dict[AuthorId, int]:
        """When each invitation and join token expires, in Unix milliseconds."""
        invited = {name: it.until_ms for name, it in self.invitations.items()}
        return invited | {name: it.until_ms for name, it in self.join_tokens.items()}

    @property
    def keys(self) -> dict[AuthorId, bytes]:
        """The public keys of all authors other than agents, operators, the actuator and the probe."""
        posted = {name: it.public_key for name, it in self.posts.items()}
        invited = {name: it.public_key for name, it in self.invitations.items()}
        tokens = {name: it.public_key for name, it in self.join_tokens.items()}
        clients = {name: it.public_key for name, it in self.clients.items()}
        return {**self.speakers, **posted, **invited, **tokens, **self.devices, **clients}

    def fleet_in(self, bootstrap_fleet: Manifest) -> Manifest:
        """Return the fleet manifest that is in effect, given the cluster's initial manifest."""
        return with_workloads(
            _with_services(self.fleet or bootstrap_fleet, self.joined), self.workloads
        )


class EffectivePolicy(NamedTuple):
    """The catalogue, rules, fleet and operator roles that are in effect in one epoch."""

    catalogue: Catalogue
    rules: Rules
    fleet: Manifest
    roles: Mapping[AuthorId, OperatorRole] = {}

    @property
    def format_version(self) -> int:
        """The format version that the state machine uses."""
        return self.catalogue.format_version

    def mode(self, plan: RemediationPlan) -> Policy:
        """Return the automation mode (observe, ask or auto) that applies to ``plan``.

        It is the strictest mode that the policy and the plan's target services set. If the fleet
        grants autonomy service by service, a service's own mode overrides the policy. Some actions
        are never automatic.
        """
        general = self.rules.automation.mode(plan.risk)
        words = [Policy.ASK] if mandatory_approval_reason(plan) else []
        for action in plan.actions:
            specs = map(self.fleet.spec, (action.service, executing_service(action)))
            words += (self.mode_at(it, tag_of(action), general) if it else general for it in specs)
        return reduce(Policy.stricter, words) if words else general

    def mode_at(self, spec: ServiceSpec, repair: str, general: Policy) -> Policy:
        """Return the automation mode (observe, ask or auto) for one action on one service.

        The caller passes the mode that the policy sets for the plan's risk level (``general``).
        """
        if self.fleet.earns_trust:
            return spec.word(repair) or general
        return general.stricter(spec.mode(repair))

    def in_words(self) -> str:
        """Describe the policy's automation modes, and how many services have modes of their own."""
        own = sum(bool(spec.modes) for spec in self.fleet.service)
        more = f"; overridden for {own} service{'s' if own > 1 else ''}" if own else ""
        return f"{self.rules.in_words()}{more}"

    def lets(self, operator: AuthorId, role: OperatorRole) -> bool:
        """Check whether ``operator`` has the given role or a higher one."""
        return _RANK[self.roles.get(operator, OperatorRole.GOVERN)] >= _RANK[role]

    def amended(self, amendments: Amendments) -> EffectivePolicy:
        """Return this initial policy with ``amendments`` applied."""
        return EffectivePolicy(
            amendments.catalogue or self.catalogue,
            amendments.rules or self.rules,
            amendments.fleet_in(self.fleet),
            amendments.roles,
        )


def initial_effective_policy(genesis: Genesis, rules: Rules, manifest: Manifest) -> EffectivePolicy:
    """Return the effective policy of the first epoch.

    Raises:
        Malformed: The cluster was bootstrapped by a newer release.
    """
    return EffectivePolicy(genesis_catalogue(genesis.catalogue), rules, manifest)


def _with_services(fleet: Manifest, services: tuple[ServiceSpec, ...]) -> Manifest:
    new = tuple(spec for spec in services if fleet.spec(spec.name) is None)
    return msgspec.structs.replace(fleet, service=(*fleet.service, *new)) if new else fleet


def discovered_service_spec(name: str, kind: str, release: str, shown: str) -> ServiceSpec:
    """Return the manifest entry for a discovered service. It is only monitored until an operator allows more.

    Raises:
        msgspec.ValidationError: The name is invalid or the kind is unknown.
    """
    aliases = (shown,) if shown and shown != name else ()
    found = {"name": name, "kind": kind, "release": release or "unknown", "aliases": aliases}
    return msgspec.convert({**found, "may": {"*": Policy.OBSERVE}}, ServiceSpec)
