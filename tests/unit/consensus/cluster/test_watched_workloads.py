"""What the actuator's reports of workloads may and may not change in the fleet."""

import pytest
from msgspec.structs import replace

from engine.consensus.cluster.catalogues import RELEASED
from engine.consensus.cluster.epoch_changes import MAX_CHANGES, EpochChanges
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.cluster.policy import Rules, automation_for
from engine.consensus.cluster.watched_workloads import MAX_REPORTS
from engine.consensus.state_machine import IncidentStatus
from engine.core.codec import encode
from engine.core.types import (
    MAX_ITEMS,
    AddedWorkload,
    AuthorId,
    FleetReplaced,
    IncidentKey,
    Policy,
    RemovedWorkload,
    ServiceName,
    WorkloadsChanged,
)
from engine.observe.fleet.manifest import Manifest, ServiceSpec, WatchedNamespace
from tests.cluster_harness import AGENTS, MANIFEST, OPERATOR, VERIFIER, ClusterHarness, restart

BOUND, WATCH = "b" * 32, "a" * 16
COUPONS = AddedWorkload(ServiceName("coupons"), "shop/Deployment/coupons", BOUND, WATCH)


def watched(*, follows_policy: bool = False) -> Manifest:
    services = tuple(
        replace(it, bound=BOUND, workload=f"shop/Deployment/{it.name}") for it in MANIFEST.service
    )
    mailer = ServiceSpec(ServiceName("mailer"), "http", "1", bound=BOUND)
    watch = WatchedNamespace("shop", WATCH, follows_policy)
    return replace(MANIFEST, service=(*services, mailer), watch=(watch,))


def cluster_with(fleet: Manifest, harness: ClusterHarness | None = None) -> ClusterHarness:
    harness = harness or ClusterHarness()
    harness.submit(OPERATOR, harness.edited(fleet))
    harness.begin_epoch()
    return harness


def report(harness: ClusterHarness, *added: AddedWorkload, removed: str = "") -> Manifest:
    gone = tuple(RemovedWorkload(ServiceName(it), BOUND) for it in removed.split())
    events = harness.submit(ACTUATOR, WorkloadsChanged(added, gone))
    assert "ignored" not in [it.kind for it in events], events
    harness.begin_epoch()
    return harness.state_machine.manifest


@pytest.mark.parametrize(("follows_policy", "mode"), [(False, Policy.OBSERVE), (True, Policy.AUTO)])
def test_a_new_workload_starts_in_the_mode_that_the_admin_chose(
    follows_policy: bool, mode: Policy
) -> None:
    harness = cluster_with(watched(follows_policy=follows_policy))

    assert report(harness, COUPONS).spec("coupons").bound == BOUND
    assert harness.state_machine.effective_policy.mode(restart("coupons")) is mode
    assert report(harness, removed="coupons") == watched(follows_policy=follows_policy)


@pytest.mark.parametrize(
    "added",
    [
        replace(COUPONS, workload="bank/Deployment/coupons"),
        replace(COUPONS, watch="c" * 16),
        replace(COUPONS, service=ServiceName("payments"), bound="d" * 32),
    ],
)
def test_a_report_cannot_leave_the_watched_namespaces_or_rebind_a_service(
    added: AddedWorkload,
) -> None:
    assert report(cluster_with(watched()), added) == watched()


def test_only_a_watched_service_that_nothing_calls_is_removed() -> None:
    fleet = watched()
    fleet = replace(fleet, call=tuple(it for it in fleet.call if it.callee != "cart"))
    harness = cluster_with(fleet)

    after = report(harness, removed="gateway payments mailer cart redis")

    assert {it.name for it in fleet.service} - {it.name for it in after.service} == {
        "cart",
        "redis",
    }
    assert all(it.caller != "cart" for it in after.call)
    back = [replace(COUPONS, service=ServiceName(it)) for it in ("cart", "redis")]
    assert report(harness, *back) == fleet


def test_another_workload_of_the_same_name_does_not_inherit_trust() -> None:
    harness = cluster_with(watched())
    fleet = report(harness, COUPONS)
    trusted = replace(fleet.service[-1], modes={"*": Policy.AUTO})
    cluster_with(replace(fleet, service=(*fleet.service[:-1], trusted)), harness)
    assert harness.state_machine.effective_policy.mode(restart("coupons")) is Policy.AUTO

    report(harness, removed="coupons")
    report(harness, replace(COUPONS, workload="shop/StatefulSet/coupons", bound="e" * 32))

    assert harness.state_machine.effective_policy.mode(restart("coupons")) is Policy.OBSERVE


def test_a_pending_approval_survives_a_new_workload() -> None:
    harness = cluster_with(watched(), ClusterHarness(Rules(automation_for(Policy.ASK))))
    harness.open()
    harness.propose(restart())
    harness.accept(*AGENTS[:3])

    report(harness, COUPONS)

    assert (harness.status(), harness.attempt.number) == (IncidentStatus.AWAITING_APPROVAL, 1)


def test_the_incident_of_a_deleted_workload_closes_without_an_escalation() -> None:
    harness = cluster_with(replace(watched(), call=()))
    harness.key = IncidentKey("shop/payments#1")
    harness.open()

    report(harness, removed="payments")

    assert harness.status() is IncidentStatus.UNAIDED


@pytest.mark.parametrize(
    "invalid",
    [
        WorkloadsChanged(),
        WorkloadsChanged((COUPONS,) * (MAX_ITEMS + 1)),
        WorkloadsChanged((replace(COUPONS, workload=f"shop/Deployment/{'a' * 240}"),)),
        WorkloadsChanged((replace(COUPONS, service=ServiceName("rm -rf")),)),
        WorkloadsChanged((replace(COUPONS, kind="ftp"),)),
    ],
)
def test_replicas_and_the_state_machine_both_ignore_an_invalid_report(
    invalid: WorkloadsChanged,
) -> None:
    harness = ClusterHarness()

    assert harness.ignored(ACTUATOR, invalid)
    assert EpochChanges(harness.genesis, VERIFIER, 8).order(1, ACTUATOR, 0, invalid)


def test_reports_are_limited_and_leave_room_for_an_admins_changes() -> None:
    harness = ClusterHarness()
    changes = EpochChanges(harness.genesis, VERIFIER, 64)

    added = (replace(COUPONS, service=ServiceName(f"coupons-{it}")) for it in range(20))
    refusals = [changes.order(1, ACTUATOR, 0, WorkloadsChanged((it,))) for it in added]

    assert refusals.count("") == MAX_REPORTS
    for number in range(MAX_CHANGES):
        assert not changes.order(1, OPERATOR, 0, harness.appointed(AuthorId(f"op{number}")))


def test_format_4_3_accepts_neither_watched_namespaces_nor_reports() -> None:
    harness = ClusterHarness()
    older = next(it for it in RELEASED if it.version == (4, 3))
    changes = EpochChanges(replace(harness.genesis, catalogue=older.digest), VERIFIER, 8)

    for author, change in (
        (OPERATOR, FleetReplaced(harness.command(), encode(watched()))),
        (OPERATOR, harness.edited(watched())),
        (ACTUATOR, WorkloadsChanged((COUPONS,))),
    ):
        assert "admin upgrade" in changes.order(1, author, 0, change)
