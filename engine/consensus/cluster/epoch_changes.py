"""Validation of the configuration changes that take effect in the next epoch. No I/O.

Operators submit changes to keys, policy, fleet, catalogue and operator access. A service that f+1
agents have seen joins the fleet automatically. All changes take effect together, at the same entry
on every replica (``docs/adr/0004``).
"""

from engine.consensus.cluster.catalogues import decode_catalogue, require_supported_format
from engine.consensus.cluster.epoch_config import (
    KeyClaim,
    amendments_of,
)
from engine.consensus.cluster.fleet_edits import decode_edits
from engine.consensus.cluster.genesis import ACTUATOR, PROBE, Genesis
from engine.consensus.cluster.join_tokens import NAME_IN_USE, is_node_name
from engine.consensus.cluster.key_holders import KeyIssuer
from engine.consensus.cluster.next_epoch import (
    INVITATION_UNUSABLE,
    RETRY_HINT,
    AgentObservation,
    Change,
    OperatorChange,
    PendingEpoch,
    fleet_after,
    fleet_after_join,
    sighted_service_spec,
)
from engine.consensus.cluster.policy import decode_rules
from engine.consensus.cluster.watched_workloads import (
    MAX_REPORTS,
    is_about_host,
    objection_to_report,
)
from engine.core.codec import Malformed, encode
from engine.core.installation import COMMAND
from engine.core.signing import Domain
from engine.core.types import (
    MAX_TEXT,
    AgentId,
    AgentKeyReplaced,
    AuthorId,
    CatalogueUpgraded,
    ClientAuthorized,
    DeviceEnrolled,
    FleetEdited,
    FleetReplaced,
    HostWorkload,
    InvitationAccepted,
    InvitationExpired,
    JoinTokenCreated,
    KeyRevoked,
    MemberEnrolled,
    MemberMoved,
    NodeJoined,
    OperatorInvited,
    OperatorRole,
    PolicyChanged,
    RoleGranted,
    RunCommand,
    ServiceDiscovered,
    WorkloadsChanged,
)
from engine.observe.fleet.manifest import Manifest, decode_fleet

MAX_CHANGES = 16
"""Maximum number of changes accepted in one epoch. Further changes are ignored until the next."""
MAX_DISCOVERIES = 64
"""Maximum number of new services that one agent may report in one epoch."""
MAX_OPERATORS = 64
MAX_POSTS = 256
MAX_INVITATIONS = 16
MAX_JOIN_TOKENS = 16
MAX_JOINS = 16
"""Maximum token joins per epoch. Separate from ``MAX_CHANGES``, so joins cannot delay a revocation."""
MAX_DEVICES = 8
"""Maximum number of devices of one operator."""
MAX_CLIENTS = 16
NAME_UNAVAILABLE = "this name is invalid or already in use"


