"""Builds an environment's status row for UI clients from its deployment journals."""

from collections.abc import Sequence
from datetime import UTC, datetime

import msgspec

from engine.core.codec import Malformed
from engine.stream.labels import DRIFT_NOT_CHECKED
from engine.stream.state import DeployRow, Health
from infra.deploy.journal import (
    DeployJournalLine,
    DeployProgress,
    DeployRunDirectory,
    DeployRunStore,
)
from infra.deploy.plan import DeployPlan, HazardLevel
from infra.deploy.report import HealthReport, read_report
from infra.deploy.run import DeployCheckResult, DeployCheckVerdict, DeployPhase, DeployRunState

SHOWN_RUNS = 12
SHOWN_HAZARDS = 40
EMULATED = "local"
"""The name of the emulated environment, which costs nothing."""
_VERDICT_HEALTH = {
    DeployCheckVerdict.OK: Health.OK,
    DeployCheckVerdict.DEGRADED: Health.WARN,
    DeployCheckVerdict.FAILED: Health.BROKEN,
    DeployCheckVerdict.CONTROL_PLANE_ONLY: Health.UNKNOWN,
    DeployCheckVerdict.NOT_CHECKED: Health.UNKNOWN,
    DeployCheckVerdict.PAUSED: Health.UNKNOWN,
}
_LEVEL_HEALTH = {
    HazardLevel.DANGER: Health.BROKEN,
    HazardLevel.WARNING: Health.WARN,
    HazardLevel.NOTE: Health.UNKNOWN,
}


def environment_row(
    shelf: DeployRunStore, target: str, *, busy: bool, output: str = ""
) -> DeployRow:
    """Return an environment's current deployment status, with the deploy command's latest output.

    Raises:
        Malformed: One of the environment's files is unreadable. The message names it.
    """
    report = read_report(shelf)
    newest = shelf.newest()
    lines = newest.lines() if newest is not None and newest.events.exists() else []
    run = newest.run() if newest is not None and lines else DeployRunState()
    waits = run.phase is DeployPhase.APPROVAL
    good = shelf.good()
    returned = run.phase is DeployPhase.ROLLED_BACK and run.good
    return DeployRow(
        environment=shelf.environment,
        target=target,
        health=_health(report),
        phase=_phase(run, report) if lines else "",
        busy=busy,
        run=run.number,
        build=shelf.directory(run.good).run().build if returned else run.build,
        began_ms=lines[0].at_ms if lines else 0,
        good=good,
        plan=run.plan if waits else "",
        needs_name=run.needs_name,
        reason="; ".join(filter(None, (run.reason, run.remedy))),
        output=output,
        checked_ms=report.at_ms if report is not None else 0,
        drift=_drift(report),
        drifted=None if report is None or report.drifted is None else bool(report.drifted),
        hazards=_hazard_lines(newest) if newest is not None else (),
        stacks=_stack_lines(lines),
        checks=_check_lines(report.findings) if report is not None else (),
        history=_history_lines(shelf),
        back=shelf.before(good, 0) if good else 0,
    )


def unavailable_row(name: str, why: str) -> DeployRow:
    """Return the UI status row for an environment that cannot be deployed to, with the reason."""
    return DeployRow(
        environment=name,
        target=why,
        health=Health.UNKNOWN,
        phase="",
        busy=False,
        run=0,
        build="",
        began_ms=0,
        good=0,
        plan="",
        needs_name=False,
        reason="",
        output="",
        checked_ms=0,
        drift="",
    )


def _phase(run: DeployRunState, report: HealthReport | None) -> str:
    """Return the latest deployment's phase, or "paused" if it has ended and the environment is paused."""
    is_paused = report is not None and any(
        it.verdict is DeployCheckVerdict.PAUSED for it in report.findings
    )
    return DeployCheckVerdict.PAUSED.value if run.over and is_paused else run.phase.value


