"""A test harness that holds all keys of a cluster and drives its state machine."""

from dataclasses import dataclass, field
from pathlib import Path

from engine.consensus.cluster import action_catalogue
from engine.consensus.cluster.certificate import certificate_digest, plan_digest, sign_body
from engine.consensus.cluster.effective_policy import Amendments
from engine.consensus.cluster.epoch_config import AmendedEpochStart, EpochConfig, claim
from engine.consensus.cluster.fleet_edits import Edits, edits_between
from engine.consensus.cluster.genesis import (
    ACTUATOR,
    PROBE,
    AgentMember,
    Genesis,
)
from engine.consensus.cluster.policy import DRILL_RULES, Rules
from engine.consensus.state_machine import (
    Attempt,
    IncidentLifecycleState,
    IncidentStateMachine,
    IncidentStatus,
    StateEvent,
)
from engine.consensus.state_machine.machine_state import EvidenceChecker
from engine.consensus.state_machine.state import ProposalState
from engine.core.codec import encode
from engine.core.signing import Domain, Ed25519Signer, Ed25519Verifier
from engine.core.types import (
    AgentId,
    AgentKeyReplaced,
    AgentRole,
    Anomaly,
    AssessmentVerdict,
    AttributeReported,
    AuthorId,
    CertificateSigned,
    CommandId,
    Digest,
    FaultKind,
    FleetEdited,
    Hypothesis,
    IncidentCorroborated,
    IncidentKey,
    IncidentOpened,
    IncidentRecovered,
    IncidentStep,
    IncidentWorsened,
    InstanceId,
    Operation,
    OperatorRole,
    OutcomeKind,
    PlanApproved,
    PlanAssessed,
    PlanProposed,
    PolicyChanged,
    RemediationPlan,
    Repair,
    RestartService,
    RoleGranted,
    RollBack,
    ServiceName,
    SignalId,
    SignalKind,
    Signed,
    SloProbeReported,
    StepExecuted,
    StepTimedOut,
    Submission,
)
from engine.observe.fleet.manifest import Manifest, read_manifest

SHOP = Path(__file__).resolve().parents[1] / "assets" / "fleets" / "shop.toml"
MANIFEST = read_manifest(SHOP)
ROLES = tuple(AgentRole)
AGENTS = tuple(AgentId(AuthorId(f"{role}-1")) for role in ROLES)
DETECTION, DIAGNOSIS, PREDICTION, RESOLUTION, COMMUNICATION = AGENTS
OPERATOR = AuthorId("alice")
OTHER_OPERATOR = AuthorId("bob")
UNKNOWN_AUTHOR = AuthorId("mallory")
CHECKOUT = IncidentKey("shop/checkout#1")
PAYMENTS = ServiceName("payments")
CATALOG = ServiceName("catalog")
NOT_AFTER_MS = 1_000_000
PROCESS_INSTANCE = InstanceId(4711, 1_000, "1.1.0")
VERIFIER = Ed25519Verifier()

ANOMALY = Anomaly(SignalId(PAYMENTS, SignalKind.ERRORS, "orders"), 900, 10, 200, 990)


def signer_of(author: AuthorId, cluster: str = "test") -> Ed25519Signer:
    """Return a signer whose key depends only on the name."""
    return Ed25519Signer.from_seed(f"{cluster}/{author}".encode().ljust(32, b".")[:32])


def make_genesis(
    rules: Rules = DRILL_RULES,
    manifest: Manifest = MANIFEST,
    *,
    probe: bool = False,
    name: str = "test",
) -> Genesis:
    """Return a genesis with five agents, two operators, an actuator and an optional SLO probe."""
    return Genesis(
        name=name,
        nonce=name.encode().ljust(32, b"."),
        epoch=0,
        n=5,
        f=1,
        agents=tuple(
            AgentMember(agent, role, signer_of(agent, name).public_key)
            for agent, role in zip(AGENTS, ROLES, strict=True)
        ),
        operators={
            operator: signer_of(operator, name).public_key
            for operator in (OPERATOR, OTHER_OPERATOR)
        },
        actuator=signer_of(ACTUATOR, name).public_key,
        probe=signer_of(PROBE, name).public_key if probe else b"",
        policy=rules.digest,
        catalogue=action_catalogue.catalogue_digest(),
        manifest=manifest.digest,
    )


def plan_of(
    *actions: Repair, service: ServiceName, not_after_ms: int = NOT_AFTER_MS
) -> RemediationPlan:
    """Return a plan that is valid according to the catalogue."""
    return action_catalogue.plan(
        actions, Hypothesis(service, FaultKind.CRASH, 900), MANIFEST, not_after_ms
    )


def restart(service: str = "payments", pid: int = 4711) -> RemediationPlan:
    """Return a plan without undo. Its risk is low, or high for a database."""
    name = ServiceName(service)
    return plan_of(RestartService(name, InstanceId(pid, 1_000, "1.0.0")), service=name)


