"""Changes in the ledger: agreement, verdicts, reverts and the limits of the state."""

import pytest
from msgspec import msgpack
from msgspec.structs import replace

from engine.consensus.cluster.catalogues import RELEASED
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.state_machine import AgreedChange, IncidentStatus
from engine.consensus.state_machine.packing import Packer, make_unpacker
from engine.consensus.state_machine.service_changes import (
    MAX_DECLARED_PER_OPERATOR,
    MAX_OBSERVED_PER_SERVICE,
    MAX_UNCONFIRMED_CHANGES,
    find_change,
    last_healthy_change,
    needs_report,
    updated_changes,
)
from engine.consensus.state_machine.state_digests import export_state, restore_state
from engine.core.codec import digest_of, encode
from engine.core.types import (
    ChangeDeclared,
    ChangeJudged,
    ChangeKind,
    ChangeObserved,
    ChangeVerdict,
    Digest,
    Figure,
    IncidentStep,
    ObjectRef,
    OutcomeKind,
    PlanProposed,
    RevertChange,
    RevertRequested,
    ServiceName,
    UndoStepExecuted,
)
from engine.observe.changes.model import change_id
from tests.cluster_harness import (
    AGENTS,
    CHECKOUT,
    OPERATOR,
    OTHER_OPERATOR,
    PAYMENTS,
    RESOLUTION,
    ClusterHarness,
    plan_of,
)

FIRST, SECOND, THIRD, FOURTH, BYZANTINE_AGENT = AGENTS
PAIR = (FIRST, SECOND)
HEALTHY, UNHEALTHY, INCONCLUSIVE = ChangeVerdict


def state(number: int) -> Digest:
    return digest_of("state", str(number).encode())


def change(number: int, name: str = "/etc/app.conf") -> ChangeObserved:
    """Return the change of payments from state ``number - 1`` to state ``number``."""
    where = ObjectRef("file", name)
    return ChangeObserved(
        PAYMENTS, ChangeKind.CONFIG, where, state(number - 1), state(number), number
    )


def recorded(harness: ClusterHarness, record: ChangeObserved) -> AgreedChange:
    harness.submit_from_all(PAIR, record)
    found = find_change(harness.state_machine, change_id(record))
    assert found is not None
    return found


def declared(harness: ClusterHarness, name: str = "new checkout") -> ChangeDeclared:
    return ChangeDeclared(harness.command(), PAYMENTS, ChangeKind.FLAG, name, 9_000)


def test_a_change_is_recorded_when_a_second_agent_reports_it() -> None:
    harness = ClusterHarness()
    state_machine = harness.state_machine
    assert not updated_changes(state_machine, harness.submit(FIRST, change(1)))
    assert not state_machine.service_changes
    assert not needs_report(state_machine, FIRST, change(1))
    assert needs_report(state_machine, SECOND, change(1))

    (found,) = updated_changes(state_machine, harness.submit(SECOND, change(1)))

    assert (found.record, found.reporters, found.verdict) == (change(1), set(PAIR), None)
    assert not state_machine.change_reports
    assert harness.ignored(THIRD, change(1)) == "this change is already recorded"


@pytest.mark.parametrize(
    "record",
    [
        replace(change(1), service=ServiceName("unknown")),
        replace(change(1), at_ms=-1),
        replace(change(1), new=Digest(bytes(33))),
        change(1, "password=a b"),
    ],
)
def test_an_invalid_change_is_ignored(record: ChangeObserved) -> None:
    assert ClusterHarness().ignored(FIRST, record)


def test_one_agent_can_neither_fill_the_state_nor_evict_the_reports_of_others() -> None:
    harness = ClusterHarness()
    harness.submit(FIRST, change(1))
    for number in range(2, MAX_UNCONFIRMED_CHANGES + 20):
        harness.submit(BYZANTINE_AGENT, change(number))
    assert len(harness.state_machine.change_reports) == MAX_UNCONFIRMED_CHANGES + 1

    harness.submit(SECOND, change(1))

    assert [it.record for it in harness.state_machine.service_changes[PAYMENTS]] == [change(1)]


