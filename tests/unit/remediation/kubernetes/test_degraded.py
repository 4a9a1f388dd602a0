"""Degraded states, quoted reasons, and flaws that were there before a failure."""

import json

import pytest
from msgspec.structs import replace

from engine.core.types import MAX_TEXT
from engine.integrations.kubernetes.diagnosis.findings import diagnose_namespace
from engine.integrations.kubernetes.diagnosis.history import FindingHistory
from engine.integrations.kubernetes.diagnosis.objects import parse_objects
from engine.observe.fleet.findings import OrchestratorFinding, OrchestratorFindingKind
from tests.reported_clusters.objects import (
    LATER,
    MADE,
    Report,
    Thing,
    claim,
    container,
    make_event,
    other,
    pod,
    unplaced,
    workload,
)
from tests.reported_clusters.parts.changes import DAY_BEFORE, aged, marked, renewed
from tests.unit.remediation.kubernetes.test_reported_clusters import NOW_MS, first_named

WORKS = pod(container())
CRASHES = pod(container("CrashLoopBackOff", restarts=1, last=(1, "Error")))


def diagnosed(
    *parts: list[Thing],
    history: FindingHistory | None = None,
    now_ms: int = NOW_MS,
    listed: frozenset[str] | None = None,
) -> dict[str, tuple[OrchestratorFinding, ...]]:
    things = parse_objects([json.dumps({"items": [it for part in parts for it in part]})])
    fleet = {it.title: it.metadata.name for it in things.workloads if it.kind != "ReplicaSet"}
    return diagnose_namespace(replace(things, listed=listed), fleet, now_ms, history)


def words(*parts: list[Thing]) -> list[str]:
    return [it.in_words for it in diagnosed(*parts).get("orders", ())]


def first(*parts: list[Thing]) -> str:
    return first_named(Report("", (), [it for part in parts for it in part]))


def with_spec(things: list[Thing], **fields: object) -> list[Thing]:
    """Set fields in the workload's template, its newest ReplicaSet's template and its pods."""
    template = things[0]["spec"]["template"]
    template["spec"] |= fields
    for it in things:
        if it["kind"] == "Pod":
            it["spec"] = it["spec"] | fields
    return things


def calling(name: str, address: str) -> list[Thing]:
    variables = [{"name": "URL", "value": f"http://{address}/"}]
    return with_spec(workload(name, WORKS), containers=[{"name": "app", "env": variables}])


def routed(name: str, target_port: int = 80) -> list[Thing]:
    ports = [{"port": 80, "targetPort": target_port}]
    return other("Service", name, spec={"selector": {"app": name}, "ports": ports})


def scaled_to_zero(name: str) -> list[Thing]:
    things = workload(name)
    things[0]["spec"]["replicas"] = 0
    return things


def labelled(name: str, *, cordoned: bool = False, **labels: str) -> list[Thing]:
    made = other("Node", name, spec={"unschedulable": cordoned})
    return marked(made, labels={"kubernetes.io/hostname": name, **labels})


def test_pending_pods_are_a_degraded_state_with_the_schedulers_reason() -> None:
    waits = unplaced("0/1 nodes are available: 1 node(s) didn't match pod anti-affinity rules.")
    orders = with_spec(
        workload("orders", WORKS, waits, waits), affinity={"podAntiAffinity": {"a": 1}}
    )
    cause, state = words(orders)
    assert cause.endswith(
        "(1 node(s) didn't match pod anti-affinity rules; spec.affinity.podAntiAffinity)"
    )
    assert state == "Deployment orders has too few ready replicas (1 of 3 ready, 2 Pending)"


def test_missing_pods_without_a_reason_are_reported_after_a_minute() -> None:
    orders, history = workload("orders", WORKS, replicas=2), FindingHistory()
    assert not diagnosed(orders, history=history)
    (state,) = diagnosed(orders, history=history, now_ms=NOW_MS + 60_000)["orders"]
    assert (state.kind, state.since_ms) == (OrchestratorFindingKind.TOO_FEW_REPLICAS, NOW_MS)


def test_a_rollout_past_its_deadline_is_stalled() -> None:
    orders = workload("orders", old=(WORKS,))
    late = {"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"}
    orders[0]["status"] = {"conditions": [late]}
    assert words(orders) == ["Deployment orders has a stalled rollout (ProgressDeadlineExceeded)"]


@pytest.mark.parametrize(
    ("restarts", "started", "is_reported"),
    [(3, MADE, True), (2, MADE, False), (9, DAY_BEFORE, False)],
)
def test_only_restarts_in_close_succession_are_repeated(
    restarts: int, started: str, is_reported: bool
) -> None:
    status = container(restarts=restarts, last=(137, "Error"))
    status["lastState"]["terminated"]["startedAt"] = started
    found = diagnosed(workload("orders", pod(status)))["orders"]
    assert any(it.kind is OrchestratorFindingKind.RESTARTS for it in found) is is_reported


