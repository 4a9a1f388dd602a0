"""Finding the object behind failing pods that give no reason, without blaming unrelated objects."""

import json
from typing import Any

from engine.integrations.kubernetes.diagnosis.findings import diagnose_namespace
from engine.integrations.kubernetes.diagnosis.objects import parse_objects
from tests.reported_clusters.objects import (
    Thing,
    container,
    make_event,
    node,
    other,
    pod,
    service,
    unplaced,
    workload,
)
from tests.reported_clusters.parts.changes import marked
from tests.reported_clusters.parts.nodes import LOST
from tests.reported_clusters.parts.pods import crashes
from tests.unit.remediation.kubernetes.test_findings import NOW_MS, blamed, findings_for

WORKS = pod(container())
NO_NODES = "0/3 nodes are available: "


def first_of(title: str, *parts: list[dict[str, Any]]) -> str:
    things = parse_objects([json.dumps({"items": [it for part in parts for it in part]})])
    return diagnose_namespace(things, {title: "it"}, NOW_MS)["it"][0].thing


def with_spec(made: dict[str, Any], **spec: Any) -> dict[str, Any]:
    return made | {"spec": made["spec"] | spec}


def acting(account: str) -> list[dict[str, Any]]:
    return workload("orders", with_spec(crashes(), serviceAccountName=account))


def binding(role: str, account: str) -> list[dict[str, Any]]:
    subject = {"kind": "ServiceAccount", "name": account, "namespace": "shop"}
    return other(
        "RoleBinding", "orders", roleRef={"kind": "Role", "name": role}, subjects=[subject]
    )


def test_a_lost_node_is_blamed_when_the_others_lack_capacity() -> None:
    waiting = workload(
        "orders", unplaced(f"{NO_NODES}1 node(s) were unschedulable, 2 Insufficient cpu.")
    )
    assert blamed(waiting, node("node-a"), node("node-b")) == "Nodes"
    lost = node("node-b", **LOST)
    unreachable = "1 node(s) had untolerated taint {node.kubernetes.io/unreachable: }"
    waiting = workload("orders", unplaced(f"{NO_NODES}{unreachable}, 2 Insufficient cpu."))
    assert blamed(waiting, node("node-a"), lost) == "Node node-b"


def test_a_taint_of_the_only_node_is_the_nodes_fault() -> None:
    waiting = workload(
        "orders", unplaced("0/1 nodes are available: 1 node(s) had untolerated taint {own: x}.")
    )
    assert blamed(waiting, node("node-a")) == "Node node-a"
    assert blamed(waiting, node("node-a"), node("node-b")) == "Deployment orders"


def test_a_webhook_is_identified_by_the_name_in_the_clusters_message() -> None:
    why = 'Internal error occurred: failed calling webhook "rules.io": Post "https://10.0.0.1/": refused'
    refused = workload("orders", events=(make_event("FailedCreate", why),))
    hooks = (
        other("MutatingWebhookConfiguration", "mesh", webhooks=[{"name": "mesh.io"}]),
        other("ValidatingWebhookConfiguration", "rules", webhooks=[{"name": "rules.io"}]),
    )
    assert blamed(refused, *hooks) == "ValidatingWebhookConfiguration rules"
    assert blamed(refused) == "Deployment orders"


def test_missing_permissions_are_attributed_to_the_role_binding_or_the_role() -> None:
    lists = other("Role", "lists", rules=[{"verbs": ["get", "list"]}])
    follows = other("Role", "follows", rules=[{"verbs": ["get", "list", "watch"]}])
    assert blamed(acting("orders"), lists, binding("lists", "orders")) == "Role lists"
    assert blamed(acting("orders"), follows, binding("follows", "orders")) == "Deployment orders"
    assert blamed(acting("orders"), follows, binding("none", "orders")) == "RoleBinding orders"
    assert blamed(acting("orders"), follows, binding("follows", "mail")) == "RoleBinding orders"
    assert blamed(acting("default"), follows, binding("follows", "mail")) == "Deployment orders"


def test_a_job_with_a_running_sidecar_is_blamed_and_a_cronjob_for_its_jobs() -> None:
    goes_on = workload("nightly", pod(container(ended=(0, "Completed")), container()), kind="Job")
    assert first_of("Job nightly", goes_on) == "Job nightly"
    made = marked(goes_on, ownerReferences=[{"kind": "CronJob", "uid": "CronJob/every"}])
    assert first_of("Job nightly", made, other("CronJob", "every")) == "CronJob every"


def test_a_webhook_whose_service_is_healthy_is_itself_at_fault() -> None:
    why = (
        'Internal error occurred: failed calling webhook "rules.io": Post "https://rules.shop.svc:443/": '
        "x509: certificate signed by unknown authority"
    )
    refused = workload("orders", events=(make_event("FailedCreate", why),))
    hook = {"name": "rules.io", "clientConfig": {"service": {"name": "rules"}}}
    behind = (workload("rules", WORKS), service("rules", {"app": "rules"}, 1))
    rules = other("ValidatingWebhookConfiguration", "rules", webhooks=[hook])
    assert blamed(refused, *behind, rules) == "ValidatingWebhookConfiguration rules"


def test_nodes_are_at_fault_if_all_of_them_restrict_scheduling() -> None:
    waiting = workload(
        "orders", unplaced("0/2 nodes are available: 2 node(s) had untolerated taint {own: }.")
    )
    taint = {"taints": [{"key": "own", "effect": "NoSchedule"}]}
    nodes = other("Node", "node-a", spec=taint), other("Node", "node-b", spec=taint)
    assert blamed(waiting, *nodes) == "Node node-a"
    assert blamed(waiting, nodes[0], node("node-b")) == "Deployment orders"


