"""Parsing of container state from recorded Docker output."""

from pathlib import Path

import msgspec
import pytest

from engine.core.lifecycle import OrchestratorPhase
from engine.integrations.docker.binding import Compose, Docker
from engine.integrations.docker.change import restart_timeout_s
from engine.integrations.docker.read import WATCH, ContainerReader
from engine.integrations.docker.state import (
    RELEASE,
    ContainerExit,
    DockerContainer,
    matching_container_ids,
    parse_containers,
    parse_exit_events,
    sharing_network,
    state_from_docker,
    unix_ms,
)
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.status_parsing import is_release

ID, IMAGE = "c1ac06db082a" + "0" * 52, "sha256:7018b2cd240c" + "0" * 52
STARTED = "2026-12-20T12:44:39.648639659Z"


def container(identity: str = ID, **changes: object) -> DockerContainer:
    """Return a running container with ``changes`` applied. Keys are field paths, with underscores for dots."""
    inspected: dict[str, object] = {
        "Id": identity,
        "Name": "/web",
        "Image": IMAGE,
        "State": {"Status": "running", "Running": True, "Pid": 77, "StartedAt": STARTED},
        "RestartCount": 0,
        "Config": {"Image": "registry.test:5000/shop/web:1.0", "Labels": None},
        "HostConfig": {"RestartPolicy": {"Name": "no"}, "NetworkMode": "none"},
        "Unknown": [1, 2],
    }
    for key_path, value in changes.items():
        *parents, last = key_path.split("_")
        at = inspected
        for part in parents:
            at = at[part]  # type: ignore[assignment]
        at[last] = value
    return parse_containers(msgspec.json.encode([inspected]).decode())[0]


def test_a_process_instance_is_identified_by_container_id_and_start_time() -> None:
    observed = state_from_docker([container()], {})
    assert (observed.alive, observed.run, observed.pid) == (True, f"{ID} {STARTED}", 77)
    assert observed.started_ms == unix_ms(STARTED) == 1_797_770_679_648


@pytest.mark.parametrize(
    ("image", "labels", "release"),
    [
        ("registry.test:5000/shop/web:1.0", None, "1.0@7018b2cd240c"),
        ("registry.test:5000/shop/web", None, "latest@7018b2cd240c"),
        ("shop/web:1.0@sha256:abc", None, "1.0@7018b2cd240c"),
        (IMAGE, None, "7018b2cd240c"),
        (IMAGE, {RELEASE: "1.0@7018b2cd240c"}, "1.0@7018b2cd240c"),
        (IMAGE, {RELEASE: "1.0@of_another_image"}, "7018b2cd240c"),
        ("web:" + "x" * 128, None, "x" * 51 + "@7018b2cd240c"),
    ],
)
def test_a_release_is_the_tag_plus_the_image_it_pointed_to(
    image: str, labels: dict[str, str] | None, release: str
) -> None:
    seen = container(Config_Image=image, Config_Labels=labels)
    assert seen.release == release
    assert is_release(release)


def test_a_container_between_restarts_is_down_although_docker_reports_it_running() -> None:
    seen = container(State_Restarting=True, State_ExitCode=137, RestartCount=3)
    observed = state_from_docker([seen], {ID: ContainerExit("signal 9", by_hand=False)})
    assert (observed.alive, observed.exit, observed.restarts, observed.on_purpose) == (
        False,
        "signal 9",
        3,
        False,
    )


@pytest.mark.parametrize(
    ("policy", "end", "on_purpose"),
    [
        ("no", ContainerExit("code 1", by_hand=False), False),
        ("no", ContainerExit("code 0", by_hand=True), True),
        ("no", ContainerExit(), False),
        # With this restart policy, Docker would have restarted a crashed container.
        ("always", ContainerExit(), True),
        ("always", ContainerExit("signal 9", by_hand=False), False),
    ],
)
def test_a_manual_stop_is_distinguished_from_a_crash(
    policy: str, end: ContainerExit, on_purpose: bool
) -> None:
    seen = container(
        State_Status="exited", State_Running=False, HostConfig_RestartPolicy={"Name": policy}
    )
    assert state_from_docker([seen], {ID: end}).on_purpose == on_purpose


def test_a_container_that_failed_to_start_after_a_boot_was_not_stopped_deliberately() -> None:
    seen = container(
        State_Status="exited",
        State_Running=False,
        State_ExitCode=128,
        State_Error="driver failed programming external connectivity",
        HostConfig_RestartPolicy={"Name": "always"},
    )
    observed = state_from_docker([seen], {})
    assert (observed.on_purpose, observed.phase) == (False, OrchestratorPhase.NONE)
    assert observed.exit.startswith("driver failed")


def test_out_of_memory_explains_only_the_exit_that_it_caused() -> None:
    for code, how in ((137, "out of memory"), (1, "code 1"), (0, "code 0")):
        seen = container(
            State_Status="exited", State_Running=False, State_ExitCode=code, State_OOMKilled=True
        )
        die = f'{{"Action":"die","Actor":{{"Attributes":{{"exitCode":"{code}"}}}}}}\n'
        assert state_from_docker([seen], {}).exit == how
        assert parse_exit_events('{"Action":"oom"}\n' + die).how == how