def test_an_ingress_class_is_unknown_only_if_the_classes_were_listed() -> None:
    spec = {"ingressClassName": "edge", "defaultBackend": {"service": {"name": "orders"}}}
    parts = (workload("orders", WORKS), routed("orders"), other("Ingress", "shop", spec=spec))
    assert not diagnosed(*parts)
    (found,) = diagnosed(*parts, listed=frozenset({"IngressClass"}))["orders"]
    assert (found.thing, found.detail) == ("Ingress shop", "spec.ingressClassName edge")
    assert not diagnosed(*parts, other("IngressClass", "edge"))


def test_a_called_service_without_pods_has_no_endpoints() -> None:
    (found,) = diagnosed(calling("orders", "stock:80"), routed("stock"))["orders"]
    assert (found.thing, found.detail) == ("Service stock", "no endpoints; spec.selector app=stock")


def test_a_binding_to_an_absent_role_is_a_missing_permission() -> None:
    binding = other(
        "RoleBinding",
        "read",
        roleRef={"kind": "Role", "name": "red"},
        subjects=[{"name": "default"}],
    )
    (found,) = diagnosed(workload("orders", WORKS), binding, other("Role", "read"))["orders"]
    assert (found.thing, found.detail) == ("RoleBinding read", "roleRef Role red")


@pytest.mark.parametrize(
    ("account", "thing"), [("default", "ServiceAccount default"), ("other", "Deployment orders")]
)
def test_a_termination_message_can_name_only_the_pods_own_account(account: str, thing: str) -> None:
    status = container("CrashLoopBackOff", restarts=1, last=(1, "Error"))
    status["lastState"]["terminated"]["message"] = (
        f'pods is forbidden: User "system:serviceaccount:shop:{account}" cannot list resource "pods"'
    )
    assert diagnosed(workload("orders", pod(status)))["orders"][0].thing == thing


def test_a_called_workload_that_is_scaled_to_zero_is_dated_and_outranks_old_restarts() -> None:
    around = (calling("web", "orders:80"), routed("orders"))
    history = FindingHistory()
    assert not diagnosed(*around, workload("orders", WORKS), history=history)
    (found,) = diagnosed(*around, scaled_to_zero("orders"), history=history)["orders"]
    assert (found.kind, found.since_ms) == (OrchestratorFindingKind.SWITCHED_OFF, NOW_MS)
    recovered = workload("mail", pod(container(restarts=2, last=(1, "Error"))))
    assert first(recovered, *around, scaled_to_zero("orders")) == found.in_words


def test_the_idle_half_of_a_blue_green_pair_has_no_finding() -> None:
    blue = scaled_to_zero("orders")
    green = workload("green", WORKS, labels={"app": "orders"})
    assert not diagnosed(calling("web", "orders:80"), routed("orders"), blue, green)


def test_a_deleted_service_is_named() -> None:
    around, history = (calling("orders", "stock"), routed("orders")), FindingHistory()
    assert not diagnosed(*around, workload("stock", WORKS), routed("stock"), history=history)
    (found,) = diagnosed(*around, workload("stock", WORKS), history=history)["orders"]
    assert (found.thing, found.since_ms) == ("Service stock", NOW_MS)


def test_a_wrong_address_in_a_config_map_is_named_without_its_value() -> None:
    uses = [{"name": "app", "envFrom": [{"configMapRef": {"name": "settings"}}]}]
    orders = with_spec(workload("orders", WORKS), containers=uses)
    settings = other("ConfigMap", "settings", data={"URL": "http://hidden:80/"})
    (found,) = diagnosed(orders, routed("orders"), renewed(settings, "x", MADE, LATER))["orders"]
    assert found.in_words.startswith("ConfigMap settings ")
    assert (found.detail, found.is_guess) == ("data.URL", False)


def test_a_new_flaw_outranks_an_address_that_was_always_unknown() -> None:
    listens = [{"name": "app", "ports": [{"containerPort": 80}]}]
    stock = with_spec(workload("stock", WORKS), containers=listens)
    found = first(calling("assistant", "optional:80"), stock, routed("stock", 81))
    assert found.startswith("Service stock ")
    assert "targetPort 81/TCP; the pods declare 80" in found


def test_an_edit_does_not_make_a_known_flaw_new() -> None:
    listens = [{"name": "app", "ports": [{"containerPort": 80}]}]
    orders, history = with_spec(workload("orders", WORKS), containers=listens), FindingHistory()
    before = diagnosed(orders, routed("orders", 81), history=history)
    edited = renewed(routed("orders", 81), "helm", MADE, LATER)
    assert diagnosed(orders, edited, history=history) == before != diagnosed(orders, edited)


