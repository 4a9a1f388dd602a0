"""The check that a running service could start again, and its result for one service. No I/O."""

from enum import StrEnum
from typing import NamedTuple

from engine.observe.checks.model import (
    MAX_FINDINGS,
    Check,
    CheckedObject,
    CheckFinding,
    CheckReport,
    FindingSeverity,
)

CURRENT_MS = 20_000
"""A test of this age still decides a restart."""

START = Check(
    id="service.start",
    title="A running service could not start again",
    why="Its process still has the connections and the configuration that a new one could not get, so it is not restarted.",
    condition="The test runs during an incident. The finding is informational if a host name no longer "
    "resolves, a dependency refuses a new connection, or the configuration does not load.",
    unit="",
    permission="root, or the user of the service",
    opens_incident=False,
)


class StartOutcome(StrEnum):
    """What a test shows about a service's next start. The values are the kinds of the finding's object."""

    NAME = "name"
    DEPENDENCY = "dependency"
    CONFIGURATION = "configuration"
    UNTESTED = "untested"
    PENDING = "pending"
    """The test has no current result."""


class StartProblem(NamedTuple):
    """Why a service is not known to start again."""

    outcome: StartOutcome
    why: str = ""
    """A clause, such as ``db:5432 accepts no new connection``."""

    @property
    def is_certain(self) -> bool:
        """Whether a test has failed."""
        return self.outcome not in (StartOutcome.UNTESTED, StartOutcome.PENDING)


NO_RESULT = StartProblem(StartOutcome.UNTESTED, "the test of its start has no result")


def start_finding(service: str, problem: StartProblem) -> CheckFinding:
    """Return the finding that tells the agents about ``problem``."""
    verb = "would fail" if problem.is_certain else "may fail"
    return CheckFinding(
        check=START.id,
        severity=FindingSeverity.INFO,
        object=CheckedObject(problem.outcome.value, service),
        service=service,
        summary=f"A new start of {service} {verb}: {problem.why}.",
        details=(problem.why,),
    )


def start_problem_in(report: CheckReport, service: str, *, needs_test: bool) -> StartProblem | None:
    """Return the result for ``service``. None means that it has passed, or has no test and needs none."""
    status = next((each for each in report.collectors if START.id in each.checks), None)
    if status is None and not (report.node or needs_test):
        return None
    # A node of an earlier release has no such test.
    if status is None or status.error or len(report.findings) >= MAX_FINDINGS:
        return NO_RESULT
    if status.empty_reason or report.at_ms - status.ran_ms > CURRENT_MS:
        return StartProblem(StartOutcome.PENDING)
    for finding in report.findings:
        if (finding.check, finding.service) == (START.id, service):
            outcome = next((each for each in StartOutcome if each == finding.object.kind), None)
            return StartProblem(outcome or StartOutcome.UNTESTED, "".join(finding.details[:1]))
    if needs_test and service not in status.tested:
        return StartProblem(StartOutcome.UNTESTED, "it has no process here to test its start with")
    return None
