"""The task launcher in isolation: images, mount points and cleanup of exited tasks."""

import sys
from pathlib import Path

import pytest

from infra.localaws.processes import pids_in
from lab.aws_emulator.addresses import TaskAddresses
from lab.aws_emulator.launcher import (
    DockerNotFound,
    Launcher,
    UnknownImage,
    Volumes,
    image_entrypoint,
)
from lab.aws_emulator.volumes import volume_directory
from tests.until import wait_until


def test_an_image_is_known_by_its_repository_whatever_its_tag() -> None:
    assert image_entrypoint("incident-commander:local") == image_entrypoint(
        "registry.example/team/incident-commander@sha256:0"
    )
    assert image_entrypoint("shell") == ()
    with pytest.raises(UnknownImage, match="the emulator supports only"):
        image_entrypoint("postgres:16")


def test_a_mount_point_maps_to_its_directory_and_the_longest_match_wins(tmp_path: Path) -> None:
    data_dir, own = tmp_path / "run", tmp_path / "own"
    volumes = Volumes([f"{data_dir}:/run:rw", f"{own}:/run/agents/a:rw"])

    assert volumes.here("/run") == str(data_dir)
    assert volumes.here("/run/agents/a/key") == f"{own}/key"
    assert volumes.here("/runner") == "/runner"
    assert volumes.here("--flag") == "--flag"
    assert data_dir.is_dir()


@pytest.mark.parametrize("system", ["..", "a/b", "a:b", "."])
def test_a_volume_name_cannot_escape_the_volumes_directory(tmp_path: Path, system: str) -> None:
    assert (
        volume_directory({"efsVolumeConfiguration": {"fileSystemId": system}}, tmp_path, str)
        is None
    )


def test_a_root_directory_cannot_escape_to_a_parent(tmp_path: Path) -> None:
    volume = {"EFSVolumeConfiguration": {"FilesystemId": "fs-1", "RootDirectory": "/a/../../b"}}

    assert volume_directory(volume, tmp_path, str) is None
    assert volume_directory({"name": "scratch"}, tmp_path, str) is None


def test_two_access_points_with_the_same_path_share_one_directory(tmp_path: Path) -> None:
    paths = {"fsap-1": "/run", "fsap-2": "/run", "fsap-3": "/own/engine", "fsap-4": "/../up"}

    def directory(point: str) -> Path | None:
        settings = {"fileSystemId": "fs-1", "authorizationConfig": {"accessPointId": point}}
        return volume_directory({"efsVolumeConfiguration": settings}, tmp_path, paths.__getitem__)

    assert directory("fsap-1") == directory("fsap-2") == tmp_path / "fs-1" / "run"
    assert directory("fsap-3") == tmp_path / "fs-1" / "own" / "engine"
    assert directory("fsap-4") is None


def test_a_task_has_a_loopback_address_and_names_resolve_to_other_tasks() -> None:
    net, other = TaskAddresses(40_001), TaskAddresses(40_002)

    own = net.here("0.0.0.0:4222", "bus-1")
    named = net.here(
        "nats://bus-1.ic-dev.internal:4222,nats://bus-2.ic-dev.internal:4222", "engine"
    )

    assert own == f"{net.of('bus-1')}:4222"
    assert own.startswith("127.156.65.")
    assert named == f"nats://{own},nats://{net.of('bus-2')}:4222"
    assert other.of("bus-1") != net.of("bus-1")
    for word in ("10.0.0.0/8", "0.0.0.0.example", "a.b.c.internal", "x.internal", "127.0.0.1:80"):
        assert net.here(word, "engine") == word


def test_the_exit_code_and_output_of_a_process_are_kept(tmp_path: Path) -> None:
    container = Launcher(tmp_path, TaskAddresses(4566)).run(
        "shell", ["sh", "-c", "echo one; echo two; exit 3"]
    )

    assert container.wait() == {"StatusCode": 3}
    assert container.status == "exited"
    assert container.logs(tail=1) == b"two\n"
    pieces = container.logs(stream=True, follow=True)
    assert not isinstance(pieces, bytes)
    assert b"".join(pieces) == b"one\ntwo\n"


def test_a_killed_process_has_the_exit_code_that_docker_reports(tmp_path: Path) -> None:
    container = Launcher(tmp_path, TaskAddresses(4566)).run("shell", ["sleep", "600"])

    container.stop(timeout=5)

    assert container.wait() == {"StatusCode": 128 + 15}


def test_a_running_container_is_removed_only_by_force(tmp_path: Path) -> None:
    launcher = Launcher(tmp_path, TaskAddresses(4566))
    container = launcher.run("shell", ["sleep", "600"], name="one")

    with pytest.raises(RuntimeError, match="one is running"):
        container.remove()
    assert launcher.get("one") is launcher.get(container.id)
    container.remove(force=True)

    with pytest.raises(DockerNotFound):
        launcher.get("one")
    assert container.status == "exited"


def test_a_crash_loop_keeps_a_bounded_number_of_containers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    kept = 3
    monkeypatch.setattr("lab.aws_emulator.launcher.MAX_EXITED_CONTAINERS", kept)
    launcher = Launcher(tmp_path, TaskAddresses(4566))
    for _ in range(kept + 3):
        launcher.run("shell", ["true"]).wait()
    launcher.run("shell", ["true"]).wait()

    assert len(launcher.list()) <= kept + 1


def test_a_task_that_would_request_its_credentials_elsewhere_does_not_start(tmp_path):
    environment = {"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "/v2/credentials/1"}
    with pytest.raises(OSError, match="outside the emulator"):
        Launcher(tmp_path, TaskAddresses(4566)).run("shell", ["true"], environment=environment)


def test_a_missing_program_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(OSError, match="no-such-program"):
        Launcher(tmp_path, TaskAddresses(4566)).run("shell", ["no-such-program"])


def test_a_process_in_a_session_of_its_own_ends_with_its_container(tmp_path: Path) -> None:
    orphan = (
        "import subprocess, sys;"
        "subprocess.Popen([sys.executable, '-c', 'import time; time.sleep(600)'], start_new_session=True)"
    )
    launcher = Launcher(tmp_path, TaskAddresses(4566))
    launcher.run("shell", [sys.executable, "-c", orphan]).wait()
    assert pids_in(tmp_path)

    launcher.end_all()

    wait_until(lambda: not pids_in(tmp_path), 30)
