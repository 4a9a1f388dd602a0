"""Incident Commander and Monit side by side, as a table and as a report for programs. No I/O."""

from collections.abc import Iterator, Sequence
from statistics import median

import msgspec

from lab.harness.table import format_table
from lab.scorecard.impact import HORIZON_S, Impact

MIN_VISITS_LEAD = 3
MIN_LEAD_SHARE = 0.1
"""A lead in failed visits counts if it exceeds this share and is at least ``MIN_VISITS_LEAD``."""
MEASURES = ("failed visits", "recovery", "fixed", "harmful actions")


class Pair(msgspec.Struct, frozen=True):
    """The outcomes of one scenario under both responders. An outcome is None if it was not run."""

    fleet: str
    scenario: str = msgspec.field(name="scene")
    is_fault: bool
    product: Impact | None
    monit: Impact | None


class Totals(msgspec.Struct, frozen=True, kw_only=True):
    """The totals of one responder over the scenarios that are valid for both responders."""

    failed_visits: int
    """In fault scenarios, including ``extrapolated_visits``."""
    extrapolated_visits: int
    quiet_failed_visits: int
    fixed: int
    median_recovery_s: float | None
    """Over the faults that both responders fixed."""
    harmful_actions: int


class Comparison(msgspec.Struct, frozen=True, kw_only=True):
    """The comparison with Monit, as ``--json`` writes it."""

    horizon_s: float
    scenarios: Sequence[Pair] = msgspec.field(name="scenes")
    faults: int
    """The number of fault scenarios that are valid for both responders."""
    quiet: int
    product: Totals
    monit: Totals
    failed_visits_ratio: float | None
    """The product's failed visits in fault scenarios divided by Monit's. None if Monit has none."""
    monit_wins: dict[str, tuple[str, ...]]
    """For each ``FLEET/SCENARIO`` in which Monit did better, the measures in which it did."""


def compare(pairs: Sequence[Pair]) -> Comparison:
    """Total the scenarios that are valid for both responders, and find those in which Monit wins."""
    valid = [
        (it, it.product, it.monit)
        for it in pairs
        if it.product and it.monit and not it.product.invalid and not it.monit.invalid
    ]
    product = _totals([(pair.is_fault, ours, theirs) for pair, ours, theirs in valid])
    monit = _totals([(pair.is_fault, theirs, ours) for pair, ours, theirs in valid])
    faults = sum(pair.is_fault for pair, _, _ in valid)
    ratio = round(product.failed_visits / monit.failed_visits, 3) if monit.failed_visits else None
    return Comparison(
        horizon_s=HORIZON_S,
        scenarios=pairs,
        faults=faults,
        quiet=len(valid) - faults,
        product=product,
        monit=monit,
        failed_visits_ratio=ratio,
        monit_wins={
            f"{pair.fleet}/{pair.scenario}": leads
            for pair, ours, theirs in valid
            if (leads := _leads(theirs, ours))
        },
    )


def _totals(outcomes: Sequence[tuple[bool, Impact, Impact]]) -> Totals:
    """Total one responder's outcomes, given as (is a fault, its outcome, the other's outcome)."""
    faults = [own for is_fault, own, _ in outcomes if is_fault]
    times = [
        own.recovery_s for _, own, other in outcomes if own.recovery_s is not None and other.fixed
    ]
    return Totals(
        failed_visits=sum(it.failed_visits for it in faults),
        extrapolated_visits=sum(it.extrapolated_visits for it in faults),
        quiet_failed_visits=sum(own.failed_visits for is_fault, own, _ in outcomes if not is_fault),
        fixed=sum(it.fixed for it in faults),
        median_recovery_s=median(times) if times else None,
        harmful_actions=sum(len(own.harmed) for _, own, _ in outcomes),
    )


