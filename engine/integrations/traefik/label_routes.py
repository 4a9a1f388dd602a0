"""Places the routers in container labels, and finds the mistakes that Traefik does not log. No I/O.

A router stays on the map where its author meant it to be, because its site is down without it.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from engine.integrations.traefik.labels import LabelledContainer, listed
from engine.observe.topology.proxy.directives import Directive
from engine.observe.topology.proxy.model import LabelProblem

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
    """Checks each router against the entry points and the other containers."""

    def __init__(
        self, containers: Sequence[LabelledContainer], entries: Mapping[str, EntryPoint]
    ) -> None:
        self._containers, self._entries = containers, entries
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

    def inactive_parts(self, router: Directive) -> Iterator[tuple[str, str]]:
        """Yield each of a router's middlewares and services that only an inactive container defines."""
        for key, kind in (("middlewares", "middlewares"), ("service", "services")):
            for name in (it.removesuffix("@docker") for it in listed(router, key)):
                owners = [it for it in self._containers if it.config.at("http", kind).blocks(name)]
                if owners and not any(it.is_active for it in owners):
                    yield name, owners[0].container.name


def with_readable_rule(router: Directive) -> Directive:
    """Return a router with the host names that its invalid rule was meant to have."""
    if _is_valid(rule := router.value("rule")):
        return router
    return _with(router, rule=" || ".join(f"Host(`{it}`)" for it in _HOST_NAME.findall(rule)))


def _is_valid(rule: str) -> bool:
    rest = re.sub(r"[\s!]", "", _MATCHER.sub("M", rule))
    is_chain = re.fullmatch(r"\(*M\)*(?:(?:&&|\|\|)\(*M\)*)*", rest) is not None
    return not rule or "{{" in rule or (is_chain and rest.count("(") == rest.count(")"))


def _with(router: Directive, **values: str) -> Directive:
    kept = [it for it in router.children if it.name not in values]
    return router._replace(
        children=[*kept, *(Directive(key, [it], []) for key, it in values.items())]
    )
