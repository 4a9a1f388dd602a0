"""Jobs and CronJobs, as ``kubectl get -o json`` prints them."""

import json
from pathlib import Path
from typing import Any

import pytest

from engine.core.lifecycle import (
    OrchestratorPhase,
    ProcessLifecycleState,
    track_lifecycle,
    with_orchestrator_report,
)
from engine.core.types import ChangeInitiator as Who
from engine.core.types import InstanceId, RestartService, ServiceChangeKind, ServiceName
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.jobs import parse_job_states
from engine.integrations.kubernetes.permissions import role_for
from engine.integrations.kubernetes.read import source
from engine.observe.platforms.observed_state import ObservedState
from engine.remediation.resources.bindings import describe_action, knows_releases

NIGHTLY = Kubernetes("", "shop", "nightly", kind="CronJob")
AT = "2026-12-20T03:00:0%dZ"


def job(number: int, *conditions: tuple[str, str], **status: Any) -> dict[str, Any]:
    condition_rows = [{"type": kind, "status": "True", "reason": why} for kind, why in conditions]
    return {
        "kind": "Job",
        "metadata": {
            "name": f"nightly-{number}",
            "uid": f"job-{number}",
            "creationTimestamp": AT % number,
            "ownerReferences": [{"uid": "cron"}],
        },
        "spec": {"template": {"spec": {"containers": [{"image": "nightly:1"}]}}},
        "status": {"conditions": condition_rows, "startTime": AT % number, **status},
    }


def pod(number: int, **state: Any) -> dict[str, Any]:
    owner = [{"uid": f"job-{number}"}]
    containers = [{"name": "a", "state": state}]
    metadata = {"name": f"pod-{number}", "ownerReferences": owner}
    return {"kind": "Pod", "metadata": metadata, "status": {"containerStatuses": containers}}


def seen(*items: dict[str, Any]) -> ObservedState:
    cron = {"kind": "CronJob", "metadata": {"name": "nightly", "uid": "cron"}}
    return parse_job_states(json.dumps({"items": [cron, *items]}), {"nightly": NIGHTLY})["nightly"]


RUNS = {"running": {"startedAt": AT % 2}}
BROKE = {"terminated": {"exitCode": 3, "finishedAt": AT % 3}}
DONE = job(1, ("Complete", ""), completionTime=AT % 1)


@pytest.mark.parametrize(
    ("items", "state", "ended"),
    [
        ([], ProcessLifecycleState.ENDED, "it has not run yet"),
        ([DONE], ProcessLifecycleState.ENDED, "code 0"),
        ([DONE, job(2, active=1), pod(2, **RUNS)], ProcessLifecycleState.STARTING, ""),
        ([DONE, job(2, active=1), pod(2, waiting={"reason": "ContainerCreating"})], ProcessLifecycleState.STARTING, "not started"),
        ([DONE, job(2, active=1, failed=1), pod(2, **BROKE)], ProcessLifecycleState.DEAD, "code 3"),
        (
            [DONE, job(2, ("Failed", "BackoffLimitExceeded"), failed=7), pod(2, **BROKE)],
            ProcessLifecycleState.DEAD,
            "code 3, BackoffLimitExceeded",
        ),
        ([job(1, ("Failed", "DeadlineExceeded")), job(2, ("Complete", ""))], ProcessLifecycleState.ENDED, "code 0"),
    ],
)  # fmt: skip
def test_the_newest_job_determines_the_state(
    items: list[dict[str, Any]], state: ProcessLifecycleState, ended: str
) -> None:
    observed = seen(*items)
    course, _ = track_lifecycle("nightly", None, observed, 1)
    assert (course.life.state, observed.exit) == (state, ended)


def test_a_job_that_is_being_retried_has_not_failed() -> None:
    tried = seen(job(2, active=1, failed=1), pod(2, **BROKE))
    assert (tried.phase, tried.restarts) == (OrchestratorPhase.RETRYING, 1)
    assert seen(job(2, active=1), pod(2, **RUNS)).speaks == "pod-2"


