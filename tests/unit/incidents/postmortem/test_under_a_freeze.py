"""An outage prolonged by a freeze is not reported as a slow or fully automatic fix."""

from pathlib import Path

import pytest

from engine.consensus.cluster.policy import DRILL_RULES, Automation, Rules
from engine.core.types import AutomationFrozen, AutomationUnfrozen, PlanOutdated, Policy
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.postmortem.model import Postmortem
from engine.reports.incidents.views.summaries import closed_incident_summaries
from engine.reports.incidents.views.timelines import IncidentTimelines
from tests.cluster_harness import AGENTS, CHECKOUT, DIAGNOSIS, OPERATOR, ClusterHarness, restart
from tests.unit.consensus.ledger.ledger_writer import Notary
from tests.unit.incidents.postmortem.incident_ledgers import CRASH, write_ledger


def held(rules: Rules = DRILL_RULES) -> ClusterHarness:
    """Return a cluster that was frozen before payments crashed, with all agents for a restart."""
    harness = ClusterHarness(rules, probe=False)
    harness.submit(OPERATOR, AutomationFrozen(harness.command()))
    harness.open()
    harness.submit(DIAGNOSIS, CRASH)
    harness.propose(restart())
    harness.accept(*AGENTS)
    return harness


def postmortem_of(harness: ClusterHarness, directory: Path) -> Postmortem:
    past = IncidentHistory(write_ledger(harness, directory), directory / "cache")
    try:
        return past.postmortem(CHECKOUT)
    finally:
        past.close()


def test_during_a_freeze_no_work_is_claimed_and_unfreezing_is_the_first_task(
    tmp_path: Path,
) -> None:
    postmortem = postmortem_of(held(), tmp_path)

    assert "applies no fixes while automation is frozen" in postmortem.summary
    assert "working on it" not in postmortem.summary
    assert postmortem.tasks[0].command == "main.py unfreeze"


def test_afterwards_the_freeze_duration_and_who_ended_it_are_reported(tmp_path: Path) -> None:
    harness = held()
    harness.submit(OPERATOR, AutomationUnfrozen(harness.command()))
    harness.certify()
    harness.act()
    harness.recover()

    postmortem = postmortem_of(harness, tmp_path)

    assert "A freeze blocked automatic fixes for 8.0 s." in postmortem.summary
    assert f"after {OPERATOR} unfroze automation" in postmortem.summary
    assert all(it.command != "main.py unfreeze" for it in postmortem.tasks)


def test_a_plan_that_expired_during_a_freeze_is_not_called_rejected(tmp_path: Path) -> None:
    harness = held()
    plan = harness.proposal.digest
    harness.submit(OPERATOR, AutomationUnfrozen(harness.command()))
    for agent in AGENTS[:2]:
        harness.submit(agent, PlanOutdated(CHECKOUT, plan))

    assert [it.outcome for it in postmortem_of(harness, tmp_path).tries] == [
        "not applied: the plan was out of date"
    ]


def test_a_freeze_after_the_repair_held_nothing_back(tmp_path: Path) -> None:
    harness = ClusterHarness(probe=False)
    harness.open()
    harness.submit(DIAGNOSIS, CRASH)
    harness.run_to_acted(restart())
    harness.submit(OPERATOR, AutomationFrozen(harness.command()))
    harness.submit(OPERATOR, AutomationUnfrozen(harness.command()))
    harness.recover()

    summary = postmortem_of(harness, tmp_path).summary

    assert "automatically, so nobody had to act" in summary
    assert "freeze" not in summary


def test_no_unfreeze_is_suggested_in_observe_mode(tmp_path: Path) -> None:
    observe = Rules(automation=Automation(Policy.OBSERVE, Policy.OBSERVE, Policy.OBSERVE))

    assert all(
        it.command != "main.py unfreeze" for it in postmortem_of(held(observe), tmp_path).tasks
    )


@pytest.mark.parametrize("was_frozen", [True, False])
def test_the_last_message_mentions_an_unfreeze_only_if_it_ended_a_freeze(
    tmp_path: Path, was_frozen: bool
) -> None:
    harness = held() if was_frozen else ClusterHarness(probe=False)
    if not was_frozen:
        harness.open()
    harness.submit(OPERATOR, AutomationUnfrozen(harness.command()))
    if was_frozen:
        harness.certify()
        harness.act()
    else:
        harness.run_to_acted(restart())
    harness.recover()
    state_machine = harness.new_state_machine()
    timelines = IncidentTimelines(state_machine)
    for entry, log_entry in zip(Notary(harness, tmp_path).entries, harness.log, strict=True):
        timelines.ordered(entry, state_machine.apply(*log_entry), 1_000 * entry.sequence_number)

    (last,) = closed_incident_summaries(state_machine, timelines)

    assert ("unfroze automation" in repr(last)) is was_frozen
