"""Computing Compose's configuration hashes from the output of ``docker compose config``."""

import json
import sys
from pathlib import Path
from typing import Any

import pytest

from engine.core.types import RuntimeParameterKind, ServiceName, SetParameter
from engine.integrations.docker import releases
from engine.integrations.docker.binding import Compose
from engine.integrations.docker.hashes import hashes_of
from engine.integrations.docker.pins import changed_containers
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.tools import ActionRefusedError
from tests.unit.remediation.resources.test_compose_pins import of_service

SERVICE: dict[str, Any] = {
    "profiles": ["sometimes"],
    "annotations": {"note": "x"},
    "build": {"context": "/srv"},
    "cap_add": ["NET_ADMIN"],
    "command": ["nginx", "-g", "daemon off;"],
    "deploy": {"replicas": 3, "resources": {}, "placement": {}},
    "entrypoint": None,
    "environment": {"A": "1", "B": None},
    "extra_hosts": ["alpha=10.0.0.1"],
    "healthcheck": {"test": ["CMD", "true"]},
    "image": "nginx:latest",
    "labels": {"com.example": "v"},
    "networks": {"default": None},
    "ports": [{"target": 80, "published": "8080", "protocol": "tcp"}],
    "restart": "always",
    "stdin_open": True,
    "tty": True,
    "user": "nobody",
    "volumes": [{"type": "volume", "source": "data", "target": "/data"}],
}
HASH = "75bc312132c71fac4971d123202631b6978ac9d796336621af744d46611b42a2"
"""The hash that Compose's own tests expect for this service (``TestHashGoldenValues``)."""
LABEL = "com.docker.compose.config-hash"


def test_a_service_has_the_hash_that_compose_gives_it() -> None:
    assert HASH in hashes_of(SERVICE, {})
    assert HASH not in hashes_of({**SERVICE, "environment": {"A": "2", "B": None}}, {})


@pytest.mark.parametrize(
    ("files", "made"),
    [
        ({"environment": {"FROM_FILE": "a$b<c"}}, {"environment": {"FROM_FILE": "a$b<c"}}),
        ({"network_mode": "service:db"}, {"network_mode": f"container:{'a' * 64}"}),
        ({"volumes_from": ["db:ro"]}, {"volumes_from": ["a" * 64]}),
        ({"profiles": ["debug"]}, {}),
    ],
)
def test_values_that_compose_up_resolves_itself_are_not_user_changes(
    files: dict[str, Any], made: dict[str, Any]
) -> None:
    live = next(iter(hashes_of({"image": "api", **made}, {})))
    containers = [of_service("api", **{LABEL: live}), of_service("db", **{LABEL: "old"})]

    def changed(service: dict[str, Any]) -> list[str]:
        config = json.dumps({"services": {"api": service, "db": {}}}).replace("$", "$$")
        changed = changed_containers("api other\ndb old\n", ["api", "db"], containers, config)
        return sorted({it.labels["com.docker.compose.service"] for it in changed})

    assert changed({"image": "api", **files}) == []
    assert changed({"image": "api", **files, "user": "root"}) == ["api"]


DOCKER = r"""#!{python}
import json, sys
from pathlib import Path
here, words = Path(__file__).parent, sys.argv[1:]
container = json.loads((here / "container.json").read_text())
if words[0] == "ps":
    quiet = "--quiet" in words
    print(container["Id"] if quiet else container["Id"] + "\tshop-api-1\tshop\tapi\tFalse")
elif words[0] == "inspect":
    print(json.dumps([container]))
elif words[0] == "image":
    sys.exit("{gone}")
elif "--hash" in words:
    print("api what-config-says-without-the-env-file")
elif "config" in words:
    print(json.dumps({{"services": {{"api": json.loads((here / "api.json").read_text())}}}}))
elif "up" in words:
    (here / "done").write_text(" ".join(words))
"""


@pytest.fixture
def files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Create a project whose service has an ``env_file``, and a stub tool that describes it."""
    api = {"image": "shop/api:2", "environment": {"FROM_FILE": "1"}}
    labels = {
        "com.docker.compose.project": "shop",
        "com.docker.compose.service": "api",
        LABEL: next(iter(hashes_of(api, {}))),
    }
    container = {
        "Id": "c" * 64,
        "Name": "/shop-api-1",
        "Image": "sha256:new",
        "State": {"Status": "running", "Running": True},
        "Config": {"Image": "shop/api:2", "Labels": labels},
    }
    (tmp_path / "container.json").write_text(json.dumps(container))
    (tmp_path / "api.json").write_text(json.dumps(api))
    _tool(tmp_path, "No such image: shop/api:2")
    monkeypatch.setenv("PATH", str(tmp_path))
    return tmp_path


def _tool(directory: Path, gone: str) -> None:
    (directory / "docker").write_text(DOCKER.format(python=sys.executable, gone=gone))
    (directory / "docker").chmod(0o755)


async def _roll_back(directory: Path, release: str) -> str:
    effect = ActionContext("order", directory, lambda: None, lambda _pid: None)
    return await releases.release(Compose("shop", "api"), release, effect)


async def _scale_up(directory: Path) -> str:
    effect = ActionContext("order", directory, lambda: None, lambda _pid: None)
    more = SetParameter(ServiceName("api"), RuntimeParameterKind.REPLICAS, "1", "2")
    return await releases.scale(Compose("shop", "api", 2), more, effect)


async def test_a_service_with_an_env_file_is_scaled_unless_that_was_changed(files: Path) -> None:
    await _scale_up(files)
    assert "up --detach --no-build --no-recreate" in (files / "done").read_text()

    changed = {"image": "shop/api:2", "environment": {"FROM_FILE": "2"}}
    (files / "api.json").write_text(json.dumps(changed))
    with pytest.raises(ActionRefusedError, match="has undeployed changes"):
        await _scale_up(files)


@pytest.mark.parametrize("stderr", ["No such image: x", "Error: x: image not known"])
async def test_a_missing_image_is_not_reported_as_a_docker_failure(
    files: Path, stderr: str
) -> None:
    _tool(files, stderr)
    with pytest.raises(ActionRefusedError, match="is no longer on this machine"):
        await _roll_back(files, "1@gone")
