"""Observing and undoing changes to containers on a real Docker daemon."""

import asyncio
import io
import json
import os
import subprocess
import tarfile
import tempfile
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.types import ChangeKind, Policy
from engine.integrations.docker import recreate, writable_layer
from engine.integrations.docker.binding import Compose, Docker
from engine.integrations.docker.images import KEPT_IMAGES, KEPT_REPOSITORY, copy_name
from engine.integrations.docker.observer import ContainerObserver
from engine.integrations.docker.restorer import ContainerRestorer
from engine.observe.changes.observer import Part
from engine.observe.changes.undo_risks import undo_risks
from engine.observe.checks.collector import CheckContext
from engine.observe.fleet.manifest import ServiceSpec
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.restorer import PartChange
from engine.observe.platforms.tools import ActionRefusedError
from engine.server.delivery.change_delivery import ChangeSender
from tests.cluster_harness import MANIFEST
from tests.fleet.docker_machine import (
    DockerMachine,
    compose_tool,
    docker_machine,
    needs_compose,
)
from tests.programs import installed
from tests.until import wait_until

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.orchestrator,
    pytest.mark.timeout(180),
    *needs_compose(),
]
PROJECT = """name: shop
x-app: &app {image: "shop/web:${TAG}", env_file: app.env, stop_grace_period: 0s}
services:
  web:
    <<: *app
    deploy: {replicas: 2}
    volumes: [/scratch, "files:/files", "./conf:/etc/web:ro"]
    networks: {front: {aliases: [www]}, back: {}}
  migrate:
    <<: *app
    network_mode: none
    command: [sleep, "0"]
networks: {front: {}, back: {}}
volumes: {files: {}}
"""
State = dict[tuple[str, ChangeKind, str], Part]


