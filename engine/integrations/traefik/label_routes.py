"""Finds the reasons for which Traefik rejects the routers in container labels. No I/O.

A rejected router stays on the map, where its author meant it to be, because its site is down.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from engine.integrations.traefik.labels import LabelledContainer, listed
from engine.observe.topology.proxy.directives import Directive
from engine.observe.topology.proxy.model import LabelProblem

_KNOWN_LABEL = re.compile(
    r"http\.(?:routers\.[^.]+\.(?:rule|rulesyntax|entrypoints|middlewares|service|priority|parentrefs"
    r"|tls|tls\.(?:certresolver|options|domains\b.*)|observability\..+)"
    r"|services\.[^.]+\.(?:(?:weighted|mirroring|failover|highestrandomweight|middlewares)\b.*"
    r"|loadbalancer\.(?:server\.(?:port|scheme|url|weight|preservepath)|passhostheader|strategy"
    r"|serverstransport|(?:sticky|(?:passive)?healthcheck|responseforwarding)\b.*))"
    r"|(?:middlewares|serverstransports)\..+)"
)
_MATCHER = re.compile(
    r"(?i)\b(?:Host(?:Header|Regexp)?|Path(?:Prefix|Regexp)?|(?:Headers?|Query)(?:Regexp)?|Method|ClientIP)"
    r"\s*\((?:`[^`]*+`|\"(?:\\.|[^\"\\])*+\"|[,\s])++\)"
)
_HOST_NAME = re.compile(r"(?<![\w./-])[a-z\d][\w-]*+(?:\.[\w-]++)+", re.IGNORECASE)
_SECURE_PORT, _PLAIN_PORT = 443, 80


class EntryPoint(NamedTuple):
    """An address on which Traefik accepts requests."""

    port: int
    is_default: bool
    has_tls: bool
    redirects: bool


class RouterChecks:
    """Checks each router against the entry points, the files and the other containers."""

    def __init__(
        self,
        containers: Sequence[LabelledContainer],
        entries: Mapping[str, EntryPoint],
        defined: Mapping[str, Collection[str]],
        providers: Collection[str],
        file_source: str = "",
    ) -> None:
        """``defined`` has the files' middlewares and services. The ``providers`` were fully read."""
        self._containers, self._entries = containers, entries
        self._defined, self._providers, self._file_source = defined, providers, file_source
        used = {at for it in containers for router in it.routers for at in self.bindings(router)}
        self._is_secure = (_SECURE_PORT, True) in used

    def _entries_of(self, router: Directive) -> list[EntryPoint]:
        names = listed(router, "entrypoints")
        return [
            it
            for name, it in self._entries.items()
            if name in names or (it.is_default and not names)
        ]

    def bindings(self, router: Directive) -> set[tuple[int, bool]]:
        """Return each port on which a router gets requests, and whether it expects TLS there."""
        has_tls = bool(router.blocks("tls")) and router.value("tls") != "false"
        return {
            (it.port, has_tls or it.has_tls) for it in self._entries_of(router) if not it.redirects
        }

    def misplacement(self, router: Directive) -> LabelProblem | None:
        """Return why no browser's request arrives at a router."""
        label, bindings = f"traefik.http.routers.{router.name}", self.bindings(router)
        names = ", ".join(listed(router, "entrypoints"))
        if "traefik" in listed(router, "entrypoints"):
            return None  # Traefik creates this entry point by itself, for its API and its metrics.
        if not self._entries_of(router):
            known = ", ".join(self._entries)
            return LabelProblem(
                f"{label}.entrypoints",
                f"names the entry point {names}, but only these exist: {known}",
            )
        if not self._is_secure or bindings - {(_SECURE_PORT, False), (_PLAIN_PORT, True)}:
            return None
        hosts = set(_HOST_NAME.findall(router.value("rule")))
        routers = (at for it in self._containers for at in it.routers)
        alike = (
            it for it in routers if not hosts or hosts & set(_HOST_NAME.findall(it.value("rule")))
        )
        if any((_SECURE_PORT, True) in self.bindings(it) for it in alike):
            return None
        if (_SECURE_PORT, False) in bindings:
            return LabelProblem(
                f"{label}.tls", "is not set to true, so the router gets no HTTPS requests"
            )
        return LabelProblem(
            f"{label}.entrypoints", f"names only {names}, so the router gets no HTTPS requests"
        )

    def relocated(self, router: Directive) -> Directive:
        """Return a misplaced router on the entry point that visitors use."""
        ranks = {_SECURE_PORT: 0, _PLAIN_PORT: 1}
        name, entry = min(self._entries.items(), key=lambda it: ranks.get(it[1].port, 2))
        return _with(router, entrypoints=name, tls=str(entry.port == _SECURE_PORT).lower())

    def problems(self, owner: LabelledContainer, router: Directive) -> Iterator[LabelProblem]:
        """Yield the reasons for which Traefik drops a router."""
        label, services = (
            f"traefik.http.routers.{router.name}",
            owner.config.at("http", "services").children,
        )
        if not owner.is_enabled:
            yield LabelProblem("traefik.enable", "is not set to true", may_be_intended=True)
        for key, value in owner.labels.items():
            if key.startswith("http.") and not _KNOWN_LABEL.fullmatch(key):
                yield LabelProblem(f"traefik.{key}", "is not a known option")
            elif key.endswith(".server.port") and not value.isdecimal():
                yield LabelProblem(f"traefik.{key}", "is not a number")
        if not _is_valid(router.value("rule")):
            yield LabelProblem(f"{label}.rule", "is not a valid rule, such as Host(`example.org`)")
        for it in services:
            server = it.at("loadbalancer", "server")
            if not (server.value("port") or server.value("url") or owner.container.ports):
                key = f"traefik.http.services.{it.name}.loadbalancer.server.port"
                yield LabelProblem(key, "is missing, and the container exposes no port")
        if not router.value("service"):
            yield LabelProblem(
                f"{label}.service", "is missing, and the container has several services"
            )
        yield from self._conflicts(owner, "routers", router.name)
        for key, kind in (("middlewares", "middlewares"), ("service", "services")):
            for name in listed(router, key):
                yield from self._undefined(f"{label}.{key}", kind, name)
        for name in listed(router, "middlewares"):
            yield from self._conflicts(owner, "middlewares", name.removesuffix("@docker"))

    def _undefined(self, label: str, kind: str, name: str) -> Iterator[LabelProblem]:
        plain, _, provider = name.partition("@")
        running = (it for it in self._containers if it.is_active)
        known = {
            *self._defined[kind],
            *(f"{at.name}@docker" for it in running for at in it.config.at("http", kind).children),
        }
        if (
            provider := provider or "docker"
        ) in self._providers and f"{plain}@{provider}" not in known:
            for it in self._containers if provider == "docker" else ():
                if it.config.at("http", kind).blocks(plain):
                    text = f"names the {kind[:-1]} {name}, which is defined only by the inactive container"
                    yield LabelProblem(label, text, it.container.name)
            similar = sorted(it for it in known if it.startswith(f"{plain}@"))
            hint = "".join(f" (write {it})" for it in similar[:1])
            if provider == "file" and self._file_source:
                hint = f" in {self._file_source}{hint}"
            yield LabelProblem(label, f"names the {kind[:-1]} {name}, which does not exist{hint}")

    def _conflicts(self, owner: LabelledContainer, kind: str, name: str) -> Iterator[LabelProblem]:
        own, prefix = _settings(owner.config.at("http", kind, name)), f"http.{kind}.{name}."
        for it in self._containers:
            other = _settings(it.config.at("http", kind, name))
            if own and other and own != other and it.is_active:
                labels = (
                    next(
                        (
                            f"traefik.{key}"
                            for key in sorted(at.labels, key=lambda key: key != f"{prefix}rule")
                            if key.startswith(prefix)
                        ),
                        "",
                    )
                    for at in (owner, it)
                )
                text = f"defines the {kind[:-1]} {name}, which is defined differently by"
                yield LabelProblem(next(labels), text, it.container.name, next(labels))


def with_readable_rule(router: Directive) -> Directive:
    """Return a router with the host names that its invalid rule was meant to have."""
    if _is_valid(rule := router.value("rule")):
        return router
    return _with(router, rule=" || ".join(f"Host(`{it}`)" for it in _HOST_NAME.findall(rule)))


def _is_valid(rule: str) -> bool:
    rest = re.sub(r"[\s!]", "", _MATCHER.sub("M", rule))
    is_chain = re.fullmatch(r"\(*M\)*(?:(?:&&|\|\|)\(*M\)*)*", rest) is not None
    return not rule or "{{" in rule or (is_chain and rest.count("(") == rest.count(")"))


def _settings(block: Directive) -> list[tuple[str, list[str]]]:
    return sorted((it.name, it.arguments) for it in block.descendants())


def _with(router: Directive, **values: str) -> Directive:
    kept = [it for it in router.children if it.name not in values]
    return router._replace(
        children=[*kept, *(Directive(key, [it], []) for key, it in values.items())]
    )
