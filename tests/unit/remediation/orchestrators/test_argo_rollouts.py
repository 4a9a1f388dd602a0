"""The state of an Argo Rollout, from objects in the form that its controller writes."""

import json
from typing import Any

from engine.core.types import InstanceId, RestartService, ServiceName
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.permissions import role_for
from engine.integrations.kubernetes.rollouts import (
    Rollout,
    state_from_kubernetes,
    workloads_in,
)

MADE = "2026-12-20T07:00:00Z"


def revision(number: int, pods: int, role: str = "") -> list[dict[str, Any]]:
    name, added = f"web-h{number}", {"role": role} if role else {}
    labels = {"app": "web", "rollouts-pod-template-hash": f"h{number}", **added}
    annotations = {
        "rollout.argoproj.io/revision": str(number),
        "rollout.argoproj.io/ephemeral-metadata": json.dumps({"labels": added}),
    }
    spec = {"containers": [{"image": f"web:{number}"}]}
    metadata = {"name": name, "uid": name, "labels": labels, "ownerReferences": [{"uid": "web"}]}
    running = {"ready": True, "state": {"running": {"startedAt": MADE}}}
    pod = {
        "kind": "Pod",
        "metadata": {"name": name, "ownerReferences": [{"uid": name}], "creationTimestamp": MADE},
        "status": {"containerStatuses": [running]},
    }
    replica_set = {
        "kind": "ReplicaSet",
        "metadata": {**metadata, "annotations": annotations},
        "spec": {"replicas": pods, "template": {"metadata": {"labels": labels}, "spec": spec}},
        "status": {"availableReplicas": pods},
    }
    return [replica_set, *[pod] * pods]


def web(*items: dict[str, Any], abort: bool = False) -> Rollout:
    rollout = {
        "kind": "Rollout",
        "metadata": {"name": "web", "uid": "web", "generation": 3},
        "spec": {"replicas": 2, "workloadRef": {"kind": "Deployment", "name": "web"}},
        "status": {"observedGeneration": "3", "stableRS": "h1", "abort": abort},
    }
    return workloads_in(json.dumps({"items": [rollout, *items]}))["Rollout", "web"]


def test_the_stable_release_is_live_until_the_canary_has_all_pods() -> None:
    canary = state_from_kubernetes(web(*revision(2, 1, "canary"), *revision(1, 1)))
    promoted = state_from_kubernetes(web(*revision(2, 2, "stable"), *revision(1, 0)))

    assert (canary.alive, canary.release[:2]) == (True, "1@")
    assert canary.coming is not None
    assert promoted.release == canary.coming.release


def test_an_aborted_update_leaves_a_complete_workload() -> None:
    aborted = web(*revision(1, 2), *revision(2, 0), abort=True)

    assert (aborted.is_complete, aborted.is_in_progress, aborted.is_unheeded) == (
        True,
        False,
        False,
    )
    assert not state_from_kubernetes(web(*revision(1, 0))).alive


def test_a_rollout_is_never_changed() -> None:
    binding = Kubernetes("prod", "shop", "web", kind="Rollout")

    restart = RestartService(ServiceName("web"), InstanceId(1, 1, "1"))
    assert binding.line_for(restart).startswith("nothing")
    assert "patch" not in role_for([binding])
    assert binding.undo_line == "kubectl argo rollouts undo web --context prod --namespace shop"