def test_the_last_healthy_change_outlives_newer_changes() -> None:
    harness = ClusterHarness()
    for number in (2, 1):
        harness.submit_from_all(PAIR, ChangeJudged(recorded(harness, change(number)).id, HEALTHY))
    for number in range(3, MAX_OBSERVED_PER_SERVICE + 6):
        recorded(harness, change(number))

    kept = harness.state_machine.service_changes[PAYMENTS]
    assert [it.record.at_ms for it in kept] == [2, *range(7, MAX_OBSERVED_PER_SERVICE + 6)]
    assert last_healthy_change(harness.state_machine, PAYMENTS) is kept[0]
    assert "older than" in harness.ignored(THIRD, change(3))


def test_declared_changes_evict_only_those_of_the_same_operator() -> None:
    harness = ClusterHarness()
    recorded(harness, change(1))
    harness.submit(OTHER_OPERATOR, declared(harness))
    for _ in range(MAX_OBSERVED_PER_SERVICE + 1):
        harness.submit(OPERATOR, declared(harness))

    reporters = [it.reporters for it in harness.state_machine.service_changes[PAYMENTS]]
    assert reporters == [set(PAIR), {OTHER_OPERATOR}, *[{OPERATOR}] * MAX_DECLARED_PER_OPERATOR]
    assert "invalid name" in harness.ignored(OPERATOR, declared(harness, "a\x1b[2J"))


def test_a_later_verdict_replaces_an_earlier_one_and_unhealthy_wins() -> None:
    harness = ClusterHarness()
    found = recorded(harness, change(1))
    verdicts = []
    for agents, verdict in (
        ((BYZANTINE_AGENT,), UNHEALTHY),
        (AGENTS[:4], INCONCLUSIVE),
        (PAIR, HEALTHY),
        ((THIRD,), UNHEALTHY),
        ((FOURTH,), HEALTHY),
    ):
        harness.submit_from_all(agents, ChangeJudged(found.id, verdict))
        verdicts.append(found.verdict)

    assert verdicts == [None, INCONCLUSIVE, HEALTHY, UNHEALTHY, UNHEALTHY]


def test_one_agent_cannot_set_or_add_a_figure() -> None:
    harness = ClusterHarness()
    found = recorded(harness, change(1))
    wild = (Figure("errors_permille", 0, 1_000, 9),) * 3 + (Figure("restarts", 0, 99),)
    harness.submit(BYZANTINE_AGENT, ChangeJudged(found.id, UNHEALTHY, wild, "invented"))
    for agent, after in ((FIRST, 300), (SECOND, 320)):
        figures = (Figure("errors_permille", 0, after, 50),)
        events = harness.submit(agent, ChangeJudged(found.id, UNHEALTHY, figures, "more-errors"))
        assert updated_changes(harness.state_machine, events) == [found]

    assert (found.reason, found.figures) == (
        "more-errors",
        (Figure("errors_permille", 0, 320, 50),),
    )


def test_the_verdict_of_a_replaced_agent_does_not_count() -> None:
    harness = ClusterHarness()
    found = recorded(harness, change(1))
    harness.submit(BYZANTINE_AGENT, change(2), ChangeJudged(found.id, UNHEALTHY))
    harness.submit(OPERATOR, harness.replaced(BYZANTINE_AGENT))
    harness.begin_epoch()

    harness.submit(FIRST, change(2), ChangeJudged(found.id, UNHEALTHY))

    assert harness.state_machine.service_changes[PAYMENTS] == [found]
    assert found.verdict is None


def test_a_revert_can_be_requested_only_for_a_restorable_change() -> None:
    harness = ClusterHarness()
    found = recorded(harness, change(1))
    package = recorded(harness, replace(change(2), kind=ChangeKind.PACKAGE, new=state(1)))

    harness.submit(OPERATOR, RevertRequested(harness.command(), found.id))

    assert found.revert_requested_by == OPERATOR
    assert "cannot be" in harness.ignored(OPERATOR, RevertRequested(harness.command(), package.id))
    assert "no such" in harness.ignored(OPERATOR, RevertRequested(harness.command(), state(9)))


