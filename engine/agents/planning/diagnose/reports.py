"""Reports an agent's decision on an incident to the ledger: the diagnosis, its reasons and its waits."""

from collections.abc import Callable, Collection, Iterator

from engine.agents.diagnosis.hypotheses import hypotheses_of
from engine.agents.diagnosis.incident_evidence import OwnRanking
from engine.agents.diagnosis.model import Decision, Wait
from engine.agents.diagnosis.records import candidate_records, wait_record
from engine.agents.diagnosis.revision import CauseKey, is_new_cause, leading_key, settle_ms
from engine.agents.planning.diagnose.diagnoser import Diagnoser
from engine.agents.planning.stopwatch import Now
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.core.types import Hypothesis, IncidentDiagnosed, IncidentKey, Operation


class DiagnosisReporter:
    """The part of an agent's planner that submits diagnoses."""

    def __init__(
        self, state_machine: IncidentStateMachine, diagnoser: Diagnoser, once: Callable[..., bool]
    ) -> None:
        """Share the planner's state. ``once`` returns True only the first time that it gets a key."""
        self._state_machine = state_machine
        self._diagnoser = diagnoser
        self._once = once
        self._new_causes: dict[IncidentKey, tuple[CauseKey | None, int]] = {}
        """The new cause that leads in each escalated incident, with the monotonic time since which it does."""

    def keep_only(self, live: Collection[IncidentKey]) -> None:
        """Forget all incidents except the given ones."""
        self._new_causes = {key: it for key, it in self._new_causes.items() if key in live}

    def diagnose(self, incident: IncidentLifecycleState, now: Now) -> Iterator[Operation]:
        """Yield this agent's diagnosis if one is due, or else its reason for waiting."""
        if not self._diagnoser.is_diagnosing(incident):
            return
        decision, ranking = (
            self._diagnoser.decision_of(incident),
            self._diagnoser.ranking_of(incident),
        )
        if decision.wait is not None:
            yield from self.report_wait(incident, decision.wait, now)
        elif ranking is not None and self._once(
            "diagnosed", incident.key, str(incident.attempt.number)
        ):
            yield from self._report(incident, incident.attempt.number, decision, ranking, now)

    def revise(
        self, incident: IncidentLifecycleState, now: Now, is_failing: Callable[[], bool]
    ) -> Iterator[Operation]:
        """Yield a new diagnosis of an escalated incident, once a new cause has led for a while."""
        decision, ranking = (
            self._diagnoser.decision_of(incident),
            self._diagnoser.ranking_of(incident),
        )
        if ranking is None or not self._diagnoser.is_revising(incident):
            return
        if not (is_new_cause(decision, self._current_suspects(incident)) and is_failing()):
            self._new_causes.pop(incident.key, None)
            return
        key, known = leading_key(decision), self._new_causes.get(incident.key)
        since_ms = known[1] if known is not None and known[0] == key else now.monotonic_ms
        self._new_causes[incident.key] = key, since_ms
        is_settled = now.monotonic_ms - since_ms >= settle_ms(decision)
        is_in_maintenance = decision.causes[0].service in self._state_machine.planned
        if is_in_maintenance or not (is_settled and self._is_unreported(incident, decision)):
            return
        # The ledger may ignore a revision, which is then submitted again after settling again.
        del self._new_causes[incident.key]
        yield from self._report(incident, incident.attempt.number + 1, decision, ranking, now)

    def report_wait(
        self, incident: IncidentLifecycleState, wait: Wait, now: Now
    ) -> Iterator[Operation]:
        """Yield the record of a wait, once for each reason between two plans."""
        plans = str(sum(len(it.proposals) for it in incident.attempts))
        if self._once("waits", incident.key, plans, wait.reason):
            yield wait_record(incident.key, wait, now.unix_ms)

    def _current_suspects(self, incident: IncidentLifecycleState) -> list[Hypothesis]:
        """Return the top suspects since the last revision. A cause from before it is new if it returns."""
        first = max(self._state_machine.follow_up_of(incident.key).revised, default=0)
        attempts = (it for it in incident.attempts if it.number >= first)
        diagnoses = (it for attempt in attempts for it in attempt.diagnoses.values())
        return [it.hypotheses[0] for it in diagnoses if it.hypotheses]

    def _is_unreported(self, incident: IncidentLifecycleState, decision: Decision) -> bool:
        """Check that a machine's fault, which no hypothesis can state, is revised for only once."""
        finding = decision.causes[0].finding
        return bool(hypotheses_of(decision)) or (
            finding is not None and self._once("machine", incident.key, finding.digest.hex())
        )

    def _report(
        self,
        incident: IncidentLifecycleState,
        attempt: int,
        decision: Decision,
        ranking: OwnRanking,
        now: Now,
    ) -> Iterator[Operation]:
        cause = decision.direct_cause
        cleared = [it for it in ranking.ruled_out if cause is None or it.service != cause.service]
        yield IncidentDiagnosed(incident.key, attempt, hypotheses_of(decision), tuple(cleared))
        if cause is not None and not cause.service:
            self._once("machine", incident.key, cause.finding.digest.hex())
        # Attempts without a plan follow each other at once, and repeat the same diagnosis.
        plans = str(sum(len(it.proposals) for it in incident.attempts))
        if self._once("candidates", incident.key, plans, *(leading_key(decision) or ())):
            yield from candidate_records(incident.key, decision, now.unix_ms)
