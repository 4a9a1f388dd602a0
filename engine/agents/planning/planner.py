"""The planner, which chooses an agent's next operations. No I/O.

Its input is the replicated state and the agent's recent telemetry. The planner has no clock. Wall
time and monotonic time are passed to every step. Its statements are remembered, because a
contradictory one would be proof of misbehaviour. The agent process stores them on disk
(``StatementLog``).

This module decides which agent submits an operation and when, and that it does so only once. The
content comes from one package for each stage: ``detect``, ``diagnose``, ``fixes``, ``vote`` and ``verify``.
"""

from collections.abc import Iterator
from itertools import islice

from engine.agents.diagnosis.scope import causes_of, is_about_findings
from engine.agents.diagnosis.timing import AFTERMATH_MS
from engine.agents.planning.changes.judge import ChangeJudge
from engine.agents.planning.detect.finding_reports import FindingReporter
from engine.agents.planning.detect.opening import (
    IncidentOpener,
)
from engine.agents.planning.detect.severity import (
    UNMEASURED_WAIT_MS,
    failure_witnesses,
    is_too_early,
    measure_impact,
    serves_old_data,
    severity_of,
)
from engine.agents.planning.detect.sources import cited_by, sources_of
from engine.agents.planning.diagnose.diagnoser import Diagnoser
from engine.agents.planning.diagnose.reports import DiagnosisReporter
from engine.agents.planning.fixes import planning as guarded
from engine.agents.planning.fixes.instance_safety import plan_obstacle
from engine.agents.planning.past_attempts import (
    load_shedding_ms,
    recovered_before_action,
)
from engine.agents.planning.proposals import ProposalHandler, StatementLog
from engine.agents.planning.records import background_operations
from engine.agents.planning.stopwatch import Now, Stopwatch
from engine.agents.planning.timeouts import (
    EXPIRY_MARGIN_MS,
    MIN_APPROVAL_TIME_MS,
    adjust_deadlines,
    deadlines,
)
from engine.agents.planning.verify.impact import ImpactMeter
from engine.agents.planning.verify.incident_endings import IncidentEndings
from engine.agents.planning.verify.steps import StepVerifier
from engine.agents.planning.verify.verification import has_failed
from engine.agents.planning.vote.assessment import has_valid_expiry
from engine.agents.symptoms.finding_anomalies import bad_requests_since, rests_on_old_requests
from engine.agents.symptoms.probe_evidence import (
    suspects_of,
)
from engine.consensus.cluster.certificate import certificate_digest, sign_body
from engine.consensus.state_machine import (
    IncidentLifecycleState,
    IncidentStateMachine,
    IncidentStatus,
)
from engine.consensus.state_machine.action_results import has_slow_step
from engine.consensus.state_machine.attributes import reported_attribute
from engine.consensus.state_machine.authority import role_of
from engine.consensus.state_machine.closing import ACTION_IN_PROGRESS, has_outcome_to_verify
from engine.consensus.state_machine.recovery_status import RECOVERY, RecoveryStatus
from engine.consensus.state_machine.rollouts import pending_step
from engine.core.codec import digest_of, encode
from engine.core.signing import Signer
from engine.core.types import (
    MAX_ITEMS,
    AgentId,
    AgentRole,
    Anomaly,
    AttributeReported,
    CertificateSigned,
    FactsRecorded,
    IncidentCorroborated,
    IncidentKey,
    IncidentOpened,
    IncidentRecovered,
    IncidentStep,
    IncidentWorsened,
    Operation,
    PlanOutdated,
    RecordedFact,
    RecoveryPrecededAction,
    RevertChange,
    SeverityAssessed,
    SourceKind,
    StepTimedOut,
    SymptomSource,
    SymptomSourcesCited,
    SymptomSourcesCleared,
)
from engine.observe.checks.work import WORK_CHECK_IDS
from engine.observe.telemetry.sliding_window import STALE_MS, SlidingWindow

# Includes names that other modules define and that external programs import from here.

