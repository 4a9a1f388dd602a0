"""Conversion of ``docker inspect`` output to discovered services. No I/O."""

import re
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from engine.core.exit_codes import OUT_OF_MEMORY
from engine.integrations.docker.state import REPLACED_SUFFIX
from engine.observe.platforms.discovered import DiscoveredService, StartupSettings, kind_of
from engine.observe.platforms.health_checks import is_health_path
from engine.observe.platforms.telemetry_names import find_telemetry_names

OWN_PROJECT = "incident-commander"
"""The Compose project that ``connect --install`` creates. The swarm does not monitor itself."""
OWN_LABEL = "incident-commander.own"
"""The label on Incident Commander's own image and therefore on its containers."""
COMPOSE = "com.docker.compose."
_KUBERNETES_LABEL = "io.kubernetes.container.name"
_ENDED = ("exited", "stopped")
"""Docker's and Podman's status for a container that has exited."""
_URL = re.compile(r"https?://(?:localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1\]):?(\d*)(/[^\s\"'|;&)]*)?")
"""Matches a local URL in a health check command."""


_TOOL_IMAGE = re.compile(
    r"backup|dump|exporter|admin|commander|express|insight|\b(?:ui|cli|client)\b"
)
"""Words in an image name that indicate a database tool rather than the database itself."""
_CLIENT_COMMAND = re.compile(
    r"\b(?:\w*dump(?:all)?|pg_basebackup|psql|(?:redis|valkey)-cli|mongosh|crond?|sleep infinity)\b"
)
MAX_ROUTED_NAMES = 8
"""Each name costs discovery a request on each port of the proxy."""
_READS_LABELS = re.compile(r"traefik|caddy-docker-proxy")
_ROUTE_LABEL = re.compile(r"traefik\.http\.routers\.[^.]+\.rule|caddy(?:_\d+)?")
_ROUTED_NAME = re.compile(r"(?:^|[`\", ]|://)([a-z0-9][a-z0-9-]*(?:\.[a-z0-9-]+)+)(?=$|[`\", :])")


def services(
    inspected: Iterable[Mapping[str, Any]], listens: Mapping[str, bool] | None = None
) -> tuple[DiscoveredService, ...]:
    """Return one service for each standalone container and one for each Compose service.

    ``listens`` maps container IDs to whether they accept connections, where that is known.
    """
    found: dict[tuple[str, str], DiscoveredService] = {}
    routed: list[str] = []
    for container in inspected:
        labels = _get_nested(container, "Config", "Labels") or {}
        if (
            labels.get(f"{COMPOSE}project") == OWN_PROJECT
            or OWN_LABEL in labels
            or _KUBERNETES_LABEL in labels
            or container.get(
                "IsInfra"
            )  # Podman's infra container, which only holds a pod's namespaces.
            or labels.get(f"{COMPOSE}oneoff") == "True"
            or _is_finished_job(container)
            or str(container.get("Name")).endswith(REPLACED_SUFFIX)
        ):
            continue
        service = _service(container, labels, (listens or {}).get(str(container.get("Id"))))
        routed += _routed_names(labels)
        key = (service.location, service.name)
        # Among several replicas, prefer one that is running.
        if key not in found or (found[key].state and not service.state):
            found[key] = service
    sites = tuple(dict.fromkeys(routed))[:MAX_ROUTED_NAMES]
    return tuple(
        msgspec.structs.replace(it, sites=sites) if _READS_LABELS.search(it.program) else it
        for it in found.values()
    )


def _routed_names(labels: Mapping[str, str]) -> list[str]:
    """Return the host names in a container's labels for Traefik or caddy-docker-proxy."""
    rules = (str(value) for key, value in labels.items() if _ROUTE_LABEL.fullmatch(key))
    return [name for rule in rules for name in _ROUTED_NAME.findall(rule)]


def _get_nested(container: Mapping[str, Any], *key_path: str) -> Any:  # noqa: ANN401 -- as Docker prints it
    value: Any = container
    for key in key_path:
        value = value.get(key) if isinstance(value, Mapping) else None
    return value


