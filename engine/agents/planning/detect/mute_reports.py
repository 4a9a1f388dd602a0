"""How an agent reports known problems, the symptoms of false alarms and the end of mutes. No I/O."""

from collections.abc import Iterator, Sequence

from engine.agents.planning.detect import detection
from engine.agents.planning.detect.mute_filter import MuteFilter, cited_findings
from engine.agents.planning.stopwatch import Now
from engine.agents.symptoms.external_faults import blamed_externals
from engine.agents.symptoms.known_problems import (
    KnownProblemsConfig,
    has_completed,
    is_running,
    known_targets,
)
from engine.agents.symptoms.mute_targets import finding_target, symptom_targets
from engine.agents.symptoms.recovery import ALARM_PERMILLE
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.consensus.state_machine.mutes import MAX_MUTES, is_settled
from engine.core.types import (
    AgentId,
    Anomaly,
    IncidentKey,
    ManualResolution,
    MuteKind,
    MuteOrigin,
    MuteOutlived,
    MuteSuggested,
    Operation,
    SignalId,
)
from engine.core.types.mutes import MAX_MUTE_MS
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.topology.health import Availability
from engine.stream.mutes import EXTERNAL_KIND, kind_and_name

RECOVERY_MS = 60_000
"""A target has recovered once this agent has seen it healthy for this long without a break."""
CHECK_EVERY_MS = 2_000
FIRST_RUN_MS = 60_000
"""The time that the checks get for their first run. After it, the list of known problems is closed."""
CLOCK_MARGIN_MS = 3_600_000