def test_a_revert_covers_the_changes_between_its_states_until_it_is_undone() -> None:
    harness = ClusterHarness()
    records = (change(1), change(2, "/etc/other.conf"), change(2), change(3))
    changes = [recorded(harness, it) for it in records]
    revert = RevertChange(PAYMENTS, changes[2].id, state(3), state(1))

    harness.run_to_acted(plan_of(revert, service=PAYMENTS))
    assert [it.reverted_by for it in changes] == [None, CHECKOUT, CHECKOUT, CHECKOUT]

    harness.worsen()
    harness.submit(ACTUATOR, UndoStepExecuted(harness.certificate_name, 0, OutcomeKind.DONE))
    assert not any(it.reverted_by for it in changes)


def test_a_revert_that_does_not_help_is_not_undone() -> None:
    harness = ClusterHarness()
    found = recorded(harness, change(1))
    harness.run_to_acted(
        plan_of(RevertChange(PAYMENTS, found.id, state(1), state(0)), service=PAYMENTS)
    )

    harness.elapse(IncidentStep.RECOVER)

    assert (harness.status(), found.reverted_by) == (IncidentStatus.OPEN, CHECKOUT)


def test_a_plan_cannot_hide_a_migration_or_revert_a_declared_change() -> None:
    harness = ClusterHarness()
    harness.open()
    migration = recorded(harness, replace(change(1), has_migration=True))
    harness.submit(OPERATOR, flag := declared(harness))

    for blamed, reason in ((migration.id, "migration"), (change_id(flag), "only declared")):
        plan = plan_of(RevertChange(PAYMENTS, blamed, state(1), state(0)), service=PAYMENTS)
        assert reason in harness.ignored(RESOLUTION, PlanProposed(CHECKOUT, 1, plan))


def test_a_plan_cannot_hide_that_it_restores_a_secret_of_a_later_change() -> None:
    harness = ClusterHarness()
    harness.open()
    blamed = recorded(harness, change(1))
    recorded(harness, replace(change(2), replaces_secret=True))

    plan = plan_of(RevertChange(PAYMENTS, blamed.id, state(2), state(0)), service=PAYMENTS)
    assert "secret" in harness.ignored(RESOLUTION, PlanProposed(CHECKOUT, 1, plan))


def test_neither_a_plan_nor_one_agent_can_hide_a_risk() -> None:
    harness, risky = ClusterHarness(), replace(change(1), undo_risks=("mounts",))
    harness.open()
    harness.submit(PAIR[0], risky)
    harness.submit(PAIR[1], change(1))
    assert not harness.state_machine.service_changes
    harness.submit(PAIR[1], risky)

    assert "already recorded" in harness.ignored(PAIR[0], change(1))
    plan = plan_of(RevertChange(PAYMENTS, change_id(risky), state(1), state(0)), service=PAYMENTS)
    assert "omits a risk" in harness.ignored(RESOLUTION, PlanProposed(CHECKOUT, 1, plan))


def test_a_snapshot_keeps_changes_and_verdicts() -> None:
    harness, packer = ClusterHarness(), Packer()
    found = recorded(harness, change(1))
    harness.submit_from_all(PAIR, ChangeJudged(found.id, HEALTHY, (Figure("restarts", 0, 0),)))
    harness.submit(FIRST, change(2))
    harness.submit(OPERATOR, declared(harness))
    packed = msgpack.decode(encode(packer.pack(export_state(harness.state_machine))))
    restored, exported = harness.new_state_machine(), make_unpacker(packer.kinds)(packed)
    assert isinstance(exported, dict)

    restore_state(restored, exported, ())

    assert restored.service_changes == harness.state_machine.service_changes
    assert restored.digest() == harness.state_machine.digest()


def test_format_4_1_has_no_changes() -> None:
    harness = ClusterHarness()
    older = next(it for it in RELEASED if it.version == (4, 1))
    harness.genesis = replace(harness.genesis, catalogue=older.digest)
    harness.state_machine = harness.new_state_machine()

    assert "newer format" in harness.ignored(FIRST, change(1))
    assert not {"service_changes", "change_reports", "executions"} & set(
        export_state(harness.state_machine)
    )
