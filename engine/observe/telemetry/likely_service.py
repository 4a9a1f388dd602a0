"""Suggestion of the service that an unknown telemetry name belongs to. No I/O.

The address in its spans takes precedence, followed by its callees and the similarity of the names.
A tie gives no suggestion. The user confirms the result.
"""

import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import NamedTuple
from urllib.parse import urlsplit

from engine.observe.fleet.manifest import Manifest
from engine.observe.platforms.discovered import STORE_NAMES
from engine.observe.telemetry.service_names import ServiceNames
from engine.observe.telemetry.unknown_services import UnknownService, UnknownServices

SAME_CALLEES_BONUS = 0.5
"""Bonus for calling the same services. It equals one shared word out of two."""
ALREADY_REPORTING_PENALTY = 0.6
"""Penalty for a service that already sends this type of telemetry under a known name."""
MIN_SCORE = 0.3
"""Minimum score for a suggestion: about one shared word out of three."""
MIN_LEAD = 0.1
MIN_SUBSTRING_LENGTH = 4
"""Minimum length for a service name to match inside a longer word, as in ``checkoutservice``."""
SHARED_PORTS = frozenset({0, 80, 443})
"""Ports that do not identify a service, because a proxy forwards its own public address."""
_PARTS = re.compile(r"[A-Z]?[a-z]+|[A-Z]+|\d+")


class ServiceGuess(NamedTuple):
    """A suggested service, with any evidence other than the name."""

    service: str
    why: str = ""


def likely_service(
    unknown_service: UnknownService,
    unknown_services: UnknownServices,
    manifest: Manifest,
    pages: Mapping[str, str],
) -> ServiceGuess | None:
    """Suggest which monitored service sent the telemetry that arrived under an unknown name.

    The inputs include the record of all unknown names, and each service's URLs. Return None if no
    service is a clear match.
    """
    names = ServiceNames.of(manifest.service)
    found = {
        _service_at(address, names, pages): address for address in sorted(unknown_service.reached)
    }
    found.pop("", None)
    if len(found) == 1:
        ((service, address),) = found.items()
        return ServiceGuess(service, f"it serves requests at {address}, as {service} does")
    called = {it for text in unknown_service.calls for it in _called(text, names, manifest, pages)}
    scores: list[tuple[float, str, bool]] = []
    for spec in manifest.service:
        callees = {call.callee for call in manifest.call if call.caller == spec.name}
        calls_the_same = bool(called) and called <= callees
        score = max(_name_similarity(unknown_service.name, it) for it in (spec.name, *spec.aliases))
        score += SAME_CALLEES_BONUS * calls_the_same
        score -= ALREADY_REPORTING_PENALTY * unknown_services.is_already_reporting(
            spec.name, unknown_service
        )
        scores.append((score, spec.name, calls_the_same))
    scores.sort(reverse=True)
    (score, service, calls_the_same), *others = scores
    if score < MIN_SCORE or (others and score - others[0][0] < MIN_LEAD):
        return None
    why = f"it calls {', '.join(sorted(called))}, as {service} does" if calls_the_same else ""
    return ServiceGuess(service, why)


def _service_at(address: str, names: ServiceNames, pages: Mapping[str, str]) -> str:
    """Return the service at ``host:port``, or an empty string unless there is exactly one."""
    named = names.match_location(address)
    if named is not None:
        return named
    port = _port_of(f"//{address}")
    there = [it for it, url in pages.items() if _port_of(url) == port]
    return there[0] if len(there) == 1 and port not in SHARED_PORTS else ""


def _port_of(url: str) -> int:
    try:
        return urlsplit(url).port or 0
    except ValueError:
        return 0


def _called(
    text: str, names: ServiceNames, manifest: Manifest, pages: Mapping[str, str]
) -> Iterator[str]:
    """Yield the service that an address, a name or a unique database type refers to, if any."""
    service = _service_at(text, names, pages)
    # A value of ``db.system`` identifies a service only if that store has a kind of its own.
    kinds = [name for name, it in STORE_NAMES.all.items() if text.lower() in it.words]
    stores = [it.name for it in manifest.service if it.kind in kinds]
    if service:
        yield service
    elif len(stores) == 1:
        yield stores[0]


@lru_cache(maxsize=8_192)
def _name_similarity(name: str, service: str) -> float:
    """Return the similarity of two service names, as the fraction of words that they share.

    The result is at least 0.5 if ``name`` contains ``service``.
    """
    ours, theirs = _words(service), _words(name)
    share = len(ours & theirs) / (len(ours | theirs) or 1)
    plain, plain_name = "".join(_parts(service)), "".join(_parts(name))
    is_part = len(plain) >= MIN_SUBSTRING_LENGTH and plain in plain_name
    return max(share, 0.5 * is_part)


def _parts(name: str) -> list[str]:
    """Split a name into lower-case words, so that ``OrderService`` equals ``order_service``."""
    return [it.lower() for it in _PARTS.findall(name)]


def _words(name: str) -> frozenset[str]:
    """Return the words of a name without plural endings, so that ``bookings`` equals ``booking``."""
    return frozenset(
        it.removesuffix("s") if len(it) >= MIN_SUBSTRING_LENGTH else it for it in _parts(name)
    )