def _leads(own: Impact, other: Impact) -> tuple[str, ...]:
    """Return the measures in which ``own`` is better than ``other`` by more than noise."""
    saved = other.failed_visits - own.failed_visits
    is_better = (
        saved >= MIN_VISITS_LEAD and saved > MIN_LEAD_SHARE * other.failed_visits,
        own.recovery_s is not None
        and other.recovery_s is not None
        and other.recovery_s - own.recovery_s > max(1.0, MIN_LEAD_SHARE * other.recovery_s),
        own.fixed and not other.fixed,
        len(own.harmed) < len(other.harmed),
    )
    return tuple(name for name, better in zip(MEASURES, is_better, strict=True) if better)


def summarize_impact(impact: Impact) -> str:
    """Format a scenario's outcome as one line of progress output."""
    if impact.invalid:
        return f"invalid: {impact.invalid}"
    cells = zip(MEASURES, _cells(impact, is_fault=True), strict=True)
    measures = "; ".join(f"{name} {cell}" for name, cell in cells)
    return f"{measures}; actions {impact.actions}; alerted {'yes' if impact.alerted else 'no'}"


def comparison_lines(comparison: Comparison) -> Iterator[str]:
    """Yield the comparison as lines of text: the table, the totals and Monit's wins."""
    table = [
        ["", "", *(cell for name in MEASURES for cell in (name, ""))],
        ["fleet", "scenario", *("product", "Monit") * len(MEASURES)],
    ]
    for it in comparison.scenarios:
        sides = (_cells(side, is_fault=it.is_fault) for side in (it.product, it.monit))
        name = it.scenario if it.is_fault else f"{it.scenario} (quiet)"
        table.append([it.fleet, name, *(c for both in zip(*sides, strict=True) for c in both)])
    yield from format_table(table)
    yield ""
    yield (
        f"Failed visits count until {comparison.horizon_s:.0f} s after a fault's first effect. "
        "~ marks a number that is partly extrapolated."
    )
    for it in comparison.scenarios:
        if it.monit and it.monit.invalid:
            yield f"{it.fleet}/{it.scenario} is invalid under Monit: {it.monit.invalid}"
    if not comparison.faults + comparison.quiet:
        yield "No scenario has a valid result for both responders, so there are no totals."
        return
    yield f"Valid for both responders: faults {comparison.faults}, quiet scenarios {comparison.quiet}"
    yield _totals_line("Incident Commander", comparison.product)
    yield _totals_line("Monit", comparison.monit)
    if (ratio := comparison.failed_visits_ratio) is not None:
        yield f"Failed visits in faults, Incident Commander / Monit: {ratio:.2f}"
    for scenario, measures in comparison.monit_wins.items():
        yield f"Monit wins {scenario}: {', '.join(measures)}"
    if not comparison.monit_wins:
        yield "Monit wins no scenario."
    yield "The scorecard approves Incident Commander's requests after 2 s. A person would take longer."


def _cells(impact: Impact | None, *, is_fault: bool) -> tuple[str, ...]:
    if impact is None or impact.invalid:
        return ("invalid" if impact else "not run", "-", "-", "-")
    harmed = ", ".join(sorted(set(impact.harmed)))
    return (
        f"{'~' if impact.extrapolated_visits else ''}{impact.failed_visits}",
        "-" if impact.recovery_s is None else f"{impact.recovery_s:.0f} s",
        ("yes" if impact.fixed else "no") if is_fault else "-",
        f"{len(impact.harmed)} ({harmed})" if harmed else "0",
    )


def _totals_line(name: str, totals: Totals) -> str:
    median_s = totals.median_recovery_s
    recovery = "" if median_s is None else f" (median recovery {median_s:.0f} s where both fixed)"
    return (
        f"{name}: {totals.failed_visits} failed visits in faults "
        f"({totals.extrapolated_visits} extrapolated), "
        f"{totals.quiet_failed_visits} in quiet scenarios, {totals.fixed} fixed{recovery}, "
        f"{totals.harmful_actions} harmful actions"
    )
