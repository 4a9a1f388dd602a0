"""Reading workload state from Kubernetes API objects, and the patches sent to the cluster."""

from typing import Any

import msgspec
import pytest

from engine.core.lifecycle import OrchestratorPhase
from engine.core.types import ChangeInitiator as Who
from engine.core.types import InstanceId, RestartService, RollBack, ServiceName
from engine.integrations.kubernetes import change
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.diagnosis.state import REVISION, Condition, unix_ms
from engine.integrations.kubernetes.patches import (
    manager_for,
    objection_to,
    patch,
    wanted_template,
)
from engine.integrations.kubernetes.releases import RESTARTED, release_of
from engine.integrations.kubernetes.rollouts import (
    Rollout,
    UnobservedChange,
    find_unobserved_changes,
    state_from_kubernetes,
    workloads_in,
)
from engine.integrations.kubernetes.startup import startup_timeout_ms

BINDING = Kubernetes("prod", "shop", "orders")
RUNS = {"running": {"startedAt": "2026-12-20T07:00:10Z"}}
ENDED = {"exitCode": 137, "reason": "OOMKilled", "finishedAt": "2026-12-20T07:00:05Z"}
STARTED_MS = 1_797_750_010_000


def template(tag: str, **annotations: str) -> dict[str, Any]:
    metadata = {"creationTimestamp": None, "labels": {"app": "orders"}}
    if annotations:
        metadata["annotations"] = annotations
    image = f"registry.test:5000/shop/orders:{tag}"
    return {"metadata": metadata, "spec": {"containers": [{"name": "orders", "image": image}]}}


def replica_set(number: int, available: int, tag: str = "1.0") -> dict[str, Any]:
    kept = template(tag)
    kept["metadata"]["labels"] = {"app": "orders", "pod-template-hash": f"h{number}"}
    metadata = _part(f"set-{number}", "uid-orders") | {"annotations": {REVISION: str(number)}}
    status = {"replicas": 2, "availableReplicas": available}
    return _thing("ReplicaSet", metadata, {"replicas": 2, "template": kept}, status)


def pod(number: int, state: dict[str, Any], restarts: int = 0, **last: Any) -> dict[str, Any]:
    status = {"name": "orders", "restartCount": restarts, "state": state, "lastState": last}
    return _thing("Pod", _part("pod", f"set-{number}"), {}, {"containerStatuses": [status]})


def _part(name: str, owner: str) -> dict[str, Any]:
    made = "2026-12-20T07:00:00Z"
    return {
        "name": name,
        "uid": name,
        "creationTimestamp": made,
        "ownerReferences": [{"uid": owner}],
    }


def _thing(kind: str, metadata: object, spec: object, status: object) -> dict[str, Any]:
    return {"kind": kind, "apiVersion": "v1", "metadata": metadata, "spec": spec, "status": status}


def rollout(
    *parts: dict[str, Any], tag: str = "1.0", paused: bool = False, replicas: int = 2, **marks: str
) -> Rollout:
    metadata = {"name": "orders", "uid": "uid-orders", "generation": 3, "annotations": marks}
    spec = {"replicas": replicas, "paused": paused, "template": template(tag)}
    items = [_thing("Deployment", metadata, spec, {"observedGeneration": 3}), *parts]
    return workloads_in(msgspec.json.encode({"kind": "List", "items": items}).decode())[
        "Deployment", "orders"
    ]


def test_a_process_instance_is_reported_with_the_previous_ones_exit_reason() -> None:
    observed = state_from_kubernetes(rollout(replica_set(1, 2), pod(1, RUNS, 3, terminated=ENDED)))
    assert (observed.alive, observed.restarts, observed.last_exit) == (True, 3, "out of memory")
    assert (observed.started_ms, observed.release[:4]) == (STARTED_MS, "1.0@")


@pytest.mark.parametrize(
    ("parts", "exit_"),
    [
        ([pod(1, {"waiting": {"reason": "ImagePullBackOff"}})], "ImagePullBackOff"),
        (
            [pod(1, {"waiting": {"reason": "CrashLoopBackOff"}}, 5, terminated=ENDED)],
            "out of memory, CrashLoopBackOff",
        ),
        ([pod(1, {"terminated": {"exitCode": 1}})], "code 1"),
        ([], "there is no pod"),
    ],
)
def test_a_down_service_is_reported_with_the_reason(
    parts: list[dict[str, Any]], exit_: str
) -> None:
    observed = state_from_kubernetes(rollout(replica_set(1, 0), *parts))
    assert (observed.alive, observed.exit, observed.on_purpose) == (False, exit_, False)


