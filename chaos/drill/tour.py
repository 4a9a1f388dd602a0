"""The incidents that ``demo`` shows, with their narration and their table of results. No I/O."""

from collections.abc import Sequence
from typing import NamedTuple

from chaos.drill.experiments import ExperimentPlan, build_expectation, find_experiment
from chaos.drill.measurement import GREEN_SECONDS, RunRecord
from chaos.drill.report import format_seconds

TOUR = "demo"
"""The name of the short tour, ``STOPS``, as a value of ``demo --drill``."""
ONSET_MS = 2_000
"""Time to read the announcement before the fault is injected."""
CONFLICTING_VOTES = "byzantine:conflicting_votes"
INTRODUCTION = (
    "Five agents are learning the shop's normal traffic. Four of them must sign each fix. "
    "The first fault follows in half a minute."
)
FULL_TOUR_CAP_S = 150.0
"""How long an incident of the full tour may take. It is generous, because the machine may be slow."""


class TourStop(NamedTuple):
    """One incident of a tour."""

    experiment: str
    values: dict[str, str]
    """The values for the experiment's placeholders."""
    announcement: str
    fix: str
    target: str = ""
    """The service that ``announcement`` names."""
    title: str = ""
    """The incident's name in the table of results."""
    agent_fault: str | None = None
    """The fault that is injected into the agents at the same time."""

    def plan(self) -> ExperimentPlan:
        """Return the run of the experiment."""
        file = find_experiment(self.experiment)
        truth = build_expectation(file.extension.truth[0], self.values)
        return ExperimentPlan(
            self.experiment,
            1,
            file.fault_with(self.values),
            ONSET_MS,
            truth,
            foreseeable=file.extension.foreseeable,
        )


_CRASH = TourStop(
    "kill-payments",
    {},
    "a crash. The payments service is killed, so nobody can buy anything.",
    "restarted payments",
    "payments",
    "crash",
)
_BAD_RELEASE = TourStop(
    "bad-deploy",
    {"service": "cart", "release": "1.1.0"},
    "a bad release. Cart 1.1.0 fails one request in three, and a restart would not help.",
    "judged the release unhealthy and undid it",
    "cart",
    "bad release",
)
_LOCK = TourStop(
    "database-lock",
    {"table": "charges"},
    "a database lock. A report leaves its transaction open, and all payments wait behind it.",
    "ended the report's session and restarted nothing",
    "payments",
    "database lock",
)
_LEAK = TourStop(
    "leak",
    {"service": "catalog", "release": "1.3.0"},
    "a leak. Catalog 1.3.0 leaks file descriptors, and would start to fail in about a minute.",
    "rolled the leaking release back",
    "catalog",
    "leak",
)
_CRASH_WITH_FAULTY_AGENT = _CRASH._replace(
    announcement="a crash and a faulty agent. Payments is killed while one agent sends "
    "conflicting votes. This is why there are five: any four can fix it, and no single one can.",
    title="crash, faulty agent",
    agent_fault=CONFLICTING_VOTES,
)

STOPS = (_CRASH, _BAD_RELEASE, _LOCK)
"""The incidents of ``demo --drill demo``."""
FULL_TOUR = (_BAD_RELEASE, _LOCK, _LEAK, _CRASH_WITH_FAULTY_AGENT)
"""The incidents of ``demo --tour``.

A forecast needs a minute of history, so the leak comes late. The faulty agent comes last, because
the drill replaces it.
"""
_HEADINGS = ("incident", "result", "detected after", "fix applied after", "outage", "orders lost")


def announcement(number: int, stops: Sequence[TourStop] = STOPS) -> str:
    """Return the text that introduces an incident. The first has the number 1."""
    return f"Incident {number} of {len(stops)}: {stops[number - 1].announcement}"


def conclusion(number: int, record: RunRecord, stops: Sequence[TourStop] = STOPS) -> str:
    """Return the text that reports how an incident ended, from its measurements."""
    if record.failure or record.recover_s is None:
        reason = record.failure
        if record.carried_out and not record.recovered:
            reason = f"the shop never served every request for {GREEN_SECONDS} s in a row"
        return f"Incident {number} did not go as planned: {reason or 'not recovered'}."
    impact = (
        "They acted on a forecast, so no customer's request failed"
        if record.prevented
        else f"The outage lasted {_outage(record)}"
    )
    text = (
        f"Incident {number} is over. The agents {stops[number - 1].fix}. "
        f"{impact}, and {record.orders_lost} orders were lost."
    )
    if record.quarantined:
        text += f" They quarantined {', '.join(record.quarantined)}, which the demo then replaced."
    return text


def banner(number: int, record: RunRecord, stops: Sequence[TourStop]) -> str:
    """Return what the screens show after an incident. After the last one, it says that the tour is over."""
    if record.failure:
        return f"{conclusion(number, record, stops)} The tour has stopped."
    if number < len(stops):
        return conclusion(number, record, stops)
    quarantine = "".join(
        f" and quarantined the faulty {it}, which is now replaced" for it in record.quarantined
    )
    return (
        f"The tour is over. The agents fixed all {len(stops)} incidents{quarantine}. "
        "Look around, or quit to see the table of results."
    )


def overload_hint(load: float, cores: int) -> str:
    """Return a likely reason for a failed tour if the machine is overloaded, or else ""."""
    if load < 3 * cores:
        return ""
    return (
        f"The load average is {load:.0f} on {cores} cores. Stop other work, and run the demo again."
    )


def results_table(
    stops: Sequence[TourStop], records: Sequence[RunRecord], started: int = 0
) -> list[str]:
    """Return the lines of a table with one row for each stop. ``started`` counts those that have begun."""
    rows = [_HEADINGS, *(_row(*it) for it in zip(stops, records, strict=False))]
    rows += [
        (it.title, "interrupted" if index < started else "not run", "", "", "", "")
        for index, it in enumerate(stops[len(records) :], len(records))
    ]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return ["  ".join(map(str.ljust, row, widths, strict=False)).rstrip() for row in rows]


def _row(stop: TourStop, record: RunRecord) -> tuple[str, str, str, str, str, str]:
    if not record.carried_out:
        return stop.title, "✖ FAILED", "–", "–", "–", "–"
    return (
        stop.title,
        "✖ FAILED" if record.failure else "✓ passed",
        format_seconds(record.detect_s),
        format_seconds(record.act_s),
        _outage(record),
        str(record.orders_lost),
    )


def _outage(record: RunRecord) -> str:
    """Return the time from the probe's first failed request to the recovery."""
    if record.impact_s is None or record.prevented:
        return "none"
    if record.recover_s is None:
        return "not recovered"
    outage_s = record.recover_s - record.impact_s
    # A recovery is dated to the second.
    return format_seconds(outage_s) if outage_s >= 1 else "under 1 s"
