"""The engine's deployer builds rows from journals and runs each command as a separate process."""

import asyncio
import signal
import sys
from pathlib import Path

import msgspec
import pytest

from engine.core.types import AuthorId, Digest
from engine.stream.deploy_commands import DeployCommand, DeployVerb
from engine.stream.state import Health
from infra.deploy.deployer import LocalDeployer
from infra.deploy.journal import DeployJournalLine, DeployProgress, DeployRunStore, write_durably
from infra.deploy.local_lock import DeployLockHolder, local_lock
from infra.deploy.plan import (
    DeployPlan,
    Hazard,
    HazardLevel,
    IdleCostEstimate,
    PlannedResourceChange,
    StackPlan,
)
from infra.deploy.report import HealthReport
from infra.deploy.run import (
    AnyDeployEvent,
    AssemblySynthesised,
    BakeCompleted,
    DeployApproved,
    DeployCheckResult,
    DeployCheckVerdict,
    DeployHealthChecked,
    DeployKind,
    DeployPlanned,
    DeployStarted,
    DeployStepFailed,
    DeployStepSucceeded,
    PreflightCompleted,
)
from tests.until import until

PLAN = "ab" * 32


def deploy_command(verb: DeployVerb, environment: str = "local", **more: str) -> DeployCommand:
    return DeployCommand(
        Digest(b"c" * 32),
        AuthorId("anna"),
        1,
        verb,
        environment,
        more.get("plan", ""),
        more.get("typed", ""),
        0,
    )


@pytest.fixture
def shelf(tmp_path: Path) -> DeployRunStore:
    return DeployRunStore(tmp_path, "local").make()


def write(shelf: DeployRunStore, *events: AnyDeployEvent | DeployProgress) -> None:
    directory = shelf.new()
    began = DeployStarted(
        directory.number, DeployKind.APPLY, "local", "here", "b1", True, False, 0, 0
    )
    for event in (began, *events):
        directory.append(DeployJournalLine(1_790_000_000_000, 1, event))
    change = PlannedResourceChange("Table", "AWS::DynamoDB::Table", "Remove")
    hazard = Hazard(HazardLevel.DANGER, "deletion", "S", "Table", "it is deleted")
    stack = StackPlan("S", new=False, changes=(change,))
    plan = DeployPlan("local", "here", "aa", (stack,), (hazard,), IdleCostEstimate(0, 0, 1, ()))
    write_durably(directory.plan, msgspec.json.encode(plan))


BEFORE = (PreflightCompleted(()), AssemblySynthesised("aa"), DeployPlanned(PLAN, 1, ("S",), 1))


def test_a_plan_that_waits_is_shown_with_its_hazards(shelf: DeployRunStore) -> None:
    write(shelf, *BEFORE)
    desk = LocalDeployer(shelf.root)
    desk.poll()

    row = desk.rows["local"]
    assert (row.phase, row.plan, row.busy) == ("approval", PLAN, False)
    assert row.hazards[1].startswith("broken deletion S.Table")
    assert row.health is Health.UNKNOWN


def test_progress_and_reasons_are_shown_and_only_what_changed_is_read_again(
    shelf: DeployRunStore,
) -> None:
    write(shelf, PreflightCompleted(()), DeployStepFailed("the CDK does not run", "make venv"))
    desk = LocalDeployer(shelf.root)
    desk.poll()
    first = desk.rows
    desk.poll()
    assert desk.rows is first

    write(shelf, *BEFORE, DeployProgress("S", "Table", "T", "DELETE_FAILED", "no", 0, 1, 12.0))
    desk.poll()
    row = desk.rows["local"]
    assert row.stacks == ("broken S 0/1 DELETE_FAILED Table, about 12 s left",)
    assert "refused" in row.history[1]
    assert desk.rows["dev"] is first["dev"]


def test_after_a_rollback_the_restored_build_is_shown(shelf: DeployRunStore) -> None:
    write(shelf, *BEFORE)
    began = DeployStarted(2, DeployKind.APPLY, "local", "here", "b2", False, False, 0, good=1)
    failed = DeployHealthChecked((DeployCheckResult("http", DeployCheckVerdict.FAILED, "503"),))
    directory = shelf.new()
    for event in (
        began,
        *BEFORE,
        DeployStepSucceeded(),
        failed,
        DeployStepSucceeded(),
        DeployHealthChecked(()),
    ):
        directory.append(DeployJournalLine(1_790_000_000_000, 1, event))
    desk = LocalDeployer(shelf.root)
    desk.poll()

    row = desk.rows["local"]
    assert (row.phase, row.build) == ("rolled back", "b1")
    assert "apply: rolled back, build b2" in row.history[0]


