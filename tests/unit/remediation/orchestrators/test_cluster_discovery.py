"""Discovery of user workloads in a cluster: their kinds, their calls, and access errors."""

import json
from typing import Any

import pytest

from engine.config.discovery.calls import infer_calls
from engine.core.types import InstanceId, RestartService, ServiceName
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.inventory import (
    context_of,
    is_system_namespace,
    services,
)
from engine.integrations.kubernetes.login import explain_kubectl_error
from engine.integrations.kubernetes.settings import config_maps_in
from engine.observe.platforms.discovered import ANY_MACHINE, DiscoveredService
from engine.observe.platforms.discovery_options import KubeContext
from engine.remediation.resources.bindings import describe_action
from engine.remediation.resources.validation import read_resources

CONTEXT = KubeContext("prod", "shop", "k8s.example.com", "me", "aws sso login")


def workload(name: str, kind: str = "Deployment", namespace: str = "shop", **pod: Any) -> Any:
    spec: dict[str, Any] = {"template": {"spec": {"containers": [{"image": name}], **pod}}}
    if kind == "CronJob":
        spec = {"jobTemplate": {"spec": spec}}
    return {"kind": kind, "metadata": {"name": name, "namespace": namespace}, "spec": spec}


def called(*items: Any, maps: Any = None) -> set[tuple[str, str]]:
    found = services({"items": items}, CONTEXT, config_maps_in({"items": maps or []}))
    return {(it.caller, it.callee) for it in infer_calls(found, {})}


def config_map(name: str, namespace: str = "shop", **data: str) -> Any:
    return {"metadata": {"name": name, "namespace": namespace}, "data": data}


@pytest.mark.parametrize(
    "pod",
    [
        {"containers": [{"envFrom": [{"configMapRef": {"name": "m"}}]}]},
        {
            "containers": [
                {
                    "env": [
                        {
                            "name": "STOCK",
                            "valueFrom": {"configMapKeyRef": {"name": "m", "key": "URL"}},
                        }
                    ]
                }
            ]
        },
        {"volumes": [{"configMap": {"name": "m"}}]},
        {"volumes": [{"projected": {"sources": [{"configMap": {"name": "m"}}]}}]},
    ],
)
def test_calls_are_found_in_config_maps_however_a_pod_consumes_them(pod: dict[str, Any]) -> None:
    orders, stock = workload("orders", **pod), workload("stock")

    assert called(orders, stock) == set()
    assert called(orders, stock, maps=[config_map("m", URL="http://stock:8080/")]) == {
        ("orders", "stock")
    }
    elsewhere = [config_map("m", "test", URL="http://stock:8080/")]
    assert called(orders, stock, maps=elsewhere) == set()


def test_a_name_resolves_in_its_own_namespace_unless_it_specifies_another() -> None:
    def pointing_at(url: str) -> dict[str, Any]:
        return {"containers": [{"env": [{"name": "DB", "value": url}]}]}

    mine, theirs = workload("db"), workload("store", namespace="data")
    assert called(workload("api", **pointing_at("db:5432")), mine, theirs) == {("api", "db")}
    assert called(workload("api", **pointing_at("store:5432")), mine, theirs) == set()
    assert called(workload("api", **pointing_at("store.data.svc:5432")), mine, theirs) == {
        ("api", "store")
    }
    assert called(workload("api", **pointing_at("db.data:5432")), mine, theirs) == set()


