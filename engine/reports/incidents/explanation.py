"""Explains from the ledger how the agents diagnosed an incident and voted on its plans. No I/O."""

from collections.abc import Sequence

import msgspec

from engine.agents.diagnosis.mechanisms import candidate_of
from engine.agents.diagnosis.model import WAIT_TEXTS
from engine.agents.diagnosis.records import CANDIDATE, WAIT
from engine.agents.diagnosis.rules import RULE_TEXTS
from engine.consensus.state_machine import IncidentStateMachine, StateEvent
from engine.consensus.state_machine.attributes import has_recovery_status
from engine.consensus.state_machine.recovery_status import RecoveryStatus
from engine.consensus.state_machine.state import proposal_digest
from engine.core.types import (
    AssessmentExplained,
    AuthorId,
    Digest,
    FactsRecorded,
    IncidentDiagnosed,
    IncidentKey,
    PlanAssessed,
    PlanProposed,
    PlanRequested,
)
from engine.outputs.summary.phrases import describe_action
from engine.reports.incidents.postmortem.wording import describe_reason, describe_status
from engine.reports.incidents.views.blockers import approval_reason
from engine.stream.state import UNVERIFIED_STATUS

MAX_STEPS = 200
MAX_CANDIDATES = 24
RULED_OUT = "ruled-out"
_OUTCOMES = frozenset(
    {
        "open",
        "awaiting approval",
        "decided",
        "observed",
        "acted on",
        "handed over",
        "closed",
        "cause-confirmed",
    }
)
"""The events of the state machine that an explanation lists between the agents' steps."""
_WAIT_TEXTS = {reason.value: text for reason, text in WAIT_TEXTS.items()}


class ExplainedCandidate(msgspec.Struct, frozen=True, kw_only=True):
    """One possible cause, as the diagnosing agent recorded it."""

    mechanism: str = ""
    cause: str = ""
    service: str = ""
    """Empty if a machine has the fault."""
    fault: str = ""
    object: str = ""
    onset_ms: int = 0
    change: str = ""
    strength: str = ""
    """``confirmed``, ``suspected`` or ``ruled-out``."""
    permille: int = 0
    rule: str = ""
    """The id of the rule that ruled the candidate out or kept it from being confirmed."""
    by: str = ""
    """The service and the cause of the candidate that the rule compared it with."""
    reason: str = ""


class WaitStep(msgspec.Struct, tag="wait", tag_field="step"):
    """An agent began to wait for more evidence."""

    at_ms: int
    agent: str
    wait: str
    reason: str
    deadline_ms: int


class DiagnosisStep(msgspec.Struct, tag="diagnosis", tag_field="step"):
    """An agent reported a diagnosis."""

    at_ms: int
    agent: str
    is_revision: bool
    candidates: list[ExplainedCandidate]
    cleared_services: list[str]
    """The services that the ranking found unhealthy or changed, and yet not to be the cause."""
    evidence: list[str]
    """What supports the leading cause."""


class Vote(msgspec.Struct):
    """One agent's vote on a plan. The reason is empty if the ledger has none."""

    agent: str
    verdict: str
    reason: str
    is_counted: bool = True
    """False for a vote that arrived after the attempt had ended."""


class PlanStep(msgspec.Struct, tag="plan", tag_field="step"):
    """An agent proposed a plan, or somebody requested one."""

    at_ms: int
    author: str
    actions: list[str]
    votes: list[Vote]


class OutcomeStep(msgspec.Struct, tag="outcome", tag_field="step"):
    """The incident changed its status."""

    at_ms: int
    event: str
    note: str


Step = WaitStep | DiagnosisStep | PlanStep | OutcomeStep


