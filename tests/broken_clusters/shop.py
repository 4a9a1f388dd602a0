"""Manifests of a small shop: ``front`` calls ``api``, which stores its data in ``rows``."""

from typing import Any

Thing = dict[str, Any]
IMAGE = "local/app:1"
SERVE = "trap 'exit 0' TERM; httpd -f -p {port} -h /bin & {then}wait"
"""BusyBox's web server, wrapped so that it exits on SIGTERM."""


def program(name: str, port: int = 8080, **fields: Any) -> Thing:
    """Return a container that serves on a port."""
    command = ["/bin/sh", "-c", SERVE.format(port=port, then="")]
    ports = [{"name": "http", "containerPort": port}]
    return {"name": name, "image": IMAGE, "command": command, "ports": ports} | fields


def env(**values: str) -> list[Thing]:
    return [{"name": key, "value": value} for key, value in values.items()]


def workload(
    name: str, *containers: Thing, kind: str = "Deployment", replicas: int = 1, **spec: Any
) -> Thing:
    """Return a workload whose pods have the given ``spec``."""
    template = {
        "metadata": {"labels": {"app": name}},
        "spec": {"terminationGracePeriodSeconds": 2, "containers": list(containers)} | spec,
    }
    selector = {"matchLabels": {"app": name}}
    found: Thing = {"replicas": replicas, "selector": selector, "template": template}
    if kind == "StatefulSet":
        found["serviceName"] = name
    if kind == "DaemonSet":
        del found["replicas"]
    return thing(kind, name, "apps/v1", spec=found)


def job(name: str, command: str, goes_on: str = "", **spec: Any) -> Thing:
    """Return a Job. ``goes_on`` is the command of its sidecar container."""
    commands = {"app": command, "beside": goes_on}
    made = [
        {"name": one, "image": IMAGE, "command": ["/bin/sh", "-c", it]}
        for one, it in commands.items()
        if it
    ]
    template = {"spec": {"restartPolicy": "Never", "containers": made}}
    return thing("Job", name, "batch/v1", spec={"template": template} | spec)


def service(name: str, port: int = 8080, **fields: Any) -> Thing:
    """Return a Service. ``fields`` apply to its port."""
    ports = [{"port": port, "targetPort": port} | fields]
    return thing("Service", name, "v1", spec={"selector": {"app": name}, "ports": ports})


def thing(kind: str, name: str, version: str = "v1", **fields: Any) -> Thing:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def shop(**others: Thing | None) -> list[Thing]:
    """Return all manifests. ``others`` replace the objects of the same names."""
    parts: dict[str, Thing | None] = {
        "front": workload("front", program("web", env=env(API_ADDR="api:8080", LOG_LEVEL="info"))),
        "api": workload("api", program("app", env=env(DATABASE_URL="tcp://rows:6379/0"))),
        "rows": workload("rows", program("db", 6379), kind="StatefulSet"),
        "front_service": service("front"),
        "api_service": service("api"),
        "rows_service": service("rows", 6379),
    }
    return [it for it in (parts | others).values() if it is not None]