class EpochChanges(PendingEpoch):
    """The configuration changes accepted in one epoch, and the entry at which that epoch ends.

    Every process that follows the log applies the same rule, so all end the epoch at the same entry.
    """

    def order(self, number: int, author: AuthorId, epoch: int, change: Change) -> str:
        """Accept a configuration change from the given ledger entry, to take effect in the next epoch.

        Return the reason if the change is rejected, or else an empty string.
        """
        objection = self.objection(number, author, epoch, change)
        if objection:
            return objection
        if isinstance(change, ServiceDiscovered | InvitationExpired):
            self.ordered.append(AgentObservation(author, change))
            agreed = {*self.expired, *(spec.name for spec in self.joining)}
            if (
                change.name if isinstance(change, InvitationExpired) else change.service
            ) not in agreed:
                return ""
        else:
            self.ordered.append(change)
        self.first = self.first or number
        if isinstance(change, AgentKeyReplaced | InvitationAccepted):
            self.used.add(change.public_key)
        elif isinstance(
            change,
            RoleGranted
            | MemberEnrolled
            | OperatorInvited
            | JoinTokenCreated
            | NodeJoined
            | DeviceEnrolled
            | ClientAuthorized,
        ):
            self.used.add(change.public_key)
            if self.catalogue.format_version >= KeyIssuer.SINCE:
                self.ordered.append(KeyIssuer(change.name, author))
        return ""

    # --- validation -------------------------------------------------------------------------------

    def objection(self, number: int, author: AuthorId, epoch: int, change: Change) -> str:
        """Return why this configuration change would be rejected, or an empty string if it is valid."""
        if not self._may_order(author, change):
            return "the signer is not authorized to make this change"
        if epoch != self.epoch_config.epoch:
            return "the change was signed for the configuration of another cluster or epoch"
        if not self.catalogue.allows(type(change)) and not isinstance(change, CatalogueUpgraded):
            return self._too_new
        objection = self._objection_to(author, change)
        if objection:
            return objection
        boundary = self.boundary
        if boundary is not None and number > boundary - 2 * self.period:
            return f"a new epoch is about to begin; {RETRY_HINT} in the new epoch"
        joins = sum(isinstance(it, NodeJoined) for it in self.orders)
        if isinstance(change, NodeJoined):
            return (
                f"{MAX_JOINS} nodes already wait for the next epoch" if joins >= MAX_JOINS else ""
            )
        if isinstance(change, ServiceDiscovered | InvitationExpired) or self._has_own_limit(change):
            return ""
        if sum(not self._has_own_limit(it) for it in self.orders) - joins >= MAX_CHANGES:
            return f"{MAX_CHANGES} changes already wait for the next epoch"
        return ""

    def _has_own_limit(self, change: OperatorChange) -> bool:
        """Check whether ``change`` needs no admin, so that it must not delay an admin's revocation."""
        return isinstance(change, WorkloadsChanged) or self._is_about_device(change)

    @property
    def _too_new(self) -> str:
        return (
            f"the cluster uses format {self.catalogue.label}, which does not support this "
            f"change. Run {COMMAND} admin upgrade first"
        )

    def _may_order(self, author: AuthorId, change: Change) -> bool:
        now = self.epoch_config
        if isinstance(change, ServiceDiscovered | InvitationExpired):
            return author in now.agent_keys()
        if isinstance(change, WorkloadsChanged):
            return author == ACTUATOR
        if isinstance(change, InvitationAccepted):
            return author == change.name and author in amendments_of(now).invitations
        if isinstance(change, NodeJoined):
            return author == change.token and author in amendments_of(now).join_tokens
        if self.catalogue.format_version >= KeyIssuer.SINCE and any(
            isinstance(it, KeyRevoked) and it.name == author for it in self.ordered
        ):
            return False  # The key is valid until the epoch ends, but must not issue another one.
        if isinstance(change, DeviceEnrolled) or self.revokes_own_device(author, change):
            return author in now.operators
        roles = amendments_of(now).roles
        return (
            author in now.operators
            and roles.get(author, OperatorRole.GOVERN) is OperatorRole.GOVERN
        )

    def _objection_to(self, author: AuthorId, change: Change) -> str:  # noqa: C901 -- one line an order
        command = getattr(change, "command", "")
        if len(command) > MAX_TEXT:
            return f"a text field has {len(command)} characters; the limit is {MAX_TEXT}"
        try:
            match change:
                case AgentKeyReplaced():
                    return self._objection_to_key(change)
                case PolicyChanged():
                    return self._objection_to_rules(change)
                case FleetReplaced():
                    return self._objection_to_fleet(change)
                case CatalogueUpgraded():
                    return self._objection_to_catalogue(change)
                case RoleGranted():
                    return self._objection_to_appointment(change)
                case KeyRevoked():
                    return self._objection_to_dismissal(author, change)
                case ServiceDiscovered():
                    return self._objection_to_discovery(author, change)
                case FleetEdited():
                    return self._objection_to_edits(change)
                case MemberEnrolled() | OperatorInvited():
                    return self._objection_to_newcomer(change)
                case JoinTokenCreated():
                    return self._objection_to_join_token(change)
                case DeviceEnrolled():
                    return self._objection_to_device(author, change)
                case ClientAuthorized():
                    return self._objection_to_client(change)
                case NodeJoined():
                    return self._objection_to_join(change)
                case InvitationAccepted():
                    return self._objection_to_guest(change)
                case MemberMoved():
                    return self._objection_to_move(change)
                case InvitationExpired():
                    return self._objection_to_expiry(author, change)
                case WorkloadsChanged():
                    return self._objection_to_workloads(change)
        except Malformed as error:
            return str(error)

    def _objection_to_key(self, change: AgentKeyReplaced) -> str:
        if change.agent not in self.epoch_config.agent_keys():
            return "no such agent"
        return self._objection_to_holder(change.agent, change.public_key, change.claim)

    def _objection_to_holder(self, name: AuthorId, public_key: bytes, claimed: bytes) -> str:
        now = self.epoch_config
        if len(public_key) != 32 or public_key in self.used:
            return "the key is not an Ed25519 key, or was used before"
        body = encode(KeyClaim(now.cluster, now.epoch, AgentId(name), public_key))
        if not self.verifier.verify(public_key, Domain.CLAIM, body, claimed):
            return "the sender did not prove to hold this key"
        return ""

    def _objection_to_rules(self, change: PolicyChanged) -> str:
        try:
            wanted = decode_rules(change.rules)
        except Malformed as error:
            return f"invalid policy: {error}"
        # Compare with the pending policy, so that a change can be reverted before it takes effect.
        due = self.rules
        if wanted.digest == (self.epoch_config.policy if due is None else due.digest):
            return "this policy is already in effect or pending"
        return ""

    def _objection_to_fleet(self, change: FleetReplaced) -> str:
        fleet = decode_fleet(change.fleet)
        if fleet.format > self.catalogue.format_version or self._has_newer_fields(fleet):
            return self._too_new
        return (
            "this list of services is already in effect or pending"
            if fleet == self.due.fleet
            else ""
        )

    def _objection_to_catalogue(self, change: CatalogueUpgraded) -> str:
        wanted = decode_catalogue(change.catalogue)
        require_supported_format(wanted)
        if wanted.version < self.catalogue.version:
            return f"the cluster uses format {self.catalogue.label} and cannot be downgraded"
        due = self.due.catalogue or self.catalogue
        return "this action catalogue is already in effect or pending" if wanted == due else ""

    def _objection_to_appointment(self, change: RoleGranted) -> str:
        now, name = self.epoch_config, change.name
        if not name or len(name) > MAX_TEXT or name in {ACTUATOR, PROBE, *now.agent_keys()}:
            return NAME_UNAVAILABLE
        speakers = amendments_of(now).speakers
        if name in (speakers if change.role is not None else now.operators):
            return NAME_UNAVAILABLE
        if name in {*self.due.posts, *self.due.expiring, *self.due.devices, *self.due.clients}:
            return NAME_UNAVAILABLE
        if len(now.operators) + len(speakers) >= MAX_OPERATORS:
            return f"the limit of {MAX_OPERATORS} operators is reached; revoke a key first"
        return self._objection_to_holder(name, change.public_key, change.claim)

    def _objection_to_dismissal(self, author: AuthorId, change: KeyRevoked) -> str:
        if change.name == author:
            return "you cannot revoke your own key, because at least one admin must remain"
        if change.name not in {*self.operators, *self.due.keys}:
            return "no such operator"
        return ""

    def _objection_to_discovery(self, author: AuthorId, change: ServiceDiscovered) -> str:
        sighted_service_spec(change)
        seen = [
            it for it in self.ordered if isinstance(it, AgentObservation) and it.agent == author
        ]
        if len(seen) >= MAX_DISCOVERIES:
            return (
                f"{MAX_DISCOVERIES} services that this agent discovered already wait for the "
                "next epoch"
            )
        if AgentObservation(author, change) in seen:
            return "this agent has already reported this"
        known = amendments_of(self.epoch_config)
        fleet = known.fleet.service if known.fleet is not None else ()
        if change.service in {spec.name for spec in (*fleet, *known.joined)}:
            return "the service is already monitored"
        return ""

    # --- format 3 and later -----------------------------------------------------------------------

    def _objection_to_edits(self, change: FleetEdited) -> str:
        # Services discovered in this epoch are added after all operator changes, so cannot be
        # edited yet.
        due = self.ordered_so_far
        if due.fleet is None:
            self._require_bootstrap_fleet(decode_edits(change.edits).fleet)
        return self._too_new if self._has_newer_fields(fleet_after(change, due)) else ""

    def _objection_to_workloads(self, change: WorkloadsChanged) -> str:
        if is_about_host(change) and not self.catalogue.allows(HostWorkload):
            return self._too_new
        if not all(self.catalogue.allows(type(it)) for it in change.links):
            return self._too_new
        if change in self.ordered:
            return "this report already waits for the next epoch"
        if sum(isinstance(it, WorkloadsChanged) for it in self.ordered) >= MAX_REPORTS:
            return f"{MAX_REPORTS} reports of workloads already wait for the next epoch"
        return objection_to_report(change, self.ordered_so_far.workloads)

    def _has_newer_fields(self, fleet: Manifest) -> bool:
        """Check whether ``fleet`` has actions, watched namespaces or kinds that the ledger's format lacks."""
        if fleet.has_host_workloads and not self.catalogue.allows(HostWorkload):
            return True
        has_new_kind = any(it.kind == "datastore" for it in fleet.service)
        if (fleet.has_workloads or has_new_kind) and not self.catalogue.allows(WorkloadsChanged):
            return True
        return not self.catalogue.allows(RunCommand) and any(it.commands for it in fleet.service)

    def _require_bootstrap_fleet(self, fleet: bytes) -> None:
        bootstrap_fleet = decode_fleet(fleet)
        if self.epoch_config.manifest not in (bootstrap_fleet.digest, bootstrap_fleet.digest_in(1)):
            raise Malformed(
                "the list of services differs from the one that this cluster was bootstrapped with"
            )

    def _objection_to_newcomer(self, change: MemberEnrolled | OperatorInvited) -> str:
        due, name = self.due, change.name
        taken = {ACTUATOR, PROBE, *self.epoch_config.agent_keys(), *self.operators, *due.keys}
        if not name or len(name) > MAX_TEXT or name in taken:
            return NAME_UNAVAILABLE
        limit = MAX_POSTS if isinstance(change, MemberEnrolled) else MAX_INVITATIONS
        if len(due.posts if isinstance(change, MemberEnrolled) else due.invitations) >= limit:
            return f"the limit of {limit} is reached; revoke one first"
        if isinstance(change, MemberEnrolled) and len(change.node) > MAX_TEXT:
            return f"a node name can have at most {MAX_TEXT} characters"
        return self._objection_to_holder(name, change.public_key, change.claim)

    def _objection_to_guest(self, change: InvitationAccepted) -> str:
        if change.name not in self.due.invitations:
            return f"{INVITATION_UNUSABLE}; ask an admin for a new invitation"
        if len(self.operators) + len(self.due.speakers) >= MAX_OPERATORS:
            return f"the limit of {MAX_OPERATORS} operators is reached; revoke a key first"
        return self._objection_to_holder(change.name, change.public_key, change.claim)

    def _objection_to_move(self, change: MemberMoved) -> str:
        due = self.due
        if change.name not in {*self.epoch_config.agent_keys(), *due.posts}:
            return "no such agent, executor or external monitor"
        if len(change.node) > MAX_TEXT:
            return f"a node name can have at most {MAX_TEXT} characters"
        current_node = due.nodes.get(change.name, "")
        return "it is already on that node" if current_node == change.node else ""

    def _objection_to_expiry(self, author: AuthorId, change: InvitationExpired) -> str:
        if change.name not in amendments_of(self.epoch_config).expiring:
            return "there is no invitation with this name"
        return (
            "this agent has already reported this"
            if AgentObservation(author, change) in self.ordered
            else ""
        )

    # --- format 4 and later -----------------------------------------------------------------------

    def is_name_free(self, name: AuthorId) -> bool:
        """Check whether ``name`` is unused by all nodes and registered keys, in this epoch and the next."""
        due, now = self.due, self.epoch_config
        used = {ACTUATOR, PROBE, *now.author_keys(), *self.operators, *due.keys}
        services = due.fleet.service if due.fleet is not None else ()
        nodes = {*due.nodes.values(), *(spec.node for spec in services)}
        return is_node_name(name) and name not in used and name not in nodes

    def _objection_to_join_token(self, change: JoinTokenCreated) -> str:
        due = self.due
        if not self.is_name_free(change.name):
            return NAME_IN_USE
        if len(due.join_tokens) >= MAX_JOIN_TOKENS:
            return f"the limit of {MAX_JOIN_TOKENS} join tokens is reached; revoke one first"
        if due.fleet is None or change.bootstrap_fleet:
            self._require_bootstrap_fleet(change.bootstrap_fleet)
        return self._objection_to_holder(change.name, change.public_key, change.claim)

    def _objection_to_join(self, change: NodeJoined) -> str:
        due = self.due
        if change.token not in due.join_tokens:
            return "this join token is revoked or has expired"
        if not self.is_name_free(change.name):
            return NAME_IN_USE
        if len(due.posts) >= MAX_POSTS:
            return f"the limit of {MAX_POSTS} nodes is reached; remove one first"
        joined = fleet_after_join(change, self.ordered_so_far)
        if joined.has_host_workloads and not self.catalogue.allows(HostWorkload):
            return self._too_new
        if joined.has_workloads and not self.catalogue.allows(WorkloadsChanged):
            return self._too_new
        return self._objection_to_holder(change.name, change.public_key, change.claim)

    def revokes_own_device(self, author: AuthorId, operation: object) -> bool:
        """Check whether ``operation`` revokes a device of ``author``, which needs no admin role."""
        return (
            isinstance(operation, KeyRevoked)
            and self.due.device_owners.get(operation.name) == author
        )

    def _is_about_device(self, change: OperatorChange) -> bool:
        if not isinstance(change, KeyRevoked):
            return isinstance(change, DeviceEnrolled)
        enrolled = (it.name for it in self.ordered if isinstance(it, DeviceEnrolled))
        return change.name in {*amendments_of(self.epoch_config).devices, *enrolled}

    def _objection_to_device(self, author: AuthorId, change: DeviceEnrolled) -> str:
        if any(isinstance(it, RoleGranted) and it.name == author for it in self.ordered):
            return "this operator's key is being replaced; enrol the device with the new key"
        if not self.is_name_free(change.name):
            return NAME_UNAVAILABLE
        if list(self.due.device_owners.values()).count(author) >= MAX_DEVICES:
            return f"the limit of {MAX_DEVICES} devices is reached; revoke one first"
        enrolled = (it for it in self.ordered if isinstance(it, DeviceEnrolled))
        if sum(KeyIssuer(it.name, author) in self.ordered for it in enrolled) >= MAX_DEVICES:
            return f"{MAX_DEVICES} devices already wait for the next epoch; {RETRY_HINT} then"
        return self._objection_to_holder(change.name, change.public_key, change.claim)

    def _objection_to_client(self, change: ClientAuthorized) -> str:
        if not self.is_name_free(change.name):
            return NAME_UNAVAILABLE
        if not change.scopes or len(set(change.scopes)) != len(change.scopes):
            return "an API client needs at least one scope, and each scope only once"
        if len(self.due.clients) >= MAX_CLIENTS:
            return f"the limit of {MAX_CLIENTS} API clients is reached; revoke one first"
        return self._objection_to_holder(change.name, change.public_key, change.claim)

    def following(self, epoch_config: Genesis) -> EpochChanges:
        """Return an empty set of changes for the next epoch. Keys that were used before stay unusable."""
        return EpochChanges(epoch_config, self.verifier, self.period, self.used)
