"""The findings and releases in the past metrics of exporters. No I/O."""

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from engine.observe.checks.model import CheckFinding, FindingSeverity
from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.platform_history import STARTED
from engine.observe.telemetry.promql.answers import Sample, number
from engine.observe.telemetry.promql.exporters.base import ExporterChecks
from engine.observe.telemetry.promql.model import PastFinding
from engine.observe.telemetry.promql.naming import ServiceNamer
from engine.observe.telemetry.promql.releases import releases_in
from engine.reports.backtest.fleet_history import release_event
from engine.reports.backtest.query_plan import TimeChunk
from engine.reports.backtest.responses import PrometheusSeries
from engine.reports.backtest.workload_history import SCALED

MAX_FINDINGS = 20_000
"""Maximum number of findings of one exporter. The newest are kept."""
GAP_STEPS = 3
"""A finding that returns within this many steps continues, because a scrape may have been missed."""
SETTLE_S = 900
"""A finding that begins this soon after the start of the data was probably there before."""


def past_findings(
    checks: ExporterChecks,
    answers: Iterable[Sequence[PrometheusSeries]],
    span: TimeChunk,
    step_s: int,
) -> list[PastFinding]:
    """Evaluate an exporter's checks at each step, and return the periods of their findings.

    ``answers`` are the results of the checks' query for successive time chunks.
    """
    found, index_by_key = list[PastFinding](), dict[object, int]()
    for at_s, samples in _all_steps(answers, span.to_s, step_s):
        current = {it.identity: it for it in checks.evaluate(samples, 1_000 * at_s)}
        for it in current.values():
            if it.severity is FindingSeverity.INFO:
                continue
            index = index_by_key.get((it.identity, it.severity))
            if index is not None and at_s - found[index].to_s <= GAP_STEPS * step_s:
                found[index] = found[index]._replace(to_s=at_s)
            else:
                index_by_key[it.identity, it.severity] = len(found)
                found.append(PastFinding(_dated(it, at_s, span), at_s, at_s))
    return found[-MAX_FINDINGS:]


def past_releases(
    answers: Iterable[Sequence[PrometheusSeries]], namer: ServiceNamer
) -> Iterator[ChangeEvent]:
    """Yield the releases in the results of the release query, oldest first."""
    for at_s, samples in _steps(answers):
        for it in releases_in(samples, namer):
            yield release_event(at_s, it.service, it.old, it.new)


def past_workload_events(
    answers: Iterable[Sequence[PrometheusSeries]], namer: ServiceNamer, step_s: int
) -> Iterator[ChangeEvent]:
    """Yield the restarts and scale-outs in the results of ``workload_events_query``, oldest first.

    A sample shows what happened in the step before it.
    """
    for at_s, samples in _steps(answers):
        for row, _ in samples:
            kind = SCALED if row.get("signal") == SCALED else STARTED
            if namer.is_monitored(service := namer.workload(row)):
                yield ChangeEvent(at_s - step_s, kind, "", service)


def _dated(finding: CheckFinding, at_s: int, span: TimeChunk) -> CheckFinding:
    return replace(finding, since_ms=1_000 * at_s, preexisting=at_s - span.from_s < SETTLE_S)


def _steps(answers: Iterable[Sequence[PrometheusSeries]]) -> Iterator[tuple[int, list[Sample]]]:
    """Yield each time that has samples, with those samples."""
    for found in answers:
        samples = defaultdict[int, list[Sample]](list)
        for series in found:
            for at_s, text in series.values:
                if not math.isnan(value := number(text)):
                    samples[round(at_s)].append(Sample(series.metric, value))
        yield from sorted(samples.items(), key=lambda it: it[0])


def _all_steps(
    answers: Iterable[Sequence[PrometheusSeries]], to_s: int, step_s: int
) -> Iterator[tuple[int, list[Sample]]]:
    """Yield the steps from the first sample on, also the empty ones, at which findings end."""
    next_s = to_s + 1
    for at_s, samples in _steps(answers):
        yield from ((it, []) for it in range(next_s, at_s, step_s))
        yield at_s, samples
        next_s = at_s + step_s
    yield from ((it, []) for it in range(next_s, to_s + 1, step_s))
