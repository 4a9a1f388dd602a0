"""Formats drill results: one line per run, and a table by experiment and repair strategy. No I/O.

A run that did not recover counts as taking the full time limit and is marked ``>``, so that a
strategy cannot improve its figures by failing.
"""

from collections.abc import Iterable, Sequence
from statistics import median

from chaos.drill.measurement import RunRecord
from engine.core.quantities import pluralize

HEADINGS = (
    "experiment",
    "responder",
    "runs",
    "recovered",
    "right cause",
    "detect − impact s",
    "recover s",
    "orders lost",
    "needless",
    "certificates",
)


def run_line(record: RunRecord) -> str:
    """Format the result of one drill run as one line."""
    if record.failure:
        outcome = "✖ FAILED"
    elif record.policy == "swarm":
        outcome = "✓ passed"
    else:  # Other responders are only timed, and do not fail if the service stays down.
        outcome = "• measured"
    swarm = f", agent fault {record.against_swarm}" if record.against_swarm else ""
    parts = [f"{outcome}  {record.experiment} ({record.policy}{swarm}, seed {record.seed})"]
    parts.append(f"target {record.target or 'none'}")
    for name in ("impact", "detect", "diagnose", "decide", "act", "recover"):
        seconds = getattr(record, f"{name}_s")
        parts.append(f"{name} {format_seconds(seconds)}")
    if record.prevented:
        parts.append("prevented: no user impact")
    if record.killed:
        done = "killed" if (record.against_swarm or "").startswith("kill") else "disrupted"
        parts.append(f"{done} {pluralize(len(record.killed), 'agent')}")
        parts.append(
            f"noticed {format_seconds(record.noticed_s)}, back {format_seconds(record.back_s)}"
        )
    if record.replaced:
        parts.append(f"replaced {', '.join(record.replaced)} in {format_seconds(record.replace_s)}")
    if record.fault_budget is not None:
        parts.append(f"fault budget {record.fault_budget}")
    if record.escalated:
        parts.append("escalated")
    parts.append(f"orders {record.orders_acknowledged}, lost {record.orders_lost}")
    if record.failure:
        parts.append(record.failure)
    return " · ".join(parts)


def format_seconds(value: float | None) -> str:
    return "–" if value is None else f"{value:.1f} s"


def summary_table(records: Sequence[RunRecord], cap_s: float) -> str:
    """Return drill results as a Markdown table.

    There is one row for each combination of experiment, repair strategy and fault injected into the agents.
    """
    groups: dict[tuple[str, str], list[RunRecord]] = {}
    for record in records:
        harm = f", {record.against_swarm}" if record.against_swarm else ""
        groups.setdefault((record.experiment, f"{record.policy}{harm}"), []).append(record)
    lines = ["| " + " | ".join(HEADINGS) + " |", "|" + " --- |" * len(HEADINGS)]
    for (experiment, responder), members in groups.items():
        lines.append("| " + " | ".join(_row(experiment, responder, members, cap_s)) + " |")
    return "\n".join(lines)


def _row(experiment: str, responder: str, runs: list[RunRecord], cap_s: float) -> list[str]:
    faulty = [run for run in runs if run.target is not None]
    # Faults that no permitted action can fix are left out of the recovery figures.
    mendable = [run for run in faulty if not run.to_hand_over or run.recovered]
    return [
        experiment,
        responder,
        str(len(runs)),
        _share(run.recovered for run in mendable),
        _share(run.diagnosis_right is True for run in faulty if run.policy == "swarm"),
        _median_and_range([_detection_lag_s(run) for run in faulty], None),
        _median_and_range([run.recover_s for run in mendable], cap_s),
        str(sum(run.orders_lost for run in runs)),
        str(sum(run.needless_actions for run in runs)),
        _share(bool(run.certificate_verified) for run in faulty if run.policy == "swarm"),
    ]


def _detection_lag_s(run: RunRecord) -> float | None:
    if run.detect_s is None or run.impact_s is None:
        return None
    return run.detect_s - run.impact_s


def _share(answers: Iterable[bool]) -> str:
    given = list(answers)
    return f"{sum(given)} of {len(given)}" if given else "–"


def _median_and_range(values: Sequence[float | None], cap_s: float | None) -> str:
    """Format the median and range of durations.

    A None value counts as the time limit ``cap_s`` if one is given, and is otherwise ignored.
    """
    missing = sum(value is None for value in values)
    known = [value for value in values if value is not None]
    if cap_s is not None:
        # A slow fault can be fixed in time yet later than the cap, so use the larger value.
        known += [max([cap_s, *known])] * missing
        missing_mark = ">" if missing * 2 > len(values) else ""
    else:
        missing_mark = ""
    if not known:
        return "–"
    top = ">" if cap_s is not None and missing else ""
    return f"{missing_mark}{median(known):.1f} ({min(known):.1f} to {top}{max(known):.1f})"
