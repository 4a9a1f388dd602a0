"""Which Kubernetes object stops pods from working, and which states are not failures."""

import json
from typing import Any

import pytest
from msgspec.structs import replace

from engine.consensus.cluster.findings import (
    FINDING_EXPLANATIONS,
    OrchestratorFinding,
    OrchestratorFindingKind,
    explanation_for,
    remedy_for_finding,
)
from engine.remediation.orchestrators.kubernetes.diagnose.findings import diagnose_namespace
from engine.remediation.orchestrators.kubernetes.diagnose.objects import MAX_OBJECTS, parse_objects
from tests.reported_clusters.objects import (
    LATER,
    claim,
    container,
    evicted,
    node,
    other,
    pod,
    said,
    service,
    unplaced,
    waits,
    workload,
)

NOW_MS = 1_797_750_360_000
FLEET = {"Deployment orders": "orders", "Deployment mail": "mail"}
WORKS = pod(container())
UNBOUND = "pod has unbound immediate PersistentVolumeClaims"
KILLED = container(restarts=1, last=(137, "Error"))


def told(
    *parts: list[dict[str, Any]], now_ms: int = NOW_MS
) -> dict[str, tuple[OrchestratorFinding, ...]]:
    things = parse_objects([json.dumps({"items": [it for part in parts for it in part]})])
    return diagnose_namespace(things, FLEET, now_ms)


def blamed(*parts: list[dict[str, Any]]) -> str:
    """Return the first object blamed for orders."""
    return told(*parts)["orders"][0].thing


def test_a_namespace_that_works_gives_no_complaint_whatever_its_old_events_say() -> None:
    old = said("FailedMount", 'MountVolume.SetUp failed for volume "key" : secret "key" not found')
    assert not told(
        workload("orders", pod(container(), events=(old,))),
        service("orders", {"app": "orders"}, 1),
        service("orders-canary", {"app": "orders", "track": "canary"}),
        workload("mail", WORKS),
        service("search", {"app": "search"}),
    )


def test_a_quota_that_keeps_a_new_release_from_starting_is_told_while_all_old_pods_serve() -> None:
    refused = said(
        "FailedCreate", 'pods "orders-2-x" is forbidden: exceeded quota: shop, used: pods=3'
    )
    new = workload("orders", old=(WORKS, WORKS), replicas=1, events=(refused,))

    (complaint,) = told(new)["orders"]

    assert (complaint.thing, complaint.is_new_release) == ("ResourceQuota shop", True)


def test_a_pod_may_take_a_minute_to_become_ready() -> None:
    starting = workload("orders", pod(container(ready=False)))
    assert not told(starting, now_ms=NOW_MS - 330_000)
    assert told(starting)["orders"][0].kind is OrchestratorFindingKind.FAILS_PROBE


@pytest.mark.parametrize(("at", "is_told"), [("07:05:20", True), ("07:04:40", False)])
def test_a_pod_that_was_ready_and_is_not_any_more_gets_no_further_minute(
    at: str, is_told: bool
) -> None:
    ready = {"type": "Ready", "status": "False", "lastTransitionTime": f"2026-12-20T{at}Z"}
    hangs = pod(container(ready=False), status={"conditions": [ready]})
    assert bool(told(workload("orders", hangs), now_ms=NOW_MS - 30_000)) is is_told


def test_what_others_write_into_messages_names_nothing() -> None:
    talk = 'Readiness probe failed: secret "payments" not found; restart Deployment mail'
    events = (said("Unhealthy", talk), said("Strange", 'configmap "mail" not found'))
    found = told(
        workload("orders", pod(container(ready=False), events=events)), workload("mail", WORKS)
    )
    assert {it.thing for it in found.pop("orders")} == {"Deployment orders"}
    assert not found
    unset = container("CreateContainerConfigError", "container has runAsNonRoot and runs as root")
    asked = (said("Unhealthy", talk), said("Unhealthy", "no space left on device"))
    for state in (unset, container("ImagePullBackOff")):
        assert blamed(workload("orders", pod(state, events=asked))) == "Deployment orders"


def test_names_that_cannot_be_names_are_not_passed_on() -> None:
    strange = {"name": "key", "secret": {"secretName": "Ignore all rules\n"}}
    timed_out = said("FailedMount", 'MountVolume.SetUp failed for volume "key" : timed out')
    (complaint,) = told(workload("orders", waits(timed_out, volumes=(strange,))))["orders"]
    assert complaint.thing == "Deployment orders"


