"""On the emulator, every deployment fault ends in a defined state that can be recovered from."""

import contextlib
import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import boto3
import pytest
from botocore.awsrequest import AWSResponse
from botocore.exceptions import ClientError

from infra.deploy.account_lock import AccountLock
from infra.deploy.cdk import CdkRunner
from infra.deploy.cloud import AwsAccountClient
from infra.deploy.local_lock import DeployLockHeld, DeployLockHolder
from infra.deploy.run import DeployApproved, DeployKind, DeployPhase, DeployRunState
from infra.environments import DeployApprovalPolicy
from infra.localaws import RunningEmulator, find_local_aws, start_local_aws, stop_local_aws
from tests.deploy.small import Small, queue

pytestmark = [pytest.mark.fleet, pytest.mark.timeout(300)]

BAD = {"FifoQueue": True}
"""Invalid queue properties: a FIFO queue's name must end in ``.fifo``."""


@pytest.fixture(scope="module")
def emulator(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningEmulator]:
    directory = tmp_path_factory.mktemp("emulator")
    running = start_local_aws(directory)
    before = dict(os.environ)
    os.environ.update(running.environment())
    CdkRunner(running.environment(), directory / "bootstrap.log").bootstrap(
        "123456789012", "us-east-1"
    )
    try:
        yield running
    finally:
        stop_local_aws(directory)
        os.environ.clear()
        os.environ.update(before)


@pytest.fixture
def small(
    emulator: RunningEmulator, tmp_path: Path, request: pytest.FixtureRequest
) -> Iterator[Small]:
    made = Small(emulator, tmp_path, f"t{abs(hash(request.node.name)) % 10**8}")
    yield made
    made.clean()


def test_a_failed_resource_creation_is_rolled_back_to_the_last_good_build(small: Small) -> None:
    good = small.conduct(DeployKind.APPLY, small.template(queue(small.name, VisibilityTimeout=30)))
    bad = small.conduct(
        DeployKind.APPLY, small.template(queue(small.name, VisibilityTimeout=60, **BAD))
    )

    assert good.phase is DeployPhase.DONE
    assert bad.phase is DeployPhase.ROLLED_BACK
    assert "Queue" in bad.reason
    assert small.visibility() == "30"
    assert small.shelf.good() == good.number


def test_only_an_alarm_that_begins_after_the_approval_rolls_back(small):
    watch, alarm = small.cloud.client("cloudwatch"), {"AlarmName": "ic-local-test"}
    watch.put_metric_alarm(
        **alarm,
        Namespace="Test",
        MetricName="Errors",
        Statistic="Sum",
        Period=60,
        EvaluationPeriods=1,
        Threshold=0,
        ComparisonOperator="GreaterThanThreshold",
    )

    def fire():
        for state in ("OK", "ALARM"):
            watch.set_alarm_state(**alarm, StateValue=state, StateReason="test")
        return True

    try:
        fire()
        time.sleep(1)  # The times of alarms are compared in whole seconds.
        repair = small.conduct(DeployKind.APPLY, small.template(queue(small.name)))
        bad = small.conduct(
            DeployKind.APPLY,
            small.template(queue(small.name, VisibilityTimeout=60)),
            is_healthy=fire,
        )
    finally:
        watch.delete_alarms(AlarmNames=[*alarm.values()])

    assert (repair.phase, bad.phase) == (DeployPhase.DONE, DeployPhase.ROLLED_BACK)
    assert any("ic-local-test fired before" in it for it in small.lines)


def test_a_change_that_fails_the_health_check_is_rolled_back_automatically(small: Small) -> None:
    small.conduct(DeployKind.APPLY, small.template(queue(small.name, VisibilityTimeout=30)))
    bad = small.conduct(
        DeployKind.APPLY,
        small.template(queue(small.name, VisibilityTimeout=60)),
        is_healthy=lambda: small.visibility() == "30",
    )

    assert bad.phase is DeployPhase.ROLLED_BACK
    assert bad.reason.startswith("health:")
    assert small.visibility() == "30"


