"""The requests with which Docker's API creates the replacement of a container. No I/O."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from engine.integrations.docker.container_data import (
    Volumes,
)
from engine.integrations.docker.inventory import OWN_LABEL
from engine.integrations.docker.pins import CONFIG_HASH_LABEL
from engine.integrations.docker.spec import (
    COMPOSE_PREFIX,
    IMAGE_NAME_LABEL,
    SHARED,
    SHARED_MODES,
    ContainerSpec,
    Json,
    is_anonymous,
    labels_of,
    mounts_of,
    name_of,
)
from engine.integrations.docker.state import ONE_OFF, PROJECT, RELEASE, release_name

_IMAGE_LABEL = f"{COMPOSE_PREFIX}image"
_SERVING_KEYS = (
    "Cmd",
    "NetworkingConfig",
    "PortBindings",
    "PublishAllPorts",
    "RestartPolicy",
    "LogConfig",
)


class Creation(NamedTuple):
    """The body that creates a container, and the networks to connect afterwards.

    Before API version 1.44, a container can be created with only one network.
    """

    body: dict[str, Any]
    more_networks: dict[str, dict[str, Any]]


def creation(
    old: Json,
    current: ContainerSpec,
    wanted: ContainerSpec,
    image: str,
    volumes: Volumes | None = None,
) -> Creation:
    """Return the requests that create a container of ``wanted`` in place of ``old``.

    The new container keeps the anonymous volumes and the Compose labels of ``old``, whose
    specification is ``current``. ``image`` is a name or ID that refers to the wanted image now.
    ``volumes`` are earlier anonymous volumes to mount again.
    """
    definition, old_host = wanted.definition, old.get("HostConfig") or {}
    host = dict(definition.host)
    host |= {key: old_host.get(key) for key in SHARED_MODES if host.get(key) == SHARED}
    host["VolumesFrom"] = old_host.get("VolumesFrom")
    taken = mounts_of(definition)
    host["Mounts"] = [
        *host.get("Mounts", ()),
        *({"Type": "volume", "Source": name, "Target": path} for path, name in (volumes or {}).items()),
        *(
            {"Type": "volume", "Source": it["Name"], "Target": it["Destination"], "ReadOnly": not it.get("RW")}
            for it in old.get("Mounts") or ()
            if it.get("Type") == "volume" and is_anonymous(it["Name"]) and it["Destination"] not in taken
        ),
    ]  # fmt: skip
    networks = {name: _endpoint(old, name, it) for name, it in definition.networks.items()}
    primary = host["NetworkMode"]
    body = {
        **definition.config,
        "Image": image,
        "Env": list(wanted.variables),
        "Labels": definition.config.get("Labels", {}) | _labels(old, current, wanted),
        "HostConfig": host,
    }
    if primary in networks:
        body["NetworkingConfig"] = {"EndpointsConfig": {primary: networks.pop(primary)}}
    return Creation(body, networks)


def throwaway(old: Json, wanted: ContainerSpec, command: Sequence[str]) -> Creation:
    """Return the requests that create a container of ``wanted`` that only runs ``command``.

    The container has the service's variables, mounts and networks, but receives no traffic: it has
    no published ports, aliases, fixed addresses or labels of the service.
    """
    body, more_networks = creation(old, wanted, wanted, wanted.image_id)
    host = {key: it for key, it in body["HostConfig"].items() if key not in _SERVING_KEYS}
    body = {key: it for key, it in body.items() if key not in _SERVING_KEYS}
    labels = {OWN_LABEL: "true", ONE_OFF: "True"}
    body |= {"Entrypoint": list(command), "Labels": labels, "HostConfig": host}
    body["Healthcheck"] = {"Test": ["NONE"]}
    return Creation(body, {name: {} for name in more_networks})


def _endpoint(old: Json, network: str, settings: dict[str, Any]) -> dict[str, Any]:
    """Return the settings of a network endpoint, with the container's name if that was an alias."""
    before = ((old.get("NetworkSettings") or {}).get("Networks") or {}).get(network) or {}
    if name_of(old) not in (before.get("Aliases") or ()):
        return settings
    return settings | {"Aliases": [name_of(old), *settings.get("Aliases", ())]}


def _labels(old: Json, current: ContainerSpec, wanted: ContainerSpec) -> dict[str, str]:
    """Return the generated labels. Compose compares two of them with its files on the next ``up``."""
    labels = {key: it for key, it in labels_of(old).items() if key.startswith(COMPOSE_PREFIX)}
    if PROJECT in labels:
        labels[_IMAGE_LABEL] = wanted.image_id
        if (current.variables, current.definition) != (wanted.variables, wanted.definition):
            labels[CONFIG_HASH_LABEL] = "restored"
    labels[IMAGE_NAME_LABEL] = wanted.image_name
    labels[RELEASE] = release_name(wanted.image_name, wanted.image_id)
    return labels
