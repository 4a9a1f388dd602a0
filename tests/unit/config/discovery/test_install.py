"""Generated installation files and permission requests, and the data directory that an instance resumes."""

import asyncio
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from engine.cli.common.installed_units import installed_units
from engine.cli.common.instance_config import PendingSettings, pending_settings
from engine.cli.common.unit_files import unit_text
from engine.cli.common.unit_paths import engine_unit_path
from engine.cli.install import systemd as install_systemd
from engine.cli.install.own_container import host_view_of, own_container_id
from engine.cli.install.systemd import _unit_environment
from engine.config.discovery.container_files import (
    KubernetesInstall,
    claim_text,
    compose_text,
    manifest_text,
)
from engine.config.discovery.permissions import permissions_text
from engine.config.loader import prepare
from engine.consensus.cluster.action_catalogue import catalogue_digest
from engine.consensus.cluster.bootstrap import agent_roster
from engine.consensus.cluster.genesis import AgentMember, Genesis, write
from engine.consensus.cluster.policy import read_rules
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer, KeyFileError
from engine.core.types import AuthorId
from engine.integrations.kubernetes.binding import Kubernetes
from engine.observe.fleet.manifest import read_manifest
from engine.observe.platforms.discovered import DiscoveredService
from engine.remediation.actuator.freeze_socket import serve_freeze_socket
from engine.stream.hub import Hub
from engine.stream.wire import CommandReply, SignedCommand
from tests.incident_states import calm

ROOT = Path(__file__).resolve().parents[4]


def test_a_unit_runs_the_engine_and_kills_no_other_process() -> None:
    text = unit_text(("/bin/python", "a b%.toml", "c$d"), "ops", {"PATH": "/bin"})

    assert 'ExecStart=/bin/python "a b%%.toml" c$$d\n' in text
    assert "User=ops\n" in text
    assert "KillMode=process\n" in text
    assert "WantedBy=multi-user.target\n" in text
    assert "WantedBy=default.target\n" in unit_text(("/bin/true",), "", {})