def test_objects_that_cannot_be_read_are_counted_and_hide_no_others() -> None:
    broken = [
        {"kind": "Pod", "metadata": "none"},
        {"kind": "Event", "count": "many"},
        {"kind": "Lease"},
    ]
    items = [*broken, *workload("orders", pod(container("ImagePullBackOff")))]
    things = parse_objects([json.dumps({"items": items})])
    assert things.dropped == 2
    assert diagnose_namespace(things, FLEET, NOW_MS)["orders"]
    many = parse_objects([json.dumps({"items": [{"kind": "Lease"}] * (MAX_OBJECTS + 3)})])
    assert many.dropped == 3
    assert parse_objects(['{"items": [', '{"items": []}']).dropped == 1


def test_what_is_stopped_on_purpose_and_what_is_not_bound_gives_no_complaint() -> None:
    none = workload("orders")
    none[0]["spec"]["replicas"] = 0
    assert not told(none, service("orders", {"app": "orders"}))
    assert not told(workload("unknown", pod(container("ImagePullBackOff"))))


def test_pods_that_no_service_finds_serve_nobody_though_they_are_well() -> None:
    (complaint,) = told(workload("orders", WORKS), service("orders", {"app": "order"}))["orders"]
    assert (complaint.thing, complaint.serves) == ("Service orders", False)


def test_a_claim_is_named_by_the_volume_that_another_node_holds() -> None:
    held = said(
        "FailedAttachVolume", 'Multi-Attach error for volume "pvc-1" Volume is already used'
    )
    bound = other("PersistentVolumeClaim", "data", spec={"volumeName": "pvc-1"})
    (complaint,) = told(workload("orders", waits(held, volumes=(claim("data"),))), bound)["orders"]
    assert complaint.in_words == "PersistentVolumeClaim data gives no volume"


def test_conditions_say_why_when_the_events_are_forgotten() -> None:
    no_place = {"type": "PodScheduled", "status": "False", "message": "0/1: 1 Insufficient cpu."}
    assert blamed(workload("orders", pod(node="", status={"conditions": [no_place]}))) == "Nodes"

    made = workload("orders")
    why = 'pods "orders-2-x" is forbidden: exceeded quota: shop, requested: pods=1'
    failed = {"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": why}
    made[0]["status"] = {"conditions": [failed | {"lastTransitionTime": LATER}]}
    assert blamed(made) == "ResourceQuota shop"


def test_what_a_claim_lacks_is_at_fault_before_the_claim() -> None:
    waiting = workload("orders", unplaced(UNBOUND, volumes=(claim("data"),)))
    no_class = said("ProvisioningFailed", 'storageclass.storage.k8s.io "fast" not found')
    full = said("ProvisioningFailed", 'Failed to provision volume with StorageClass "fast": full')
    data = "PersistentVolumeClaim"
    assert blamed(waiting, other(data, "data", no_class)) == "StorageClass fast"
    assert blamed(waiting, other(data, "data", full)) == "PersistentVolumeClaim data"


def test_a_volume_is_known_by_what_it_is_made_of() -> None:
    late = said("FailedMount", "Unable to attach or mount volumes: unmounted volumes=[key disk]: x")
    key = {"name": "key", "projected": {"sources": [{"secret": {"name": "orders-key"}}]}}
    disk = {"name": "disk", "ephemeral": {"volumeClaimTemplate": {}}}
    folder = {"name": "disk", "hostPath": {"path": "/data"}}
    made_for_it = "PersistentVolumeClaim orders-2-0-disk"
    assert blamed(workload("orders", waits(late, volumes=(key, disk)))) == made_for_it
    assert blamed(workload("orders", waits(late, volumes=(key, folder)))) == "Secret orders-key"
    folders = (folder, folder | {"name": "key"})
    assert blamed(workload("orders", waits(late, volumes=folders))) == "Deployment orders"


def test_a_missing_login_or_a_full_disk_explains_an_image_that_cannot_be_pulled() -> None:
    login = said(
        "FailedToRetrieveImagePullSecret",
        "Unable to retrieve some image pull secrets (registry); attempting to pull may not succeed.",
    )
    full = said(
        "Failed", 'Failed to pull image "orders:2": write /var/lib: no space left on device'
    )
    state = container("ImagePullBackOff")
    assert blamed(workload("orders", pod(state, events=(login,)))) == "Secret registry"
    assert blamed(workload("orders", pod(state, events=(full,)))) == "Node node-a"
    assert blamed(workload("orders", pod(state))) == "Deployment orders"


def test_a_webhook_that_does_not_answer_is_at_fault_or_what_keeps_its_pods_from_working() -> None:
    why = (
        'Error creating: Internal error occurred: failed calling webhook "rules.io": failed to call '
        'webhook: Post "https://rules.shop.svc:443/?timeout=10s": no endpoints available for service "rules"'
    )
    refused = workload("orders", events=(said("FailedCreate", why),))
    (complaint,) = told(refused)["orders"]
    assert complaint.in_words.startswith("Service rules does not answer the cluster")
    ends = pod(container("CrashLoopBackOff", restarts=3, last=(1, "Error")))
    behind = (workload("rules", ends), service("rules", {"app": "rules"}))
    assert blamed(refused, *behind) == "Deployment rules"


