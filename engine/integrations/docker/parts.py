"""Conversion between a container's specification and the parts of the change log. No I/O."""

import shlex
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import msgspec
from msgspec.structs import replace

from engine.core.types import ChangeKind
from engine.integrations.docker.container_data import (
    Volumes,
    has_data_mount,
    is_data_store,
)
from engine.integrations.docker.container_privileges import privileges_of
from engine.integrations.docker.spec import (
    COMPOSE_PREFIX,
    ContainerSpec,
    Definition,
    Json,
    labels_of,
    mounts_of,
)
from engine.integrations.docker.state import ID_DIGITS
from engine.observe.changes.observer import ContentFormat, Part
from engine.observe.changes.undo_risks import (
    DATA_STORE_VERSION,
    MOUNTS,
    PERMISSIONS,
    POSSIBLE_MIGRATION,
)

RESTORE_KEY = "docker"
"""The key in ``Part.restore`` that says which part of a container's specification a part is."""
IMAGE, VARIABLES, DEFINITION = "image", "container variables", "container definition"
MOUNTED_FILE = "mounted file"
_AUTHOR_LABELS = ("org.opencontainers.image.authors", "maintainer")
_REVISION_LABELS = ("org.opencontainers.image.revision", "org.label-schema.vcs-ref")
_COMMANDS = ("Cmd", "Entrypoint", "Test")
_IMAGE_KEYS = ("Cmd", "Entrypoint", "User", "WorkingDir", "ExposedPorts", "Healthcheck")
_LAYER_DIGITS = len("sha256:") + ID_DIGITS


def parts_of(
    service: str, spec: ContainerSpec, image: Json, volumes: Mapping[str, Volumes] | None = None
) -> tuple[Part, Part, Part]:
    """Return a service's release, variables and definition. ``image`` is from ``docker inspect``.

    ``volumes`` has the anonymous volumes of each replica, by its name.
    """
    labels = labels_of(image)
    revision = next((labels[it] for it in _REVISION_LABELS if labels.get(it)), "")
    author = next((labels[it] for it in _AUTHOR_LABELS if labels.get(it)), image.get("Author"))
    name = spec.image_name.partition("@")[0].rpartition("/")[2]
    short_id = spec.image_id.removeprefix("sha256:")[:ID_DIGITS]
    # A tag can move, so the version also has the commit or the image's ID.
    version = short_id if short_id in name else f"{name} ({revision[:ID_DIGITS] or short_id})"
    definition, mounts = spec.definition, mounts_of(spec.definition)
    settings = {**definition.config, **definition.host, "Networks": definition.networks}
    return (
        Part(
            service=service,
            kind=ChangeKind.RELEASE,
            name=IMAGE,
            content=_text(_image_lines(spec, image)),
            version=version,
            author=author or "",
            restore={RESTORE_KEY: IMAGE, "id": spec.image_id, "name": spec.image_name},
            fingerprints=_image_fingerprints(spec, image, volumes or {}),
        ),
        Part(
            service=service,
            kind=ChangeKind.ENVIRONMENT,
            name=VARIABLES,
            content=_text(spec.variables),
            format=ContentFormat.VARIABLES,
            restore={RESTORE_KEY: VARIABLES, "json": _json(spec.variables)},
        ),
        Part(
            service=service,
            kind=ChangeKind.UNIT,
            name=DEFINITION,
            content=_text(setting_lines(settings)),
            restore={
                RESTORE_KEY: DEFINITION,
                "json": _json(definition),
                "volumes": _json(volumes or {}),
            },
            fingerprints={
                MOUNTS: _json(mounts) if mounts else "",
                PERMISSIONS: _json(privileges_of(definition)),
            },
        ),
    )


def _image_fingerprints(
    spec: ContainerSpec, image: Json, volumes: Mapping[str, Volumes]
) -> dict[str, str]:
    found: dict[str, str] = {}
    user = (image.get("Config") or {}).get("User")
    if user and "User" not in spec.definition.config:
        found[PERMISSIONS] = user
    if is_data_store(spec, image):
        found[DATA_STORE_VERSION] = spec.image_id
    elif has_data_mount(spec, (path for own in volumes.values() for path in own)):
        found[POSSIBLE_MIGRATION] = spec.image_id
    return found


def with_parts(spec: ContainerSpec, parts: Iterable[Part]) -> ContainerSpec:
    """Return a specification in which the saved parts replace those of ``spec``."""
    for part in parts:
        saved = part.restore
        if saved.get(RESTORE_KEY) == IMAGE:
            spec = replace(spec, image_id=saved["id"], image_name=saved["name"])
        elif saved.get(RESTORE_KEY) == VARIABLES:
            spec = replace(spec, variables=msgspec.json.decode(saved["json"], type=tuple[str, ...]))
        elif saved.get(RESTORE_KEY) == DEFINITION:
            spec = replace(spec, definition=msgspec.json.decode(saved["json"], type=Definition))
    return spec


def saved_volumes(parts: Iterable[Part]) -> Mapping[str, Volumes]:
    """Return the anonymous volumes that each replica had with a saved definition."""
    text = next((it.restore["volumes"] for it in parts if "volumes" in it.restore), "{}")
    return msgspec.json.decode(text, type=dict[str, dict[str, str]])


def setting_lines(value: Any, path: str = "") -> Iterator[str]:  # noqa: ANN401 - Any JSON value.
    """Yield one ``path: value`` line for each setting, so that a diff shows only the changed ones."""
    if isinstance(value, dict) and value:
        for key in sorted(value):
            yield from setting_lines(value[key], f"{path}.{key}" if path else key)
    elif isinstance(value, list) and path.rpartition(".")[2] in _COMMANDS:
        yield f"{path}: {shlex.join(value)}"
    elif isinstance(value, list):
        for item in value:
            yield f"{path}: {item if isinstance(item, str) else _json(item)}"
    else:
        yield path if value == {} else f"{path}: {value}"


def _image_lines(spec: ContainerSpec, image: Json) -> Iterator[str]:
    config = image.get("Config") or {}
    yield f"Image: {spec.image_name}"
    yield f"ID: {spec.image_id}"
    yield f"Built: {str(image.get('Created', ''))[:19]}"
    labels = {key: it for key, it in labels_of(image).items() if not key.startswith(COMPOSE_PREFIX)}
    settings = {key: config.get(key) for key in _IMAGE_KEYS} | {"Labels": labels}
    yield from setting_lines({key: it for key, it in settings.items() if it})
    yield from (f"ENV {it}" for it in config.get("Env") or ())
    layers = (image.get("RootFS") or {}).get("Layers") or ()
    yield from (f"Layer {number}: {it[:_LAYER_DIGITS]}" for number, it in enumerate(layers, 1))


def _text(lines: Iterable[str]) -> bytes:
    """Join lines. Line breaks are escaped, so that a secret's value stays on the line of its name."""
    escaped = (it.encode("unicode_escape").decode() if not it.isprintable() else it for it in lines)
    return "".join(f"{it}\n" for it in escaped).encode()


def _json(value: object) -> str:
    return msgspec.json.encode(value, order="sorted").decode()