@pytest.mark.parametrize(
    ("changes", "phase"),
    [
        ({"State_Running": False, "State_Status": "exited"}, OrchestratorPhase.ENDED),
        ({"State_Restarting": True, "State_ExitCode": 7}, OrchestratorPhase.RETRYING),
        ({"State_Restarting": True}, OrchestratorPhase.ENDED),
        ({"State_Health": {"Status": "starting"}}, OrchestratorPhase.STARTING),
        ({"State_Health": {"Status": "healthy"}}, OrchestratorPhase.NONE),
        ({"State_Status": "paused"}, OrchestratorPhase.STOPPING),
    ],
)
def test_dockers_status_gives_the_current_phase(
    changes: dict[str, object], phase: OrchestratorPhase
) -> None:
    assert state_from_docker([container(**changes)], {}).phase is phase


def test_events_show_how_a_container_exited_and_whether_that_was_deliberate() -> None:
    die = '{"Action":"die","Actor":{"ID":"a","Attributes":{"exitCode":"%d"}},"time":1}\n'
    assert parse_exit_events(die % 7) == ContainerExit("code 7", by_hand=False)
    assert parse_exit_events(die % 7 + die % 139) == ContainerExit("signal 11", by_hand=False)
    assert parse_exit_events('{"Action":"oom"}\n' + die % 137) == ContainerExit(
        "out of memory", by_hand=False
    )
    assert parse_exit_events(die % 137 + '{"Action":"stop"}\n') == ContainerExit(
        "signal 9", by_hand=True
    )
    assert parse_exit_events("not JSON\n") == ContainerExit()


PODMAN = '{"ID":"a","Name":"web","Status":"%s","Type":"container","time":1%s}\n'


def test_podman_events_give_the_same_information_in_their_own_format() -> None:
    died, stop = PODMAN % ("died", ',"ContainerExitCode":7'), PODMAN % ("stop", "")
    assert parse_exit_events(died) == ContainerExit("code 7", by_hand=False)
    assert parse_exit_events(stop + died) == ContainerExit("code 7", by_hand=True)
    assert parse_exit_events(stop + died + died) == ContainerExit("code 7", by_hand=False)
    assert unix_ms("2026-12-20T13:44:39.648639659+01:00") == unix_ms(STARTED)
    assert unix_ms("0001-01-01T00:00:00Z") == unix_ms("") == 0

    crashed = container(State_Status="stopped", State_Running=False, State_ExitCode=0)
    assert state_from_docker([crashed], {}).phase is OrchestratorPhase.ENDED
    stopped = container(State_Status="exited", State_Running=False, State_StoppedByUser=True)
    assert state_from_docker([stopped], {}).on_purpose


def test_the_restart_timeout_grows_with_the_number_of_containers() -> None:
    assert restart_timeout_s([container()] * 2) == 120
    assert restart_timeout_s([container()] * 12) == 180
    assert restart_timeout_s([container(Config_StopTimeout=600)]) == 605


@pytest.mark.parametrize(
    ("stderr", "fix"),
    [
        ("Cannot connect to the Docker daemon at unix:///run/d.sock.", "sudo systemctl"),
        ("failed to connect to the docker API at unix:///run/d.sock", "sudo systemctl"),
        (
            "failed to connect to the docker API at unix:///run/user/7/docker.sock",
            "systemctl --user",
        ),
    ],
)
async def test_the_error_for_an_unresponsive_docker_suggests_starting_it(
    stderr: str, fix: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    tool = tmp_path / "docker"
    tool.write_text(f"#!/bin/sh\necho '{stderr}' >&2\nexit 1\n")
    tool.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))

    with pytest.raises(StateUnavailableError) as error:
        await ContainerReader().poll({"web": Docker("web")})

    assert error.value.fix == f"{fix} start docker"


def test_the_events_command_uses_no_version_specific_fields() -> None:
    assert "--format" not in WATCH
    assert {"event=die", "event=died"} <= set(WATCH)


def test_containers_are_found_by_name_or_by_service() -> None:
    listed = "a\tweb\t\t\t\nb\tshop-api-1\tshop\tapi\tFalse\nc\tshop-api-run-1\tshop\tapi\tTrue\n"
    assert matching_container_ids(listed, Docker("web")) == ["a"]
    assert matching_container_ids(listed, Compose("shop", "api")) == ["b"]
    assert matching_container_ids(listed, Compose("shop", "web")) == []


def test_containers_that_share_anothers_network_are_found() -> None:
    by_id = container("b" * 64, Name="/sidecar", HostConfig_NetworkMode=f"container:{ID}")
    assert sharing_network(container(), [container(), by_id]) == ["sidecar"]


@pytest.mark.parametrize(
    ("actions", "is_deliberate"),
    [
        ("start die stop", True),
        ("start stop die", True),
        ("die start stop die", True),
        ("die stop start die", False),
        ("stop die start die", False),
    ],
)
def test_a_stop_belongs_to_the_exit_of_the_same_run_in_either_order(actions, is_deliberate):
    events = "".join(f'{{"Action":"{it}"}}\n' for it in actions.split())
    assert parse_exit_events(events).by_hand is is_deliberate
