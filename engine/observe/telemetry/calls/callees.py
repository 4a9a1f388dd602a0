"""Identification of the caller or callee of a call that only one of the two reports. No I/O.

A callee that is down, a database or an uninstrumented service reports nothing. It is identified by
its name, or by an address learned from earlier calls. If a browser or proxy is the caller, the
caller is taken from the manifest.
"""

from collections import OrderedDict
from typing import NamedTuple

from engine.core.types import ServiceName
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.metric_conventions import conventions
from engine.observe.telemetry.service_names import ServiceNames

MAX_ADDRESSES = 10_000
SHARED_MS = 60_000
"""An address at which two services responded within this time is a proxy and is not used."""
_KINDS = {system: name for name, it in conventions().items() for system in it.db_systems}
"""Maps ``db.system`` values to the manifest's service kinds."""


class _AddressOwner(NamedTuple):
    """The service that last responded at an address."""

    service: ServiceName
    at_ms: int
    other_ms: int
    """The last time that a different service responded there."""


class Callees:
    """Resolves peer addresses to services, and finds the likely caller of a service."""

    def __init__(self, manifest: Manifest, names: ServiceNames) -> None:
        self._names = names
        self._behind: OrderedDict[tuple[str, str], _AddressOwner] = OrderedDict()
        services = {spec.name for spec in manifest.service}
        callers: dict[str, list[str]] = {name: [] for name in services}
        self._of_kind: dict[tuple[str, str], list[ServiceName]] = {}
        kinds = {spec.name: spec.kind for spec in manifest.service}
        for call in manifest.call:
            callers[call.callee].append(call.caller)
            of_kind = self._of_kind.setdefault((call.caller, kinds[call.callee]), [])
            of_kind.append(call.callee)
        self._only_caller = {name: _only(found) for name, found in callers.items()}
        self._external_caller = {
            name: _only([caller for caller in found if caller not in services])
            for name, found in callers.items()
        }

    def learn(self, caller: str, peer: str, callee: ServiceName, now_ms: int) -> None:
        """Record that ``callee`` responded when ``caller`` called the address ``peer``."""
        if ("", peer) not in self._behind:
            self._names.note_host(_host_of(peer), callee)
        # An address such as 127.0.0.1:5001 depends on the caller; the shared entry is a fallback.
        for key in ((caller, peer), ("", peer)):
            known = self._behind.get(key)
            if known is None:
                found = _AddressOwner(callee, now_ms, now_ms - SHARED_MS)
            elif known.service == callee:
                found = known._replace(at_ms=now_ms)
            else:
                found = _AddressOwner(callee, now_ms, known.at_ms)
            self._behind[key] = found
            self._behind.move_to_end(key)
        while len(self._behind) > MAX_ADDRESSES:
            self._behind.popitem(last=False)

    def find(
        self, caller: str, peer: str, names: tuple[str, ...], now_ms: int
    ) -> ServiceName | None:
        """Return the service that ``caller`` called, given its address ``peer`` and other ``names``.

        Return None if the service is unknown or ambiguous.
        """
        for key in ((caller, peer), ("", peer)) if peer else ():
            known = self._behind.get(key)
            if known is not None and now_ms - known.other_ms >= SHARED_MS:
                return known.service
        host = _host_of(peer)
        found = self._names.match_host(host) if host else None
        for name in names:
            if found is not None and found != caller:
                break
            kind = _KINDS.get(name.lower())
            found = self._names.match_host(name) if kind is None else self._store(caller, kind)
        return found if found != caller else None

    def _store(self, caller: str, kind: str) -> ServiceName | None:
        """Return the caller's database of type ``kind``, or None unless there is exactly one."""
        of_kind = self._of_kind.get((caller, kind), [])
        return of_kind[0] if len(of_kind) == 1 else None

    def infer_caller(self, callee: str) -> str:
        """Return the likely caller of a call without a client span, or "" if the manifest is ambiguous."""
        return self._external_caller.get(callee, "") or self.only_caller(callee)

    def only_caller(self, callee: str) -> str:
        """Return the only caller of ``callee`` in the manifest, or "" unless there is exactly one."""
        return self._only_caller.get(callee, "")


def _host_of(peer: str) -> str:
    return peer.rpartition(":")[0] if peer.count(":") == 1 else peer


def _only(found: list[str]) -> str:
    return found[0] if len(found) == 1 else ""
