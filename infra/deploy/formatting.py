"""Formats deployment progress, plans and results for the terminal. No I/O."""

from collections.abc import Sequence

from engine.core.quantities import pluralize
from engine.reports.incidents.postmortem.escaping import plain
from infra.deploy.journal import DeployProgress
from infra.deploy.plan import (
    CostItem,
    DeployPlan,
    HazardLevel,
    IdleCostEstimate,
    PlannedResourceChange,
)
from infra.deploy.run import DeployCheckResult, DeployCheckVerdict, DeployPhase, DeployRunState

GLYPHS = {
    DeployCheckVerdict.OK: "●",
    DeployCheckVerdict.DEGRADED: "▲",
    DeployCheckVerdict.CONTROL_PLANE_ONLY: "◐",
    DeployCheckVerdict.NOT_CHECKED: "○",
    DeployCheckVerdict.PAUSED: "‖",
    DeployCheckVerdict.FAILED: "✖",
}
LEVELS = {
    HazardLevel.DANGER: "✖ danger ",
    HazardLevel.WARNING: "▲ warning",
    HazardLevel.NOTE: "○ note   ",
}
_SIGNS = {"Add": "+", "Modify": "~", "Remove": "-", "Import": ">", "Dynamic": "?"}
SHORT_DIGEST_LENGTH = 12


def finding_line(finding: DeployCheckResult) -> str:
    """Format one check's result, with its verdict as a symbol and a word."""
    took = f"  {finding.latency_ms:.0f} ms" if finding.latency_ms else ""
    tries = f"  {finding.tries} attempts" if finding.tries > 1 else ""
    verdict = f"{GLYPHS[finding.verdict]} {finding.verdict.value}"
    return f"  {verdict:<20} {finding.name:<12} {plain(finding.evidence)}{took}{tries}"


def summarise_checks(findings: Sequence[DeployCheckResult]) -> str:
    """Summarise health check results as a count per verdict.

    Also name the checks that confirmed only that a resource exists, not that it works.
    """
    counts = [
        f"{sum(finding.verdict is verdict for finding in findings)} {verdict.value}"
        for verdict in DeployCheckVerdict
        if any(finding.verdict is verdict for finding in findings)
    ]
    unproven = [
        finding.name
        for finding in findings
        if finding.verdict is DeployCheckVerdict.CONTROL_PLANE_ONLY
    ]
    named = f"; exists but not tested: {', '.join(unproven)}" if unproven else ""
    return f"{len(findings)} checks: {', '.join(counts)}{named}"


def progress_line(line: DeployProgress) -> str:
    """Format one CloudFormation resource event."""
    mark = "✖ " if line.status.endswith("_FAILED") or "ROLLBACK" in line.status else ""
    count = f"{line.done}/{line.total}" if line.total else ""
    left = f"  about {line.left_s:.0f} s left" if line.left_s >= 1 else ""
    reason = f"  {line.reason}" if line.reason and mark else ""
    return f"  {line.stack:<20} {count:>6} {mark}{line.status} {line.resource}{left}{reason}"


def transition_line(before: DeployRunState, after: DeployRunState) -> str:
    """Format a deployment run's transition from one phase to the next."""
    line = f"run {after.number}: {before.phase.value} → {after.phase.value}"
    if after.phase is DeployPhase.APPROVAL:
        return f"{line}, plan {after.plan[:SHORT_DIGEST_LENGTH]}, {pluralize(after.changes, 'change')}, {pluralize(after.dangers, 'danger')}"
    if after.reason and after.reason != before.reason:
        remedy = f"; {after.remedy}" if after.remedy else ""
        return f"{line}: {after.reason}{remedy}"
    return line


def run_line(run: DeployRunState, began: str) -> str:
    """Format one deployment run as a line of the deployment history."""
    mark = "●" if run.is_successful else ("○" if not run.over else "✖")
    if run.phase is DeployPhase.ROLLED_BACK and not run.is_successful:
        mark = "▲"
    why = f"  {plain(run.reason)}" if run.reason else ""
    plan = f"  plan {run.plan[:SHORT_DIGEST_LENGTH]}" if run.plan else ""
    return (
        f"{run.number:>4}  {began}  {run.kind.value:<8} {mark} {run.phase.value:<11} "
        f"build {run.build}{plan}{why}"
    )


def plan_lines(plan: DeployPlan, digest: str) -> list[str]:
    """Format a whole plan: its changes, hazards, cost and digest."""
    lines = [f"target   {plan.target}", f"assembly {plan.assembly[:SHORT_DIGEST_LENGTH]}"]
    if not plan.stacks:
        lines.append("no changes: the deployed stacks match the assembly")
    for stack in plan.stacks:
        lines.append(f"{stack.name}{' (new)' if stack.new else ''}")
        lines += [f"  {_change_line(change)}" for change in stack.changes]
    if plan.hazards:
        lines.append(
            f"hazards  {pluralize(plan.at(HazardLevel.DANGER), 'danger')}, {pluralize(plan.at(HazardLevel.WARNING), 'warning')}"
        )
        for hazard in plan.hazards:
            where = ".".join(filter(None, (hazard.stack, hazard.resource)))
            lines.append(f"  {LEVELS[hazard.level]} {hazard.kind:<11} {where}  {hazard.why}")
    else:
        lines.append("hazards  none")
    lines += cost_lines(plan.cost)
    lines.append(f"plan     {digest}")
    return lines


def cost_lines(cost: IdleCostEstimate) -> list[str]:
    """Format the monthly idle cost: the total, then the breakdown, most expensive first."""
    headline = (
        f"cost     {cost.after_usd:.0f} USD a month when idle at list price, now "
        f"{cost.before_usd:.0f}, budget {cost.budget_usd:.0f}; {len(cost.by_use)} "
        "resource types are billed by usage"
    )
    lines = [headline]
    if cost.parts:
        lines.append(f"  {'USD':>8} {'paused':>8}")
        lines += [
            f"  {part.usd:>8.2f} {part.paused_usd:>8.2f}  {_quantity(part)}" for part in cost.parts
        ]
        lines.append(f"  {cost.after_usd:>8.2f} {cost.paused_usd:>8.2f}  total per idle month")
    if cost.used:
        lines += ["  billed by usage:", *(f"    {line}" for line in cost.used)]
    return lines


def _quantity(part: CostItem) -> str:
    singular = part.what.replace("addresses", "address").removesuffix("s")
    return f"{part.count} {singular if part.count == 1 else part.what}"


def paused_cost_lines(parts: Sequence[CostItem]) -> list[str]:
    """Format the monthly cost of a paused environment, with its breakdown."""
    left = [part for part in parts if part.paused_usd]
    total = sum(part.paused_usd for part in left)
    lines = [f"the remaining resources cost {total:.0f} USD a month on AWS at list price"]
    return lines + [f"  {part.paused_usd:>8.2f}  {_quantity(part)}" for part in left]


def _change_line(change: PlannedResourceChange) -> str:
    replaced = {"True": "  REPLACED", "Conditional": "  may be replaced"}.get(
        change.replacement, ""
    )
    properties = f"  ({', '.join(change.properties[:6])})" if change.properties else ""
    return f"{_SIGNS.get(change.action, '?')} {change.type} {change.logical}{properties}{replaced}"
