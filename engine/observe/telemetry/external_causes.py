"""The logged causes that lie in a called server, and the external dependency that a line names. No I/O.

The ledger keeps only a line's template, so the template ends with the name of that dependency.
"""

import re
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from engine.observe.telemetry.error_codes import MAX_CHARACTERS, CodeKind, has_code
from engine.observe.telemetry.known_causes import dependency_in
from engine.observe.telemetry.log_patterns import LOG_PATTERNS
from engine.observe.topology.externals import HTTP
from engine.observe.topology.model import ExternalDependency, Provenance, SystemMap

EXTERNAL_PHRASES = {
    "dependency-fails": "[returns|returned] errors to {}",
    "call-unauthorized": "[rejects|rejected] the key of {} (HTTP 401)",
    "call-forbidden": "[denies|denied] {} access (HTTP 403)",
    "rate-limited": "[limits|limited] the request rate of {} (HTTP 429)",
    "quota-used-up": "[reports|reported] an exhausted quota to {}",
    "credential-refused": "[rejects|rejected] the password or key of {}",
    "rights-refused": "[denies|denied] {} a permission",
    "certificate-expired": "[shows|showed] {} an expired certificate",
    "certificate-out-of-time": "[shows|showed] {} a certificate that [is|was] expired or not yet valid",
    "certificate-untrusted": "[has|had] a certificate that {} [cannot|could not] verify",
    "connections-used-up": "[has|had] reached its connection limit, and [turns|turned] {} away",
    "database-read-only": "[is|was] read-only for {}",
    "database-full": "[is|was] full, and [rejects|rejected] the writes of {}",
    "memory-limit": "[has|had] reached its memory limit, and [rejects|rejected] the writes of {}",
}
"""What a dependency does to its caller, by the cause in the caller's log, in the present and the past tense."""
MAX_NAME_CHARACTERS = 110
"""With a longer name, a template would not fit into a hypothesis."""
_CALLED = re.compile(r" \(at (\S{1,260}:\d{1,5})\)$")
_WORD = re.compile(r"[\w.-]+")


class KnownExternals(NamedTuple):
    """The external dependencies that a log line can blame."""

    by_host: Mapping[str, set[str]] = {}
    """Their names, by host name and by IP address."""
    configured: Mapping[str, list[ExternalDependency]] = {}
    """By service, those that its settings name."""
    own_stores: frozenset[str] = frozenset()
    """The kinds of the fleet's own stateful services, whose errors look the same."""
    kinds: Mapping[str, str] = {}
    """The kind of each dependency, by its name."""

    @classmethod
    def of(cls, maps: Iterable[SystemMap], own_stores: Iterable[str] = ()) -> KnownExternals:
        """Index the external dependencies on the maps of all machines."""
        by_host: dict[str, set[str]] = {}
        configured: dict[str, list[ExternalDependency]] = {}
        kinds: dict[str, str] = {}
        for system_map in maps:
            externals = {it.name: it for it in system_map.externals}
            kinds |= {name: it.kind for name, it in externals.items()}
            for name, external in externals.items():
                named = name.rpartition(":")[0].strip("[]").lower()
                for host in {named, *(it.host for it in external.addresses)} - {""}:
                    by_host.setdefault(host, set()).add(name)
            for it in system_map.connections:
                if it.callee in externals and Provenance.CONFIGURED in it.known_by:
                    configured.setdefault(it.caller, []).append(externals[it.callee])
        return cls(by_host, configured, frozenset(own_stores), kinds)

    def blamed_by(self, text: str, cause: str, caller: str) -> str:
        """Return the only dependency that a line names or, for a store's error, the only such store."""
        if cause not in EXTERNAL_PHRASES:
            return ""
        text = text[:MAX_CHARACTERS].lower()
        words = {it.strip(".") for it in _WORD.findall(text)}
        # A host without a dot, such as "db", is also an ordinary word.
        hosts = {it for it in words if "." in it and it in self.by_host}
        if (blamed := dependency_in(text)) in self.by_host or "." in blamed:
            hosts = {blamed}
        names = {name for it in hosts for name in self.by_host.get(it, ())}
        if len(names) > 1:
            names = {it for it in names if it.rpartition(":")[2] in words}
        # A store's error may be about an event from another host.
        if kinds := _store_kinds(text, cause):
            names = {it for it in names if self.kinds.get(it) != HTTP}
        if kinds and not names and all(it in self.by_host for it in hosts):
            names = self._stores_of(caller, kinds)
        return names.pop() if len(names) == 1 else ""

    def _stores_of(self, caller: str, kinds: set[str]) -> set[str]:
        """Return the stores of ``caller`` that have one of ``kinds``, unless the fleet may have one too."""
        if any(it in kinds or it not in LOG_PATTERNS.all for it in self.own_stores):
            return set()
        return {it.name for it in self.configured.get(caller, ()) if it.kind in kinds}


def _store_kinds(text: str, cause: str) -> set[str]:
    """Return the kinds of store that word an error in this way."""
    has_state, kinds = has_code(text, CodeKind.SQLSTATE), set[str]()
    for kind, patterns in LOG_PATTERNS.all.items():
        phrases = (it if isinstance(it, str) else it[0] for it in patterns.causes.get(cause, ()))
        if (has_state and patterns.errors) or any(it in text for it in phrases):
            kinds.add(kind)
    return kinds


def with_external(template: str, name: str) -> str:
    """Return a template that ends with the dependency ``name``. Without one, a line cannot imitate that."""
    if name and len(name) <= MAX_NAME_CHARACTERS:
        return f"{template} (at {name})"
    return template.removesuffix(")") if external_of(template) else template


def external_of(template: str) -> str:
    """Return the dependency with which a template of a known cause ends, or ""."""
    found = _CALLED.search(template)
    return found[1] if found else ""