def test_scaled_to_zero_counts_as_stopped_on_purpose() -> None:
    assert state_from_kubernetes(rollout(replica_set(1, 0), replicas=0)).on_purpose


def test_the_release_that_serves_is_live_until_the_next_one_does() -> None:
    starting = rollout(replica_set(1, 2), replica_set(2, 1, "1.1"), pod(1, RUNS), tag="1.1")
    done = rollout(replica_set(1, 0), replica_set(2, 2, "1.1"), pod(2, RUNS), tag="1.1")

    assert starting.is_in_progress
    assert state_from_kubernetes(starting).release[:4] == "1.0@"
    observed = state_from_kubernetes(done)
    assert (observed.release[:4], [it.release[:4] for it in observed.past]) == ("1.1@", ["1.0@"])
    assert observed.coming is None


def test_a_failing_release_beside_the_live_one_is_dated_from_its_pods_creation() -> None:
    fails = pod(2, {"waiting": {"reason": "CrashLoopBackOff"}}, 2, terminated=ENDED)
    parts = replica_set(1, 2), pod(1, RUNS), fails
    coming = state_from_kubernetes(rollout(*parts, replica_set(2, 0, "1.1"), tag="1.1")).coming
    assert coming is not None
    assert (coming.release[:4], coming.live_since_ms) == ("1.1@", unix_ms("2026-12-20T07:00:00Z"))
    # A restart is not a new release.
    assert state_from_kubernetes(rollout(*parts, replica_set(2, 0))).coming is None


def test_a_restart_is_the_same_release_and_other_settings_are_another() -> None:
    plain = template("1.0")
    other = template("1.0")
    other["spec"]["containers"][0]["env"] = [{"name": "DB", "value": "elsewhere"}]

    assert release_of(template("1.0", **{RESTARTED: "now"})) == release_of(plain)
    assert release_of(replica_set(1, 2)["spec"]["template"]) == release_of(plain)
    assert release_of(other) != release_of(plain)


def test_a_patch_applies_only_to_the_observed_state_and_sets_no_replicas() -> None:
    seen = rollout(replica_set(1, 0), replica_set(2, 2, "1.1"), tag="1.1", **{REVISION: "2"})
    process_instance = InstanceId(1, 1, release_of(template("1.1")))
    back = RollBack(ServiceName("orders"), process_instance, release_of(template("1.0")))

    assert objection_to(seen, back, BINDING) == ""
    after = wanted_template(seen, back, "now")
    steps = patch(seen.deployment, template("1.1"), after, "order-1")

    assert after == template("1.0")
    assert [(it["op"], it["path"]) for it in steps] == [
        ("test", "/metadata/uid"),
        ("test", "/spec/template"),
        ("replace", "/spec/template"),
        ("add", "/metadata/annotations/incident-commander~1order"),
    ]


def test_flux_does_not_notice_a_restart() -> None:
    mark = {"kustomize.toolkit.fluxcd.io/name": "shop"}
    seen = rollout(replica_set(1, 2), **mark)
    restart = RestartService(ServiceName("orders"), InstanceId(1, 1, release_of(template("1.0"))))

    assert objection_to(seen, restart, BINDING) == ""
    assert manager_for(seen.deployment) == "flux-client-side-apply"
    assert wanted_template(seen, restart, "now")["metadata"]["annotations"] == {RESTARTED: "now"}


def test_what_was_deployed_since_is_not_restarted() -> None:
    older = RestartService(ServiceName("orders"), InstanceId(1, 1, release_of(template("0.9"))))
    assert "another release" in objection_to(rollout(replica_set(1, 2)), older, BINDING)


def test_a_workload_that_never_ran_has_no_release_to_conflict_with() -> None:
    never = RestartService(ServiceName("orders"), InstanceId(1, 0, ""))
    assert "another release" not in objection_to(rollout(replica_set(1, 2)), never, BINDING)


def test_an_unobserved_change_is_detected_by_its_generation_and_blocks_further_changes() -> None:
    def seen(generation: int) -> Rollout:
        whole = rollout()
        status = msgspec.structs.replace(whole.deployment.status, observed_generation=generation)
        deployment = msgspec.structs.replace(whole.deployment, status=status)
        return msgspec.structs.replace(whole, deployment=deployment)

    def waiting(generation: int, before: dict[str, UnobservedChange], now_ms: int) -> list[int]:
        found = find_unobserved_changes(
            {("Deployment", "orders"): seen(generation)}, before, now_ms
        )
        return [it.since_ms for it in found.values()]

    before = find_unobserved_changes({("Deployment", "orders"): seen(1)}, {}, 5_000)
    assert waiting(1, before, 9_000) == [5_000]
    assert waiting(2, before, 9_000) == [9_000]  # A controller is making progress, although slowly.
    assert waiting(3, before, 9_000) == []
    restart = RestartService(ServiceName("orders"), InstanceId(1, 0, ""))
    assert "kube-controller-manager" in objection_to(seen(0), restart, BINDING)
    assert objection_to(seen(3), restart, BINDING) == ""