TRAFFIC_CLEARS_MS = 60_000
"""Extra time for evidence from before a fix to expire, such as a finding from an access log."""
RECENT_REQUESTS_MS = 5_000
REPAIR_SHOWS_MS = 20_000
"""The time within which probes and access logs show that a manual repair has worked."""
RESUBMIT_INTERVAL_MS = 30_000
_PENDING_OPERATION = "standing"
MAX_TRACKED_INCIDENTS = 64
MAX_BACKGROUND_OPERATIONS = 8
"""Limit per step on operations that are not urgent. A whole fleet may have been restarted."""


class AgentPlanner:
    """Decides what one agent submits to the ledger, from its telemetry and the replicated state."""

    def __init__(
        self,
        agent: AgentId,
        signer: Signer,
        state_machine: IncidentStateMachine,
        window: SlidingWindow,
        spoken: StatementLog,
    ) -> None:
        """Start with no history.

        The caller keeps the state machine and the telemetry window up to date. This agent's votes
        are stored in a durable log (``spoken``).
        """
        role = role_of(agent, state_machine.genesis)
        assert role is not None, f"{agent} is not an agent of this cluster"
        self.agent = agent
        self.role = role
        self._signer = signer
        self._state_machine = state_machine
        self._window = window
        self._stopwatch = Stopwatch()
        self._diagnoser = Diagnoser(state_machine, window, self._stopwatch, agent)
        self._diagnoses = DiagnosisReporter(state_machine, self._diagnoser, self._once)
        self._incident_opener = IncidentOpener(agent, role, state_machine, window, self._diagnoser)
        self.mutes = self._incident_opener.mutes
        self._findings = self._incident_opener.attributor.findings
        self._reporter = FindingReporter(agent, state_machine, window)
        self._judge = ChangeJudge(agent, state_machine, window)
        self._endings = IncidentEndings(state_machine, window, self._findings)
        self._impact = ImpactMeter(state_machine, window)
        self._proposals = ProposalHandler(
            agent,
            state_machine,
            window,
            votes=spoken,
            findings=self._findings,
            stopwatch=self._stopwatch,
            once=self._once,
        )
        self._steps = StepVerifier(state_machine, window, self._stopwatch, self._once)
        self._submitted_keys: set[tuple[str, ...]] = set()
        self._seen: dict[IncidentKey, tuple[Anomaly, ...]] = {}
        """For each open incident, the anomalies with which this process reported or confirmed it."""

    # --- One step ---------------------------------------------------------------------------------

    def step(self, now: Now) -> list[Operation]:
        """Return the operations that this agent should submit to the ledger now, each only once."""
        self._window.forget_alerts(now.unix_ms)
        operations = self._judge.due(now)
        operations += self._incident_opener.watch(now)
        for operation in operations:
            if isinstance(operation, IncidentOpened):
                self._seen[operation.incident] = operation.anomalies
        waiting = self._state_machine.open_incidents
        operations += self._reporter.due(
            now,
            [it for each in waiting for it in self._findings.findings_of(each)]
            + self.mutes.findings,
        )
        self._endings.evidence.update(now.unix_ms)
        for incident in waiting:
            operations += self._advance_incident(incident, now)
        user_impact_scopes = self._incident_opener.attributor.user_impact_scopes
        operations += self._impact.due(self._findings.onsets_ms, user_impact_scopes, now.unix_ms)
        epoch = str(self._state_machine.genesis.epoch)
        operations += islice(self._stand_by(epoch, now), MAX_BACKGROUND_OPERATIONS)
        # Keep state for open incidents only, so that memory use is bounded.
        live = {incident.key for incident in self._state_machine.open_incidents}
        self._stopwatch.keep_only(live)
        self._endings.keep_only(live)
        self._diagnoses.keep_only(live)
        self._submitted_keys = {
            key for key in self._submitted_keys if key[1] in live or key[1] == epoch
        }
        known = self._state_machine.incidents  # A claim may not have been ordered yet.
        kept = [it for it in self._seen.items() if it[0] in live or it[0] not in known]
        self._seen = dict(kept[-MAX_TRACKED_INCIDENTS:])
        return operations

    def _stand_by(self, epoch: str, now: Now) -> Iterator[Operation]:
        """Yield the pending operations that do not belong to an incident."""
        waiting = [
            *self.mutes.due(now.unix_ms),
            *background_operations.due(self._state_machine, self._window, self.agent, now.unix_ms),
            *(
                AttributeReported(it, RECOVERY, (RecoveryStatus.LASTED.value,))
                for it in self._endings.evidence.lasting_fixes(now)
            ),
        ]
        due = {
            (_PENDING_OPERATION, epoch, digest_of("said", encode(it)).hex()): it for it in waiting
        }
        # An operation that is in the ledger is no longer due and can be forgotten.
        self._submitted_keys = {
            it for it in self._submitted_keys if it[0] != _PENDING_OPERATION or it in due
        }
        for identity, operation in due.items():
            if self._once(*identity):
                yield operation

    def _once(self, *identity: str) -> bool:
        """Return True the first time that an operation's key is passed, and False afterwards.

        This prevents duplicate submissions. The key's second element must be the incident key or the epoch.
        """
        if identity in self._submitted_keys:
            return False
        self._submitted_keys.add(identity)
        return True

    def _allow_again(self, incident: IncidentLifecycleState, *kinds: str) -> None:
        """Forget submissions that have taken effect, so that the next one is not taken for a repeat."""
        self._submitted_keys -= {
            it for it in self._submitted_keys if it[0] in kinds and it[1] == incident.key
        }

    def _advance_incident(self, incident: IncidentLifecycleState, now: Now) -> Iterator[Operation]:
        """Yield this agent's next operations for an open incident, depending on the incident's status."""
        self._stopwatch.entered(incident, now)
        yield from self._corroborate(incident, now)
        yield from self._cite(incident)
        yield from self._cite_later_sites(incident)
        yield from self._cite_warning(incident)
        yield from self._identify_cause(incident, now)
        yield from self._report_expired(incident, now)
        yield from self._rate(incident, now)
        if (pending := pending_step(self._state_machine, incident)) is not None:
            yield from self._steps.due(incident, pending, now)
            return
        yield from self._steps.put_back(incident, now)
        if self._state_machine.worked_on(incident) is not None or self._is_fix_muted(incident):
            # The incident is waiting for an operator, so step timeouts are paused.
            self._stopwatch.restart(incident, now)
            yield from self._judge_recovered(incident, now)
            return
        choice = self._proposals.choose(incident, now)
        yield from self._proposals.report_obstacle(incident, choice, now)
        waits = (self._diagnoser.decision_of(incident).wait, choice.wait)
        if incident.status.is_automatic and any(it and it.pauses_timeouts for it in waits):
            self._stopwatch.restart(incident, now)
        if choice.wait is not None and self.role is AgentRole.RESOLUTION:
            yield from self._diagnoses.report_wait(incident, choice.wait, now)
        match incident.status:
            case IncidentStatus.OPEN | IncidentStatus.DIAGNOSED:
                yield from self._diagnoses.diagnose(incident, now)
                yield from self._proposals.propose(incident, now, choice)
            case IncidentStatus.ESCALATED | IncidentStatus.OBSERVED | IncidentStatus.TAKEN_OVER:
                yield from self._diagnoses.revise(
                    incident, now, lambda: self._still_fails(incident, now)
                )
                yield from self._proposals.propose(incident, now, choice)
            case IncidentStatus.PROPOSED | IncidentStatus.AWAITING_APPROVAL:
                yield from self._proposals.assess_all(incident, now)
                yield from self._proposals.find_outdated(incident, now)
                yield from self._renew(incident, now)
            case IncidentStatus.DECIDED:
                yield from self._certify(incident, now)
                yield from self._renew(incident, now)
            case IncidentStatus.ACTED:
                yield from self._judge_worse(incident, now)
            case _:
                pass
        yield from self._judge_recovered(incident, now)
        yield from self._elapse(incident, now, needs_operator=choice.needs_operator)

    def _is_fix_muted(self, incident: IncidentLifecycleState) -> bool:
        """Check whether a mute holds back the next fix. A fix that an operator wants still runs."""
        is_planning = incident.status in (IncidentStatus.DIAGNOSED, IncidentStatus.PROPOSED)
        is_automatic = is_planning and not self._state_machine.pending_requests
        return is_automatic and bool(self.mutes.filter.of_incident(incident))

    # --- From a claim to a diagnosis --------------------------------------------------------------

    def _corroborate(self, incident: IncidentLifecycleState, now: Now) -> Iterator[Operation]:
        is_due = incident.status in (IncidentStatus.CLAIMED, IncidentStatus.OPEN)
        round_ = ""
        if self._state_machine.declaration_of(incident.key) is not None:
            # The failure may begin at any time, but the downtime of an action is no failure.
            is_due = incident.status not in {*ACTION_IN_PROGRESS, IncidentStatus.ACTED}
            round_ = f"{incident.version}"
        if self.agent in incident.witnesses or not is_due:
            return
        anomalies = self._incident_opener.anomalies_of(incident, now)
        if anomalies and self._once("corroborated", incident.key, round_):
            self._seen[incident.key] = anomalies
            yield IncidentCorroborated(incident.key, anomalies)

    def _rate(self, incident: IncidentLifecycleState, now: Now) -> Iterator[Operation]:
        """Yield the severity of a confirmed incident, if it is higher than the agreed one."""
        state_machine = self._state_machine
        handling = state_machine.handling_of(incident.key)
        if handling.assessed_severity == 1 or not state_machine.includes_honest_agent(
            incident.witnesses
        ):
            return
        user_impact_scope = self._incident_opener.attributor.user_impact_scopes.get(incident.key)
        service_fails = state_machine.includes_honest_agent(failure_witnesses(incident))
        impact = measure_impact(
            user_impact_scope, self._window, now.unix_ms, service_fails=service_fails
        )
        findings = self._findings.findings_of(incident)
        impact = impact._replace(
            serves_old_data=serves_old_data(findings),
            service_fails=service_fails or any(it.check.id in WORK_CHECK_IDS for it in findings),
            has_lost_host=any(it.is_network and not it.service for it in findings),
        )
        if not impact.is_measured and self._window.watched_ms(now.unix_ms) < UNMEASURED_WAIT_MS:
            return
        severity = severity_of(impact)
        if is_too_early(severity, self._stopwatch.open_for_ms(incident, now)):
            return
        known = filter(None, (handling.assessed_severity, handling.ratings.get(self.agent)))
        again = str(now.monotonic_ms // RESUBMIT_INTERVAL_MS)
        if all(severity < it for it in known) and self._once(
            "rated", incident.key, str(severity), again
        ):
            yield SeverityAssessed(incident.key, severity)

    def _cite(self, incident: IncidentLifecycleState) -> Iterator[Operation]:
        """Yield an operation that records which alerts, checks or probes showed the incident.

        With that in the ledger, this agent still knows what must recover after it restarts.
        """
        seen = self._seen.get(incident.key)
        if seen is None:
            return
        if self.agent not in incident.witnesses or not self._once("cited", incident.key):
            return
        sources = sources_of(self._window, seen)
        sources = (*sources, *self._findings.sources_of(incident))[:MAX_ITEMS]
        self._submitted_keys.update(("cited", incident.key, it.digest.hex()) for it in sources)
        if sources:
            yield SymptomSourcesCited(incident.key, sources)

    def _cite_later_sites(self, incident: IncidentLifecycleState) -> Iterator[Operation]:
        """Cite the sites and jobs that have joined the incident, so that notifications name them."""
        if incident.status.is_automatic and not causes_of(incident):
            return
        cited = cited_by(self.agent, incident, self._state_machine)
        new = [it for it in self._findings.unrecorded_sites(incident) if it not in cited]
        room = max(0, MAX_ITEMS - len(cited))
        sources = tuple(
            it for it in new[:room] if self._once("cited", incident.key, it.digest.hex())
        )
        if sources:
            yield SymptomSourcesCited(incident.key, sources)

    def _cite_warning(self, incident: IncidentLifecycleState) -> Iterator[Operation]:
        """Cite a warning that explains the incident, so that reports name its object even if it is unconfirmed."""
        cause = self._findings.cause_of(incident)
        if cause is None or cause.finding.is_critical or self.agent not in incident.witnesses:
            return
        found = cause.finding
        if self._once("cited", incident.key, found.digest.hex()):
            source = SymptomSource(SourceKind.CHECK, found.service, found.digest)
            yield SymptomSourcesCited(incident.key, (source,))

    def _identify_cause(self, incident: IncidentLifecycleState, now: Now) -> Iterator[Operation]:
        """Yield the cause that direct evidence confirms, in any status of the incident."""
        if incident.status is IncidentStatus.CLAIMED:
            return
        cause = self._findings.identified_cause(incident)
        known = self._state_machine.causes.get(incident.key)
        if cause is None or (known is not None and known.reports.get(self.agent) == cause):
            return
        # Submit the cause only after the finding takes effect, or they might be ordered in reverse.
        entry = self._state_machine.findings.get(cause.finding)
        if cause.finding and (entry is None or self.agent not in entry.reports):
            return
        again = str(now.monotonic_ms // RESUBMIT_INTERVAL_MS)
        if self._once("cause", incident.key, cause.service, cause.finding.hex(), again):
            yield cause

    def _report_expired(self, incident: IncidentLifecycleState, now: Now) -> Iterator[Operation]:
        """Report that a finding has expired: no check has cleared it, but it no longer keeps the incident open."""
        expired = self._findings.expired.get(incident.key)
        if expired:
            facts = tuple(RecordedFact("check", it.recorded.check) for it in expired[:MAX_ITEMS])
            yield FactsRecorded("check-unavailable", now.unix_ms, incident.key, facts)

    # --- From a plan to its certificate -----------------------------------------------------------

    def _renew(self, incident: IncidentLifecycleState, now: Now) -> Iterator[Operation]:
        """Request a new plan if the current one expired because a freeze blocked its execution.

        Nothing failed, so this does not count as a repair attempt.
        """
        live = incident.attempt.live
        if live is None:
            return
        # An agent that started after the freeze only sees that the plan arrived already expired.
        came_late = self._stopwatch.entered(incident, now).unix_ms >= live.plan.not_after_ms
        is_short = live.plan.not_after_ms - now.unix_ms < MIN_APPROVAL_TIME_MS
        if (self._state_machine.frozen and is_short) or came_late:
            self._stopwatch.hold_up(incident, now)
        is_over = now.unix_ms >= live.plan.not_after_ms + EXPIRY_MARGIN_MS
        # A plan that is only proposed stays pending until the unfreeze, however long that takes.
        is_due = is_over and incident.status is not IncidentStatus.PROPOSED
        is_renewed = is_due and self._stopwatch.was_held_up(incident)
        if is_renewed and self._once("outdated", incident.key, live.digest.hex()):
            yield PlanOutdated(incident.key, live.digest)

    def _certify(self, incident: IncidentLifecycleState, now: Now) -> Iterator[Operation]:
        attempt = incident.attempt
        body, chosen = attempt.body, attempt.live
        if body is None or chosen is None or self.agent in attempt.signatures:
            return
        if self._state_machine.frozen or not has_valid_expiry(
            chosen.plan, self._state_machine, now.unix_ms, incident
        ):
            return
        if plan_obstacle(chosen.plan, self._state_machine, self._window, now.unix_ms):
            return  # The plan may have waited for its approval or its turn since the vote.
        if self._once("certified", incident.key, str(attempt.number)):
            digest = certificate_digest(body)
            signature = sign_body(body, self._signer)
            yield CertificateSigned(incident.key, chosen.digest, digest, signature)

    # --- Verifying the outcome --------------------------------------------------------------------

    def _judge_recovered(self, incident: IncidentLifecycleState, now: Now) -> Iterator[Operation]:
        underway = {IncidentStatus.DECIDED, IncidentStatus.CERTIFIED, IncidentStatus.UNDOING}
        attempt = incident.attempt
        if incident.status in underway or self._steps.keeps_drained(incident, now):
            return
        if self.agent in attempt.recovered:
            self._allow_again(incident, "cleared", "recovered")
            yield from self._withdraw_recovery(incident, now)
            return
        if self._state_machine.declaration_of(
            incident.key
        ) is not None and not has_outcome_to_verify(self._state_machine, incident):
            return
        since_ms = self._stopwatch.entered(incident, now).unix_ms
        has_ended = self._endings.has_ended(incident, since_ms, now.unix_ms)
        # Resubmit until it takes effect, because the failure may have recurred in between.
        again = str(now.monotonic_ms // RESUBMIT_INTERVAL_MS)
        if report := self._new_recovery_status(incident, since_ms, now, has_ended=has_ended):
            if self._once(RECOVERY, incident.key, *report.value, again):
                yield report
            return  # The status must take effect before the incident closes.
        self._allow_again(incident, RECOVERY, "withdrawn")
        if not has_ended:
            return
        number = str(attempt.number)
        if self._had_gone(incident, now) and self._once("eased", incident.key, number):
            yield RecoveryPrecededAction(incident.key, attempt.number)
            return  # ``RecoveryPrecededAction`` must take effect before the incident closes.
        named = cited_by(self.agent, incident, self._state_machine)
        if named:
            # Submit ``IncidentRecovered`` only after this takes effect, or they might be ordered in
            # reverse.
            if self._once("cleared", incident.key, number, again):
                yield SymptomSourcesCleared(incident.key, named[:MAX_ITEMS])
        elif self._once("recovered", incident.key, number, str(incident.status), again):
            yield IncidentRecovered(incident.key, attempt.number)

    def _new_recovery_status(
        self, incident: IncidentLifecycleState, since_ms: int, now: Now, *, has_ended: bool
    ) -> AttributeReported | None:
        """Return a report of whether evidence of a recovery is missing, unless the ledger has it."""
        value: tuple[str, ...] = ()
        if not has_ended and self._endings.is_postponed(incident, now.unix_ms):
            value = (RecoveryStatus.POSTPONED.value,)
        elif not has_ended and self._endings.needs_acceptance(incident, now.unix_ms):
            value = (RecoveryStatus.UNACCEPTED.value,)
        elif self._endings.evidence.is_missing(incident, now.unix_ms):
            if has_ended:
                value = (RecoveryStatus.UNVERIFIED.value,)
            elif self._endings.awaits_only_requests(incident, since_ms, now.unix_ms):
                value = (RecoveryStatus.AWAITED.value,)
        known = reported_attribute(self._state_machine, self.agent, incident.key, RECOVERY)
        return None if known == value else AttributeReported(incident.key, RECOVERY, value)

    def _withdraw_recovery(self, incident: IncidentLifecycleState, now: Now) -> Iterator[Operation]:
        """Cite what fails again, so that recovery reports from different times do not add up."""
        if self._state_machine.declaration_of(incident.key) is not None:
            return
        first = {it.signal for it in incident.anomalies}
        anomalies = [
            it for it in self._incident_opener.anomalies_of(incident, now) if it.signal in first
        ]
        since_ms = self._stopwatch.entered(incident, now).unix_ms
        sources = sources_of(self._window, anomalies)
        again = str(now.monotonic_ms // RESUBMIT_INTERVAL_MS)
        is_back = sources and not self._endings.has_ended(incident, since_ms, now.unix_ms)
        if is_back and self._once("withdrawn", incident.key, again):
            yield SymptomSourcesCited(incident.key, sources)

    def _had_gone(self, incident: IncidentLifecycleState, now: Now) -> bool:
        """Check whether the failure ended before the fix, which means that the fix did not help."""
        if incident.status is not IncidentStatus.ACTED:
            return False
        begun_ms = self._stopwatch.certified_ms(incident, now)
        live = incident.attempt.live
        # A deployment restarts the service, and the end of that restart is no recovery.
        is_undo = live is not None and any(isinstance(it, RevertChange) for it in live.plan.actions)
        # If only findings opened the incident, earlier failed requests belong to another outage.
        ignores_past = is_undo or is_about_findings(incident)
        since_ms = self._stopwatch.opened_ms(incident, now) if ignores_past else 0
        return recovered_before_action(self._window, causes_of(incident), begun_ms, since_ms)

    def _judge_worse(self, incident: IncidentLifecycleState, now: Now) -> Iterator[Operation]:
        attempt = incident.attempt
        if self.agent in attempt.undo_orders:
            return
        if has_failed(
            incident, self._state_machine, self._window, self._stopwatch, now
        ) and self._once("worse", incident.key, str(attempt.number)):
            yield IncidentWorsened(incident.key, attempt.number)

    def _still_fails(self, incident: IncidentLifecycleState, now: Now) -> bool:
        since_ms = now.unix_ms - AFTERMATH_MS
        cause = self._state_machine.causes.get(incident.key)
        is_explained = cause is not None and cause.confirmed is not None
        return any(
            not rests_on_old_requests(
                self._window, it.signal, since_ms, now.unix_ms, is_explained=is_explained
            )
            for it in self._incident_opener.anomalies_of(incident, now)
        )

    def _awaits_traffic_finding(self, incident: IncidentLifecycleState, now: Now) -> bool:
        """Check whether requests succeed again, but the access-log check still reports the earlier failures."""
        traffic = [it for it in self._findings.findings_of(incident) if it.is_traffic]
        since_ms = now.unix_ms - RECENT_REQUESTS_MS
        return bool(traffic) and not any(
            it.is_site_outage or bad_requests_since(self._window, it.service, since_ms)[0]
            for it in traffic
        )

    def _may_be_repaired(self, incident: IncidentLifecycleState, waited_ms: int, now: Now) -> bool:
        """Check whether the last plan became outdated because somebody has just repaired the fault."""
        case, before = self._state_machine.cases.get(incident.key), incident.attempts[-2:-1]
        if not (case and case.renewed) or any(it.may_have_acted for it in before):
            return False
        since_ms = now.unix_ms - RECENT_REQUESTS_MS
        if not any(it.proposals for it in before) and any(
            bad_requests_since(self._window, it, since_ms)[0] for it in causes_of(incident)
        ):
            return False  # An earlier attempt has waited already, and requests still fail.
        return waited_ms < REPAIR_SHOWS_MS or (
            waited_ms < REPAIR_SHOWS_MS + TRAFFIC_CLEARS_MS
            and self._awaits_traffic_finding(incident, now)
        )

    def _elapse(
        self, incident: IncidentLifecycleState, now: Now, *, needs_operator: bool
    ) -> Iterator[Operation]:
        """Yield ``StepTimedOut`` for each step of handling the incident that has timed out.

        Time is measured on this agent's monotonic clock.
        """
        attempt, waited_ms = incident.attempt, self._stopwatch.waited_ms(incident, now)
        entered_ms = self._stopwatch.entered(incident, now).unix_ms
        lag_ms = self._window.lag_ms(causes_of(incident)) + load_shedding_ms(attempt)
        if incident.status is IncidentStatus.ACTED and (
            self._endings.has_only_old_evidence(incident, entered_ms, now.unix_ms)
            or self._awaits_traffic_finding(incident, now)
        ):
            lag_ms += TRAFFIC_CLEARS_MS
        if incident.status is IncidentStatus.ACTED:
            lag_ms += self._endings.waited_for_requests_ms(incident, entered_ms, now.unix_ms)
            lag_ms += self._endings.postponed_for_ms(incident, entered_ms)
        lag_ms += self._window.source_delay_ms(causes_of(incident))
        lag_ms += guarded.extra_wait_ms(attempt, self._state_machine.manifest)
        timeouts = self._state_machine.rules.timeouts
        awaited = deadlines(incident, timeouts, entered_ms)
        status_age_ms = self._window.status_age_ms(now.unix_ms)
        is_blind = status_age_ms is not None and status_age_ms > STALE_MS
        for step, after_ms in adjust_deadlines(
            awaited,
            incident,
            is_for_people=needs_operator,
            lag_ms=lag_ms,
            is_blind=is_blind,
            is_running=has_slow_step(self._state_machine, incident),
            renewal_ms=timeouts.certify_ms if self._stopwatch.was_held_up(incident) else 0,
        ):
            voters = attempt.elapsed.get(step, ())
            if waited_ms < after_ms or self.agent in voters:
                continue
            if step is IncidentStep.ASSESS and (
                self._proposals.may_await_probes(suspects_of(incident), incident, now)
                or waited_ms < after_ms + self._proposals.vote_delay_ms(incident)
            ):
                continue
            # A new attempt would restart the check for recovery, and end in a needless page.
            may_wait = step is IncidentStep.PLAN and not needs_operator
            is_early = may_wait and waited_ms < after_ms + TRAFFIC_CLEARS_MS
            if is_early and self._endings.is_recovering(incident, entered_ms, now.unix_ms):
                continue
            if may_wait and self._endings.is_postponed(incident, now.unix_ms):
                continue
            if step is IncidentStep.PLAN and self._may_be_repaired(incident, waited_ms, now):
                continue
            if self._once("elapsed", incident.key, str(attempt.number), str(step)):
                yield StepTimedOut(incident.key, attempt.number, step)
