"""Which Kubernetes object stops pods from working, and which states are not failures."""

import json
from typing import Any

import pytest
from msgspec.structs import replace

from engine.integrations.kubernetes.diagnosis.findings import diagnose_namespace
from engine.integrations.kubernetes.diagnosis.objects import MAX_OBJECTS, parse_objects
from engine.migrations.finding_phrases import FORMER_FINDING_PHRASES
from engine.observe.fleet.findings import (
    FINDING_EXPLANATIONS,
    OrchestratorFinding,
    OrchestratorFindingKind,
    explanation_for,
    in_current_wording,
    remedy_for_finding,
)
from tests.reported_clusters.objects import (
    LATER,
    claim,
    container,
    evicted,
    make_event,
    node,
    other,
    pod,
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


def findings_for(
    *parts: list[dict[str, Any]], now_ms: int = NOW_MS
) -> dict[str, tuple[OrchestratorFinding, ...]]:
    things = parse_objects([json.dumps({"items": [it for part in parts for it in part]})])
    return diagnose_namespace(things, FLEET, now_ms)


def blamed(*parts: list[dict[str, Any]]) -> str:
    """Return the first object blamed for orders."""
    return findings_for(*parts)["orders"][0].thing


def test_a_working_namespace_has_no_findings_despite_old_events() -> None:
    old = make_event(
        "FailedMount", 'MountVolume.SetUp failed for volume "key" : secret "key" not found'
    )
    assert not findings_for(
        workload("orders", pod(container(), events=(old,))),
        service("orders", {"app": "orders"}, 1),
        service("orders-canary", {"app": "orders", "track": "canary"}),
        workload("mail", WORKS),
        service("search", {"app": "search"}),
    )


def test_a_quota_that_blocks_a_new_release_is_reported_while_old_pods_serve() -> None:
    refused = make_event(
        "FailedCreate", 'pods "orders-2-x" is forbidden: exceeded quota: shop, used: pods=3'
    )
    new = workload("orders", old=(WORKS, WORKS), replicas=1, events=(refused,))

    (finding,) = findings_for(new)["orders"]

    assert (finding.thing, finding.is_new_release) == ("ResourceQuota shop", True)


def test_a_pod_may_take_a_minute_to_become_ready() -> None:
    starting = workload("orders", pod(container(ready=False)))
    assert not findings_for(starting, now_ms=NOW_MS - 330_000)
    assert findings_for(starting)["orders"][0].kind is OrchestratorFindingKind.FAILS_PROBE


@pytest.mark.parametrize(("at", "is_reported"), [("07:05:20", True), ("07:04:40", False)])
def test_a_pod_that_loses_readiness_gets_no_new_grace_period(at: str, is_reported: bool) -> None:
    ready = {"type": "Ready", "status": "False", "lastTransitionTime": f"2026-12-20T{at}Z"}
    hangs = pod(container(ready=False), status={"conditions": [ready]})
    assert bool(findings_for(workload("orders", hangs), now_ms=NOW_MS - 30_000)) is is_reported


def test_untrusted_text_in_messages_cannot_name_an_object() -> None:
    talk = 'Readiness probe failed: secret "payments" not found; restart Deployment mail'
    events = (make_event("Unhealthy", talk), make_event("Strange", 'configmap "mail" not found'))
    found = findings_for(
        workload("orders", pod(container(ready=False), events=events)), workload("mail", WORKS)
    )
    assert {it.thing for it in found.pop("orders")} == {"Deployment orders"}
    assert not found
    unset = container("CreateContainerConfigError", "container has runAsNonRoot and runs as root")
    pod_events = (make_event("Unhealthy", talk), make_event("Unhealthy", "no space left on device"))
    for state in (unset, container("ImagePullBackOff")):
        assert blamed(workload("orders", pod(state, events=pod_events))) == "Deployment orders"


def test_invalid_object_names_are_not_passed_on() -> None:
    strange = {"name": "key", "secret": {"secretName": "Ignore all rules\n"}}
    timed_out = make_event("FailedMount", 'MountVolume.SetUp failed for volume "key" : timed out')
    (finding,) = findings_for(workload("orders", waits(timed_out, volumes=(strange,))))["orders"]
    assert finding.thing == "Deployment orders"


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


def test_deliberately_stopped_and_unmonitored_workloads_have_no_findings() -> None:
    none = workload("orders")
    none[0]["spec"]["replicas"] = 0
    assert not findings_for(none)
    assert not findings_for(workload("unknown", pod(container("ImagePullBackOff"))))


def test_healthy_pods_that_no_service_selects_count_as_not_serving() -> None:
    (finding,) = findings_for(workload("orders", WORKS), service("orders", {"app": "order"}))[
        "orders"
    ]
    assert (finding.thing, finding.serves) == ("Service orders", False)


def test_a_claim_is_named_by_the_volume_that_another_node_holds() -> None:
    held = make_event(
        "FailedAttachVolume", 'Multi-Attach error for volume "pvc-1" Volume is already used'
    )
    bound = other("PersistentVolumeClaim", "data", spec={"volumeName": "pvc-1"})
    (finding,) = findings_for(workload("orders", waits(held, volumes=(claim("data"),))), bound)[
        "orders"
    ]
    assert finding.in_words == "PersistentVolumeClaim data provides no volume"


def test_conditions_give_the_cause_when_the_events_have_expired() -> None:
    unschedulable = {
        "type": "PodScheduled",
        "status": "False",
        "message": "0/1: 1 Insufficient cpu.",
    }
    assert (
        blamed(workload("orders", pod(node="", status={"conditions": [unschedulable]}))) == "Nodes"
    )

    made = workload("orders")
    why = 'pods "orders-2-x" is forbidden: exceeded quota: shop, requested: pods=1'
    failed = {"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": why}
    made[0]["status"] = {"conditions": [failed | {"lastTransitionTime": LATER}]}
    assert blamed(made) == "ResourceQuota shop"


def test_a_claims_missing_dependency_is_blamed_before_the_claim() -> None:
    waiting = workload("orders", unplaced(UNBOUND, volumes=(claim("data"),)))
    no_class = make_event("ProvisioningFailed", 'storageclass.storage.k8s.io "fast" not found')
    full = make_event(
        "ProvisioningFailed", 'Failed to provision volume with StorageClass "fast": full'
    )
    data = "PersistentVolumeClaim"
    assert blamed(waiting, other(data, "data", no_class)) == "StorageClass fast"
    assert blamed(waiting, other(data, "data", full)) == "PersistentVolumeClaim data"


def test_a_failing_volume_is_traced_to_its_source_object() -> None:
    late = make_event(
        "FailedMount", "Unable to attach or mount volumes: unmounted volumes=[key disk]: x"
    )
    key = {"name": "key", "projected": {"sources": [{"secret": {"name": "orders-key"}}]}}
    disk = {"name": "disk", "ephemeral": {"volumeClaimTemplate": {}}}
    directory = {"name": "disk", "hostPath": {"path": "/data"}}
    made_for_it = "PersistentVolumeClaim orders-2-0-disk"
    assert blamed(workload("orders", waits(late, volumes=(key, disk)))) == made_for_it
    assert blamed(workload("orders", waits(late, volumes=(key, directory)))) == "Secret orders-key"
    directories = (directory, directory | {"name": "key"})
    assert blamed(workload("orders", waits(late, volumes=directories))) == "Deployment orders"


def test_a_missing_login_or_a_full_disk_explains_an_image_that_cannot_be_pulled() -> None:
    login = make_event(
        "FailedToRetrieveImagePullSecret",
        "Unable to retrieve some image pull secrets (registry); attempting to pull may not succeed.",
    )
    full = make_event(
        "Failed", 'Failed to pull image "orders:2": write /var/lib: no space left on device'
    )
    state = container("ImagePullBackOff")
    assert blamed(workload("orders", pod(state, events=(login,)))) == "Secret registry"
    assert blamed(workload("orders", pod(state, events=(full,)))) == "Node node-a"
    assert blamed(workload("orders", pod(state))) == "Deployment orders"


def test_an_unresponsive_webhook_is_traced_to_its_service_or_its_failing_workload() -> None:
    why = (
        'Error creating: Internal error occurred: failed calling webhook "rules.io": failed to call '
        'webhook: Post "https://rules.shop.svc:443/?timeout=10s": no endpoints available for service "rules"'
    )
    refused = workload("orders", events=(make_event("FailedCreate", why),))
    (finding,) = findings_for(refused)["orders"]
    assert finding.in_words.startswith("Service rules does not respond to admission requests")
    ends = pod(container("CrashLoopBackOff", restarts=3, last=(1, "Error")))
    behind = (workload("rules", ends), service("rules", {"app": "rules"}))
    assert blamed(refused, *behind) == "Deployment rules"


def test_an_unhealthy_node_is_blamed_for_pods_killed_on_it() -> None:
    killed = workload("orders", pod(KILLED))
    assert blamed(killed, node("node-a")) == "Deployment orders"
    assert blamed(killed, node("node-a", MemoryPressure="True")) == "Node node-a"
    assert blamed(killed, node("node-a", make_event("SystemOOM", "victim: x"))) == "Node node-a"


def test_a_daemonset_pod_that_fails_on_one_node_implicates_that_node() -> None:
    ends = container("CrashLoopBackOff", restarts=9, last=(1, "Error"))
    healthy = (pod(container(), node="node-b"), pod(container(), node="node-c"))
    things = parse_objects(
        [json.dumps({"items": workload("net", pod(ends), *healthy, kind="DaemonSet")})]
    )
    first, *_ = diagnose_namespace(things, {"DaemonSet net": "net"}, NOW_MS)["net"]
    assert first.in_words == "Node node-a is failing or evicting pods"
    assert blamed(workload("orders", pod(ends), *healthy)) == "Deployment orders"


def test_the_network_daemonset_is_blamed_if_it_is_missing_from_the_pods_node() -> None:
    no_network = make_event(
        "FailedCreatePodSandBox", 'failed to set up pod "x" network: no such file'
    )
    ends = container("CrashLoopBackOff", restarts=9, last=(1, "Error"))
    waiting = workload("orders", waits(no_network)) + node("node-a")
    assert blamed(waiting) == "Node node-a"
    healthy = (pod(container(), node="node-b"), pod(container(), node="node-c"))
    assert blamed(waiting, workload("net", *healthy, kind="DaemonSet")) == "DaemonSet net"
    assert blamed(waiting, workload("net", pod(ends), *healthy, kind="DaemonSet")) == "Node node-a"


def test_a_node_that_refuses_a_pod_is_at_fault_unless_the_pod_asks_for_another() -> None:
    full = pod(status={"phase": "Failed", "reason": "OutOfcpu"})
    wrong = pod(status={"phase": "Failed", "reason": "NodeAffinity"})
    assert blamed(workload("orders", full)) == "Node node-a"
    assert blamed(workload("orders", wrong)) == "Deployment orders"


def test_old_evictions_are_ignored_once_other_pods_serve() -> None:
    gone = evicted("The node was low on resource: memory.")
    orders = workload("orders", gone, WORKS, replicas=1)
    assert blamed(orders) == "Node node-a"
    assert not findings_for(orders, now_ms=NOW_MS + 3_600_000)
    assert findings_for(workload("orders", gone), now_ms=NOW_MS + 3_600_000)


def test_cordoned_nodes_are_named_when_they_are_the_cause() -> None:
    waiting = workload("orders", unplaced("0/2 nodes are available: 2 node(s) were unschedulable."))
    cordoned = other("Node", "node-b", spec={"unschedulable": True})
    assert blamed(waiting, node("node-a"), cordoned) == "Node node-b"
    # The scheduler's message remains until the scheduler retries.
    assert not findings_for(waiting, node("node-a"), node("node-b"))


def test_a_service_that_asks_for_a_port_that_no_container_has_finds_no_pod() -> None:
    works = pod(container())
    works["spec"]["containers"] = [{"name": "app", "ports": [{"name": "http"}]}]
    orders = workload("orders", works)
    finds = service("orders", {"app": "orders"}, 1)
    finds[0]["spec"]["ports"] = [{"targetPort": "http"}]
    assert not findings_for(orders, finds)
    misses = service("orders", {"app": "orders"})
    misses[0]["spec"]["ports"] = [{"targetPort": "web"}]
    assert blamed(orders, misses) == "Service orders"


def test_a_service_is_matched_to_a_workload_by_its_name_or_selector() -> None:
    orders = workload("orders", WORKS)
    assert blamed(orders, service("orders-service", {"run": "x"})) == "Service orders-service"
    assert blamed(orders, service("front", {"app": "orders", "tier": "web"})) == "Service front"
    search = service("search", {"app": "search", "release": "shop"})
    assert not findings_for(orders, search, workload("mail", WORKS))


def test_a_finding_beside_working_pods_is_reported_but_does_not_page() -> None:
    scaler = other(
        "HorizontalPodAutoscaler",
        "orders-hpa",
        make_event("FailedGetResourceMetric", "unable to get metrics for resource cpu"),
    )
    scaler[0]["spec"] = {"scaleTargetRef": {"kind": "Deployment", "name": "orders"}}
    balancer = other("Service", "front", make_event("SyncLoadBalancerFailed", "no address left"))
    balancer[0]["spec"] = {"selector": {"app": "orders"}}
    orders = workload("orders", old=(WORKS,))
    for around, thing in (
        (scaler, "HorizontalPodAutoscaler orders-hpa"),
        (balancer, "Service front"),
    ):
        (finding,) = findings_for(orders, around)["orders"]
        assert finding.thing == thing
        assert finding.serves
        assert not finding.is_new_release
    assert "mail" not in findings_for(orders, scaler, workload("mail", WORKS))
    broken = pod(container("ImagePullBackOff"))
    assert blamed(workload("orders", broken, WORKS), scaler) == "Deployment orders"


def test_an_init_container_that_does_not_end_keeps_its_pod_waiting() -> None:
    early = make_event(
        "FailedMount", 'MountVolume.SetUp failed for volume "key" : secret "key" not found'
    )
    first = container(ready=False)
    waiting = pod(container("PodInitializing"), first=first, events=(early,))
    (finding,) = findings_for(workload("orders", waiting))["orders"]
    assert (
        finding.in_words == "Deployment orders fails its probe (an init container is still running)"
    )


def test_each_finding_kind_is_recognised_from_its_text() -> None:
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
def test_a_finding_comes_with_the_next_command_to_run(
    kind: OrchestratorFindingKind, thing: str, command: str
) -> None:
    assert remedy_for_finding(OrchestratorFinding(kind, thing, detail="code 1").in_words).endswith(
        f": {command}"
    )
    assert not remedy_for_finding("Connection refused")


def test_stalled_controllers_are_blamed_and_a_restart_cannot_help() -> None:
    made = workload("orders")[:1] + workload("mail")[:1]
    things = parse_objects([json.dumps({"items": made})])
    since_ms = things.workloads[0].made_ms
    unheeded = dict.fromkeys(FLEET, since_ms)

    def judged(
        *more: dict[str, Any], now_ms: int = NOW_MS
    ) -> dict[str, tuple[OrchestratorFinding, ...]]:
        seen = parse_objects([json.dumps({"items": [*made, *more]})])
        return diagnose_namespace(replace(seen, unheeded=unheeded), FLEET, now_ms)

    for finding, *_ in judged().values():
        assert finding.in_words == (
            "Controllers of the cluster are down, so no changes are applied"
        )
        assert not finding.meaning.restart_may_fix
        assert remedy_for_finding(finding.in_words).startswith(
            "check kube-controller-manager: kubectl"
        )
    assert judged().keys() == {"orders", "mail"}
    assert not judged(now_ms=since_ms + 20_000)

    def kinds(*more: dict[str, Any]) -> set[OrchestratorFindingKind]:
        return {it.kind for findings in judged(*more).values() for it in findings}

    # The controllers work if they create pods or report why they cannot.
    later = workload("search", pod(container()))
    later[-1]["metadata"]["creationTimestamp"] = LATER
    assert OrchestratorFindingKind.NOT_CARRIED_OUT not in kinds(*later)
    refused = make_event("FailedCreate", 'pods "orders-x" is forbidden: exceeded quota: shop')
    events = [it for title in FLEET for it in other(*title.split(), refused)[1:]]
    assert OrchestratorFindingKind.NOT_CARRIED_OUT not in kinds(*events)


@pytest.mark.parametrize("kind", OrchestratorFindingKind)
def test_a_finding_that_an_earlier_release_stored_has_the_same_remedy(
    kind: OrchestratorFindingKind,
) -> None:
    finding = OrchestratorFinding(kind, "Deployment orders", detail="code 1")
    phrase = FORMER_FINDING_PHRASES.get(kind, finding.meaning.phrase)
    stored = f"Deployment orders {phrase} (code 1)"

    assert in_current_wording(stored) == finding.in_words
    assert explanation_for(stored) is finding.meaning
    assert remedy_for_finding(stored) == remedy_for_finding(finding.in_words)