def test_a_workload_managed_by_another_tool_or_person_is_refused_with_the_next_step() -> None:
    flux = {"kustomize.toolkit.fluxcd.io/name": "shop"}
    process_instance = InstanceId(1, 1, release_of(template("1.1")))
    back = RollBack(ServiceName("orders"), process_instance, release_of(template("1.0")))
    sets = (replica_set(1, 0), replica_set(2, 2, "1.1"))

    assert "Flux would undo it" in objection_to(rollout(*sets, tag="1.1", **flux), back, BINDING)
    paused = objection_to(rollout(*sets, tag="1.1", paused=True), back, BINDING)
    assert paused.endswith(
        "kubectl --context prod --namespace shop rollout resume deployment/orders"
    )
    forgotten = objection_to(rollout(sets[1], tag="1.1"), back, BINDING)
    assert forgotten.startswith("the cluster has no revision with 1.0@")


# --- rollouts in progress -------------------------------------------------------------------------

READY = {"type": "Ready", "status": "True", "lastTransitionTime": "2026-12-20T07:00:12Z"}


def with_conditions(thing: dict[str, Any], *conditions: dict[str, Any]) -> dict[str, Any]:
    thing["status"]["conditions"] = list(conditions)
    return thing


def test_a_gap_between_two_sets_of_pods_is_a_start() -> None:
    observed = state_from_kubernetes(rollout(replica_set(1, 0)))
    assert (observed.alive, observed.phase, observed.on_purpose) == (
        False,
        OrchestratorPhase.STARTING,
        False,
    )


def test_a_rollout_that_the_cluster_has_abandoned_is_not_starting() -> None:
    seen = rollout(replica_set(1, 0))
    gave_up = Condition("Progressing", "False", reason="ProgressDeadlineExceeded")
    status = msgspec.structs.replace(seen.deployment.status, conditions=(gave_up,))
    deployment = msgspec.structs.replace(seen.deployment, status=status)
    observed = state_from_kubernetes(msgspec.structs.replace(seen, deployment=deployment))
    assert (observed.alive, observed.phase) == (False, OrchestratorPhase.NONE)


def test_a_pod_serves_when_its_sidecars_do() -> None:
    beside = {"type": "Ready", "status": "False", "lastTransitionTime": "2026-12-20T07:00:12Z"}
    (one,) = rollout(replica_set(1, 1), with_conditions(pod(1, RUNS), beside)).pods
    (other,) = rollout(replica_set(1, 1), with_conditions(pod(1, RUNS), READY)).pods
    assert (one.alive, one.serves, other.serves) == (True, False, True)


# --- what a restart would hide ----------------------------------------------------------------------


@pytest.mark.parametrize(
    ("minutes", "works", "refused"), [(4, False, True), (4, True, False), (20, False, False)]
)
def test_a_new_release_that_never_worked_is_not_restarted(
    minutes: int, works: bool, refused: bool
) -> None:
    new = pod(2, RUNS if works else {"waiting": {"reason": "CrashLoopBackOff"}}, 3)
    if works:
        new = with_conditions(new, READY)
    seen = rollout(replica_set(1, 0), replica_set(2, 0, "1.1"), new, tag="1.1")
    restart = RestartService(ServiceName("orders"), InstanceId(1, 1, release_of(template("1.1"))))
    now_ms = unix_ms("2026-12-20T07:00:00Z") + 60_000 * minutes
    objection = objection_to(seen, restart, BINDING, now_ms)
    assert objection.endswith("undo deployment/orders") is refused


# --- other kinds ------------------------------------------------------------------------------------


def revision(number: int, tag: str) -> dict[str, Any]:
    data = {"spec": {"template": {"$patch": "replace", **template(tag)}}}
    metadata = _part(f"db-{number}", "uid-db")
    return _thing("ControllerRevision", metadata, {}, {}) | {"data": data, "revision": number}