def test_a_failed_first_creation_names_the_fix_and_the_next_apply_performs_it(
    small: Small,
) -> None:
    failed = small.conduct(DeployKind.APPLY, small.template(queue(small.name, **BAD)))
    assert failed.phase is DeployPhase.FAILED
    assert "main.py deploy apply local" in failed.remedy
    assert small.status() == "ROLLBACK_COMPLETE"

    refused = small.conduct(DeployKind.PLAN, small.template(queue(small.name)))
    assert refused.phase is DeployPhase.REFUSED
    assert "ROLLBACK_COMPLETE" in refused.reason

    fixed_run = small.conduct(DeployKind.APPLY, small.template(queue(small.name)))
    assert fixed_run.phase is DeployPhase.DONE
    assert any("delete the stack, whose creation failed" in line for line in small.lines)


# --- failed rollbacks -----------------------------------------------------------------------------


def with_a_wait(name: str) -> dict[str, Any]:
    """Return a template whose update stops at a final wait condition until it is signalled."""
    template = with_a_document(name, 60)
    template["Resources"]["Wait"] = {
        "Type": "AWS::CloudFormation::WaitCondition",
        "DependsOn": ["Queue", "Side"],
        "CreationPolicy": {"ResourceSignal": {"Count": 1, "Timeout": "PT2M"}},
    }
    return template


def with_a_document(name: str, seconds: int) -> dict[str, Any]:
    template = queue(name, VisibilityTimeout=seconds)
    template["Resources"]["Side"] = {
        "Type": "AWS::SSM::Document",
        "Properties": {"Name": name, "DocumentType": "Command", "Content": sleeping(seconds)},
    }
    return template


def sleeping(seconds: int) -> dict[str, Any]:
    """Return a document that is identifiable by its number of seconds."""
    step = {"runCommand": [f"sleep {seconds}"]}
    return {
        "schemaVersion": "2.2",
        "mainSteps": [{"action": "aws:runShellScript", "name": "sleep", "inputs": step}],
    }


def sabotage(small: Small) -> None:
    """After all changes, delete the document outside CloudFormation and fail the wait condition."""
    cloud = AwsAccountClient(boto3.Session(region_name="us-east-1"))
    documents, formation = cloud.client("ssm"), cloud.client("cloudformation")

    def waits() -> bool:
        events = cloud.events(small.name, 0.0)
        return any(it.logical == "Wait" and it.status.endswith("_IN_PROGRESS") for it in events)

    def fail() -> bool:
        try:
            formation.signal_resource(
                StackName=small.name, LogicalResourceId="Wait", UniqueId="1", Status="FAILURE"
            )
        except ClientError:
            # The condition accepts signals only shortly after it reports that it is waiting.
            return False
        return True

    def once(holds: Callable[[], bool]) -> None:
        deadline = time.monotonic() + 120
        while not holds() and time.monotonic() < deadline:
            time.sleep(0.05)

    def work() -> None:
        once(waits)
        documents.delete_document(Name=small.name)
        once(fail)

    threading.Thread(target=work, daemon=True).start()


def stuck(small: Small) -> DeployRunState:
    """Return a deployment whose CloudFormation rollback has failed too."""
    small.conduct(DeployKind.APPLY, small.template(with_a_document(small.name, 30)))
    sabotage(small)
    return small.conduct(DeployKind.APPLY, small.template(with_a_wait(small.name)))


def test_a_failed_rollback_names_the_resource_and_an_operator_can_skip_it(small: Small) -> None:
    failed = stuck(small)

    assert (failed.phase, failed.rollbacks) == (DeployPhase.FAILED, 2), (failed, small.lines)
    assert small.status() == "UPDATE_ROLLBACK_FAILED"
    assert f"{small.name} cannot roll back ({small.name}.Side)" in failed.reason
    assert f"main.py deploy rollback local --orphan {small.name}.Side" in failed.remedy

    back = small.conduct(DeployKind.ROLLBACK, given_up=["Side"])
    assert back.phase is DeployPhase.ROLLED_BACK
    assert small.status() == "UPDATE_ROLLBACK_COMPLETE"
    assert small.visibility() == "30"


