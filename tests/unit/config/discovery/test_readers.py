"""Parsing of tool output into services.

The output was recorded from real tools, except that of Kubernetes, which was written from its schema.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from engine.config.discovery.calls import infer_calls
from engine.integrations.docker import inventory as from_docker
from engine.integrations.kubernetes import inventory as from_kubernetes
from engine.integrations.supervisord import inventory as from_supervisord
from engine.integrations.systemd import inventory as from_systemd
from engine.observe.platforms.discovered import CallEvidence, DiscoveredService
from engine.observe.platforms.names import is_local_host

RECORDED = Path(__file__).parent / "recorded"
PASSWORD = "hunter2-Tr0ub4dor"


def _by_name(services: tuple[DiscoveredService, ...]) -> dict[str, DiscoveredService]:
    return {it.name: it for it in services}


# --- supervisord ----------------------------------------------------------------------------------


def _program(name: str, group: str, state: str, **more: object) -> dict[str, object]:
    return {"name": name, "group": group, "statename": state, "pid": 0, "start": 9, **more}


def test_supervisord_programs_are_named_as_in_supervisorctl() -> None:
    found = from_supervisord.services(
        "/run/s.sock",
        [
            _program("front", "front", "RUNNING", pid=7, stdout_logfile="/var/log/front.log"),
            _program("worker", "jobs", "FATAL", logfile="/tmp/worker-stdout---supervisor-a1b2.log"),
            _program("spare", "spare", "STOPPED", start=0),
        ],
    )

    assert [(it.name, it.state, it.pid, it.log) for it in found] == [
        ("front", "", 7, "/var/log/front.log"),
        ("jobs:worker", "down (fatal)", 0, ""),
    ]
    assert found[1].resource["program"] == "jobs:worker"
    assert found[1].missing == ("log (set stdout_logfile)",)


def test_a_supervisord_program_that_may_exit_immediately_is_a_job() -> None:
    found = from_supervisord.services(
        "/run/s.sock",
        [
            _program("report", "report", "EXITED"),
            _program("import", "import", "EXITED", spawnerr="unexpected exit"),
            _program("front", "front", "EXITED", spawnerr="unexpected exit"),
            _program("mariadb", "mariadb", "EXITED", stop=90_000),
        ],
        [
            {"name": "import", "group": "import", "startsecs": 0},
            {"name": "front", "group": "front", "startsecs": 1},
        ],
    )

    assert [(it.name, it.job, it.state) for it in found] == [
        ("report", True, "completed"),
        ("import", True, "down (exited)"),
        ("front", False, "down (exited)"),
        ("mariadb", False, "down (exited)"),
    ]


# --- systemd --------------------------------------------------------------------------------------


def test_user_installed_systemd_units_are_found() -> None:
    found = _by_name(from_systemd.services((RECORDED / "systemctl_show.txt").read_text()))

    assert found.keys() == {"broken", "nginx", "postgresql@15-main", "prices", "shop-orders"}
    assert found["shop-orders"].pid > 0
    assert found["shop-orders"].after == ("prices",)
    assert found["broken"].state == "down (exit-code)"
    assert found["prices"].resource == {"type": "systemd", "unit": "prices.service"}


def test_systemd_oneshots_with_a_user_installed_timer_are_jobs() -> None:
    def unit(name: str, **more: str) -> str:
        properties = {
            "Id": f"{name}.service",
            "LoadState": "loaded",
            "Type": "oneshot",
            "FragmentPath": f"/etc/systemd/system/{name}.service",
            "UnitFileState": "disabled",
            "ActiveState": "inactive",
            "TriggeredBy": f"{name}.timer",
        }
        return "\n".join(f"{key}={value}" for key, value in {**properties, **more}.items())

    units = [
        unit("nightly"),
        unit("dump", ActiveState="failed", Result="exit-code"),
        unit("swap-on", TriggeredBy=""),
        unit("man-db", FragmentPath="/lib/systemd/system/man-db.service"),
    ]

    found = from_systemd.services("\n\n".join(units))

    assert [(it.name, it.job, it.state) for it in found] == [
        ("nightly", True, "completed"),
        ("dump", True, "down (exit-code)"),
    ]


def test_output_without_units_yields_no_services() -> None:
    assert from_systemd.services("") == ()
    assert from_systemd.services("Failed to connect to bus\n\nId=\nLoadState=loaded") == ()


# --- docker ---------------------------------------------------------------------------------------


def test_containers_and_services_of_compose_are_found_and_finished_jobs_are_not() -> None:
    found = _by_name(
        from_docker.services(json.loads((RECORDED / "docker_inspect.json").read_text()))
    )

    assert found.keys() == {"api", "cache", "db", "legacy"}
    assert found["api"].resource == {"type": "compose", "project": "shop", "service": "api"}
    assert found["api"].state == "unhealthy"
    assert found["api"].pages == ("http://127.0.0.1:18080/",)
    assert found["legacy"].resource == {"type": "docker", "container": "legacy"}
    assert {(it.caller, it.callee, it.known_by) for it in infer_calls(found.values(), {})} == {
        ("api", "db", CallEvidence.ENVIRONMENT),
        ("api", "cache", CallEvidence.GUESS),
    }
    assert PASSWORD not in repr(found)


def _container(**config: object) -> dict[str, object]:
    ports = {"8080/tcp": [{"HostIp": "0.0.0.0", "HostPort": "80"}]}
    return {
        "Name": "/a",
        "State": {"Status": "running"},
        "Config": config,
        "NetworkSettings": {"Ports": ports},
    }


@pytest.mark.parametrize(
    ("config", "host_config", "is_service"),
    [
        ({"AttachStdout": True}, {}, False),
        ({}, {}, True),
        ({"AttachStdout": True}, {"RestartPolicy": {"Name": "on-failure"}}, True),
        ({"AttachStdout": True}, {"PortBindings": {"80/tcp": [{"HostPort": "80"}]}}, True),
        ({"AttachStdout": True, "Labels": {"caddy": "wiki.example.test"}}, {}, True),
        ({"AttachStdout": True, "Labels": {"com.docker.compose.service": "db"}}, {}, True),
    ],
)
def test_the_container_of_a_failed_command_is_no_service(config, host_config, is_service):
    ended = {"State": {"Status": "exited", "ExitCode": 2}, "HostConfig": host_config}

    assert bool(from_docker.services([_container(**config) | ended])) is is_service


def test_a_health_check_url_that_contains_a_secret_is_not_saved() -> None:
    def pages(address: str) -> tuple[str, ...]:
        test = {"Test": ["CMD-SHELL", f"curl -f {address} || exit 1"]}
        return from_docker.services([_container(Healthcheck=test)])[0].pages

    assert pages("http://localhost:8080/api/healthz") == ("http://127.0.0.1:80/api/healthz",)
    assert pages(f"http://localhost:8080/{PASSWORD}/health") == ()
    assert pages(f"http://localhost:8080/health?key={PASSWORD}") == ()
    assert pages(f"http://me:{PASSWORD}@localhost:8080/health") == ()
    assert pages("http://localhost:9090/health") == ()


def test_a_container_with_minimal_metadata_is_still_found() -> None:
    found = from_docker.services([{"Name": "/a", "State": {"Status": "exited", "ExitCode": 137}}])

    assert [(it.name, it.state) for it in found] == [("a", "down (code 137)")]


# --- kubernetes -----------------------------------------------------------------------------------


def _workload(kind: str, name: str, ready: int = 1, **container: object) -> dict[str, object]:
    labels = {"app": name}
    template = {
        "metadata": {"labels": labels},
        "spec": {"containers": [{"name": name, **container}]},
    }
    return {
        "kind": kind,
        "metadata": {"name": name, "namespace": "shop"},
        "spec": {"replicas": 1, "template": template},
        "status": {"readyReplicas": ready},
    }


CONFIG = {
    "current-context": "prod",
    "contexts": [{"name": "prod", "context": {"cluster": "c", "user": "me", "namespace": "shop"}}],
    "clusters": [
        {"name": "c", "cluster": {"server": f"https://me:{PASSWORD}@k8s.example.com:6443"}}
    ],
    "users": [{"name": "me", "user": {"token": "REDACTED"}}],
}


def test_a_context_is_named_with_account_and_server_and_without_passwords() -> None:
    context = from_kubernetes.context_of(CONFIG)

    assert str(context) == "prod at k8s.example.com as me, namespace shop"
    assert context is not None
    assert not is_local_host(context.server)
    assert is_local_host("127.0.0.1")
    assert from_kubernetes.context_of({"current-context": "", "contexts": None}) is None


def test_workloads_are_found_and_named_after_their_kubernetes_services() -> None:
    context = from_kubernetes.context_of(CONFIG)
    assert context is not None
    front = {
        "kind": "Service",
        "metadata": {"name": "prices-v2"},
        "spec": {"selector": {"app": "pricing"}},
    }
    env = [
        {"name": "PRICES", "value": f"http://u:{PASSWORD}@prices-v2.shop.svc:80/"},
        {"name": "KEY", "valueFrom": {"secretKeyRef": {"name": "a", "key": "b"}}},
    ]
    orders = _workload("Deployment", "orders", env=env, image="registry.test:5000/shop/orders:1")
    pricing = _workload("Deployment", "pricing", ready=0)
    listed = {
        "items": [front, orders, pricing, _workload("StatefulSet", "db", image="postgres:16")]
    }

    found = _by_name(from_kubernetes.services(listed, context))

    assert found.keys() == {"orders", "pricing", "db"}
    assert found["orders"].resource == {
        "type": "kubernetes",
        "context": "prod",
        "namespace": "shop",
        "deployment": "orders",
    }
    assert (found["orders"].program, found["pricing"].state) == ("orders", "0 of 1 ready")
    assert found["db"].resource["kind"] == "StatefulSet"
    assert [(it.caller, it.callee) for it in infer_calls(found.values(), {})] == [
        ("orders", "pricing")
    ]
    assert PASSWORD not in repr(found)


def test_only_stateless_replicated_workloads_may_be_scaled_up() -> None:
    context = from_kubernetes.context_of(CONFIG)
    assert context is not None
    several, alone, stored, owned = (_workload("Deployment", name) for name in "abcd")
    claim = {"volumes": [{"persistentVolumeClaim": {"claimName": "c"}}], "containers": [{}]}
    several["spec"] = {"replicas": 3, "template": {"spec": {"containers": [{}]}}}
    stored["spec"] = {"replicas": 3, "template": {"spec": claim}}
    owned["spec"] = several["spec"]
    owned["metadata"] = {"name": "d", "labels": {"kustomize.toolkit.fluxcd.io/name": "shop"}}

    found = from_kubernetes.services({"items": [several, alone, stored, owned]}, context)

    assert [it.resource.get("most_replicas") for it in found] == [5, None, None, None]


def test_containers_of_incident_commanders_own_image_are_ignored() -> None:
    own = {"Name": "/eager_turing", "Config": {"Labels": {from_docker.OWN_LABEL: "true"}}}

    assert not from_docker.services([own])


# --- podman ---------------------------------------------------------------------------------------


def test_podman_containers_are_parsed_in_podmans_own_format() -> None:
    def container(name: str, **more: object) -> dict[str, Any]:
        state = {"Status": "stopped", "ExitCode": 1, "OOMKilled": True}
        restart = {"RestartPolicy": {"Name": "always"}}
        config = {"Entrypoint": "/bin/run --stock http://stock:80", "Cmd": None, "Labels": None}
        return {"Name": name, "State": state, "HostConfig": restart, "Config": config, **more}

    found = from_docker.services([container("orders"), container("pod-infra", IsInfra=True)])

    assert [(it.name, it.state) for it in found] == [("orders", "down (code 1)")]
    assert found[0].startup_settings.names("stock", 80)
