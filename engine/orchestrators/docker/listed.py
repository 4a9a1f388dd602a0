"""Services out of what ``docker inspect`` prints: containers, and the services of Compose (pure)."""

import re
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from engine.exit_codes import OUT_OF_MEMORY
from engine.orchestrators.found import Found, Told, kind_of
from engine.orchestrators.health_pages import is_page
from engine.orchestrators.own_names import names_in

__all__ = ["OWN", "services"]

OURS = "incident-commander"
"""The project that ``main.py connect --keep`` makes: nobody watches himself."""
OWN = "incident-commander.own"
"""The label of our image, and so of each container of it."""
COMPOSE = "com.docker.compose."
_OF_KUBERNETES = "io.kubernetes.container.name"
_ENDED = ("exited", "stopped")
"""By Docker, and by Podman."""
_URL = re.compile(r"https?://(?:localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1\]):?(\d*)(/[^\s\"'|;&)]*)?")
"""Of a health check."""


_TOOL_IMAGE = re.compile(
    r"backup|dump|exporter|admin|commander|express|insight|\b(?:ui|cli|client)\b"
)
"""In the name of an image: a tool for a database, and not the database."""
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
) -> tuple[Found, ...]:
    """One for each container that shall run, and one for all containers of a Compose service.

    ``listens`` has, by container ID, whether it accepts connections, where that could be seen.
    """
    found: dict[tuple[str, str], Found] = {}
    routed: list[str] = []
    for container in inspected:
        labels = _of(container, "Config", "Labels") or {}
        if (
            labels.get(f"{COMPOSE}project") == OURS
            or OWN in labels
            or _OF_KUBERNETES in labels
            or container.get("IsInfra")  # Of a pod of Podman's, which it only holds together.
            or labels.get(f"{COMPOSE}oneoff") == "True"
            or _is_done(container)
        ):
            continue
        service = _service(container, labels, (listens or {}).get(str(container.get("Id"))))
        routed += _routed_names(labels)
        key = (service.place, service.name)
        # Of several copies the one that runs is shown.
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


def _of(container: Mapping[str, Any], *way: str) -> Any:  # noqa: ANN401 -- as Docker prints it
    value: Any = container
    for key in way:
        value = value.get(key) if isinstance(value, Mapping) else None
    return value


def _is_done(container: Mapping[str, Any]) -> bool:
    """Whether it was a job: it ended well, and nobody wants it back."""
    policy = _of(container, "HostConfig", "RestartPolicy", "Name") or "no"
    ended = _of(container, "State", "Status") in {*_ENDED, "created"}
    return ended and policy == "no" and not _of(container, "State", "ExitCode")


def _service(
    container: Mapping[str, Any], labels: Mapping[str, str], listens: bool | None
) -> Found:
    name = str(container.get("Name", "")).lstrip("/")
    project, service = labels.get(f"{COMPOSE}project"), labels.get(f"{COMPOSE}service")
    networks = _of(container, "NetworkSettings", "Networks") or {}
    hosts = [name, _of(container, "Config", "Hostname") or ""]
    for network in networks.values():
        hosts += [*(network.get("Aliases") or ()), network.get("IPAddress") or ""]
    if project and service:
        place, called = f"compose {project}", service
        resource = {"type": "compose", "project": project, "service": service}
    else:
        place, called, resource = "docker", name, {"type": "docker", "container": name}
    config = container.get("Config") or {}
    texts = [str(it) for it in config.get("Env") or ()]
    for words in (config.get("Cmd"), config.get("Entrypoint")):
        # Podman's earlier versions print one line.
        texts += words.split() if isinstance(words, str) else map(str, words or ())
    published = _published(container)
    waited = str(labels.get(f"{COMPOSE}depends_on") or "")
    return Found(
        name=called,
        place=place,
        resource=resource,
        state=_state(_of(container, "State") or {}),
        pid=_of(container, "State", "Pid") or 0,
        program=_program(config, listens),
        hosts=tuple(dict.fromkeys(it for it in (called, *hosts) if it)),
        ports=tuple(published.values()),
        pages=_pages(_of(config, "Healthcheck", "Test") or (), published),
        after=tuple(it.partition(":")[0] for it in waited.split(",") if it),
        told=Told(texts),
        aliases=names_in(texts),
        has_health_check=bool(_of(container, "State", "Health", "Status")),
    )


def _program(config: Mapping[str, Any], listens: bool | None) -> str:
    """Return the name of the image; empty where that names a database which the container does not run.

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
        health = _of(state, "Health", "Status")
        return "unhealthy" if health == "unhealthy" else ""
    code = state.get("ExitCode")
    # Memory may have run out for another process of the container than its first.
    if state.get("OOMKilled") and code == OUT_OF_MEMORY:
        return "down (out of memory)"
    return f"down (code {code})" if status in _ENDED else str(status)


def _published(container: Mapping[str, Any]) -> dict[int, int]:
    """By port of the container, the port of this machine."""
    ports = _of(container, "NetworkSettings", "Ports") or {}
    found = {}
    for inside, bindings in ports.items():
        number, _, protocol = str(inside).partition("/")
        for binding in bindings or ():
            if protocol == "tcp" and str(binding.get("HostPort")).isdigit():
                found[int(number)] = int(binding["HostPort"])
    return found


def _pages(test: Iterable[str], published: Mapping[int, int]) -> tuple[str, ...]:
    """The pages that a health check asks for, where this machine can ask for them too."""
    found = []
    for port, path in _URL.findall(" ".join(map(str, test))):
        outside = published.get(int(port or 80))
        if outside and is_page(path or "/"):
            found.append(f"http://127.0.0.1:{outside}{path or '/'}")
    return tuple(found)