def test_objects_of_unknown_kinds_may_have_any_shape() -> None:
    ends = workload("orders", crashes())
    for fields in (
        {"spec": "all", "status": 3},
        {"spec": {"target": 3, "selector": "x", "claimRef": "y"}, "status": {"conditions": "none"}},
        {"status": {"conditions": ["Ready"], "loadBalancer": "soon"}, "webhooks": []},
        {"spec": {"service": "orders", "backendRefs": {"name": 3}, "secretName": None}},
    ):
        assert blamed(ends, other("Strange", "orders", **fields)) == "Deployment orders"
        assert not findings_for(workload("orders", WORKS), other("Strange", "orders", **fields))


def test_a_pod_creation_error_is_ignored_once_the_pod_exists() -> None:
    refused = make_event("FailedCreate", 'serviceaccount "orders" not found', 9)
    waiting = unplaced("0/2 nodes are available: 2 node(s) didn't match node selector.")
    waiting["metadata"]["creationTimestamp"] = "2026-12-20T07:05:30Z"
    assert blamed(workload("orders", waiting, events=(refused,))) == "Deployment orders"
    assert blamed(workload("orders", events=(refused,))) == "ServiceAccount orders"


def test_a_datastore_that_intermittently_fails_its_probe_is_blamed_for_its_callers_exits() -> None:
    wavers = pod(container(), events=(make_event("Unhealthy", "Readiness probe failed: full", 48),))
    ends = workload("orders", pod(container("CrashLoopBackOff", restarts=4, last=(1, "Error"))))
    ends[0]["spec"]["template"]["spec"]["containers"][0]["env"] = [
        {"name": "DB", "value": "rows:3306"}
    ]
    store = (*workload("rows", wavers, kind="StatefulSet"), *service("rows", {"app": "rows"}))
    assert blamed(ends, [*store]) == "StatefulSet rows"
    steady = (
        *workload("rows", pod(container()), kind="StatefulSet"),
        *service("rows", {"app": "rows"}),
    )
    assert blamed(ends, [*steady]) == "Deployment orders"


def test_a_policy_is_reported_only_for_the_workloads_it_selects() -> None:
    closes = other(
        "NetworkPolicy",
        "mail-closed",
        spec={"podSelector": {"matchLabels": {"app": "mail"}}, "policyTypes": ["Ingress"]},
    )
    found = findings_for(
        *(workload("orders", pod(container())), service("orders", {"app": "orders"})),
        *(workload("mail", pod(container())), service("mail", {"app": "mail"}), closes),
    )
    assert {name: it.thing for name, (it,) in found.items()} == {
        "mail": "NetworkPolicy mail-closed"
    }


def test_a_role_that_may_not_be_read_is_not_missing() -> None:
    ends = workload("orders", pod(container("CrashLoopBackOff", restarts=4, last=(1, "Error"))))
    ends[0]["spec"]["template"]["spec"]["serviceAccountName"] = "orders"
    subjects = [{"kind": "ServiceAccount", "name": "orders"}]
    role = {"kind": "ClusterRole", "name": "view"}
    bound = other("RoleBinding", "orders", roleRef=role, subjects=subjects)
    assert blamed(ends, bound, other("Role", "mail", rules=[])) == "Deployment orders"
    assert blamed(ends, bound, other("ClusterRole", "edit", rules=[])) == "RoleBinding orders"


def test_a_policy_also_selects_pods_by_match_expressions() -> None:
    ends = workload("orders", pod(container("CrashLoopBackOff", restarts=4, last=(1, "Error"))))
    ends[0]["spec"]["template"]["spec"]["containers"][0]["env"] = [
        {"name": "A", "value": "rows:80"}
    ]
    rows = [*workload("rows", pod(container())), *service("rows", {"app": "rows"})]

    def closing(*names: str) -> list[Thing]:
        among = {"key": "app", "operator": "In", "values": list(names)}
        selector = {"matchExpressions": [among]}
        return other(
            "NetworkPolicy", "still", spec={"podSelector": selector, "policyTypes": ["Egress"]}
        )

    assert blamed(ends, rows, closing("mail")) == "Deployment orders"
    assert blamed(ends, rows, closing("mail", "orders")) == "NetworkPolicy still"


def test_an_undeclared_port_may_still_be_open() -> None:
    leads = service("orders", {"app": "orders"})
    leads[0]["spec"]["ports"] = [{"port": 80, "targetPort": 8080}]

    def having(*ports: Thing) -> dict[str, object]:
        works = pod(container())
        works["spec"]["containers"] = [{"name": "app", "ports": list(ports)}]
        return dict(findings_for(workload("orders", works), leads))

    assert not having()
    assert not having({"name": "metrics", "containerPort": 9090})
    assert not having({"name": "http", "containerPort": 8080})
    assert having({"name": "http", "containerPort": 9000})


def test_an_event_series_that_updates_every_half_hour_still_counts() -> None:
    why = 'create Pod rows-0 failed error: pods "rows-0" is forbidden: exceeded quota: few'
    rows = workload("orders", kind="StatefulSet", events=(make_event("FailedCreate", why),))
    for it in rows:
        if it["kind"] == "Event":
            it["series"] = {"count": 9, "lastObservedTime": it["lastTimestamp"]}
    things = parse_objects([json.dumps({"items": rows})])
    found = diagnose_namespace(things, {"StatefulSet orders": "orders"}, NOW_MS + 1_200_000)
    assert found["orders"][0].thing == "ResourceQuota few"