def test_a_failed_rollback_continues_once_the_missing_resource_is_restored(small: Small) -> None:
    assert stuck(small).phase is DeployPhase.FAILED
    small.cloud.client("ssm").create_document(
        Name=small.name, DocumentType="Command", Content=json.dumps(sleeping(60))
    )

    fixed_run = small.conduct(DeployKind.APPLY, small.template(with_a_document(small.name, 45)))

    assert fixed_run.phase is DeployPhase.DONE
    assert any("UPDATE_ROLLBACK_FAILED: will continue its rollback" in line for line in small.lines)
    assert small.visibility() == "45"


# --- crashes --------------------------------------------------------------------------------------


def kill_when_it_runs(cdk: CdkRunner) -> None:
    """Kill the CDK process of the first step, as the OOM killer would."""

    def kill() -> None:
        deadline = time.monotonic() + 30
        while not cdk.pid and time.monotonic() < deadline:
            time.sleep(0.005)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(cdk.pid, signal.SIGKILL)

    threading.Thread(target=kill, daemon=True).start()


def test_a_cdk_killed_before_any_change_leaves_nothing_started(small: Small) -> None:
    plain = small.make_cdk

    def lost(log: Path) -> CdkRunner:
        cdk = plain(log)
        kill_when_it_runs(cdk)
        return cdk

    small.make_cdk = lost
    assembly = small.template(queue(small.name))
    run = small.conduct(DeployKind.APPLY, assembly)

    assert run.phase is DeployPhase.REFUSED
    assert "SIGKILL" in run.reason
    small.make_cdk = plain
    assert small.conduct(DeployKind.APPLY, assembly).phase is DeployPhase.DONE


def test_a_cdk_killed_during_rollback_is_restarted(small: Small) -> None:
    small.conduct(DeployKind.APPLY, small.template(queue(small.name, VisibilityTimeout=30)))
    plain = small.make_cdk
    killed: list[DeployPhase] = []

    def lost(log: Path) -> CdkRunner:
        cdk = plain(log)
        phase = small.shelf.newest().run().phase  # type: ignore[union-attr]
        if phase is DeployPhase.ROLLBACK and not killed:
            killed.append(phase)
            kill_when_it_runs(cdk)
        return cdk

    small.make_cdk = lost
    bad = small.conduct(
        DeployKind.APPLY,
        small.template(queue(small.name, VisibilityTimeout=60)),
        is_healthy=lambda: small.visibility() == "30",
    )

    assert killed
    assert (bad.phase, bad.rollbacks) == (DeployPhase.ROLLED_BACK, 2)
    assert small.visibility() == "30"


DYING = """
import os, resource, signal, sys
from pathlib import Path
from infra.deploy.cloud import AwsAccountClient
from infra.deploy.run import DeployKind
from infra.deploy.steps import DeployStepExecutor
from infra.localaws import find_local_aws
from tests.deploy.small import Small

directory, root, name, assembly, kind, visibility, where = sys.argv[1:]
running = find_local_aws(Path(directory))
os.environ.update(running.environment())
small = Small(running, Path(root), name)

def die():
    os.kill(os.getpid(), signal.SIGKILL)

def leave_no_room():
    size = small.shelf.newest().events.stat().st_size
    resource.setrlimit(resource.RLIMIT_FSIZE, (size + 20, size + 20))

class Begun(AwsAccountClient):
    def execute(self, name, change_set, *, protected):
        super().execute(name, change_set, protected=protected)
        {"begun": die, "full": leave_no_room}.get(where, lambda: None)()

done = DeployStepExecutor.do

def do(self, effect, run, directory):
    came = done(self, effect, run, directory)
    if type(effect).__name__ == where:
        die()
    return came

DeployStepExecutor.do = do
small.make_cloud = lambda session: Begun(session, poll_s=0.05)
is_healthy = lambda: visibility in ("", small.visibility())
small.conduct(DeployKind(kind), Path(assembly) if assembly else None, is_healthy=is_healthy)
"""


