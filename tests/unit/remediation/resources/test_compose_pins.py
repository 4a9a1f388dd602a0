"""The Compose command and override file used to roll back a release."""

from pathlib import Path

import msgspec
import pytest

from engine.integrations.docker.pins import (
    ComposeServiceDefinition,
    Project,
    changed_containers,
    command,
    encode_override_file,
    pin_to,
    pins_of,
)
from engine.integrations.docker.state import (
    PROJECT,
    RELEASE,
    SERVICE,
    Config,
    DockerContainer,
    DockerContainerState,
)

PINS = Path("/var/lib/pins/shop.json")
LABELS = {
    PROJECT: "shop",
    "com.docker.compose.project.working_dir": "/srv/shop",
    "com.docker.compose.project.config_files": f"/srv/shop/a.yaml,/srv/shop/b.yaml,{PINS}",
    "com.docker.compose.project.environment_file": "/srv/shop/prod.env",
}


def of_service(service: str, **labels: str) -> DockerContainer:
    config = Config("sha256:abc", {SERVICE: service, **labels})
    return DockerContainer(
        "a" * 64, f"/{service}", "sha256:abc", DockerContainerState("running", True), config=config
    )


def test_the_users_compose_files_are_passed_as_they_were_originally() -> None:
    assert command(("docker", "compose"), LABELS, PINS) == (
        *("docker", "compose", "--project-name", "shop", "--project-directory", "/srv/shop"),
        *("--env-file", "/srv/shop/prod.env", "--file", "/srv/shop/a.yaml"),
        *("--file", "/srv/shop/b.yaml"),
    )


def test_an_earlier_rollback_is_kept_when_another_service_is_rolled_back() -> None:
    pins = pins_of([of_service("api", **{RELEASE: "1.0@abc"}), of_service("db")])
    assert pins == {"api": pin_to("sha256:abc", "1.0@abc")}
    assert msgspec.json.decode(encode_override_file(pins)) == {
        "services": {
            "api": {
                "image": "sha256:abc",
                "labels": {RELEASE: "1.0@abc"},
                "pull_policy": "never",
            }
        }
    }


def test_only_other_services_that_would_be_recreated_block_a_rollback() -> None:
    config_json = (
        b'{"services":{"api":{"depends_on":{"db":{}}},"db":{"depends_on":{"disk":{}}},"web":{}}}'
    )
    needed = msgspec.json.decode(config_json, type=Project).needed_by("api")
    label = "com.docker.compose.config-hash"
    containers = [of_service(name, **{label: "old"}) for name in ("api", "db", "web")]

    assert needed == ["api", "db", "disk"]
    changed = changed_containers("api old\ndb new\nweb new\n", needed, containers, "{}")
    assert sorted({it.labels["com.docker.compose.service"] for it in changed}) == ["db"]


@pytest.mark.parametrize(
    ("config_json", "what"),
    [
        (b'{"ports":[{"target":80,"published":"8080"}]}', "port 8080 of this machine"),
        (b'{"container_name":"api"}', "the name api"),
        (b'{"network_mode":"service:db"}', "its network"),
        (b'{"ports":[{"target":80},{"target":81,"published":"8000-8010"}]}', ""),
    ],
)
def test_a_setting_that_two_containers_cannot_share_is_named(config_json: bytes, what: str) -> None:
    assert msgspec.json.decode(config_json, type=ComposeServiceDefinition).is_alone == what
