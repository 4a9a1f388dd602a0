"""The real recorder and executor undo one edit of a Compose project on a real Docker daemon."""

import asyncio
import subprocess
from contextlib import closing

import pytest

from engine.core.clock import SystemClock
from engine.core.interfaces import ActionKey
from engine.core.lifecycle import ActionHold
from engine.core.redaction import redact_configuration
from engine.core.types import OutcomeKind, RevertChange
from engine.integrations.docker import replicas, restorer
from engine.integrations.docker.binding import Compose
from engine.integrations.docker.observer import ContainerObserver
from engine.observe.changes.model import JudgedChange
from engine.observe.changes.runner import ChangeRecorder
from engine.observe.changes.settings import ChangesConfig
from engine.observe.changes.store.stored_tracker import StoredTracker
from engine.observe.checks.collector import ServiceTarget
from engine.outputs.summary.change_text import shown_change, undo_reminders
from engine.remediation.actions.revert_change import RevertChangeHandler
from engine.remediation.actuator.guarded_executor import GuardedExecutor
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.reader import ServiceStateReader
from tests.fleet import test_docker_changes as changes
from tests.fleet.docker_machine import compose_tool

pytestmark, machine = changes.pytestmark, changes.machine
PROJECT = """name: shop
x-app: &app {image: "shop/web:1.0", environment: ["MODE=${MODE}"], stop_grace_period: 0s, network_mode: none, restart: unless-stopped}
services:
  db:
    <<: *app
    restart: always
    command: [sh, -c, "[ $$MODE != crash ] && sleep 1000"]
    healthcheck: {test: [CMD, sh, -c, "[ $$MODE != sick ]"], interval: 1s, retries: 2}
  web: {<<: *app, depends_on: {db: {condition: service_healthy}}}
  worker: {<<: *app, depends_on: [web]}
"""
BINDINGS = {it: Compose("shop", it) for it in ("db", "web", "worker")}


class Project(changes.Site):
    """A project with the actuator's recorder and executor."""

    def __init__(self, machine, directory, stored, store):
        super().__init__(machine, directory, BINDINGS["web"])
        clock, targets = SystemClock(), tuple(ServiceTarget(name=it) for it in BINDINGS)
        observers, restorers = [ContainerObserver(BINDINGS)], [restorer.ContainerRestorer(BINDINGS)]
        self.recorder = ChangeRecorder(
            stored, observers, lambda: targets, clock, redact_configuration
        )
        self.reader = ServiceStateReader(BINDINGS, store, clock)
        handler = RevertChangeHandler(
            self.recorder, BINDINGS, self.reader, directory / "copies", restorers
        )
        self.executor, self.undone = (
            GuardedExecutor({RevertChange: handler}, self.reader, store),
            [],
        )

    async def up(self, mode):
        (self.directory / ".env").write_text(f"MODE={mode}\n")
        argv = (*compose_tool(), "up", "--detach")
        await asyncio.to_thread(subprocess.run, argv, cwd=self.directory, capture_output=True)
        for it in BINDINGS:
            await self.recorder.current(it)
            await self.reader.poll(it)

    async def undo(self, service):
        change = next(it for it in self.recorder.report.changes if it.record.service == service)
        action = RevertChange(service, change.id, change.record.new, change.record.old)
        self.undone.append(change)
        return await self.executor.perform(ActionKey(change.id, 0), action)

    def follow_up(self):
        judged = (
            JudgedChange(change=it, reverted_ms=int(it in self.undone))
            for it in self.recorder.report.changes
        )
        shown = list(map(shown_change, judged))
        return " ".join(undo_reminders([it for it in shown if it.reverted_ms][:1], shown))

    def states(self):
        template = "{{.State.Status}} {{index .Config.Env 0}}"
        return [self.inspect(f"shop-{it}-1", template).replace("MODE=", "") for it in BINDINGS]


@pytest.fixture
async def project(machine, tmp_path, monkeypatch):
    monkeypatch.setattr(replicas, "CREATION_MS", 0)
    (tmp_path / "compose.yaml").write_text(PROJECT)
    with (
        closing(StoredTracker(tmp_path / "saved", ChangesConfig(), redact_configuration)) as stored,
        closing(ExecutorStore(tmp_path / "store.sqlite")) as store,
    ):
        found = Project(machine, tmp_path, stored, store)
        (tmp_path / ".env").write_text("MODE=good\n")
        found.compose("up", "--detach")
        task = asyncio.create_task(found.recorder.run())
        await found.recorder.current("db")
        yield found
        task.cancel()
        await asyncio.wait([task])
    found.compose("down", "--timeout=0")


@pytest.mark.parametrize("mode", ["sick", "crash"])
async def test_a_database_returns_and_its_waiting_dependents_start(project, mode):
    await project.up(mode)
    assert project.states()[1:] == [f"created {mode}"] * 2

    for it in ("db", "web"):
        report = await project.undo(it)
        assert report.outcome is OutcomeKind.DONE, report.reason

    assert project.states() == ["running good", "running good", f"running {mode}"]
    assert project.follow_up().endswith("still in effect in worker.")
    assert "Not started" not in project.follow_up()


async def test_a_dependent_that_compose_has_stopped_runs_again(project):
    text = PROJECT.replace("service_healthy", "service_healthy, restart: true")
    (project.directory / "compose.yaml").write_text(
        text.replace("*app, ", "*app, environment: [MODE=good], ")
    )
    project.compose("up", "--detach", "--force-recreate", "web")  # This renews its labels.
    await project.up("sick")

    assert (await project.undo("db")).outcome is OutcomeKind.DONE
    assert project.states() == ["running good"] * 3


async def test_a_container_that_was_just_created_holds_the_undo(project, monkeypatch):
    monkeypatch.setattr(replicas, "CREATION_MS", 600_000)
    await project.up("sick")

    assert (await project.undo("db")).reason == ActionHold.DEPLOYMENT


async def test_a_waiting_migration_is_reported_and_not_run(project):
    as_job = PROJECT.replace("[web]", "{web: {condition: service_completed_successfully}}")
    (project.directory / "compose.yaml").write_text(as_job)
    await project.up("sick")

    assert (await project.undo("db")).outcome is OutcomeKind.DONE
    assert project.states() == ["running good", "created sick", "created sick"]
    assert "Not started: web, worker." in project.follow_up()


async def test_no_dependent_is_started_during_a_new_deployment(project, monkeypatch):
    start = restorer.start_dependents

    def deploy_first(*arguments):
        project.compose("up", "--no-start", "--no-deps", "--force-recreate", "worker")
        return start(*arguments)

    monkeypatch.setattr(restorer, "start_dependents", deploy_first)
    await project.up("sick")
    await project.undo("db")

    assert project.states() == ["running good", "created sick", "created sick"]
    assert "Not started: web." in project.follow_up()


async def test_a_kept_container_and_an_untouched_database_are_reminders(project, monkeypatch):
    await project.up("new")
    changes.intercept_docker(project, monkeypatch, "cp* | commit*) echo no space >&2; exit 1")

    for it in ("web", "worker"):
        assert (await project.undo(it)).outcome is OutcomeKind.DONE

    text = project.follow_up()
    assert text.endswith("still in effect in db.")
    project.machine.run("sh", "-ec", "; ".join(it for it in text.split("`") if "docker rm" in it))
    assert project.states() == ["running new", "running good", "running good"]