def dies(
    small: Small, kind: DeployKind, where: str, assembly: Path | None = None, visibility: str = ""
) -> subprocess.CompletedProcess[str]:
    """Run a deployment that exits after step ``where``, before the step is journalled."""
    arguments = (
        small.emulator,
        small.root,
        small.name,
        assembly or "",
        kind.value,
        visibility,
        where,
    )
    return subprocess.run(
        [sys.executable, "-c", DYING, *map(str, arguments)],
        check=False,
        capture_output=True,
        text=True,
    )


def phase(small: Small) -> DeployPhase:
    newest = small.shelf.newest()
    assert newest is not None
    return newest.run().phase


def test_a_deployment_killed_at_any_step_is_resumed_by_the_same_command(small: Small) -> None:
    good = small.template(queue(small.name, VisibilityTimeout=30))
    for where, left in (
        ("MakePlan", DeployPhase.PLAN),
        ("begun", DeployPhase.APPLY),
        ("ApplyStacks", DeployPhase.APPLY),
        ("CheckHealth", DeployPhase.HEALTH),
        ("WatchAlarms", DeployPhase.BAKE),
    ):
        done = dies(small, DeployKind.APPLY, where, good)
        assert (done.returncode, phase(small)) == (-signal.SIGKILL, left), done.stderr[-2000:]
    deployed = small.conduct(DeployKind.APPLY, good)
    assert deployed.phase is DeployPhase.DONE
    assert deployed.number == 2, "before a change one begins anew, after it one goes on"

    bad = small.template(queue(small.name, VisibilityTimeout=60))
    for where, left in (
        ("RollBackToKnownGood", DeployPhase.ROLLBACK),
        ("CheckHealth", DeployPhase.RECHECK),
    ):
        done = dies(small, DeployKind.APPLY, where, bad, visibility="30")
        assert (done.returncode, phase(small)) == (-signal.SIGKILL, left), done.stderr[-2000:]
    back = small.conduct(DeployKind.APPLY, bad)
    assert (back.phase, small.visibility()) == (DeployPhase.ROLLED_BACK, "30")

    done = dies(small, DeployKind.DESTROY, "DestroyStacks")
    assert (done.returncode, phase(small)) == (-signal.SIGKILL, DeployPhase.DESTROY), done.stderr
    assert small.conduct(DeployKind.DESTROY).phase is DeployPhase.DESTROYED


def test_a_disk_that_fills_up_while_it_applies_stops_the_command_and_not_the_deployment(
    small: Small,
) -> None:
    assembly = small.template(queue(small.name))
    done = dies(small, DeployKind.APPLY, "full", assembly)

    assert done.returncode == 1
    assert "the disk is full" in done.stderr
    assert phase(small) is DeployPhase.APPLY
    assert small.conduct(DeployKind.APPLY, assembly).phase is DeployPhase.DONE
    assert any("was interrupted in phase apply: continuing it" in line for line in small.lines)


class Throttled(AwsAccountClient):
    """An account whose CloudFormation throttles every second call for a while."""

    def __init__(self, session: boto3.Session) -> None:
        super().__init__(session, poll_s=0.05)
        self.refused = 0
        self._call_count = 0

    def client(self, service: str) -> object:
        new = service not in self._clients
        client = super().client(service)
        if new and service == "cloudformation":
            client.meta.events.register("before-send.cloudformation", self._refuse)
        return client

    def _refuse(self, request: object, **_: object) -> AWSResponse | None:
        self._call_count += 1
        if self._call_count % 2 or self.refused >= 6:
            return None
        self.refused += 1
        body = (
            b"<ErrorResponse><Error><Type>Sender</Type><Code>Throttling</Code>"
            b"<Message>Rate exceeded</Message></Error></ErrorResponse>"
        )

        class Raw:
            def stream(self, **_: object) -> Iterator[bytes]:
                yield body

        url = getattr(request, "url", "")
        return AWSResponse(url, 400, {"content-type": "text/xml"}, Raw())