def _health(report: HealthReport | None) -> Health:
    """Return the worst health among the checks, ignoring inconclusive ones."""
    if report is None:
        return Health.UNKNOWN
    verdicts = {finding.verdict for finding in report.findings}
    for verdict in (DeployCheckVerdict.FAILED, DeployCheckVerdict.DEGRADED, DeployCheckVerdict.OK):
        if verdict in verdicts:
            return _VERDICT_HEALTH[verdict]
    return Health.UNKNOWN


def _drift(report: HealthReport | None) -> str:
    if report is None or report.drifted is None:
        return DRIFT_NOT_CHECKED
    return ", ".join(report.drifted) or "none"


def _hazard_lines(directory: DeployRunDirectory) -> tuple[str, ...]:
    try:
        plan = msgspec.json.decode(directory.plan.read_bytes(), type=DeployPlan)
    except FileNotFoundError:
        return ()
    except (OSError, msgspec.DecodeError) as error:
        raise Malformed(f"{directory.plan}: {error}") from None
    changed = f"{Health.UNKNOWN.value} {plan.changes} changes in {len(plan.stacks)} stacks"
    cost = plan.cost
    idle_cost = f"; on AWS it would cost {cost.after_usd:.0f} USD a month when idle"
    if plan.environment != EMULATED:
        idle_cost = (
            f"; costs {cost.after_usd:.0f} USD a month when idle, budget {cost.budget_usd:.0f}"
        )
    shown = [
        f"{_LEVEL_HEALTH[hazard.level].value} {hazard.kind}{' ' * bool(hazard.stack)}"
        f"{'.'.join(filter(None, (hazard.stack, hazard.resource)))}: {hazard.why}"
        for hazard in plan.hazards[:SHOWN_HAZARDS]
    ]
    more = len(plan.hazards) - len(shown)
    return (changed + idle_cost, *shown, *([f"warn and {more} more"] if more else []))


def _stack_lines(lines: Sequence[DeployJournalLine]) -> tuple[str, ...]:
    """Return the latest progress line of each stack, in the order in which the stacks started."""
    last: dict[str, DeployProgress] = {}
    for line in lines:
        if isinstance(line.what, DeployProgress):
            last[line.what.stack] = line.what
    return tuple(_stack_line(progress) for progress in last.values())


def _stack_line(line: DeployProgress) -> str:
    bad = line.status.endswith("_FAILED") or "ROLLBACK" in line.status
    done = line.resource == line.stack and line.status.endswith("_COMPLETE")
    word = Health.BROKEN if bad else Health.OK if done else Health.WARN
    count = f" {line.done}/{line.total}" if line.total else ""
    left = f", about {line.left_s:.0f} s left" if line.left_s >= 1 else ""
    what = "" if line.resource == line.stack else f" {line.resource}"
    return f"{word.value} {line.stack}{count} {line.status}{what}{left}"


def _check_lines(findings: Sequence[DeployCheckResult]) -> tuple[str, ...]:
    """Format each health check result as a line for the UI. A verdict other than OK is spelled out."""
    return tuple(
        f"{_VERDICT_HEALTH[finding.verdict].value} {finding.name}: "
        + (f"{finding.verdict.value}, " if finding.verdict is not DeployCheckVerdict.OK else "")
        + finding.evidence
        + (f", {finding.latency_ms:.0f} ms" if finding.latency_ms else "")
        for finding in findings
    )


def _history_lines(shelf: DeployRunStore) -> tuple[str, ...]:
    lines = []
    for index, (directory, run) in enumerate(shelf.runs()):
        if index == SHOWN_RUNS:
            break
        at_ms = directory.lines()[0].at_ms
        when = datetime.fromtimestamp(at_ms / 1000, UTC).strftime("%m-%d %H:%MZ")
        word = Health.OK if run.is_successful else Health.WARN if not run.over else Health.BROKEN
        lines.append(
            f"{word.value} run {run.number} {when} {run.kind.value}: {run.phase.value}, "
            f"build {run.build}"
        )
    return tuple(lines)
