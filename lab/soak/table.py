"""The results table and summary of a soak test. No I/O."""

from collections.abc import Iterator, Sequence
from statistics import median

import msgspec

from engine.core.quantities import format_time_span, pluralize
from engine.reports.incidents.postmortem.wording import join_with_and
from lab.harness.table import format_table
from lab.soak.scoring import SoakOutcome, SoakVerdict

HEAD = ("", "scenario", "noticed", "blamed", "actions", "outcome")
NOTHING = "–"
_GLYPHS = {True: "✓", False: "✖", None: "○"}
_OUTCOME_LABELS = {
    SoakOutcome.PEACE: "no alarm",
    SoakOutcome.FALSE_ALARM: "false alarm",
    SoakOutcome.MISSED: "missed",
    SoakOutcome.FIXED: "fixed",
    SoakOutcome.ESCALATED: "escalated",
    SoakOutcome.APPROVAL_REQUESTED: "approval required",
    SoakOutcome.OBSERVED: "only observed",
    SoakOutcome.OVER: "recovered by itself",
    SoakOutcome.NOT_FIXED: "not fixed",
    SoakOutcome.NOT_KNOWN: "inconclusive",
}
"""Display names of the outcomes, whose values keep their spelling in JSON output."""


class MonitoringCost(msgspec.Struct, frozen=True):
    """The swarm's CPU time and request count while scenarios ran."""

    span_s: float = 0.0
    cpu_s: float = msgspec.field(name="processor_s", default=0.0)
    counted_s: float = 0.0
    """The part of ``span_s`` during which the swarm's requests to the fleet were counted."""
    requests: int = 0

    def __add__(self, other: MonitoringCost) -> MonitoringCost:
        """Return the sum of both costs."""
        return MonitoringCost(
            self.span_s + other.span_s,
            self.cpu_s + other.cpu_s,
            self.counted_s + other.counted_s,
            self.requests + other.requests,
        )


def table_lines(results: Sequence[SoakVerdict]) -> list[str]:
    """Return a header line and one line per scenario."""
    return format_table([HEAD, *map(_row, results)])


def _row(it: SoakVerdict) -> tuple[str, ...]:
    blamed = [f"{name} ✖" if name in it.wrongly else name for name in it.blamed]
    return (
        _GLYPHS[it.right],
        it.scenario,
        NOTHING if it.noticed_s is None else format_time_span(round(1_000 * it.noticed_s)),
        ", ".join(blamed) or (NOTHING if it.noticed_s is None else "none"),
        ", ".join(it.done) or NOTHING,
        describe_outcome(it),
    )


def describe_outcome(it: SoakVerdict) -> str:
    """Return a short description of a scenario's outcome."""
    words = [_OUTCOME_LABELS[it.answer]]
    if it.quiet and it.answer is SoakOutcome.FALSE_ALARM:
        words = [pluralize(it.false_alarms, "false alarm")] if it.false_alarms else []
    elif it.false_alarms:
        words.append(f"{pluralize(it.false_alarms, 'false alarm')} afterwards")
    if it.fixed_s is not None:
        words[0] += f" after {format_time_span(round(1_000 * it.fixed_s))}"
    if it.needless:
        words.append(pluralize(it.needless, "needless action"))
    if it.why:
        words[0] += f": {it.why}"
    return ", ".join(words)


def summary_lines(results: Sequence[SoakVerdict], cost: MonitoringCost) -> Iterator[str]:
    """Yield a summary of the soak test, with the failures first."""

    def count(*answers: SoakOutcome) -> int:
        return sum(it.answer in answers for it in results)

    wrong = [
        pluralize(sum(it.false_alarms for it in results), "false alarm"),
        pluralize(sum(it.needless for it in results), "needless action"),
        f"{count(SoakOutcome.MISSED)} missed",
        f"{sum(bool(it.wrongly) for it in results)} wrongly blamed",
        f"{count(SoakOutcome.NOT_FIXED)} not fixed",
    ]
    good = [f"{count(SoakOutcome.FIXED)} fixed", f"{count(SoakOutcome.ESCALATED)} escalated"]
    for answer in (SoakOutcome.APPROVAL_REQUESTED, SoakOutcome.OBSERVED, SoakOutcome.OVER):
        good += [f"{count(answer)} {_OUTCOME_LABELS[answer]}"] if count(answer) else []
    quiet = sum(it.quiet for it in results)
    yield (
        f"{pluralize(len(results) - quiet, 'fault')}, "
        f"{pluralize(quiet, 'quiet scenario')}: {', '.join(wrong)}; "
        f"{join_with_and(good)}; {count(SoakOutcome.NOT_KNOWN)} inconclusive"
    )
    noticed = [1_000 * it.noticed_s for it in results if it.noticed_s is not None]
    if noticed:
        usual, longest = (
            format_time_span(round(median(noticed))),
            format_time_span(round(max(noticed))),
        )
        yield f"noticed after {usual} (median), {longest} at most"
    yield f"monitoring costs {_costs(cost)}"


def _costs(cost: MonitoringCost) -> str:
    requests_text = "requests are not counted (set `requests` in the file to count them)"
    if cost.counted_s:
        requests_text = (
            f"{60 * cost.requests / cost.counted_s:.0f} requests a minute to the monitored services"
        )
    if not cost.cpu_s:
        return f"{requests_text}; its CPU time is unknown"
    return f"{100 * cost.cpu_s / cost.span_s:.0f} % of one core; {requests_text}"