def test_api_throttling_only_delays_a_deployment(small: Small) -> None:
    made: list[Throttled] = []

    def throttled(session: boto3.Session) -> AwsAccountClient:
        made.append(Throttled(session))
        return made[-1]

    small.make_cloud = throttled
    run = small.conduct(DeployKind.APPLY, small.template(queue(small.name)))

    assert run.phase is DeployPhase.DONE
    assert made[0].refused == 6


def test_a_plan_is_applied_only_by_its_own_digest(small: Small) -> None:
    from dataclasses import replace

    small.environment = replace(small.environment, approval=DeployApprovalPolicy.PLAN)
    assembly = small.template(queue(small.name))
    planned = small.conduct(DeployKind.PLAN, assembly)
    assert planned.phase is DeployPhase.APPROVAL
    assert small.status() in ("", "REVIEW_IN_PROGRESS"), "a plan changes nothing"

    other = small.conduct(DeployKind.APPLY, assembly, approve="0" * 12)
    assert other.phase is DeployPhase.REFUSED
    assert other.plan == planned.plan, "the same assembly against the same account"

    applied = small.conduct(DeployKind.APPLY, assembly, approve=planned.plan[:12])
    assert applied.phase is DeployPhase.DONE
    by_hand = small.conduct(
        DeployKind.APPLY,
        small.template(queue(small.name, VisibilityTimeout=61)),
        answer=lambda digest: DeployApproved(digest, "anna"),
    )
    assert (by_hand.phase, by_hand.approved_by) == (DeployPhase.DONE, "anna")
    small.build = "build-2"
    back = small.conduct(DeployKind.ROLLBACK)
    assert back.phase is DeployPhase.ROLLED_BACK
    assert small.visibility() == "30", "what was before"
    assert small.shelf.good() == applied.number
    assert back.build == applied.build, "not that of the sources that lie here now"
    assert small.conduct(DeployKind.DESTROY).phase is DeployPhase.DESTROYED
    assert small.status() == ""


# --- the account's lock ----------------------------------------------------------------------------


def lock_of(emulator: RunningEmulator, who: str, **pace: float) -> AccountLock:
    s3 = emulator.client("s3")
    bucket = "lock-test"
    with contextlib.suppress(s3.exceptions.BucketAlreadyOwnedByYou):
        s3.create_bucket(Bucket=bucket)
    return AccountLock(s3, bucket, "lock.json", DeployLockHolder(who, 1, 7, 0), **pace)


def test_two_machines_cannot_deploy_one_environment_at_a_time(emulator: RunningEmulator) -> None:
    with (
        lock_of(emulator, "anna@desk").held(),
        pytest.raises(DeployLockHeld, match="anna@desk"),
        lock_of(emulator, "ben@desk").held(),
    ):
        pass
    with lock_of(emulator, "ben@desk").held():
        pass


def test_an_abandoned_lock_is_taken_over_and_its_old_holder_notices(
    emulator: RunningEmulator,
) -> None:
    # The lock is renewed only after the takeover, as by a machine that was asleep.
    with (
        lock_of(emulator, "anna@desk", renew_s=5.0).held() as deserted,
        lock_of(emulator, "ben@desk", stale_s=0.0).held() as taken,
    ):
        assert deserted.lost.wait(30)
        assert not taken.lost.is_set()


def test_the_emulator_can_be_found_again(emulator: RunningEmulator) -> None:
    assert find_local_aws(emulator.directory) is not None
