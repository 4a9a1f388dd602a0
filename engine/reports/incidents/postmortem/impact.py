"""Computes user impact from the SLO probe's signed reports and the engine's state history. No I/O."""

from collections.abc import Iterable, Sequence
from itertools import pairwise
from typing import NamedTuple

from engine.core.types import SloProbeReported
from engine.outputs.summary.model import OffLedgerDetails
from engine.reports.incidents.postmortem.model import ImpactGraph
from engine.reports.incidents.views.incident_sites import SAME_OUTAGE_MS
from engine.reports.incidents.views.timelines import TOLERANCE_MS
from engine.stream.state import Health, ScreenState

MAX_GRAPH_SERVICES = 4
"""Maximum number of services in one graph, so that the lines stay distinguishable."""
MIN_GRAPH_PERMILLE = 10
"""Error rate, in per mille, that a service must reach to appear in the graph."""

PROBE_DELAY_MS = 1_250
"""Approximate delay from the middle of a second until the engine has the probe's result for it."""

FailurePeriod = tuple[int, int]
"""The start and end of a failure in Unix milliseconds. An end of 0 means that it is ongoing."""


class ProbeStateChange(NamedTuple):
    """A change of the SLO probe's result at ``since_ms``: to success if ``green``, else to failure."""

    green: bool
    since_ms: int


def record_probe_report(
    colours: list[ProbeStateChange], received_ms: int, probed: SloProbeReported
) -> None:
    """Update the list of changes between SLO probe success and failure with a new probe report.

    Each report gives how long the probe's state has held. The time of receipt includes the delay of
    reaching the ledger, so the earliest computed start is the most accurate.
    """
    since_ms = received_ms - probed.held_ms
    if not colours or colours[-1].green is not probed.green:
        colours.append(ProbeStateChange(probed.green, since_ms))
    elif since_ms < colours[-1].since_ms:
        colours[-1] = ProbeStateChange(probed.green, since_ms)


def probe_states_from_history(seen: Iterable[ScreenState]) -> list[ProbeStateChange]:
    """Return the state changes of the user-facing probe in the state history. Empty without a probe."""
    colours = list[ProbeStateChange]()
    for state in seen:
        pages = [it for it in state.links.values() if it.health not in (None, Health.UNKNOWN)]
        if pages:
            row = max(pages, key=lambda it: it.health is Health.BROKEN)
            is_green = row.health is not Health.BROKEN
            if not colours or colours[-1].green is not is_green:
                colours.append(ProbeStateChange(is_green, row.since_ms))
    return colours


def failure_periods(colours: Sequence[ProbeStateChange]) -> list[FailurePeriod]:
    """Return the periods in which the probe failed."""
    until_now = ProbeStateChange(green=True, since_ms=0)
    return [
        (it.since_ms, then.since_ms) for it, then in pairwise([*colours, until_now]) if not it.green
    ]


def periods_during(
    spans: Sequence[FailurePeriod], from_ms: int, to_ms: int, hold_ms: int
) -> tuple[FailurePeriod, ...]:
    """Return those failure periods that belong to an incident lasting from ``from_ms`` to ``to_ms``.

    A ``to_ms`` of 0 means that the incident is open. A failure that ended less than ``hold_ms``
    before the incident, or before another included failure, is included too.
    """
    found: list[FailurePeriod] = []
    next_ms = from_ms
    for began_ms, end_ms in reversed(spans):
        if to_ms and began_ms > to_ms:
            continue
        if end_ms and next_ms - end_ms >= hold_ms:
            break
        found.append((began_ms, end_ms))
        next_ms = min(next_ms, began_ms)
    return tuple(reversed(found))


def success_graph(seen: Iterable[ScreenState]) -> ImpactGraph | None:
    """Return a per-second graph of the share of successful requests or probes, or None without data."""
    seen = tuple(seen)
    points = [
        (it.at_ms - PROBE_DELAY_MS, it.slo.history[-1])
        for it in seen
        if it.slo is not None and it.slo.history
    ]
    name = next((it.slo.subject for it in seen if it.slo is not None), "")
    if not points:
        pages = [(it.at_ms, row) for it in seen for row in it.links.values() if row.health]
        points = [(at_ms, round(1_000 * (1 - row.errors))) for at_ms, row in pages]
        name = next((row.callee for _, row in pages), "")
    return ImpactGraph(name=name, points=tuple(points)) if points else None


def error_graphs(seen: Sequence[ScreenState], suspect: str) -> tuple[ImpactGraph, ...]:
    """Return error rate graphs for the services with the most errors, the suspect first."""
    worst: dict[str, float] = {}
    labels: dict[str, str] = {}
    for state in seen:
        for name, row in state.services.items():
            labels[name] = row.label
            worst[name] = max(worst.get(name, 0.0), row.errors)
    names = sorted(worst, key=lambda name: (name != suspect, -worst[name], name))
    chosen = [name for name in names if 1_000 * worst[name] >= MIN_GRAPH_PERMILLE][
        :MAX_GRAPH_SERVICES
    ]
    return tuple(
        ImpactGraph(
            name=labels[name],
            points=tuple(
                (state.at_ms, round(1_000 * state.services[name].errors))
                for state in seen
                if name in state.services
            ),
        )
        for name in chosen
    )


def site_onset_ms(sites: Sequence[FailurePeriod], opened_ms: int, beside: OffLedgerDetails) -> int:
    """Return when an incident's first site went down, if the engine stored no details. Otherwise ``opened_ms``."""
    onset_ms = sites[0][0] if sites and beside == OffLedgerDetails() else opened_ms
    return onset_ms if 0 <= opened_ms - onset_ms <= SAME_OUTAGE_MS else opened_ms


def incident_start_ms(derived_ms: int, displayed_ms: int) -> int:
    """Return the start of a past incident, given the ``derived_ms`` of its stored evidence.

    The start that the engine displayed (``displayed_ms``, or 0) is kept, so that an incident has one
    duration. It is replaced only if the evidence shows that the engine missed the beginning.
    """
    return displayed_ms if 0 < displayed_ms <= derived_ms + TOLERANCE_MS else derived_ms