class Site:
    """One service with its observer and restorer."""

    def __init__(self, machine: DockerMachine, directory: Path, binding: Docker | Compose) -> None:
        self.machine, self.directory = machine, directory
        self.observer = ContainerObserver({"web": binding})
        self.restorer = ContainerRestorer({"web": binding})
        self.known: State = {}
        self.reminders: list[str] = []

    def compose(self, *arguments: str) -> str:
        return self.machine.run(*compose_tool(), *arguments, cwd=self.directory)

    def read(self) -> State:
        reading = self.observer.read(CheckContext(now_ms=time.time_ns() // 1_000_000), self.known)
        assert not reading.unreadable
        self.known = {it.key: it for it in reading.parts}
        return self.known

    def changes(self, saved: State) -> list[PartChange]:
        now = self.read()
        return [
            PartChange(now[key], it) for key, it in saved.items() if now[key].content != it.content
        ]

    def restore(self, changes: list[PartChange]) -> str:
        context = ActionContext(
            "undo", self.directory, lambda: None, lambda _: None, remind=self.reminders.append
        )
        return asyncio.run(self.restorer.restore("web", changes, context))

    def inspect(self, name: str, template: str) -> str:
        return self.machine.run("docker", "inspect", f"--format={template}", name)


@pytest.fixture(scope="module")
def machine() -> Iterator[DockerMachine]:
    with (
        tempfile.TemporaryDirectory(prefix="docker-") as directory,
        docker_machine(Path(directory)) as machine,
    ):
        for release in ("1.0", "1.1"):
            machine.make_image(f"shop/web:{release}", release)
        yield machine


@pytest.fixture
def project(machine: DockerMachine, tmp_path: Path) -> Iterator[Site]:
    (tmp_path / "compose.yaml").write_text(PROJECT)
    (tmp_path / ".env").write_text("TAG=1.0\n")
    (tmp_path / "app.env").write_text("MODE=live\nDB=db\n")
    (tmp_path / "conf").mkdir()
    (tmp_path / "conf/web.conf").write_text("port 80\n")
    site = Site(machine, tmp_path, Compose("shop", "web"))
    site.compose("up", "--detach")
    yield site
    site.compose("down", "--timeout=0", "--volumes")


@pytest.fixture
def plain(machine: DockerMachine, tmp_path: Path) -> Iterator[Site]:
    yield Site(machine, tmp_path, Docker("web"))
    machine.run("sh", "-c", "docker rm --force $(docker ps --all --quiet)")


def run_web(site: Site, *arguments: str) -> None:
    site.machine.run("sh", "-c", "docker rm --force web || true")
    site.machine.run("docker", "run", "--detach", "--name=web", "--stop-timeout=0", *arguments)


def test_restarting_scaling_and_recreating_change_nothing(project: Site) -> None:
    first = project.read()
    assert len(first) == 4

    for step in ("restart web", "up -d --scale web=3 web", "up -d --force-recreate web"):
        project.compose(*step.split())
        assert project.changes(first) == [], step


def test_an_undo_keeps_volumes_and_aliases_and_deploys_no_pending_edit(project: Site) -> None:
    good = project.read()
    project.machine.run("docker", "exec", "shop-web-2", "sh", "-c", "echo kept >/scratch/file")
    (project.directory / ".env").write_text("TAG=1.1\n")
    (project.directory / "app.env").write_text("MODE=live\nDB=elsewhere\n")
    project.compose("up", "--detach", "--no-deps", "web")
    (project.directory / "app.env").write_text("MODE=pending\nDB=elsewhere\n")
    job = project.inspect("shop-migrate-1", "{{.Id}} {{.State.StartedAt}}")

    changes = project.changes(good)
    steps = " ".join(asyncio.run(project.restorer.dry_run("web", changes)))
    assert project.restore(changes) == ""

    assert [it.part.kind for it in changes] == [ChangeKind.RELEASE, ChangeKind.ENVIRONMENT]
    assert f"Correct the image in {project.directory}/.env:1," in steps
    assert f"{project.directory}/app.env:2, or the next" in steps
    assert project.changes(good) == []
    assert "app.env:2, or the next" in project.known[changes[1].part.key].reminder
    assert project.inspect("shop-migrate-1", "{{.Id}} {{.State.StartedAt}}") == job
    read = "read text </scratch/file; echo $text $MODE $DB"
    assert project.machine.run("docker", "exec", "shop-web-2", "sh", "-c", read) == "kept live db"
    networks = json.loads(project.inspect("shop-web-1", "{{json .NetworkSettings.Networks}}"))
    assert {"web", "www"} <= set(networks["shop_front"]["Aliases"])
    assert "web" in networks["shop_back"]["Aliases"]
    assert len(project.compose("ps", "--all", "--quiet", "web").split()) == 2

    project.compose("up", "--detach")
    assert project.machine.run("docker", "exec", "shop-web-2", "sh", "-c", read) == (
        "kept pending elsewhere"
    )


@pytest.mark.parametrize(
    ("section", "source", "lost"),
    [
        ("secrets", "environment: TAG", "/run/secrets/key"),
        ("configs", "content: text", "/key"),
        ("secrets", "file: app.env", ""),
    ],
)
def test_an_undo_loses_no_secret_or_config(
    project: Site, section: str, source: str, lost: str
) -> None:
    text = PROJECT.replace("    deploy: {replicas: 2}", f"    {section}: [key]")
    unused = "unused: {environment: TAG}"
    (project.directory / "compose.yaml").write_text(
        f"{text}{section}:\n  key: {{{source}}}\n  {unused}\n"
    )
    project.compose("up", "--detach", "web")
    good = project.read()
    (project.directory / ".env").write_text("TAG=1.1\n")
    project.compose("up", "--detach", "web")

    if lost:
        with pytest.raises(ActionRefusedError, match=f"would lack {lost},"):
            project.restore(project.changes(good))
    else:
        assert project.restore(project.changes(good)) == ""
    exists = f"test -s {lost or '/run/secrets/key'}"
    project.compose("exec", "-T", "web", "sh", "-c", exists)


def test_a_newer_deployment_is_not_replaced(project: Site) -> None:
    good = project.read()
    (project.directory / "app.env").write_text("DB=wrong\n")
    project.compose("up", "--detach", "web")
    changes = project.changes(good)
    (project.directory / "app.env").write_text("DB=corrected\n")
    project.compose("up", "--detach", "web")

    with pytest.raises(ActionRefusedError, match="somebody deployed web"):
        project.restore(changes)


def test_a_plain_container_returns_to_an_image_whose_tag_has_moved(plain: Site) -> None:
    docker = plain.machine.run
    plain.machine.make_image("shop/moving", "first")
    run_web(plain, "--restart=always", "--ulimit=nofile=999", "shop/moving", "sleep", "500")
    good = plain.read()
    plain.machine.make_image("shop/moving", "second")
    run_web(plain, "--restart=always", "--entrypoint=sleep", "shop/moving", "600")
    docker("docker", "image", "prune", "--force")

    assert plain.restore(plain.changes(good)) == ""

    assert plain.changes(good) == []
    assert docker("docker", "exec", "web", "sh", "-c", "read it </release; echo $it") == "first"
    kept = "{{.State.Running}} {{.HostConfig.RestartPolicy.Name}} {{.Config.Cmd}}"
    assert plain.inspect("web.replaced-by-incident-commander", kept) == "false no [600]"


def test_the_old_container_runs_again_if_the_saved_one_cannot_start(plain: Site) -> None:
    plain.machine.run("docker", "create", "--name=web", "shop/web:1.0", "no-such-program")
    broken = plain.read()
    run_web(plain, "shop/web:1.0")
    live = plain.inspect("web", "{{.Id}}")

    assert "web was not replaced" in plain.restore(plain.changes(broken))

    assert plain.machine.run("docker", "ps", "--all", "--quiet", "--no-trunc") == live
    assert plain.inspect("web", "{{.State.Running}}") == "true"


def test_a_deleted_volume_is_not_replaced_by_an_empty_one(plain: Site) -> None:
    run_web(plain, "--volume=old:/data", "shop/web:1.0")
    good = plain.read()
    run_web(plain, "--volume=new:/data", "shop/web:1.0")
    plain.machine.run("docker", "volume", "rm", "old")

    with pytest.raises(ActionRefusedError, match="the volume old of the earlier version"):
        plain.restore(plain.changes(good))


def test_trusting_one_service_keeps_its_image_although_the_policy_only_observes(plain):
    sender, binding = ChangeSender(), {"trusted": Docker("web")}
    plain.observer = ContainerObserver(binding, None, lambda: False, sender.trusted)
    run_web(plain, "--network=none", "shop/web:1.0")

    def is_kept(mode):
        spec = ServiceSpec("trusted", "http", "1.0", modes={"*": mode})
        sender.current_fleet = lambda: replace(MANIFEST, service=(spec,))
        plain.read()
        return bool(plain.machine.run("docker", "images", "-q", f"{KEPT_REPOSITORY}/trusted"))

    assert not is_kept(Policy.OBSERVE)
    assert is_kept(Policy.ASK)


def test_only_the_newest_images_stay_tagged(plain: Site) -> None:
    images = []
    for release in range(KEPT_IMAGES + 1):
        plain.machine.make_image("shop/often", f"often {release}")
        run_web(plain, "--network=none", "shop/often")
        images.append(plain.read()["web", ChangeKind.RELEASE, "image"].restore["id"])

    kept = plain.machine.run("docker", "images", "-q", "--no-trunc", f"{KEPT_REPOSITORY}/web")
    assert sorted(kept.split()) == sorted(images[1:])


@pytest.mark.parametrize("is_pruned", [False, True])
def test_an_undo_returns_to_the_anonymous_volume_and_never_to_an_empty_one(project, is_pruned):
    docker = partial(project.machine.run, "docker")
    good = project.read()
    docker("exec", "shop-web-2", "sh", "-c", "echo orders >/scratch/file")
    (project.directory / "compose.yaml").write_text(
        PROJECT.replace("[/scratch,", '["files:/scratch",')
    )
    project.compose("up", "--detach", "--no-deps", "web")
    changes = project.changes(good)
    assert [undo_risks(*it) for it in changes] == [("data-location", "mounts")]

    if is_pruned:
        docker("volume", "prune", "--force")
        with pytest.raises(ActionRefusedError, match="would start with an empty /scratch"):
            project.restore(changes)
    else:
        assert project.restore(changes) == ""
        assert (
            docker("exec", "shop-web-2", "sh", "-c", "read it </scratch/file; echo $it") == "orders"
        )


def deploy(project: Site, tag: str) -> None:
    (project.directory / ".env").write_text(f"TAG={tag}\n")
    project.compose("up", "--detach", "--no-deps", "web")


def bad_release(project: Site) -> list[PartChange]:
    good = project.read()
    deploy(project, "1.1")
    return project.changes(good)


def runs_only(project: Site, tag: str) -> bool:
    listed = project.machine.run("docker", "ps", "-a", "--format={{.Names}} {{.State}} {{.Image}}")
    found = {it for it in listed.splitlines() if "migrate" not in it}
    return found == {f"shop-web-{it + 1} running shop/web:{tag}" for it in range(2)}


def intercept_docker(site: Site, monkeypatch: pytest.MonkeyPatch, cases: str) -> None:
    """Run the shell ``cases`` on the arguments of each ``docker`` command, before the real one."""
    tool = site.directory / "bin/docker"
    tool.parent.mkdir()
    tool.write_text(
        f'#!/bin/sh\n(cd {site.directory}; case "$*" in {cases};; esac) || exit\n'
        f'exec {installed("docker")} "$@"\n'
    )
    tool.chmod(0o755)
    monkeypatch.setenv("PATH", str(tool.parent), prepend=os.pathsep)


def test_nothing_is_imported_on_a_nearly_full_disk(project, monkeypatch):
    changes = bad_release(project)
    project.machine.run("docker", "exec", "shop-web-2", "sh", "-c", "echo upload >/photo")
    intercept_docker(project, monkeypatch, "start* | import* | commit*) echo $1 >>commands")
    monkeypatch.setattr(writable_layer, "MIN_FREE_BYTES", 1 << 60)

    assert project.restore(changes) == ""
    assert (project.directory / "commands").read_text().split()[:2] == ["start", "commit"]


@pytest.mark.parametrize("is_large", [False, True])
def test_files_outside_the_volumes_are_saved(project, monkeypatch, is_large):
    docker = partial(project.machine.run, "docker")
    changes = bad_release(project)
    docker("exec", "shop-web-2", "sh", "-c", "echo upload >/photo")
    clean, written = (
        copy_name(it, project.inspect(it, "{{.Id}}")) for it in ("shop-web-1", "shop-web-2")
    )
    volumes = docker("volume", "ls", "--quiet")
    intercept_docker(project, monkeypatch, "start* | diff* | commit*) echo $1 >>commands")
    if is_large:
        monkeypatch.setattr(writable_layer, "MAX_ARCHIVE_BYTES", 512)

    assert project.restore(changes) == ""

    assert runs_only(project, "1.0")
    assert docker("volume", "ls", "--quiet") == volumes
    copy = docker("create", "--label=com.docker.compose.project=", written, "x")
    exported = subprocess.check_output(("docker", "export", copy))
    docker("rm", copy)
    with tarfile.open(fileobj=io.BytesIO(exported)) as files:
        assert files.extractfile("photo").read() == b"upload\n"
    is_committed = is_large or "overlay2" not in docker("info", "--format={{.Driver}}")
    commands = (project.directory / "commands").read_text().split()
    assert commands == ["start", *["commit", "commit"] * is_committed, "start"]
    assert bool(docker("images", "--quiet", clean)) == is_committed


@pytest.mark.parametrize("tag", ["1.0", "1.1"])
@pytest.mark.parametrize("step", ["save_layer", "_has_started"])
def test_a_deployment_during_the_undo_succeeds_and_stops_it(project, monkeypatch, step, tag):
    changes, original = bad_release(project), getattr(recreate, step)

    async def deploy_meanwhile(*arguments):
        result = await original(*arguments)
        deploy(project, tag)
        return result

    monkeypatch.setattr(recreate, step, deploy_meanwhile)

    assert "somebody deployed" in project.restore(changes)
    assert runs_only(project, tag)


@pytest.mark.parametrize("tag", ["1.0", "1.1"])
def test_a_deployment_during_the_commit_has_no_name_conflict(project, monkeypatch, tag):
    changes = bad_release(project)
    up = f"TAG={tag} {' '.join(compose_tool())} up --detach --no-deps web && touch deployed"
    intercept_docker(project, monkeypatch, f"cp*) exit 1;; commit*) {up}")

    copy = copy_name("shop-web-2", old := project.inspect("shop-web-2", "{{.Id}}"))

    message = project.restore(changes)

    assert "somebody deployed" in message
    is_safe = project.machine.run("sh", "-c", f"docker images -q {copy}; docker ps -aqf id={old}")
    assert ("removed before the files" in message) != bool(is_safe)
    assert (project.directory / "deployed").exists()
    assert runs_only(project, tag)


def test_a_full_disk_keeps_the_old_containers_and_runs_the_good_release(project, monkeypatch):
    changes = bad_release(project)
    intercept_docker(project, monkeypatch, "cp* | commit*) echo no space left >&2; exit 1")

    assert project.restore(changes) == ""

    message = " ".join(project.reminders)
    assert "the old container was kept: no space left" in message
    assert project.inspect("shop-web-1", "{{.State.Status}}") == "exited"
    project.machine.run("sh", "-ec", " && ".join(message.split("`")[1::2]))
    assert runs_only(project, "1.0")


@pytest.mark.parametrize("is_deployed", [False, True])
def test_a_failed_swap_removes_the_old_container_only_for_a_third_one(
    project, monkeypatch, is_deployed
):
    changes, old = bad_release(project), project.inspect("shop-web-2", "{{.Id}}")
    monkeypatch.setattr(recreate, "save_layer", lambda *_: asyncio.sleep(0, result=True))
    third = 'rename*" shop-web-2") docker create --name=shop-web-2 shop/web:1.0'
    cases = third if is_deployed else "*--volumes*) ;; start* | rm*) exit 1"
    with monkeypatch.context() as patch:
        intercept_docker(project, patch, f'*" {old}"*) ;; {cases}')
        assert "was not replaced" in project.restore(changes)

    state = project.machine.run(
        "docker", "ps", "-a", f"--filter=id={old}", "--format={{.Names}} {{.State}}"
    )
    project.machine.run("docker", "rm", "--force", "shop-web-2")
    assert state == ("" if is_deployed else "shop-web-2 running")


def test_an_interrupted_undo_leaves_no_stopped_or_temporary_container(project, monkeypatch):
    create = recreate.create_container

    async def interrupt(name, requests):
        created = await create(name, requests)
        if name:
            raise asyncio.CancelledError
        return created

    monkeypatch.setattr(recreate, "create_container", interrupt)

    with pytest.raises(asyncio.CancelledError):
        project.restore(bad_release(project))
    wait_until(lambda: runs_only(project, "1.1"))


def test_a_rejected_successor_does_not_stop_the_service(project, monkeypatch):
    changes, create = bad_release(project), recreate.create_container
    started = project.inspect("shop-web-2", "{{.State.StartedAt}}")

    def with_invalid_limit(name, requests):
        requests.body["HostConfig"]["Memory"] = 1
        return create(name, requests)

    monkeypatch.setattr(recreate, "create_container", with_invalid_limit)

    assert "was not replaced" in project.restore(changes)
    assert project.inspect("shop-web-2", "{{.State.StartedAt}}") == started


@pytest.mark.parametrize("command", ["start {}", "create --name={}_shop-web-2 shop/web:1.0"])
def test_a_failed_undo_leaves_a_container_that_a_person_has_taken_over(
    project, monkeypatch, command
):
    changes, states = bad_release(project), []
    old = project.inspect("shop-web-2", "{{.Id}}")[:12]
    state = partial(project.inspect, old, "{{.State.Status}} {{.State.StartedAt}}")

    async def take_over(*_):
        project.machine.run("docker", *command.format(old).split())
        states.append(state())
        raise ActionRefusedError("failed")

    monkeypatch.setattr(recreate, "save_layer", take_over)
    project.restore(changes)
    project.machine.run("docker", "rm", "--force", f"{old}_shop-web-2")

    assert states == [state()]


def test_labels_and_networks_return_and_their_lines_are_named(project):
    file = project.directory / "compose.yaml"
    file.write_text(PROJECT.replace("deploy: {replicas: 2}", "labels: [port=80]"))
    deploy(project, "1.0")
    good = project.read()
    file.write_text(file.read_text().replace("=80", "=81").replace(", back: {}", "", 1))
    deploy(project, "1.0")
    (change,) = project.changes(good)

    assert project.restore([change]) == ""

    assert project.changes(good) == []
    assert f"in {file}:6, {file}:8, or" in project.known[change.part.key].reminder


def test_a_crashing_store_returns_under_latest_and_the_advised_command_makes_that_last(project):
    (project.directory / "compose.yaml").write_text("""name: shop
services:
  web:
    image: postgres:latest
    command: [sh, -c, "read it </release; [ $$it = 15 ] && sleep 1000"]
    restart: unless-stopped
    stop_grace_period: 0s
    volumes: ["files:/data"]
    healthcheck: {test: [CMD, sleep, "0"]}
  migrate: {image: "shop/web:1.0", depends_on: [web], stop_grace_period: 0s}
volumes: {files: {}}
""")
    project.machine.make_image("postgres:latest", "15")
    project.compose("up", "--detach")
    good = project.read()
    project.machine.make_image("postgres:latest", "18")
    project.compose("up", "--detach")
    (change,) = project.changes(good)
    assert undo_risks(*change) == ("data-store-version",)

    assert project.restore([change]) == ""

    assert project.changes(good) == []
    project.machine.run(*project.known[change.part.key].reminder.split("`")[1].split())
    project.compose("up", "--detach")
    assert project.changes(good) == []


def test_a_second_undo_saves_the_plain_container_that_the_first_one_kept(plain):
    run_web(plain, "shop/web:1.0")
    good, copies = plain.read(), []
    for _ in range(2):
        run_web(plain, "shop/web:1.1")
        plain.machine.run("docker", "exec", "web", "sh", "-c", "echo upload >/photo")
        copies.append(copy_name("web", plain.inspect("web", "{{.Id}}")))
        assert plain.restore(plain.changes(good)) == ""

    assert plain.machine.run("docker", "images", "--quiet", copies[0])


def test_another_version_of_a_data_store_needs_approval(plain):
    for image in ("redis:7", "valkey/valkey:9"):
        plain.machine.make_image(image, image)
    run_web(plain, "redis:7")
    good = plain.read()
    run_web(plain, "valkey/valkey:9")

    assert [undo_risks(*it) for it in plain.changes(good)] == [("data-store-version",)]
