"""Applies the mutes to the notifier's input, and builds their rows for UI clients. No I/O."""

import hashlib
from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from engine.agents.diagnosis.scope import causes_of, initial_services
from engine.agents.planning.detect.mute_filter import MuteFilter
from engine.agents.symptoms.external_faults import blamed_externals
from engine.agents.symptoms.finding_anomalies import OUTLASTS_MS
from engine.agents.symptoms.mute_targets import finding_target, warning_target
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.lifecycle import ProcessLifecycleState
from engine.core.types import MuteKind, MuteOrigin
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.topology.health import Availability
from engine.outputs.notify.engine_status import ActiveWarning, EngineStatusReport
from engine.outputs.summary.names import label
from engine.outputs.summary.phrases import describe_external_fault
from engine.stream.findings import KNOWN_PROBLEM_CHECK, FindingObject, ShownFinding
from engine.stream.mutes import NEVER_WORKED, external_target, kind_and_name, subject_of
from engine.stream.state import MuteRow, MuteTargetRow

MAX_ROWS = 1_024


class MuteView:
    """What is muted and what can be muted, at one moment."""

    def __init__(
        self,
        state_machine: IncidentStateMachine,
        window: SlidingWindow,
        now_ms: int,
        probe_host: str = "",
        before: MuteView | None = None,
    ) -> None:
        self._state_machine = state_machine
        self._window = window
        self.started_ms: dict[int, int] = {
            it.entry: before.started_ms.get(it.entry, now_ms) if before is not None else 0
            for it in state_machine.mutes.values()
        }
        """When each mute was first seen, by its ledger entry. That is 0 if it is older than this engine."""
        started_ms = {
            target: self.started_ms[it.entry] for target, it in state_machine.mutes.items()
        }
        self._filter = MuteFilter(state_machine, window, now_ms, probe_host, started_ms=started_ms)
        self._health = window.checks.site_health(now_ms)
        self._externals = window.checks.external_health(now_ms)
        self._blamed = blamed_externals(window, now_ms)
        self._findings = {it.digest.hex(): it for it in window.checks.uncleared(now_ms)}
        self._causes: dict[str, frozenset[str]] = {
            it.key: causes_of(it) for it in state_machine.open_incidents
        }
        earlier = before.with_same_causes(self._causes) if before is not None else {}
        self._incidents: dict[str, str] = {
            it.key: target
            for it in state_machine.open_incidents
            if (target := self._filter.of_incident(it, earlier.get(it.key, "")))
        }
        affected = before.affected if before is not None else {}
        self.affected: dict[str, tuple[str, int]] = {
            name: it for name, it in affected.items() if 0 <= now_ms - it[1] < OUTLASTS_MS
        } | {name: (it, now_ms) for name, it in self._filter.affected_services().items()}
        """The mute that covers each service's failures, and when it last did. Error rates lag behind a recovery."""
        announced = before.known_services if before is not None else []
        self.known_services: list[str] = [
            it.name
            for it in state_machine.manifest.service
            if self._is_known(it.name) or (it.name in announced and self._downtime(it.name))
        ]
        """The services that ``connect`` has muted, until they run again."""

    def with_same_causes(self, causes: Mapping[str, frozenset[str]]) -> dict[str, str]:
        """Return the mute of each muted incident whose causes are still those in ``causes``."""
        return {
            key: it for key, it in self._incidents.items() if causes.get(key) == self._causes[key]
        }

    def in_situation(self, situation: EngineStatusReport) -> EngineStatusReport:
        """Mark the muted incidents. They stay in the report, because a missing one counts as resolved."""
        mutes = {key: self._state_machine.mutes[it] for key, it in self._incidents.items()}
        by = {key: it.operator or "Incident Commander" for key, it in mutes.items()}
        return replace(
            situation,
            problems=tuple(replace(it, muted_by=by.get(it.key, "")) for it in situation.problems),
            alarms=tuple(it for it in situation.alarms if it.incident not in by),
        )

    def in_warnings(self, warnings: Iterable[ActiveWarning]) -> tuple[ActiveWarning, ...]:
        """Mark the muted warnings. Each known problem is announced once, as a warning."""
        return (*map(self._in_warning, warnings), *map(self._known_warning, self.known_services))

    def _is_known(self, service: str) -> bool:
        mute = self._state_machine.mutes.get(MuteKind.SERVICE.target(service))
        return mute is not None and mute.origin is MuteOrigin.KNOWN_PROBLEM

    def _known_warning(self, service: str) -> ActiveWarning:
        key, name = f"{KNOWN_PROBLEM_CHECK} {service}", label(self._state_machine, service)
        finding = ShownFinding(
            id=hashlib.sha256(key.encode()).hexdigest(),
            check=KNOWN_PROBLEM_CHECK,
            object=FindingObject("service", service),
            summary=f"{name} was already down when monitoring began. "
            "It causes no page and gets no fix until it has recovered.",
            past_summary=f"{name} was down when monitoring began.",
            service=service,
        )
        return ActiveWarning(key, finding, is_muted=not self._is_known(service))

    def _in_warning(self, warning: ActiveWarning) -> ActiveWarning:
        mutes, tracked = self._state_machine.mutes, self._findings.get(warning.finding.id)
        target = (
            self._filter.of_finding(tracked)
            if tracked
            else self._filter.of_service(warning.finding.service)
        )
        mute = mutes.get(target or self._target_of(warning))
        if mute is None:
            return warning
        if mute.origin is not MuteOrigin.KNOWN_PROBLEM:
            return replace(warning, is_muted=True, has_mute=True)
        return replace(warning, is_muted=False) if target.startswith(MuteKind.FINDING) else warning

    def target_rows(self, warnings: Sequence[ActiveWarning]) -> dict[str, MuteTargetRow]:
        """Return the sites, services, external dependencies and warnings that an operator can mute, by target."""
        rows = sorted(self._targets(warnings), key=lambda it: not it.problem)
        return {it.target: it for it in rows[:MAX_ROWS]}

    def rows(
        self, targets: Mapping[str, MuteTargetRow], texts: Mapping[str, ShownFinding]
    ) -> dict[str, MuteRow]:
        """Return the mutes and the known problems, by target. ``texts`` has the findings by id."""
        problems = {
            finding_target(it): texts[key].statement
            for key, it in self._findings.items()
            if key in texts
        }
        problems |= {key: it.problem for key, it in targets.items()}
        rows = {}
        for target, it in self._state_machine.mutes.items():
            incidents = tuple(key for key, by in self._incidents.items() if by == target)
            rows[target] = MuteRow(
                target,
                *kind_and_name(target),
                problems.get(target, subject_of(target)),
                it.origin.value,
                it.operator,
                it.reason,
                it.until_ms,
                incidents,
                tuple(sorted(name for name, (by, _) in self.affected.items() if by == target)),
            )
        for name, site in self._health.items():
            if site.state is Availability.DOWN and not site.has_worked and len(rows) < MAX_ROWS:
                target = MuteKind.SITE.target(name)
                rows.setdefault(
                    target, MuteRow(target, *kind_and_name(target), site.detail, NEVER_WORKED)
                )
        return rows

    def _targets(self, warnings: Sequence[ActiveWarning]) -> Iterator[MuteTargetRow]:
        manifest, checks = self._state_machine.manifest, self._window.checks
        for site in checks.sites.values():
            health = self._health.get(site.name)
            problem = (
                health.detail or "down" if health and health.state is Availability.DOWN else ""
            )
            yield _target_row(MuteKind.SITE.target(site.name), problem)
        for name, external in self._externals.items():
            problem = external.detail if external.state is Availability.DOWN else ""
            if not problem and (fault := self._blamed.get(name)) is not None:
                problem = describe_external_fault(fault.cause, fault.caller, over=False)
            yield _target_row(external_target(name), problem)
        troubled = {
            name: f"incident #{it.key.rpartition('#')[2]}"
            for it in self._state_machine.open_incidents
            for name in causes_of(it) or initial_services(it, manifest)
        }
        for spec in manifest.service:
            problem = self._downtime(spec.name) or troubled.get(spec.name, "")
            yield _target_row(MuteKind.SERVICE.target(spec.name), problem)
        for it in warnings:
            row = _target_row(self._target_of(it), it.finding.statement)
            yield replace(row, needs_duration=it.finding.check not in checks.definitions)

    def _target_of(self, warning: ActiveWarning) -> str:
        shown = warning.finding
        tracked = self._findings.get(shown.id)
        return (
            finding_target(tracked)
            if tracked
            else warning_target(shown.check, shown.service, warning.key)
        )

    def _downtime(self, service: str) -> str:
        status, view = self._window.status(service), self._window.life(service)
        state = view.life.state if view is not None else None
        if status is None or status.alive or state is ProcessLifecycleState.ENDED:
            return ""
        if state is ProcessLifecycleState.STOPPED:
            return "stopped"
        return f"down ({status.exit})" if status.exit else "down"


def _target_row(target: str, problem: str) -> MuteTargetRow:
    return MuteTargetRow(target, *kind_and_name(target), problem)
