"""A notification says "crashed" only if the orchestrator's exit reason shows a crash."""

import pytest
from msgspec.structs import replace

from engine.core.types import FaultKind
from engine.observe.fleet.manifest import FleetStatus
from engine.observe.platforms.observed_state import ObservedState
from engine.outputs.notify.engine_status import OpenProblem, StatedCause
from engine.outputs.summary.builder import SummaryContext, build_summary
from engine.outputs.summary.exits import with_observed_exits
from engine.outputs.summary.formatting import broke, describe_problem
from engine.outputs.summary.impact import ImpactTracker
from engine.outputs.summary.model import ExitKind, SuspectedCause
from engine.reports.incidents.views.briefs import BriefContext, incident_brief
from engine.reports.incidents.views.situation import open_problems
from engine.reports.incidents.views.summaries import closed_incident_summary
from tests.unit.agents.checked_site import REDIS, Site


class SiteWithExits(Site):
    """A site whose orchestrator reports how each process exited."""

    def _status(self) -> FleetStatus:
        services = super()._status().services
        return FleetStatus(tuple(replace(it, exit=self.processes[it.name].exit) for it in services))

    def end(self, reason: str, *, on_purpose: bool = False) -> None:
        self.processes[REDIS] = ObservedState(
            False, "first", 7, 1, exit=reason, ended_ms=self.now_ms, on_purpose=on_purpose
        )
        self.probe_failure, self.failing_per_s = "status 500", 3

    def problem(self, tracker: ImpactTracker | None = None) -> OpenProblem:
        [found], _ = open_problems(
            self.state_machine, self.windows[0], {}, now_ms=self.now_ms, impact_tracker=tracker
        )
        return found


@pytest.mark.parametrize(
    ("reason", "on_purpose", "words"),
    [
        ("signal 15", True, "redis is not running because it was stopped"),
        ("code 0", False, "redis is not running"),
        ("signal 15", False, "redis is not running"),
        ("code 143", False, "redis is not running"),
        ("the process is gone", False, "redis is not running"),
        ("code 1", False, "redis crashed"),
        ("signal 11", False, "redis crashed"),
        ("out of memory", False, "redis crashed"),
    ],
)
def test_the_wording_follows_the_exit_and_the_ids_do_not(
    reason: str, words: str, *, on_purpose: bool
) -> None:
    site = SiteWithExits()
    site.end(reason, on_purpose=on_purpose)
    site.run(40)

    problem = site.problem()
    assert words in problem.title.lower()
    assert words in [it.words for it in problem.facts]
    assert problem.cause == StatedCause(REDIS, "crash")


def test_a_crash_stays_a_crash_when_somebody_then_stops_the_service() -> None:
    site, tracker = SiteWithExits(), ImpactTracker()
    site.end("signal 11")
    site.run(20)
    site.problem(tracker)
    site.end("stopped", on_purpose=True)
    site.run(2)

    assert "redis crashed" in site.problem(tracker).title.lower()


def test_a_stop_is_no_crash_after_the_service_is_back() -> None:
    site, tracker = SiteWithExits(), ImpactTracker()
    site.end("code 0", on_purpose=True)
    site.run(40)
    site.problem(tracker)
    opened_ms = site.now_ms - 10_000
    site.restart(REDIS)
    site.heal()
    site.run(120, step_s=2)

    [incident] = site.incidents
    summary = closed_incident_summary(incident, site.state_machine, None, tracker)
    assert describe_problem(summary) == "redis was not running because it was stopped"
    from_ledger = build_summary(
        incident, site.state_machine, SummaryContext(opened_ms), lambda _: None
    )
    assert describe_problem(from_ledger) == "redis was not running"


@pytest.mark.parametrize(
    ("exit_kind", "headline", "cause"),
    [
        (ExitKind.CRASHED, "redis crashed", "redis crashed; the agents have not confirmed that"),
        (None, "redis crashed (suspected)", "Suspected: redis crashed"),
    ],
)
def test_a_reported_crash_is_a_fact_before_it_is_the_confirmed_cause(
    exit_kind: ExitKind | None, headline: str, cause: str
) -> None:
    site = SiteWithExits()
    site.end("signal 9")
    site.run(20)
    [incident] = site.incidents
    suspect = SuspectedCause(REDIS, FaultKind.CRASH, is_sure=True, exit_kind=exit_kind)
    summary = replace(build_summary(incident, site.state_machine), suspects=(suspect,))

    brief = incident_brief(incident, site.state_machine, summary, BriefContext())

    assert brief.headline == headline
    assert brief.cause.startswith(cause)


def test_a_release_that_crashes_is_not_reported_as_returning_errors() -> None:
    site = SiteWithExits()
    site.end("code 1")
    site.run(5)

    [cause] = with_observed_exits([SuspectedCause(REDIS, FaultKind.BAD_DEPLOY)], site.windows[0])

    assert broke(cause, over=False) == "the new release of redis fails"
