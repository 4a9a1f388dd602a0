"""The three incidents that ``demo`` shows, with their narration. No I/O."""

from typing import NamedTuple

from chaos.drill.experiments import ExperimentPlan, build_expectation, find_experiment
from chaos.drill.measurement import RunRecord

TOUR = "demo"
"""The name of the tour as a value of ``demo --drill``."""
ONSET_MS = 2_000
"""Time to read the announcement before the fault is injected."""


class TourStop(NamedTuple):
    """One incident of the tour."""

    experiment: str
    values: dict[str, str]
    """The values for the experiment's placeholders."""
    announcement: str
    fix: str
    target: str = ""
    """The service that ``announcement`` names."""

    def plan(self) -> ExperimentPlan:
        """Return the run of the experiment."""
        file = find_experiment(self.experiment)
        truth = build_expectation(file.extension.truth[0], self.values)
        return ExperimentPlan(self.experiment, 1, file.fault_with(self.values), ONSET_MS, truth)


STOPS = (
    TourStop(
        "kill-payments",
        {},
        "a crash. The payments service is killed, so nobody can buy anything.",
        "restarted payments",
        "payments",
    ),
    TourStop(
        "bad-deploy",
        {"service": "cart", "release": "1.1.0"},
        "a bad release. Cart 1.1.0 fails one request in three, and a restart would not help.",
        "judged the release unhealthy and undid it",
        "cart",
    ),
    TourStop(
        "database-lock",
        {"table": "charges"},
        "a database lock. A report leaves its transaction open, and all payments wait behind it.",
        "ended the report's session and restarted nothing",
        "payments",
    ),
)


def announcement(number: int) -> str:
    """Return the text that introduces an incident. The first has the number 1."""
    return f"Incident {number} of {len(STOPS)}: {STOPS[number - 1].announcement}"


def conclusion(number: int, record: RunRecord) -> str:
    """Return the text that reports how an incident ended, from its measurements."""
    if record.failure or record.recover_s is None:
        return f"Incident {number} did not go as planned: {record.failure or 'not recovered'}."
    return (
        f"Incident {number} is over. The agents {STOPS[number - 1].fix}. Customers were served "
        f"again {record.recover_s:.0f} s after the fault, and {record.orders_lost} orders were lost."
    )