class MuteReporter:
    """Keeps the ledger's mutes up to date from one agent's telemetry, and applies them to it."""

    def __init__(
        self, agent: AgentId, state_machine: IncidentStateMachine, window: SlidingWindow
    ) -> None:
        self._agent = agent
        self._state_machine = state_machine
        self._window = window
        self.known_problems: Sequence[KnownProblemsConfig] = ()
        self.probe_host = ""
        """The host name that the probe in the settings requests."""
        self.filter = MuteFilter(state_machine, window, 0)
        self.findings = list[TrackedFinding]()
        """The critical findings that are muted."""
        self.symptoms: dict[IncidentKey, list[SignalId]] = {}
        """The signals that each open incident explained at the previous step."""
        self._false_alarms: list[MuteSuggested] = []
        """Those on which the agents have not agreed."""
        self._pending: list[MuteSuggested] = []
        self._healthy_since: dict[tuple[str, int], Now] = {}
        self._recovered: set[tuple[str, int]] = set()
        self._checked_ms = -CHECK_EVERY_MS

    def update(self, now: Now) -> None:
        """Work out what is muted now. Call this at each step, before anomalies are detected."""
        state_machine, window = self._state_machine, self._window
        self._false_alarms = [
            it
            for it in dict.fromkeys((*self._false_alarms, *self._new_false_alarms(now.unix_ms)))
            if not is_settled(state_machine, it) and (it.target, it.occasion) not in self._recovered
        ][-MAX_MUTES:]
        self._pending = [*self._false_alarms, *self._known_problems(now.unix_ms)]
        pending = {it.target: it.origin for it in self._pending if it.target}
        self.filter = MuteFilter(state_machine, window, now.unix_ms, self.probe_host, pending)
        if now.monotonic_ms - self._checked_ms >= CHECK_EVERY_MS:
            self._checked_ms = now.monotonic_ms
            window.unrelated, window.checks.muted = frozenset(), frozenset()
            self._check_recoveries(now)
        current = window.checks.current(now.unix_ms) if self.filter.origins else ()
        self.findings = [it for it in current if it.is_critical and self.filter.of_finding(it)]
        cited = {
            digest
            for it in state_machine.open_incidents
            for digest in cited_findings(state_machine, it)
        }
        window.checks.muted = frozenset(it.digest for it in self.findings if it.digest not in cited)
        window.unrelated = self.filter.unrelated_services()
        window.muted_lines = self.filter.muted_lines

    def due(self, now_ms: int) -> Iterator[Operation]:
        """Yield the reports that the ledger lacks. The caller removes duplicates."""
        own = self._state_machine.mute_suggestions.get(self._agent, ())
        yield from (it for it in self._pending if it not in own)
        for target, it in self._state_machine.mutes.items():
            # The state machine has no clock, so the agents enforce the longest duration.
            has_expired = not 0 < it.until_ms - now_ms <= MAX_MUTE_MS + CLOCK_MARGIN_MS
            is_over = has_expired if it.until_ms else (target, it.entry) in self._recovered
            if is_over and self._agent not in it.over:
                yield MuteOutlived(target, it.entry)

    def _known_problems(self, now_ms: int) -> Iterator[MuteSuggested]:
        state_machine, window = self._state_machine, self._window
        for config in self.known_problems:
            at_ms = 1_000 * config.at
            if at_ms <= state_machine.connected_ms:
                continue
            targets = list(known_targets(config, window, now_ms))[:MAX_MUTES]
            reports = (MuteSuggested(it, MuteOrigin.KNOWN_PROBLEM, at_ms) for it in targets)
            unsettled = [it for it in reports if not is_settled(state_machine, it)]
            yield from unsettled
            if not unsettled and min(window.watched_ms(now_ms), now_ms - at_ms) >= FIRST_RUN_MS:
                yield MuteSuggested("", MuteOrigin.KNOWN_PROBLEM, at_ms)

    def _new_false_alarms(self, now_ms: int) -> Iterator[MuteSuggested]:
        """Yield the symptoms of the incidents that were just closed as false alarms.

        No symptom opened a declared incident, and those of an incident that is still open stay loud.
        """
        state_machine = self._state_machine
        for key in self.symptoms:
            incident = state_machine.incidents.get(key)
            if incident is None or incident.ended is None or not incident.anomalies:
                continue
            if incident.ended.how is not ManualResolution.FALSE_ALARM:
                continue
            shared = {
                it
                for other in state_machine.open_incidents
                for it in self._targets_of(other, now_ms)
            }
            for target in self._targets_of(incident, now_ms):
                if target not in shared:
                    yield MuteSuggested(target, MuteOrigin.FALSE_ALARM, incident.closed_at or 0)

    def _targets_of(self, incident: IncidentLifecycleState, now_ms: int) -> Iterator[str]:
        # The first symptoms count too, because a mute may have hidden them since.
        first = (it.signal for it in incident.anomalies)
        for signal in (*self.symptoms.get(incident.key, ()), *first):
            yield from symptom_targets(self._window, signal, now_ms)

    def _check_recoveries(self, now: Now) -> None:
        window, now_ms = self._window, now.unix_ms
        awaited = [
            (key, it.entry) for key, it in self._state_machine.mutes.items() if not it.until_ms
        ]
        awaited += [(it.target, it.occasion) for it in self._false_alarms]
        before, self._healthy_since, self._recovered = self._healthy_since, {}, set()
        if (
            not awaited
            or window.is_stale(now_ms)
            or window.watched_ms(now_ms) < detection.WARM_UP_MS
        ):
            return
        failing = set(self._failing_targets(now_ms))
        for key in awaited:
            since = before.get(key, now)
            kind, _, name = key[0].partition(":")
            if key[0] in failing:
                continue
            spec = window.manifest.spec(name) if kind == MuteKind.SERVICE else None
            if spec is not None and spec.job and has_completed(window, name, now_ms):
                self._recovered.add(key)
            elif self._is_healthy(key[0], since.unix_ms, now_ms):
                self._healthy_since[key] = since
                if now.monotonic_ms - since.monotonic_ms >= RECOVERY_MS:
                    self._recovered.add(key)

    def _failing_targets(self, now_ms: int) -> Iterator[str]:
        """Yield what fails now. An operator's mute lasts as long as anything that it covers."""
        window, origins = self._window, self.filter.origins
        anomalies: Sequence[Anomaly] = ()
        if any(it is not MuteOrigin.KNOWN_PROBLEM for it in origins.values()):
            anomalies = detection.anomalies(window, window.manifest, now_ms)
        covering = [self.filter.of_incident(it) for it in self._state_machine.open_incidents]
        for finding in window.checks.uncleared(now_ms):
            yield finding_target(finding)
            if finding.is_critical:
                covering.append(self.filter.of_finding(finding))
        for it in anomalies:
            yield from symptom_targets(window, it.signal, now_ms)
            if it.likelihood_permille >= ALARM_PERMILLE:
                covering.append(self.filter.of_signal(it.signal))
        yield from (it for it in covering if origins.get(it) is MuteOrigin.OPERATOR)

    def _is_healthy(self, target: str, since_ms: int, now_ms: int) -> bool:
        """Check whether current data shows that ``target`` works or is gone. Missing data does not."""
        window, (kind, _, name) = self._window, target.partition(":")
        if kind == MuteKind.SITE:
            sites = window.checks.site_health(now_ms)
            if name in sites:
                return sites[name].state is Availability.UP
            return bool(sites) and all(it.name != name for it in window.checks.sites.values())
        if (named := kind_and_name(target))[0] == EXTERNAL_KIND:
            health = window.checks.external_health(now_ms).get(named[1])
            if health is None:
                return window.checks.is_reporting(now_ms)
            is_blamed = health.name in blamed_externals(window, now_ms)
            return health.state is Availability.UP and not is_blamed
        check, _, rest = name.partition("/")
        service = name if kind == MuteKind.SERVICE else rest.partition("/")[0]
        if service and window.manifest.spec(service) is None:
            return True
        if kind == MuteKind.SYMPTOM:
            is_silent = check == "alert" and not window.ended_alerts(service)
            return not is_silent or window.has_received_all_alerts(now_ms)
        if kind != MuteKind.SERVICE:
            return window.checks.has_run(check, service, now_ms)
        answers = window.answers(service, now_ms - CHECK_EVERY_MS, now_ms)
        responds = all(it is HealthCheckResult.HEALTHY for it in answers)
        origin = self.filter.origins.get(target)
        if window.status(service) is None:
            return responds and (bool(answers) or origin is MuteOrigin.OPERATOR)
        is_up = is_running(window, service, since_ms, now_ms) or has_completed(
            window, service, now_ms
        )
        return is_up and (responds or origin is MuteOrigin.FALSE_ALARM)
