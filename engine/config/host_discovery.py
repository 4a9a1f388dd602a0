"""The ``[discovery]`` settings, and how services on the host are identified in the fleet. No I/O."""

import hashlib
from fnmatch import fnmatchcase
from typing import Annotated
from urllib.parse import quote, urlsplit

import msgspec

from engine.config.host_services import host_service
from engine.core.codec import digest_of, encode
from engine.observe.fleet.manifest import HOST_NAMESPACE, WatchedNamespace
from engine.observe.platforms.base_binding import (
    NON_IDENTITY_FIELDS,
    OrchestratorBinding,
    fields_of,
)
from engine.observe.platforms.registry import ORCHESTRATORS, binding_types
from engine.remediation.resources.bindings import Binding

HOST_TOOLS = tuple(
    it for it in ORCHESTRATORS if not any(kind.is_in_cluster for kind in binding_types(it))
)
MAX_KEY_CHARS = 160
_OPTIONS = frozenset({*NON_IDENTITY_FIELDS, "release_link", "username", "password_file"})
"""The fields of a resource that only the user's settings may set."""
_Texts = Annotated[tuple[str, ...], msgspec.Meta(max_length=1_024)]


class DiscoveryConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Which services of this machine join and leave the fleet automatically."""

    tools: _Texts = HOST_TOOLS
    """The service managers to follow, named as in ``connect --only``."""
    supervisord: _Texts = ()
    """The sockets of the supervisord servers to follow. No other server is queried."""
    exclude: _Texts = ()
    """Names of services that never join, with ``*`` as a wildcard. A ``[[service]]`` table overrides this."""
    known: _Texts = ()
    """What ``connect`` has found. One of these is monitored only while a ``[[service]]`` table lists it."""

    def __post_init__(self) -> None:
        """Reject unknown tools and relative paths."""
        for tool in set(self.tools) - set(HOST_TOOLS):
            raise ValueError(f"tools: {tool!r} is unknown. Use {', '.join(HOST_TOOLS)}")
        for socket in (it for it in self.supervisord if not it.startswith("/")):
            raise ValueError(f"supervisord: {socket!r} is a relative path. Use an absolute path")

    @property
    def watch(self) -> WatchedNamespace:
        """The entry by which an admin permits this scope in the fleet manifest."""
        return WatchedNamespace(HOST_NAMESPACE, digest_of("watch", encode(self)).hex()[:16])

    def workload_of(self, binding: Binding | None) -> str:
        """Return the workload of a resource in the scope, or an empty string for any other."""
        if not isinstance(binding, OrchestratorBinding) or binding.package_name not in self.tools:
            return ""
        if (socket := supervisor_socket(binding)) and socket not in self.supervisord:
            return ""
        return f"{HOST_NAMESPACE}/{resource_key(binding)}"

    def leaves_out(self, binding: Binding | None, *names: str) -> bool:
        """Check whether the user does not want a service that the settings do not list."""
        if binding is not None and resource_key(binding) in self.known:
            return True
        hosted = host_service(binding)
        names = (*names, hosted.unit) if hosted is not None and hosted.unit else names
        return any(fnmatchcase(name, it) for it in self.exclude for name in names)


def resource_key(binding: Binding) -> str:
    """Return what identifies a resource whatever its options, such as ``compose/shop/web``."""
    named = binding.key_fields if isinstance(binding, OrchestratorBinding) else fields_of(binding)
    fields = {key: it for key, it in named.items() if it and key not in _OPTIONS}
    parts = (key if it is True else str(it).strip("/") for key, it in fields.items())
    key = quote("/".join(parts), safe="/@:", errors="replace")
    if len(key) > MAX_KEY_CHARS:
        return f"{key[: MAX_KEY_CHARS - 16]}{hashlib.sha256(key.encode()).hexdigest()[:16]}"
    return key


def supervisor_socket(binding: Binding | None) -> str:
    """Return the socket of a service's manager if ``[discovery]`` must list it, or an empty string."""
    return hosted.supervisor_socket if (hosted := host_service(binding)) else ""


def has_options(binding: Binding) -> bool:
    """Check whether a resource has commands, credentials or a setting that allows more fixes."""
    return any(it for key, it in fields_of(binding).items() if key in _OPTIONS)


def port_of(url: str) -> int:
    """Return the port to which a valid health check URL connects."""
    parts = urlsplit(url)
    return parts.port or (443 if parts.scheme == "https" else 80)


def with_port(url: str, port: int) -> str:
    """Return ``url`` with another port."""
    parts = urlsplit(url)
    host = parts.netloc.rpartition(":")[0] if parts.port else parts.netloc
    return parts._replace(netloc=f"{host}:{port}").geturl()