def numbered(kind: str, number: int, of: int, state: dict[str, Any]) -> dict[str, Any]:
    labels = {"controller-revision-hash": f"db-{of}" if kind == "StatefulSet" else str(of)}
    metadata = _part(f"db-{number}", "uid-db") | {"labels": labels}
    running = {"name": "db", "state": state, "ready": "running" in state}
    return _thing("Pod", metadata, {}, {"containerStatuses": [running]})


@pytest.mark.parametrize("kind", ["StatefulSet", "DaemonSet"])
def test_other_kinds_are_read_and_rolled_back_as_deployments_are(kind: str) -> None:
    metadata = {"name": "db", "uid": "uid-db", "generation": 2}
    spec = {"replicas": 2, "template": template("1.1"), "updateStrategy": {"type": "RollingUpdate"}}
    status = {"observedGeneration": 2, "desiredNumberScheduled": 2}
    waits = {"waiting": {"reason": "CrashLoopBackOff"}}
    parts = [numbered(kind, 0, 2, waits), numbered(kind, 1, 2, waits)]
    items = [_thing(kind, metadata, spec, status), revision(1, "1.0"), revision(2, "1.1"), *parts]
    seen = workloads_in(msgspec.json.encode({"items": items}).decode())[kind, "db"]
    observed = state_from_kubernetes(seen)

    assert (observed.alive, observed.replicas, observed.release[:4]) == (False, 2, "1.1@")
    assert [it.release for it in observed.past] == [release_of(template("1.0"))]
    process_instance = InstanceId(1, 1, observed.release)
    back = RollBack(ServiceName("db"), process_instance, observed.past[0].release)
    binding = Kubernetes("prod", "shop", "db", kind=kind)  # type: ignore[arg-type]
    assert objection_to(seen, back, binding) == ""
    assert wanted_template(seen, back, "now") == template("1.0")


def test_a_daemon_set_that_no_controller_has_seen_is_not_stopped_on_purpose() -> None:
    metadata = {"name": "agent", "uid": "a", "generation": 1}
    items = [_thing("DaemonSet", metadata, {"template": template("1.0")}, {})]
    (agent,) = workloads_in(msgspec.json.encode({"items": items}).decode()).values()

    observed = state_from_kubernetes(agent)

    assert (observed.alive, observed.on_purpose, observed.phase) == (
        False,
        False,
        OrchestratorPhase.STARTING,
    )


def test_a_replication_controller_is_its_own_release_and_is_left_to_operators() -> None:
    metadata = {"name": "old", "uid": "uid-db"}
    spec = {"replicas": 2, "template": template("1.1"), "selector": {"app": "old"}}
    parts = [numbered("ReplicationController", it, 1, RUNS) for it in range(2)]
    items = [_thing("ReplicationController", metadata, spec, {}), *parts]
    seen = workloads_in(msgspec.json.encode({"items": items}).decode())[
        "ReplicationController", "old"
    ]
    observed = state_from_kubernetes(seen)
    assert (observed.alive, observed.replicas, observed.release[:4], observed.past) == (
        True,
        2,
        "1.1@",
        (),
    )
    restart = RestartService(ServiceName("old"), InstanceId(1, 1, observed.release))
    binding = Kubernetes("prod", "shop", "old", kind="ReplicationController")
    objection = objection_to(seen, restart, binding)
    assert (
        objection
        == "its pods are replaced only when you delete them; see replicationcontroller/old"
    )


# --- which pod's log is read ----------------------------------------------------------------------


def test_the_failing_pods_log_is_read() -> None:
    healthy, unhealthy = with_conditions(pod(1, RUNS), READY), pod(1, RUNS, 2, terminated=ENDED)
    healthy["metadata"] = healthy["metadata"] | {"name": "a-well"}
    unhealthy["metadata"] = unhealthy["metadata"] | {"name": "b-ill"}
    assert state_from_kubernetes(rollout(replica_set(1, 2), healthy, unhealthy)).speaks == "b-ill"
    assert state_from_kubernetes(rollout(replica_set(1, 2), healthy)).speaks == "a-well"
    waits = pod(1, {"waiting": {"reason": "ContainerCreating"}})
    assert state_from_kubernetes(rollout(replica_set(1, 2), waits)).speaks == ""


def test_of_a_pod_with_many_containers_one_is_read() -> None:
    crowded = pod(1, RUNS)
    names = ["a", "b", "c", "d", "e", "ill"]
    crowded["status"]["containerStatuses"] = [
        {"name": it, "state": RUNS, "ready": it != "ill", "restartCount": 0} for it in names
    ]
    assert state_from_kubernetes(rollout(replica_set(1, 2), crowded)).speaks == "pod ill"