def run(number: int, image: str = "nightly:1", *conditions: tuple[str, str]) -> dict[str, Any]:
    """Return a Job as Kubernetes creates it, with the labels that select its pods."""
    labels = {"app": "nightly", "controller-uid": f"job-{number}", "job-name": f"nightly-{number}"}
    labels |= {f"batch.kubernetes.io/{name}": it for name, it in labels.items() if name != "app"}
    pods = {"metadata": {"labels": labels}, "spec": {"containers": [{"image": image}]}}
    return job(number, *conditions) | {"spec": {"template": pods}}


COMPLETE, FAILED = ("Complete", ""), ("Failed", "BackoffLimitExceeded")


@pytest.mark.parametrize(
    ("before", "next_run", "by", "what"),
    [
        (COMPLETE, run(2), Who.ORCHESTRATOR, ServiceChangeKind.STARTED),
        (COMPLETE, run(2, "nightly:2"), Who.DEPLOYMENT, ServiceChangeKind.RELEASED),
        (FAILED, run(2), Who.UNKNOWN, ServiceChangeKind.STARTED),
        (FAILED, run(2, "nightly:2"), Who.DEPLOYMENT, ServiceChangeKind.RELEASED),
    ],
)
def test_the_next_run_is_starting_until_its_pod_runs_and_is_no_release(
    before: tuple[str, str], next_run: dict[str, Any], by: Who, what: ServiceChangeKind
) -> None:
    course, _ = track_lifecycle("nightly", None, seen(run(1, "nightly:1", before)), 1)
    course, events = track_lifecycle(
        "nightly", course, seen(run(1, "nightly:1", before), next_run), 2
    )

    view = with_orchestrator_report(None, course.life, course.life.since_ms, has_health_check=False)
    assert (course.life.by, [it.what for it in events]) == (by, [what])
    assert view.is_excused(course.life.since_ms + 60_000)
    creating = pod(2, waiting={"reason": "ContainerCreating"})
    course, events = track_lifecycle("nightly", course, seen(next_run, creating), 3)
    assert (events, course.life.again) == ((), False)


def test_a_completed_pod_is_no_failure_before_its_job_reports_completion() -> None:
    ended = pod(2, terminated={"exitCode": 0, "finishedAt": AT % 3})
    ended["status"]["phase"] = "Succeeded"
    assert seen(job(2, active=1), ended).phase is OrchestratorPhase.STARTING
    waits = pod(2, waiting={"reason": "ImagePullBackOff"})
    assert seen(job(2, active=1), waits).phase is OrchestratorPhase.RETRYING


def test_jobs_are_never_started_and_need_only_read_permission() -> None:
    restart = RestartService(ServiceName("nightly"), InstanceId(1, 1, "1"))
    assert describe_action(NIGHTLY, restart).startswith("nothing")
    assert not knows_releases(NIGHTLY)
    role = role_for([NIGHTLY])
    assert "resources: [cronjobs, jobs], verbs: [list, watch]" in role
    assert "patch" not in role


async def test_the_reason_a_job_does_not_start_is_reported_with_no_extra_queries(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cron = {"kind": "CronJob", "metadata": {"name": "nightly", "uid": "cron"}}
    tool = tmp_path / "kubectl"
    tool.write_text(
        f'#!/bin/sh\necho "$*" >>{tmp_path}/asked\n'
        f'case "$*" in *jobs.batch*) read -r all <{tmp_path}/jobs; echo "$all";; *) echo \'{{"items": []}}\';; esac\n'
    )
    tool.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/bin:/usr/bin")
    jobs, _ = source(NIGHTLY)

    async def read_state(*items: dict[str, Any]) -> ObservedState:
        (tmp_path / "jobs").write_text(json.dumps({"items": [cron, *items]}) + "\n")
        state = (await jobs.poll({"nightly": NIGHTLY}))["nightly"]
        assert isinstance(state, ObservedState)
        return state

    assert (await read_state(DONE)).findings == ()
    assert len((tmp_path / "asked").read_text().splitlines()) == 1
    waits = {"reason": "ImagePullBackOff", "message": 'Back-off pulling image "nightly:2"'}
    fails = (job(2, active=1), pod(2, waiting=waits))
    (finding,) = (await read_state(*fails)).findings
    assert finding.thing
    call_count = len((tmp_path / "asked").read_text().splitlines())
    assert (await read_state(*fails)).findings == (finding,)
    assert len((tmp_path / "asked").read_text().splitlines()) == call_count + 1
    assert (await read_state(DONE)).findings == ()