class Explainer:
    """Collects the steps of one incident from the events of its ledger."""

    def __init__(self, incident: str, state_machine: IncidentStateMachine) -> None:
        self._incident = incident
        self._state_machine = state_machine
        self.steps: list[Step] = []
        self._plans: dict[Digest, PlanStep] = {}
        self._reasons: dict[tuple[Digest, AuthorId], str] = {}
        self._diagnoses: dict[AuthorId, tuple[DiagnosisStep, IncidentDiagnosed]] = {}
        self._detailed: set[AuthorId] = set()
        """The agents whose newest diagnosis has records of its candidates."""

    def add(self, events: Sequence[StateEvent], at_ms: int) -> None:
        """Process the events of one ledger entry."""
        is_revised = any(it.kind == "revised" and it.incident == self._incident for it in events)
        for event in events:
            if event.incident != self._incident or len(self.steps) >= MAX_STEPS:
                continue
            match event.operation:
                case AssessmentExplained() | PlanAssessed() as vote:
                    self._add_vote(event.author, vote, is_counted=event.kind != "ignored")
                case _ if event.kind == "ignored":
                    pass
                case IncidentDiagnosed() as diagnosed:
                    self._add_diagnosis(event.author, diagnosed, at_ms, is_revision=is_revised)
                case FactsRecorded() as record if (
                    event.author in self._state_machine.genesis.agent_keys()
                ):
                    self._add_record(event.author, record, at_ms)
                case PlanProposed() | PlanRequested() as proposed:
                    actions = [describe_action(it, over=False) for it in proposed.plan.actions]
                    step = PlanStep(at_ms, event.author, actions, [])
                    self._plans[proposal_digest(event.author, proposed)] = step
                    self.steps.append(step)
                case None if event.kind in _OUTCOMES or self._ends_plan(event):
                    self.steps.append(OutcomeStep(at_ms, event.kind, self._note(event)))
                case _:
                    pass

    def _ends_plan(self, event: StateEvent) -> bool:
        """Check whether ``event`` begins a new attempt after one that had a plan."""
        incident = self._state_machine.incidents.get(IncidentKey(self._incident))
        previous = incident.attempts[-2:-1] if incident is not None else []
        return event.kind == "attempt" and any(it.proposals for it in previous)

    def _note(self, event: StateEvent) -> str:
        state_machine = self._state_machine
        if (incident := state_machine.incidents.get(IncidentKey(self._incident))) is None:
            return event.note
        if event.kind == "awaiting approval":
            return approval_reason(incident, state_machine)
        if event.kind == "closed":
            is_unverified = has_recovery_status(
                state_machine, incident.key, RecoveryStatus.UNVERIFIED
            )
            return describe_status(UNVERIFIED_STATUS if is_unverified else incident.status)
        return event.note

    def _add_vote(
        self, agent: AuthorId, vote: AssessmentExplained | PlanAssessed, *, is_counted: bool
    ) -> None:
        if (
            plan := self._plans.get(vote.proposal)
        ) is None or agent not in self._state_machine.genesis.agent_keys():
            return
        key = (vote.proposal, agent)
        known = next((it for it in plan.votes if it.agent == agent), None)
        if isinstance(vote, AssessmentExplained):
            self._reasons.setdefault(key, vote.reason)
        elif known is None:
            plan.votes.append(known := Vote(agent, vote.verdict.value, "", is_counted))
        if known is not None:
            known.reason = self._reasons.get(key, "")

    def _add_diagnosis(
        self, agent: AuthorId, diagnosed: IncidentDiagnosed, at_ms: int, *, is_revision: bool
    ) -> None:
        step, before = self._diagnoses.get(agent, (None, None))
        suspects = [
            [(it.service, it.kind) for it in each.hypotheses[:1]]
            for each in (diagnosed, before or diagnosed)
        ]
        if step is not None and self.steps[-1] is step and suspects[0] == suspects[1]:
            return  # An attempt without a plan has repeated the diagnosis.
        candidates = [
            ExplainedCandidate(
                cause=candidate_of(it).cause,
                service=it.service,
                fault=it.kind.value,
                strength="suspected",
                permille=it.probability_permille,
            )
            for it in diagnosed.hypotheses
        ]
        blamed = {it.service for it in diagnosed.hypotheses}
        cited = (it for first in diagnosed.hypotheses[:1] for it in first.evidence)
        evidence = dict.fromkeys(describe_reason(it) for it in cited if it.weight_permille > 0)
        step = DiagnosisStep(
            at_ms,
            agent,
            is_revision,
            candidates,
            [it.service for it in diagnosed.ruled_out if it.service not in blamed],
            list(evidence),
        )
        self._diagnoses[agent] = step, diagnosed
        self._detailed.discard(agent)
        self.steps.append(step)

    def _add_record(self, agent: AuthorId, record: FactsRecorded, at_ms: int) -> None:
        values = {it.name: it.text or it.number for it in record.facts}
        if record.kind == WAIT:
            wait, deadline_ms = str(values.get("reason", "")), values.get("deadline_ms", 0)
            deadline_ms = deadline_ms if isinstance(deadline_ms, int) else 0
            self.steps.append(
                WaitStep(at_ms, agent, wait, _WAIT_TEXTS.get(wait, wait), deadline_ms)
            )
        if record.kind != CANDIDATE or agent not in self._diagnoses:
            return
        values["reason"] = RULE_TEXTS.get(str(values.get("rule", "")), "")
        try:
            candidate = msgspec.convert(values, ExplainedCandidate)
        except msgspec.ValidationError:
            return  # A faulty agent wrote the record.
        candidates = self._diagnoses[agent][0].candidates
        if agent not in self._detailed:
            self._detailed.add(agent)
            candidates.clear()
        if len(candidates) < MAX_CANDIDATES:
            candidates.append(candidate)