def test_each_workload_is_bound_with_its_own_kind_and_jobs_as_jobs() -> None:
    owned = workload("nightly-1", "Job")
    owned["metadata"]["ownerReferences"] = [{"kind": "CronJob"}]
    done = {**workload("migrate", "Job"), "status": {"completionTime": "2026-12-20T12:00:00Z"}}
    items = [
        *(workload("db", "StatefulSet"), workload("agent", "DaemonSet")),
        *(workload("nightly", "CronJob"), owned, done, workload("incident-commander")),
    ]

    found = {it.name: it for it in services({"items": items}, CONTEXT)}

    assert {name: it.job for name, it in found.items()} == {
        "db": False,
        "agent": False,
        "nightly": True,
    }
    assert (found["nightly"].resource["kind"], found["nightly"].state) == (
        "CronJob",
        "has not run yet",
    )
    since = {"status": {"lastScheduleTime": "2026-12-20T03:00:00Z"}}
    (ran,) = services({"items": [workload("nightly", "CronJob") | since]}, CONTEXT)
    assert ran.state == "completed"
    table = read_resources({"db": found["db"].resource})["db"]
    binding = Kubernetes(**{key: it for key, it in table.items() if key != "type"})  # type: ignore[arg-type]
    restart = RestartService(ServiceName("db"), InstanceId(1, 1, "1"))
    assert describe_action(binding, restart).endswith("rollout restart statefulset/db")


def test_system_namespaces_are_left_out() -> None:
    its_own = ("kube-system", "istio-system", "openshift-dns", "gke-managed-cim")
    assert all(map(is_system_namespace, its_own))
    assert not any(map(is_system_namespace, ("shop", "default", "ingress-nginx", "systems")))


@pytest.mark.parametrize(
    ("stderr", "message", "fix"),
    [
        (
            "error: You must be logged in to the server (Unauthorized)",
            "your login has expired: log in again",
            "aws sso login",
        ),
        (
            "Unable to connect to the server: getting credentials: exec: executable aws failed with exit code 255",
            "your login has expired: log in again",
            "aws sso login",
        ),
        (
            "Unable to connect to the server: getting credentials: exec: executable gke-gcloud-auth-plugin not found",
            "the credential plugin gke-gcloud-auth-plugin is not installed",
            "command -v gke-gcloud-auth-plugin",
        ),
        (
            'Error from server (Forbidden): deployments.apps is forbidden: User "jane" cannot list resource "deployments" in API group "apps" in the namespace "shop"',
            "jane has no permission to read deployments",
            "kubectl create rolebinding incident-commander-view --clusterrole=view --user=jane --namespace=shop",
        ),
        (
            'pods is forbidden: User "system:serviceaccount:ci:bot" cannot list resource "pods" in API group "" at the cluster scope',
            "system:serviceaccount:ci:bot has no permission to read pods",
            "kubectl create rolebinding incident-commander-view --clusterrole=view --serviceaccount=ci:bot --namespace=shop",
        ),
        (
            "kubectl did not respond within 10 s",
            "kubectl did not respond within 10 s: it may be waiting for you to log in",
            "aws sso login",
        ),
        (
            "The connection to the server 127.0.0.1:6443 was refused - did you specify the right host or port? connection refused",
            "cannot connect",
            "kubectl --context prod get pods",
        ),
        (
            "x509: certificate has expired or is not yet valid: current time 2020-01-01T00:00:00Z is before 2026-01-01T00:00:00Z",
            "the cluster's certificate is not valid yet: this machine's clock is behind",
            "timedatectl",
        ),
    ],
)
def test_an_expired_login_and_a_missing_permission_are_reported_with_the_fix(
    stderr: str, message: str, fix: str
) -> None:
    assert explain_kubectl_error(stderr, CONTEXT) == (message, fix)


def test_the_login_command_is_derived_from_the_credential_provider() -> None:
    config = {
        "current-context": "prod",
        "contexts": [{"name": "prod", "context": {"user": "me"}}],
        "users": [{"name": "me", "user": {"exec": {"command": "/usr/bin/gke-gcloud-auth-plugin"}}}],
    }
    context = context_of(json.loads(json.dumps(config)))
    assert context is not None
    assert context.login == "gcloud auth login"


def test_a_local_process_that_holds_a_node_port_calls_its_workload():
    front = DiscoveredService(
        name="front", location="kubernetes shop", resource={}, leading=((ANY_MACHINE, 30080),)
    )
    held = [
        DiscoveredService(name=f"port-{it}", location="process", resource={}, ports=(8000, it))
        for it in (30080, 30081)
    ]
    calls = infer_calls((front, *held), {})
    assert [(it.caller, it.callee) for it in calls] == [("port-30080", "front")]
