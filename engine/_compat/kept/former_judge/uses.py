"""What pods use of their namespace: objects by name, and Services that they call (pure)."""

import re
from collections.abc import Iterator, Mapping, Sequence, Set
from typing import Any

from engine._compat.kept.former_judge.once import once
from engine._compat.kept.former_judge.references import pointers_in
from engine._compat.kept.former_judge.supplies import objects_of
from engine.integrations.kubernetes.diagnosis.state import Pod

MAX_WORDS = 65_536
"""Characters of a pod's settings and commands that are looked at for Services."""
_SCHEME = re.compile(r"[a-z][a-z0-9+.-]{0,20}://(?:[^/@\s]{0,200}@)?")
_HOST = re.compile(r"(?<![^\s,;=\"'(])([a-z][a-z0-9-]{0,62}(?:\.[a-z0-9-]{1,63}){0,6})(?![\w.-])")
"""A name by which something may be called, alone or before a port, a path or the next one."""
_ARGUMENT = re.compile(
    r"-(?:[a-z-]*-)?(config-?map|secret|service)s?(?:-name)?[= ]([^\s/=]+)/([a-z0-9][a-z0-9.-]{0,252})(?!\S)"
)
"""Such as ``--configmap=$(POD_NAMESPACE)/gate``: what a program reads by itself."""
_VARIABLE = re.compile(r"(?:[A-Z0-9_]{1,60}_)?CONFIG_?MAP(?:_NAME)?|CONFIG_([A-Z0-9]{1,60})_NAME")
"""Such as ``CONFIG_LOGGING_NAME=gate-logging``: where it does not say that it is a ConfigMap, both say what for."""
_NAME = re.compile(r"[a-z0-9][a-z0-9.-]{0,252}")
_ADDRESS = re.compile(r"([a-z][a-z0-9-]{0,62})\.([a-z0-9-]{1,63})\.svc\b")
_NO_HOST = re.compile(
    r"(?:^|_)(?:DB|DATABASE|USER|USERNAME|SCHEMA)(?:_?NAME)?$|(?:DB|DATABASE)_?NAME$"
)
"""How variables end whose value may be the word for a Service, and means a part of what that keeps."""
_LABEL = re.compile(r"[a-z0-9-]*")
_ARGUMENTS = {"configmap": "ConfigMap", "secret": "Secret", "service": "Service"}


@once
def used_by(pod: Pod) -> Sequence[str]:
    """``ConfigMap settings`` and whatever else it mounts, reads its settings from or acts as."""
    return tuple(_used_by(pod))


def _used_by(pod: Pod) -> Iterator[str]:
    for volume in pod.spec.volumes:
        yield from objects_of(volume)
    for one in pointers_in(_containers(pod)):
        yield f"{one.kind} {one.name}"
    if pod.spec.service_account_name:
        yield f"ServiceAccount {pod.spec.service_account_name}"
    yield from (it for it in named_by(pod) if not it.startswith("Service "))  # It calls those.


def named_by(pod: Pod) -> Iterator[str]:
    """What its arguments and settings name for sure of its own namespace, and it looks for by itself."""
    own = pod.metadata.namespace
    text = _text(pod)
    for kind, namespace, name in _ARGUMENT.findall(text):
        if namespace.startswith("$(") or namespace == own:
            yield f"{_ARGUMENTS[kind.replace('-', '')]} {name}"
    for it in (one for container in _containers(pod) for one in container.get("env") or ()):
        variable, value = _VARIABLE.fullmatch(str(it.get("name"))), str(it.get("value") or "")
        purpose = (variable[1] or "").lower() if variable else ""
        if variable and _NAME.fullmatch(value) and value.replace("-", "").endswith(purpose):
            yield f"ConfigMap {value}"
    for name, namespace in _ADDRESS.findall(text):
        if namespace == own:
            yield f"Service {name}"


@once
def called_by(pod: Pod) -> Set[str]:
    """Names in its settings and commands that may be Services of its own namespace."""
    hosts = _HOST.findall(_SCHEME.sub(" ", _text(pod)))
    return {service_in(host, pod.metadata.namespace) for host in hosts} - {""}


def service_in(host: str, namespace: str) -> str:
    """The Service in ``rows``, ``rows.shop.svc`` and ``rows-0.rows``; empty for a name from outside."""
    words = host.split(".")
    for place, name in enumerate(words[:2]):
        behind = words[place + 1 :]
        if not behind or behind == [namespace] or behind[:2] == [namespace, "svc"]:
            return name
    return ""


def _containers(pod: Pod) -> Sequence[Mapping[str, Any]]:
    return (*pod.spec.init_containers, *pod.spec.containers)


def _text(pod: Pod) -> str:
    return " ".join(word for it in _containers(pod) for word in words_of(it))[:MAX_WORDS]


def words_of(container: Mapping[str, Any]) -> Iterator[str]:
    """Its settings, its command and its arguments."""
    for it in container.get("env") or ():
        value = str(it.get("value") or "")
        if not (_NO_HOST.search(str(it.get("name"))) and _LABEL.fullmatch(value)):
            yield value
    for field in ("command", "args"):
        yield from map(str, container.get(field) or ())