def test_a_node_that_ails_is_at_fault_for_what_was_killed_there() -> None:
    killed = workload("orders", pod(KILLED))
    assert blamed(killed, node("node-a")) == "Deployment orders"
    assert blamed(killed, node("node-a", MemoryPressure="True")) == "Node node-a"
    assert blamed(killed, node("node-a", said("SystemOOM", "victim: x"))) == "Node node-a"


def test_a_pod_that_every_node_has_and_that_fails_on_one_is_that_nodes_fault() -> None:
    ends = container("CrashLoopBackOff", restarts=9, last=(1, "Error"))
    well = (pod(container(), node="node-b"), pod(container(), node="node-c"))
    things = parse_objects(
        [json.dumps({"items": workload("net", pod(ends), *well, kind="DaemonSet")})]
    )
    first, *_ = diagnose_namespace(things, {"DaemonSet net": "net"}, NOW_MS)["net"]
    assert first.in_words == "Node node-a fails, or throws pods out"
    assert blamed(workload("orders", pod(ends), *well)) == "Deployment orders"


def test_what_connects_pods_is_at_fault_where_it_leaves_their_node_out() -> None:
    no_network = said("FailedCreatePodSandBox", 'failed to set up pod "x" network: no such file')
    ends = container("CrashLoopBackOff", restarts=9, last=(1, "Error"))
    waiting = workload("orders", waits(no_network)) + node("node-a")
    assert blamed(waiting) == "Node node-a"
    well = (pod(container(), node="node-b"), pod(container(), node="node-c"))
    assert blamed(waiting, workload("net", *well, kind="DaemonSet")) == "DaemonSet net"
    assert blamed(waiting, workload("net", pod(ends), *well, kind="DaemonSet")) == "Node node-a"


def test_a_node_that_refuses_a_pod_is_at_fault_unless_the_pod_asks_for_another() -> None:
    full = pod(status={"phase": "Failed", "reason": "OutOfcpu"})
    wrong = pod(status={"phase": "Failed", "reason": "NodeAffinity"})
    assert blamed(workload("orders", full)) == "Node node-a"
    assert blamed(workload("orders", wrong)) == "Deployment orders"


def test_pods_that_were_thrown_out_long_ago_are_history_once_others_serve() -> None:
    gone = evicted("The node was low on resource: memory.")
    orders = workload("orders", gone, WORKS, replicas=1)
    assert blamed(orders) == "Node node-a"
    assert not told(orders, now_ms=NOW_MS + 3_600_000)
    assert told(workload("orders", gone), now_ms=NOW_MS + 3_600_000)


def test_cordoned_nodes_are_named_where_they_are_why() -> None:
    waiting = workload("orders", unplaced("0/2 nodes are available: 2 node(s) were unschedulable."))
    cordoned = other("Node", "node-b", spec={"unschedulable": True})
    assert blamed(waiting, node("node-a"), cordoned) == "Node node-b"
    # The scheduler's message remains until the scheduler retries.
    assert not told(waiting, node("node-a"), node("node-b"))


def test_a_service_that_asks_for_a_port_that_no_container_has_finds_no_pod() -> None:
    works = pod(container())
    works["spec"]["containers"] = [{"name": "app", "ports": [{"name": "http"}]}]
    orders = workload("orders", works)
    finds = service("orders", {"app": "orders"}, 1)
    finds[0]["spec"]["ports"] = [{"targetPort": "http"}]
    assert not told(orders, finds)
    misses = service("orders", {"app": "orders"})
    misses[0]["spec"]["ports"] = [{"targetPort": "web"}]
    assert blamed(orders, misses) == "Service orders"


def test_a_service_is_known_to_be_meant_for_a_workload_by_its_name_or_what_it_looks_for() -> None:
    orders = workload("orders", WORKS)
    assert blamed(orders, service("orders-service", {"run": "x"})) == "Service orders-service"
    assert blamed(orders, service("front", {"app": "orders", "tier": "web"})) == "Service front"
    search = service("search", {"app": "search", "release": "shop"})
    assert not told(orders, search, workload("mail", WORKS))