def test_an_upgrade_gives_the_notifier_a_unit_with_the_engines_variables(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    paths = DataPaths(tmp_path / "data").make()
    engine = tmp_path / "incident-commander.service"
    start = f"ExecStart=/bin/python /code/main.py {{}} --run-dir {paths.root}"
    old = "[Unit]\n[Service]\n{}\nEnvironment=PATH=/opt\nOOMScoreAdjust=-500\nMemoryMax=1G\n"
    engine.write_text(old.format(start.format("engine") + " --elsewhere actuator"))
    engine.with_stem(f"{engine.stem}-actuator").write_text(old.format(start.format("actuator")))
    Path(f"{engine}.d").mkdir()
    Path(f"{engine}.d/own.conf").write_text("[Service]\nEnvironment=NTFY_TOKEN=tk_1\nNice=3\n")
    monkeypatch.setattr(install_systemd, "_run", lambda *_, **__: paths.stream_address.touch())
    units = installed_units(paths, tmp_path)
    assert units is not None

    for _ in range(2):
        install_systemd.restart_units(units, paths)

    text, notifier = engine.read_text(), units.notifier.read_text()
    assert text.count(f"Wants={units.notifier.name}\n") == text.count(" --external notifier") == 1
    assert (text + units.actuator.read_text()).count("OOMScoreAdjust=1000\n") == 2
    assert f"serve engine --data-dir {paths.root} --external actuator --isolate" in text
    assert "OOMScoreAdjust" not in notifier
    assert f"/code/main.py serve notifier --data-dir {paths.root}\n" in notifier
    assert "Environment=PATH=/opt\n" in notifier
    assert "WatchdogSec=60\n" in notifier
    assert "MemoryMax" not in notifier
    (copy,) = Path(f"{units.notifier}.d").iterdir()
    assert copy.read_text() == "[Service]\nEnvironment=NTFY_TOKEN=tk_1\n"
    assert copy.stat().st_mode & 0o077 == 0


def test_a_unit_gets_tool_endpoints_but_no_passwords(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_HOST", "ssh://ops@far.example.com")
    monkeypatch.setenv("KUBECONFIG", "https://me:" + "hunter2@k8s.example.com")

    environment = dict(_unit_environment())

    assert environment["DOCKER_HOST"] == "ssh://ops@far.example.com"
    assert "KUBECONFIG" not in environment


def test_each_file_has_a_unit_of_its_own() -> None:
    names = [
        engine_unit_path(Path(it), Path("/u")).name
        for it in ("incident-commander.toml", "my shop.toml")
    ]

    assert names == ["incident-commander.service", "incident-commander-my-shop.service"]


def test_permissions_are_requested_only_for_discovered_services_that_need_them() -> None:
    socket = {"type": "supervisord", "socket": "/run/s.sock", "program": "c"}
    services = [
        DiscoveredService(
            name="a", location="systemd", resource={"type": "systemd", "unit": "a.service"}
        ),
        DiscoveredService(
            name="b", location="x", resource={"type": "systemd", "unit": "b.service", "user": True}
        ),
        DiscoveredService(name="c", location="supervisord", resource=socket),
        DiscoveredService(name="d", location="kubernetes shop", resource={}),
    ]

    text = permissions_text(services, "ops")

    assert '["a.service"].indexOf' in text
    assert "b.service" not in text
    assert "file=/run/s.sock\nchmod=0700\nchown=ops" in text
    assert permissions_text(services, "root") == "root already has all required permissions"


def test_compose_and_cluster_get_the_engine_with_its_settings() -> None:
    compose = yaml.safe_load(compose_text("/src", "/etc/my shop.toml", "my shop"))
    prepare, watch, actuator = (
        compose["services"][it] for it in ("prepare", "watch", "incident-commander")
    )
    assert prepare["command"][:4] == ["serve", "engine", "--config", "/config/my shop.toml"]
    assert prepare["volumes"][1]["source"] == "/etc/my shop.toml"
    assert (ROOT / prepare["build"]["dockerfile"]).is_file()
    assert watch["user"] == "incident-commander"
    assert "docker.sock" not in str(watch)
    assert "docker.sock" in str(actuator)
    assert prepare["user"] == actuator["user"] == "0"
    there = compose_text("/src", "/a.toml", "a", image="registry.test/ours:1")
    assert yaml.safe_load(there)["x-ours"]["image"] == "registry.test/ours:1"
    assert "build" not in there

    rootless = yaml.safe_load(
        compose_text("/src", "/a.toml", "a", "unix:///run/user/1000/docker.sock")
    )
    socket = rootless["services"]["incident-commander"]["volumes"][1]
    assert socket["source"] == "/run/user/1000/docker.sock"
    assert socket["target"] == "/var/run/docker.sock"
    proxied = yaml.safe_load(compose_text("/src", "/a.toml", "a", "tcp://127.0.0.1:2375"))
    actuator = proxied["services"]["incident-commander"]
    assert actuator["environment"] == {"DOCKER_HOST": "tcp://127.0.0.1:2375"}
    assert len(actuator["volumes"]) == 1

    settings = 'name = "a"\n\nresource = { type = "kubernetes", context = "prod" }\n'
    cluster = KubernetesInstall("prod", "shop", ("orders",), "registry.test/watcher:1")
    objects = {
        it["kind"]: it for it in yaml.safe_load_all(manifest_text(cluster, settings, "shop")) if it
    }

    assert objects["ConfigMap"]["data"]["shop.toml"] == settings.replace('"prod"', '""')
    assert objects["RoleBinding"]["subjects"][0]["kind"] == "ServiceAccount"
    pod = objects["Deployment"]["spec"]["template"]["spec"]
    watch, actuator = pod["containers"]
    assert watch["args"][:4] == ["serve", "engine", "--config", "/config/shop.toml"]
    assert [it["name"] for it in actuator["volumeMounts"]] == ["state", "tmp", "token"]
    assert "token" not in str(watch["volumeMounts"])
    several = (
        Kubernetes("prod", "shop", "orders"),
        Kubernetes("prod", "data", "db", kind="StatefulSet"),
    )
    text = manifest_text(KubernetesInstall("prod", "shop", (), "i", several), settings, "shop")
    roles = [it for it in yaml.safe_load_all(text) if it and it["kind"] == "RoleBinding"]
    assert [it["metadata"]["namespace"] for it in roles] == ["shop", "data"]
    assert {it["subjects"][0]["namespace"] for it in roles} == {"shop"}
    claim = pod["volumes"][1]["persistentVolumeClaim"]["claimName"]
    assert yaml.safe_load(claim_text("shop"))["metadata"] == {"name": claim, "namespace": "shop"}


def pod_for(directory: Path) -> tuple[list[str], list[str], list[str]]:
    """Return the pod's commands for an engine in ``directory``: setup, engine probe and actuator probe."""
    made = manifest_text(KubernetesInstall("prod", "shop", ("orders",), "i"), "name = 'a'", "shop")
    [deployment] = [it for it in yaml.safe_load_all(made) if it and it["kind"] == "Deployment"]
    spec = deployment["spec"]["template"]["spec"]
    commands = (
        spec["initContainers"][0]["command"],
        *(it["livenessProbe"]["exec"]["command"] for it in spec["containers"]),
    )
    here = [
        [it.replace("/state/incident-commander/shop", str(directory)) for it in command]
        for command in commands
    ]
    return here[0], here[1], here[2]


async def ends_with(program: str, *arguments: str) -> int:
    assert program == "python", "the image has this program, but the test's machine may lack it"
    running = await asyncio.create_subprocess_exec(
        sys.executable, *arguments, stderr=asyncio.subprocess.DEVNULL
    )
    return await running.wait()


async def test_kubernetes_can_check_the_health_of_the_engine_and_the_actuator(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    _, engine, actuator = pod_for(tmp_path)

    assert await ends_with(*actuator)
    async with serve_freeze_socket(tmp_path / "freeze.sock", lambda _: "frozen"):
        assert not await ends_with(*actuator)

    async with Hub(token="t", epoch=1, on_command=takes_nothing).serving() as hub:
        port = hub.address.rpartition(":")[2]
        check_command = [it.replace("8700", port) for it in engine]
        hub.publish(calm())
        assert not await ends_with(*check_command)
        monkeypatch.setattr("engine.stream.admission.STALE_S", 0.0)
        assert await ends_with(*check_command)


async def takes_nothing(command: SignedCommand) -> CommandReply:
    return CommandReply(command.id, False)


def test_keys_that_kubernetes_made_group_readable_are_restricted_at_the_next_start(
    tmp_path: Path,
) -> None:
    """Kubernetes makes files group-accessible when it mounts a volume with ``fsGroup``."""
    key = tmp_path / "run" / "actuator" / "key"
    first, *_ = pod_for(tmp_path / "run")
    subprocess.run(first, check=True)
    key.parent.mkdir()
    signer = Ed25519Signer.load_or_create(key)
    key.chmod(0o660)
    with pytest.raises(KeyFileError):
        Ed25519Signer.load(key)

    subprocess.run(first, check=True)

    assert Ed25519Signer.load(key).public_key == signer.public_key


def test_in_a_container_paths_are_given_as_host_paths() -> None:
    name = "ab" * 32
    for directory in (f"/var/lib/docker/containers/{name}", f"/c/{name}/userdata"):
        assert (
            own_container_id(
                f"9 8 254:0 {directory}/hostname /etc/hostname rw - ext4 /dev/vda rw\n"
            )
            == name
        )
    assert not own_container_id("9 8 254:0 / / rw - ext4 /dev/vda rw\n")
    mounts = [
        {"Type": "bind", "Source": "/srv/shop", "Destination": "/here"},
        {"Type": "bind", "Source": "/run/user/1000/d.sock", "Destination": "/var/run/docker.sock"},
        {"Type": "volume", "Source": "/var/lib/docker/volumes/a/_data", "Destination": "/tmp"},
    ]
    config = {"Image": "registry.test/ours:1", "Labels": {"incident-commander.own": "true"}}

    seat = host_view_of({"Config": config, "Mounts": mounts})

    assert seat is not None
    assert seat.image == "registry.test/ours:1"
    assert seat.host_path("/here/a/shop.toml") == "/srv/shop/a/shop.toml"
    assert seat.host_path("/var/run/docker.sock") == "/run/user/1000/d.sock"
    assert seat.host_path("/tmp/shop.toml") == ""
    assert seat.host_path("/elsewhere/shop.toml") == ""
    assert host_view_of({"Config": {"Image": "other", "Labels": None}, "Mounts": mounts}) is None


# --- which changed settings take effect -----------------------------------------------------------


def test_a_running_instance_reports_settings_that_have_not_taken_effect_yet(tmp_path: Path) -> None:
    config, paths = tmp_path / "shop.toml", DataPaths(tmp_path / "run").make()
    resource = "{ type = 'supervisord', socket = '/run/s.sock', program = 'a' }"
    one = f"automation.low = 'observe'\n[[service]]\nname = 'A'\nrelease = '1'\nresource = {resource}\n"
    config.write_text(one)
    prepare(config, paths)
    assert pending_settings(paths, config) == PendingSettings()
    _found(paths)
    assert pending_settings(paths, config) == PendingSettings()

    config.write_text(one.replace("'1'", "'2'"))
    assert pending_settings(paths, config) == PendingSettings()
    config.write_text(one.replace("program = 'a'", "program = 'b'"))
    assert pending_settings(paths, config).fleet == ("a: changed resource",)
    config.write_text(f"{one.replace('observe', 'ask')}\n[[service]]\nname = 'b'")

    assert list(pending_settings(paths, config).lines(config)) == [
        f"not applied yet: now monitored: b. To apply: main.py fleet set {config}",
        f"not applied yet: automation.low ask (was observe). To apply: main.py policy set {config}",
    ]


def _found(paths: DataPaths) -> None:
    keys = {name: bytes([index]) * 32 for index, (name, _) in enumerate(agent_roster(5), 1)}
    genesis = Genesis(
        name="shop",
        nonce=b"n" * 32,
        epoch=0,
        n=5,
        f=1,
        agents=tuple(AgentMember(name, role, keys[name]) for name, role in agent_roster(5)),
        operators={AuthorId("operator"): b"o" * 32},
        actuator=b"a" * 32,
        probe=b"",
        policy=read_rules(paths.policy).digest,
        catalogue=catalogue_digest(),
        manifest=read_manifest(paths.manifest).digest,
    )
    write(genesis, paths.genesis)