def test_an_inconclusive_check_neither_worsens_health_nor_shows_green(
    shelf: DeployRunStore,
) -> None:
    findings = (
        DeployCheckResult("http", DeployCheckVerdict.OK, "200", 12.0),
        DeployCheckResult(
            "opensearch", DeployCheckVerdict.CONTROL_PLANE_ONLY, "no search behind it"
        ),
    )
    report = HealthReport(1, "local", "b1", findings, {}, ("S.Table",))
    write_durably(shelf.health, msgspec.json.encode(report))
    desk = LocalDeployer(shelf.root)
    desk.poll()

    row = desk.rows["local"]
    assert row.health is Health.OK
    assert row.checks == (
        "ok http: 200, 12 ms",
        "unknown opensearch: control-plane-only, no search behind it",
    )
    assert row.drift == "S.Table"


def test_a_paused_environment_is_shown_as_paused_and_not_as_broken(shelf: DeployRunStore) -> None:
    write(
        shelf,
        *BEFORE,
        DeployApproved(PLAN, "anna"),
        DeployStepSucceeded(),
        DeployHealthChecked(()),
        BakeCompleted(),
    )
    findings = (
        DeployCheckResult("http", DeployCheckVerdict.OK, "200"),
        DeployCheckResult("agents", DeployCheckVerdict.PAUSED, "no task runs"),
    )
    report = HealthReport(1, "local", "b1", findings, {}, ())
    write_durably(shelf.health, msgspec.json.encode(report))
    desk = LocalDeployer(shelf.root)
    desk.poll()

    row = desk.rows["local"]
    assert (row.phase, row.health) == ("paused", Health.OK)
    assert row.checks[1] == "unknown agents: paused, no task runs"


def test_an_unconfigured_or_unreadable_environment_shows_the_reason(shelf: DeployRunStore) -> None:
    (shelf.path / "good.json").write_text("{")
    desk = LocalDeployer(shelf.root)
    desk.poll()

    assert "good.json" in desk.rows["local"].target
    assert "account is not set" in desk.rows["prod"].target


async def test_commands_that_cannot_start_report_the_reason(shelf: DeployRunStore) -> None:
    desk = LocalDeployer(shelf.root)

    assert "unknown environment" in await desk.submit(deploy_command(DeployVerb.PLAN, "../etc"))
    assert "account is not set" in await desk.submit(deploy_command(DeployVerb.APPLY, "prod"))
    with local_lock(shelf.lock, DeployLockHolder("ben@desk", 1, 1, 0)):
        assert "is already running" in await desk.submit(deploy_command(DeployVerb.APPLY))


async def test_a_command_runs_as_a_separate_process_whose_output_is_kept(
    shelf: DeployRunStore,
) -> None:
    desk = LocalDeployer(shelf.root)

    assert await desk.submit(deploy_command(DeployVerb.HEALTH)) == ""
    desk.poll()
    assert desk.rows["local"].output == "starting health"
    assert not desk.rows["local"].busy, "to ask how it is keeps nobody from working on it"
    assert "is still running" in await desk.submit(deploy_command(DeployVerb.PLAN))

    def ended() -> bool:
        desk.poll()
        return desk.rows["local"].output.startswith("health ended with exit code 1: ")

    await until(ended, 50)
    assert "emulator is not running" in desk.rows["local"].output


ORDERING = """
import asyncio, os, signal, sys
from pathlib import Path
from infra.deploy.deployer import LocalDeployer
from tests.deploy.test_engine_deployer import deploy_command
from engine.stream.deploy_commands import DeployVerb
assert asyncio.run(LocalDeployer(Path(sys.argv[1])).submit(deploy_command(DeployVerb.HEALTH))) == ""
os.kill(os.getpid(), signal.SIGKILL)
"""


async def test_a_command_continues_when_the_panel_is_killed(shelf: DeployRunStore) -> None:
    killed = await asyncio.create_subprocess_exec(sys.executable, "-c", ORDERING, str(shelf.root))
    assert await killed.wait() == -signal.SIGKILL

    await until(lambda: "emulator is not running" in (shelf.path / "panel.log").read_text(), 50)