def _is_finished_job(container: Mapping[str, Any]) -> bool:
    """Check whether a container has ended, and was not meant to keep running.

    That holds after exit code 0, and for a command in the foreground that no client can reach.
    """
    policy = _get_nested(container, "HostConfig", "RestartPolicy", "Name") or "no"
    if policy != "no" or _get_nested(container, "State", "Status") not in {*_ENDED, "created"}:
        return False
    labels = _get_nested(container, "Config", "Labels") or {}
    is_service = (
        not _get_nested(container, "Config", "AttachStdout")
        or _get_nested(container, "HostConfig", "PortBindings")
        or f"{COMPOSE}service" in labels
        or _routed_names(labels)
    )
    return not (is_service and _get_nested(container, "State", "ExitCode"))


def _service(
    container: Mapping[str, Any], labels: Mapping[str, str], listens: bool | None
) -> DiscoveredService:
    name = str(container.get("Name", "")).lstrip("/")
    project, service = labels.get(f"{COMPOSE}project"), labels.get(f"{COMPOSE}service")
    networks = _get_nested(container, "NetworkSettings", "Networks") or {}
    hosts = [name, _get_nested(container, "Config", "Hostname") or ""]
    for network in networks.values():
        hosts += [*(network.get("Aliases") or ()), network.get("IPAddress") or ""]
    if project and service:
        location, called = f"compose {project}", service
        resource = {"type": "compose", "project": project, "service": service}
    else:
        location, called, resource = "docker", name, {"type": "docker", "container": name}
    config = container.get("Config") or {}
    texts = [str(it) for it in config.get("Env") or ()]
    for words in (config.get("Cmd"), config.get("Entrypoint")):
        # Older versions of Podman print a single string instead of a list.
        texts += words.split() if isinstance(words, str) else map(str, words or ())
    published = _published(container)
    waited = str(labels.get(f"{COMPOSE}depends_on") or "")
    return DiscoveredService(
        name=called,
        location=location,
        resource=resource,
        state=_state(_get_nested(container, "State") or {}),
        pid=_get_nested(container, "State", "Pid") or 0,
        program=_program(config, listens),
        hosts=tuple(dict.fromkeys(it for it in (called, *hosts) if it)),
        ports=tuple(published.values()),
        inner_ports={outer: inner for inner, outer in published.items()},
        pages=_health_check_urls(_get_nested(config, "Healthcheck", "Test") or (), published),
        after=tuple(it.partition(":")[0] for it in waited.split(",") if it),
        startup_settings=StartupSettings(texts),
        aliases=find_telemetry_names(texts),
        has_health_check=bool(_get_nested(container, "State", "Health", "Status")),
    )


def _program(config: Mapping[str, Any], listens: bool | None) -> str:
    """Return the image name, or an empty string for a database image that runs no database.

    Backup jobs often use the database's image for its client programs.
    """
    image = str(config.get("Image", "")).rpartition("/")[2].partition(":")[0]
    if not kind_of(image)[1]:
        return image
    if listens is None:
        listens = not _CLIENT_COMMAND.search(f"{config.get('Entrypoint')} {config.get('Cmd')}")
    return image if listens and not _TOOL_IMAGE.search(image.lower()) else ""


def _state(state: Mapping[str, Any]) -> str:
    status = state.get("Status")
    if status == "running":
        health = _get_nested(state, "Health", "Status")
        return "unhealthy" if health == "unhealthy" else ""
    code = state.get("ExitCode")
    # The OOM killer may have hit a process other than the container's main one.
    if state.get("OOMKilled") and code == OUT_OF_MEMORY:
        return "down (out of memory)"
    return f"down (code {code})" if status in _ENDED else str(status)


def _published(container: Mapping[str, Any]) -> dict[int, int]:
    """Return the published host port for each TCP port of the container."""
    ports = _get_nested(container, "NetworkSettings", "Ports") or {}
    found = {}
    for inside, bindings in ports.items():
        number, _, protocol = str(inside).partition("/")
        for binding in bindings or ():
            if protocol == "tcp" and str(binding.get("HostPort")).isdigit():
                found[int(number)] = int(binding["HostPort"])
    return found


def _health_check_urls(test: Iterable[str], published: Mapping[int, int]) -> tuple[str, ...]:
    """Return the URLs of a container's health check that this machine can also reach."""
    found = []
    for port, path in _URL.findall(" ".join(map(str, test))):
        host_port = published.get(int(port or 80))
        if host_port and is_health_path(path or "/"):
            found.append(f"http://127.0.0.1:{host_port}{path or '/'}")
    return tuple(found)