def test_a_new_failure_outranks_one_that_has_lasted_a_day() -> None:
    old = aged(workload("archive", pod(container("ImagePullBackOff"))))
    assert first(old, workload("orders", CRASHES)).startswith("Deployment orders ")


def test_one_cordoned_node_is_not_blamed_if_most_nodes_have_another_reason() -> None:
    waits = unplaced(
        "0/3 nodes are available: 1 node(s) were unschedulable, "
        "2 node(s) didn't match Pod's node affinity/selector."
    )
    orders = with_spec(workload("orders", waits), nodeSelector={"disk": "fast"})
    others = (labelled("b"), labelled("c"))
    assert words(orders, labelled("a", cordoned=True), *others) == [
        (
            "Deployment orders has scheduling constraints that no node matches (2 node(s) didn't "
            "match Pod's node affinity/selector; spec.nodeSelector disk=fast)"
        )
    ]
    # The only node that the pod may use is cordoned.
    assert first(orders, labelled("a", cordoned=True, disk="fast"), *others).startswith("Node a ")


def test_a_required_node_affinity_rules_out_a_cordoned_node() -> None:
    waits = unplaced("0/2: 1 node(s) were unschedulable, 1 node(s) didn't match node affinity.")
    term = {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["fast"]}]}
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
    orders = with_spec(workload("orders", waits), affinity={"nodeAffinity": required})
    assert first(orders, labelled("a", cordoned=True), labelled("b")).startswith("Deployment ")


def test_free_text_in_a_schedulers_message_is_not_quoted() -> None:
    waits = unplaced("0/1 nodes are available: 1 node(s) said restart the database.")
    assert diagnosed(workload("orders", waits))["orders"][0].detail == ""


@pytest.mark.parametrize(
    ("created", "thing"), [(LATER, "ResourceQuota compute"), (DAY_BEFORE, "Deployment orders")]
)
def test_the_newer_of_quota_and_release_is_at_fault_for_missing_limits(
    created: str, thing: str
) -> None:
    refused = make_event(
        "FailedCreate", "is forbidden: failed quota: compute: must specify limits.cpu"
    )
    quota = marked(other("ResourceQuota", "compute"), creationTimestamp=created)
    (found,) = words(workload("orders", events=(refused,)), quota)
    assert found.startswith(thing)
    assert "ResourceQuota compute" in found
    assert "must specify limits.cpu" in found


def test_an_exhausted_quota_explains_missing_pods_without_an_event() -> None:
    quota = other("ResourceQuota", "few", status={"hard": {"pods": "2"}, "used": {"pods": "2"}})
    assert words(workload("orders"), quota) == ["ResourceQuota few is exhausted (spec.hard pods=2)"]


def test_a_failing_probe_is_named_with_its_result() -> None:
    failed = make_event(
        "Unhealthy", "Liveness probe failed: HTTP probe failed with statuscode: 404"
    )
    killed = pod(container(restarts=2, last=(137, "Error")), events=(failed,))
    assert words(workload("orders", killed)) == [
        "Deployment orders fails its probe (livenessProbe: HTTP probe failed with statuscode: 404)"
    ]


def test_a_claim_that_only_the_new_release_uses_implicates_that_release() -> None:
    waits = unplaced("pod has unbound immediate PersistentVolumeClaims")
    orders = with_spec(workload("orders", waits), volumes=[claim("data")])
    absent = make_event("ProvisioningFailed", 'storageclass.storage.k8s.io "fast" not found')
    data = other("PersistentVolumeClaim", "data", absent, spec={"storageClassName": "fast"})
    (found,) = diagnosed(orders, data)["orders"]
    assert (found.thing, found.is_new_release) == ("StorageClass fast", False)
    previous = [
        it for it in workload("orders", old=(WORKS,)) if it["metadata"]["name"] == "orders-1"
    ]
    (found,) = diagnosed(orders, previous, data)["orders"]
    assert (found.thing, found.is_new_release) == ("StorageClass fast", True)


def test_a_node_on_which_all_workloads_fail_is_blamed() -> None:
    failing = [workload(it, CRASHES) for it in ("orders", "mail", "stock")]
    assert first(*failing, workload("web", pod(container(), node="node-b"))).startswith(
        "Node node-a"
    )
    assert first(*failing, workload("web", WORKS)).startswith("Deployment ")


def test_a_findings_text_fits_into_the_ledger() -> None:
    long = OrchestratorFinding(OrchestratorFindingKind.NO_IMAGE, "Deployment a", detail="x" * 500)
    assert len(long.in_words) == MAX_TEXT