def roll_back(service: str = "payments", pid: int = 4711) -> RemediationPlan:
    """Return a medium-risk plan that a deployment undoes."""
    name = ServiceName(service)
    return plan_of(RollBack(name, InstanceId(pid, 1_000, "1.1.0"), "1.0.0"), service=name)


@dataclass
class ClusterHarness:
    """A state machine and the signers of all its participants."""

    rules: Rules = DRILL_RULES
    probe: bool = False
    evidence_checker: EvidenceChecker | None = None
    name: str = "test"
    log: list[tuple[int, Submission, bytes]] = field(default_factory=list)
    key: IncidentKey = CHECKOUT
    """The incident that operations refer to."""

    def __post_init__(self) -> None:
        self.genesis = make_genesis(self.rules, probe=self.probe, name=self.name)
        self.state_machine = self.new_state_machine()
        self._counter = 0
        self._command = 0

    def new_state_machine(self) -> IncidentStateMachine:
        """Return a new state machine at genesis, for replaying the same log."""
        if self.evidence_checker is None:
            return IncidentStateMachine(self.genesis, self.rules, MANIFEST, VERIFIER)
        return IncidentStateMachine(
            self.genesis, self.rules, MANIFEST, VERIFIER, self.evidence_checker
        )

    # --- submitting -------------------------------------------------------------------------------

    def sign(self, author: AuthorId, *operations: Operation) -> tuple[Submission, bytes]:
        """Return a submission by ``author`` and its signed form."""
        self._counter += 1
        submission = Submission(
            self.genesis.cluster, self.genesis.epoch, author, self._counter, operations
        )
        payload = encode(submission)
        signature = signer_of(author, self.name).sign(Domain.SUBMISSION, payload)
        return submission, encode(Signed(payload, signature))

    def submit(self, author: AuthorId, *operations: Operation) -> list[StateEvent]:
        """Submit and apply the operations."""
        submission, signed = self.sign(author, *operations)
        self.log.append((len(self.log) + 1, submission, signed))
        return self.state_machine.apply(*self.log[-1])

    def submit_from_all(
        self, authors: tuple[AgentId, ...], operation: Operation
    ) -> list[StateEvent]:
        """Submit the operation from each of ``authors``, and return the last one's events."""
        events: list[StateEvent] = []
        for author in authors:
            events = self.submit(author, operation)
        return events

    def ignored(self, author: AuthorId, operation: Operation) -> str:
        """Submit the operation, assert that it changes nothing, and return the reason."""
        before = self.state_machine.digest()
        sequence_number = self.state_machine.sequence_number
        events = self.submit(author, operation)
        assert [event.kind for event in events] == ["ignored"], events
        now = self.state_machine.sequence_number
        self.state_machine.sequence_number = sequence_number
        if not isinstance(getattr(operation, "command", None), str):
            assert self.state_machine.digest() == before, "an ignored operation left a trace"
        self.state_machine.sequence_number = now
        return events[0].note

    def command(self) -> CommandId:
        """Return an unused command ID."""
        self._command += 1
        return CommandId(f"command-{self._command}")

    def replaced(self, agent: AgentId, key: str = "successor") -> AgentKeyReplaced:
        """Return a command that replaces an agent's key with one derived from ``key``."""
        signer = signer_of(AuthorId(f"{agent} {key}"), self.name)
        epoch_config = self.state_machine.genesis
        signature = claim(agent, epoch_config, signer)
        return AgentKeyReplaced(self.command(), agent, signer.public_key, signature)

    def appointed(
        self, name: AuthorId, role: OperatorRole | None = OperatorRole.RESPOND
    ) -> RoleGranted:
        """Return a command that grants ``name`` a key."""
        signer = signer_of(name)
        held = claim(AgentId(name), self.state_machine.genesis, signer)
        return RoleGranted(self.command(), name, signer.public_key, held, role)

    def key_of(self, name: AuthorId, held_by: str = "") -> tuple[bytes, bytes]:
        """Return the key for ``name`` and its signed claim to that name."""
        signer = signer_of(AuthorId(held_by or name))
        return signer.public_key, claim(AgentId(name), self.state_machine.genesis, signer)

    def edited(self, wanted: Manifest) -> FleetEdited:
        """Return a command that changes the current fleet to ``wanted``."""
        edits = Edits(edits_between(self.state_machine.manifest, wanted), encode(MANIFEST))
        return FleetEdited(self.command(), encode(edits))

    def begin_epoch(self) -> EpochConfig:
        """Start a new epoch, so that pending changes take effect."""
        epoch_config = self.state_machine.changes.build_next_config(bytes(32))
        self.state_machine.begin(epoch_config)
        self.genesis = epoch_config
        return epoch_config

    def configured(self, rules: Rules) -> PolicyChanged:
        """Return a command that sets the policy to ``rules``."""
        return PolicyChanged(self.command(), encode(rules))

    # --- queries ----------------------------------------------------------------------------------

    @property
    def incident(self) -> IncidentLifecycleState:
        """The incident that operations refer to."""
        return self.state_machine.incidents[self.key]

    def status(self) -> IncidentStatus:
        """The status of the first incident."""
        return self.incident.status

    @property
    def attempt(self) -> Attempt:
        """The current attempt of the first incident."""
        return self.incident.attempt

    @property
    def proposal(self) -> ProposalState:
        """The chosen or newest proposal of the current attempt."""
        live = self.attempt.live
        assert live is not None
        return live

    # --- incident lifecycle -----------------------------------------------------------------------

    def open(self) -> None:
        """Have two agents report an incident at the checkout."""
        self.submit(DETECTION, IncidentOpened(self.key, (ANOMALY,)))
        self.submit(PREDICTION, IncidentCorroborated(self.key, (ANOMALY,)))

    def propose(self, plan: RemediationPlan, author: AuthorId = RESOLUTION) -> ProposalState:
        """Propose a plan in the current attempt."""
        self.submit(author, PlanProposed(self.key, self.attempt.number, plan))
        (proposal,) = (p for p in self.attempt.proposals.values() if p.plan == plan)
        return proposal

    def assess(
        self,
        author: AuthorId,
        verdict: AssessmentVerdict = AssessmentVerdict.ACCEPT,
        score: int = 800,
        proposal: Digest | None = None,
    ) -> list[StateEvent]:
        """Submit an agent's assessment."""
        digest = self.proposal.digest if proposal is None else proposal
        return self.submit(author, PlanAssessed(self.key, digest, verdict, score))

    def accept(self, *authors: AuthorId) -> None:
        """Have each of ``authors`` accept the live proposal."""
        digest = self.proposal.digest
        for author in authors:
            self.assess(author, proposal=digest)

    def approve(self, author: AuthorId = OPERATOR) -> list[StateEvent]:
        """Have an operator approve the current plan."""
        plan = self.proposal.plan
        return self.submit(
            author,
            PlanApproved(
                self.command(),
                self.key,
                self.incident.version,
                plan_digest(plan),
                plan.not_after_ms,
            ),
        )

    def decide(self, plan: RemediationPlan) -> None:
        """Take ``plan`` from an open incident to a decision."""
        self.propose(plan)
        self.accept(*AGENTS[:4])

    def certification(self, agent: AgentId) -> CertificateSigned:
        """Return an agent's signature on the decision."""
        body = self.attempt.body
        assert body is not None
        signature = sign_body(body, signer_of(agent, self.name))
        return CertificateSigned(
            self.key, self.proposal.digest, certificate_digest(body), signature
        )

    def certify(self, *agents: AgentId) -> None:
        """Have the given agents, or a quorum by default, sign the decision."""
        for agent in agents or AGENTS[:4]:
            self.submit(agent, self.certification(agent))

    def act(
        self,
        outcome: OutcomeKind = OutcomeKind.DONE,
        step: int = 0,
        certificate: Digest | None = None,
    ) -> list[StateEvent]:
        """Submit the actuator's report."""
        name = self.certificate_name if certificate is None else certificate
        return self.submit(ACTUATOR, StepExecuted(name, step, outcome))

    @property
    def certificate_name(self) -> Digest:
        """Return the digest of the current attempt's certificate."""
        body = self.attempt.body
        assert body is not None
        return certificate_digest(body)

    def run_to_acted(self, plan: RemediationPlan) -> None:
        """Open an incident and take it through to the execution of ``plan``."""
        if not self.state_machine.open_incidents:
            self.open()
        self.decide(plan)
        self.certify()
        self.act()

    def elapse(self, step: IncidentStep, *authors: AgentId) -> list[StateEvent]:
        """Have the given agents, or two by default, report that a step timed out."""
        return self.submit_from_all(
            authors or (DETECTION, PREDICTION), StepTimedOut(self.key, self.attempt.number, step)
        )

    def recover(self, *authors: AgentId) -> list[StateEvent]:
        """Have the given agents, or three by default, report recovery."""
        return self.submit_from_all(
            authors or AGENTS[:3], IncidentRecovered(self.key, self.attempt.number)
        )

    def end_probation(self) -> None:
        """Have two agents report that every fix on probation has lasted."""
        for key in list(self.state_machine.probation):
            self.submit_from_all(AGENTS[:2], AttributeReported(key, "recovery", ("lasted",)))

    def worsen(self, *authors: AgentId) -> list[StateEvent]:
        """Have the given agents, or two by default, report that the incident got worse."""
        return self.submit_from_all(
            authors or AGENTS[:2], IncidentWorsened(self.key, self.attempt.number)
        )

    def submit_probe_result(self, *, green: bool, held_ms: int) -> list[StateEvent]:
        """Submit a result from the SLO probe."""
        return self.submit(PROBE, SloProbeReported("checkout", len(self.log), green, held_ms))


def epoch_config_with(amendments: Amendments) -> EpochConfig:
    """Return the configuration of an epoch in which ``amendments`` are in effect."""
    genesis = make_genesis()
    fields = {name: getattr(genesis, name) for name in genesis.__struct_fields__}
    begins = AmendedEpochStart(genesis.cluster, amendments)
    return EpochConfig(
        **fields | {"epoch": 1}, genesis_digest=genesis.cluster, after=8, begins=begins
    )