# --- startup timeout ------------------------------------------------------------------------------


def allowed_s(usual_s: int, **probe: object) -> int:
    """Return the startup timeout in seconds of a running, unready pod that was created 10 s before it ran."""
    seen = rollout(replica_set(1, 0), pod(1, RUNS))
    spec = seen.deployment.spec
    container = {**spec.template["spec"]["containers"][0], **probe}
    template = {**spec.template, "spec": {"containers": [container]}}
    spec = msgspec.structs.replace(spec, template=template)
    return startup_timeout_ms(spec, seen.pods, 1_000 * usual_s) // 1_000


def test_the_startup_timeout_follows_earlier_starts_and_the_configured_probes() -> None:
    assert allowed_s(0) == 10 + 120
    assert allowed_s(5) == 10 + 30
    assert allowed_s(60) == 10 + 120
    assert allowed_s(400) == 600
    slow = {"periodSeconds": 10, "failureThreshold": 30}
    assert allowed_s(5, startupProbe=slow) == 10 + 300
    assert allowed_s(5, livenessProbe={"initialDelaySeconds": 200}) == 10 + 200


def test_the_workloads_full_deadline_applies_only_while_another_pod_serves() -> None:
    waits = pod(1, {"waiting": {"reason": "ContainerCreating"}})
    serves = with_conditions(pod(1, RUNS), READY)
    spec = rollout(replica_set(1, 0)).deployment.spec
    alone = rollout(replica_set(1, 0), waits).pods
    beside = rollout(replica_set(1, 1), waits, serves).pods
    assert [startup_timeout_ms(spec, it, 5_000) // 1_000 for it in (alone, beside)] == [120, 600]


# --- who replaced a pod ---------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("made", "by"),
    [("2026-12-20T07:00:00Z", Who.ORCHESTRATOR), ("2026-12-20T07:30:00Z", Who.PERSON)],
)
def test_a_pod_that_is_deleted_beside_one_that_ended_long_ago_is_no_crash(
    made: str, by: Who
) -> None:
    new = pod(1, RUNS)
    new["metadata"] = new["metadata"] | {"name": "new", "creationTimestamp": made}
    seen = rollout(replica_set(1, 2), pod(1, RUNS, 1, terminated=ENDED), new)
    assert state_from_kubernetes(seen).replaced_by is by


def test_the_first_patch_adds_annotations_if_there_are_none() -> None:
    seen = rollout(replica_set(1, 2))
    paths = [it["path"] for it in patch(seen.deployment, {}, {}, "order-1")]
    assert paths[-3:] == [
        *["/metadata/annotations"] * 2,
        "/metadata/annotations/incident-commander~1order",
    ]


@pytest.mark.parametrize(
    ("deadline_s", "tries", "waits_s"), [(600, 3, 120), (600, 30, 300), (1_800, 3, 1_800)]
)
def test_a_slow_starter_is_waited_for_as_long_as_its_configuration_allows(
    deadline_s: int, tries: int, waits_s: int
) -> None:
    """This also applies if all earlier pods were unhealthy, so that the usual startup time is unknown."""
    seen = rollout(replica_set(1, 0), pod(1, RUNS, 3, terminated=ENDED))
    probe = {"startupProbe": {"periodSeconds": 10, "failureThreshold": tries}}
    spec = msgspec.structs.replace(
        seen.deployment.spec,
        template={"spec": {"containers": [probe]}},
        progress_deadline_seconds=deadline_s,
    )
    deployment = msgspec.structs.replace(seen.deployment, spec=spec)
    assert change._step_timeout_s(msgspec.structs.replace(seen, deployment=deployment)) == waits_s


@pytest.mark.parametrize(
    ("strategy", "stops_first"),
    [
        ({}, False),
        ({"rollingUpdate": {"maxUnavailable": 1}}, False),
        ({"rollingUpdate": {"maxUnavailable": 2}}, True),
        ({"rollingUpdate": {"maxUnavailable": "100%"}}, True),
        ({"type": "Recreate"}, True),
    ],
)
def test_only_a_gradual_rollout_keeps_an_old_pod(strategy: object, stops_first: bool) -> None:
    spec = {"replicas": 2, "template": template("1.0"), "strategy": strategy}
    workload = _thing("Deployment", {"name": "orders", "uid": "uid-orders"}, spec, {})
    listed = {"kind": "List", "items": [workload, replica_set(1, 2), pod(1, RUNS)]}
    found = workloads_in(msgspec.json.encode(listed).decode())["Deployment", "orders"]
    assert state_from_kubernetes(found).stops_first is stops_first