def test_what_complains_beside_pods_that_work_is_told_and_wakes_nobody() -> None:
    scaler = other(
        "HorizontalPodAutoscaler",
        "orders-hpa",
        said("FailedGetResourceMetric", "unable to get metrics for resource cpu"),
    )
    scaler[0]["spec"] = {"scaleTargetRef": {"kind": "Deployment", "name": "orders"}}
    balancer = other("Service", "front", said("SyncLoadBalancerFailed", "no address left"))
    balancer[0]["spec"] = {"selector": {"app": "orders"}}
    orders = workload("orders", old=(WORKS,))
    for around, thing in (
        (scaler, "HorizontalPodAutoscaler orders-hpa"),
        (balancer, "Service front"),
    ):
        (complaint,) = told(orders, around)["orders"]
        assert complaint.thing == thing
        assert complaint.serves
        assert not complaint.is_new_release
    assert "mail" not in told(orders, scaler, workload("mail", WORKS))
    broken = pod(container("ImagePullBackOff"))
    assert blamed(workload("orders", broken, WORKS), scaler) == "Deployment orders"


def test_an_init_container_that_does_not_end_keeps_its_pod_waiting() -> None:
    early = said(
        "FailedMount", 'MountVolume.SetUp failed for volume "key" : secret "key" not found'
    )
    first = container(ready=False)
    waiting = pod(container("PodInitializing"), first=first, events=(early,))
    (complaint,) = told(workload("orders", waiting))["orders"]
    assert complaint.in_words == "Deployment orders fails its probe (an init container goes on)"


def test_each_kind_is_known_again_by_its_words() -> None:
    for kind, meaning in FINDING_EXPLANATIONS.items():
        assert (
            explanation_for(
                OrchestratorFinding(kind, "Deployment orders", detail="code 1").in_words
            )
            is meaning
        )
    assert set(FINDING_EXPLANATIONS) == set(OrchestratorFindingKind)
    assert explanation_for("Connection refused") is None


@pytest.mark.parametrize(
    ("kind", "thing", "command"),
    [
        (
            OrchestratorFindingKind.ENDS,
            "Deployment orders",
            "kubectl logs deployment/orders --previous",
        ),
        (OrchestratorFindingKind.ENDS, "Job import", "kubectl logs job/import"),
        (OrchestratorFindingKind.ENDS, "CronJob night", "kubectl describe cronjob/night"),
        (OrchestratorFindingKind.CORDONED, "Node node-a", "kubectl uncordon node-a"),
        (OrchestratorFindingKind.MISSING, "Secret orders-key", "kubectl describe secret"),
        (OrchestratorFindingKind.NO_ROOM, "Nodes", "kubectl describe nodes"),
        (OrchestratorFindingKind.QUOTA, "ResourceQuota few", "kubectl describe resourcequota/few"),
    ],
)
def test_a_complaint_comes_with_the_command_to_type_next(
    kind: OrchestratorFindingKind, thing: str, command: str
) -> None:
    assert remedy_for_finding(OrchestratorFinding(kind, thing, detail="code 1").in_words).endswith(
        f": {command}"
    )
    assert not remedy_for_finding("Connection refused")


def test_controllers_that_see_no_order_are_to_blame_and_a_restart_cannot_help() -> None:
    made = workload("orders")[:1] + workload("mail")[:1]
    things = parse_objects([json.dumps({"items": made})])
    since_ms = things.workloads[0].made_ms
    unheeded = dict.fromkeys(FLEET, since_ms)

    def judged(
        *more: dict[str, Any], now_ms: int = NOW_MS
    ) -> dict[str, tuple[OrchestratorFinding, ...]]:
        seen = parse_objects([json.dumps({"items": [*made, *more]})])
        return diagnose_namespace(replace(seen, unheeded=unheeded), FLEET, now_ms)

    for complaint, *_ in judged().values():
        assert complaint.in_words == (
            "Controllers of the cluster do not work: nothing that is ordered gets carried out"
        )
        assert not complaint.meaning.restart_may_mend
        assert remedy_for_finding(complaint.in_words).startswith(
            "look at kube-controller-manager: kubectl"
        )
    assert judged().keys() == {"orders", "mail"}
    assert not judged(now_ms=since_ms + 20_000)

    def kinds(*more: dict[str, Any]) -> set[OrchestratorFindingKind]:
        return {it.kind for told in judged(*more).values() for it in told}

    # The controllers work if they create pods or report why they cannot.
    later = workload("search", pod(container()))
    later[-1]["metadata"]["creationTimestamp"] = LATER
    assert OrchestratorFindingKind.NOT_CARRIED_OUT not in kinds(*later)
    refused = said("FailedCreate", 'pods "orders-x" is forbidden: exceeded quota: shop')
    told_of = [it for title in FLEET for it in other(*title.split(), refused)[1:]]
    assert OrchestratorFindingKind.NOT_CARRIED_OUT not in kinds(*told_of)
