"""The texts of guarded actions, and what an operator sees and signs when approving one."""

import pytest
from msgspec.structs import replace

from controlroom.shared.command_rules import describe_plan
from engine.consensus.cluster.catalogues import RELEASED
from engine.consensus.cluster.policy import Rules
from engine.consensus.state_machine import IncidentStatus
from engine.core.codec import decode
from engine.core.types import GuardedAction, Signed, Submission
from engine.outputs.summary.guarded_phrases import irreversibility_warning
from engine.outputs.summary.phrases import describe_action
from engine.reports.incidents.views.incident import incident_row
from engine.reports.incidents.views.operation_text import plan_in_words
from engine.reports.incidents.views.timelines import IncidentTimelines
from engine.stream.commands import DisplayedPlan, Operator
from engine.stream.state import IncidentRow
from tests.cluster_harness import (
    AGENTS,
    OPERATOR,
    PAYMENTS,
    ClusterHarness,
    plan_of,
    roll_back,
    signer_of,
)
from tests.guarded_examples import EXAMPLES, FREE_DISK, REVERT, STOP_QUERY
from tests.laws.test_snapshots import entries_of


def row_of(harness: ClusterHarness) -> IncidentRow:
    state_machine = harness.state_machine
    return incident_row(
        harness.incident, harness.proposal, state_machine, IncidentTimelines(state_machine)
    )


@pytest.mark.parametrize("action", EXAMPLES)
def test_every_action_is_described_without_digests_or_placeholders(action: GuardedAction) -> None:
    text = f"{describe_action(action)} {plan_in_words(plan_of(action, service=PAYMENTS))}"

    assert not any(it in text for it in ("sha256", "{", "[", "|"))


def test_a_deletion_names_its_files_and_cannot_be_undone() -> None:
    assert (
        describe_action(FREE_DISK)
        == "deleted rotated logs from filesystem /var to free up to 1.5 GiB"
    )
    assert irreversibility_warning(plan_of(REVERT, FREE_DISK, service=PAYMENTS)) == (
        "Part of this fix cannot be undone: the files are deleted permanently."
    )
    assert not irreversibility_warning(plan_of(REVERT, service=PAYMENTS))


def test_the_approval_dialog_warns_of_lost_writes() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(
        plan_of(replace(STOP_QUERY, end_session=True, has_writes=True), service=PAYMENTS)
    )

    row = row_of(harness)

    assert row.plan == "end session 4242 of payments"
    assert "always needs an operator's approval" in (row.held or "")
    assert any("cannot be undone" in it and "writes are lost" in it for it in describe_plan(row))


@pytest.mark.parametrize(
    ("version", "status"),
    [((4, 1), IncidentStatus.AWAITING_APPROVAL), ((4, 2), IncidentStatus.DECIDED)],
)
def test_an_approval_that_is_overtaken_by_votes_counts_from_format_4_2_on(
    version: tuple[int, int], status: IncidentStatus
) -> None:
    harness = ClusterHarness(Rules())
    catalogue = next(it for it in RELEASED if it.version == version)
    harness.genesis = replace(harness.genesis, catalogue=catalogue.digest)
    harness.state_machine = harness.new_state_machine()
    harness.open()
    harness.propose(roll_back())
    operator = Operator(OPERATOR, signer_of(OPERATOR), harness.genesis.cluster, 0)
    command = operator.approve(DisplayedPlan.of(row_of(harness)), 1)
    harness.accept(*AGENTS[:4])

    harness.submit(
        OPERATOR, *decode(decode(command.payload, Signed).payload, Submission).operations
    )

    assert harness.status() is status
    state_machine = harness.new_state_machine()
    timelines = IncidentTimelines(state_machine)
    for entry, line in zip(entries_of(harness), harness.log, strict=True):
        timelines.ordered(entry, state_machine.apply(*line), 1)
    assert [it.who for it in timelines.timeline(harness.key) if it.kind == "approved"] == [OPERATOR]
