"""Reports the sites that are missing from the map, and that therefore nothing checks. No I/O."""

from collections.abc import Collection, Iterator, Sequence

from engine.core.limitation import Limitation
from engine.observe.checks.model import CollectorStatus
from engine.observe.topology.model import Omission, SystemMap
from engine.observe.topology.proxy.model import Address
from engine.observe.topology.readings import Network, ServiceReading

MAX_GAPS = 8
_SITE_CHECK = "site.down"
"""The checks of sites depend on the map, so this module cannot import their catalogue."""
_WEB_PORTS = (80, 443)
_REMEDY = "Add a [[checks.flow]] that names this service."


def unmapped_servers(
    readings: Sequence[ServiceReading],
    system_map: SystemMap,
    checked: Collection[str],
    machine: Network,
) -> Iterator[Omission]:
    """Yield the web servers whose sites are unknown, and the web ports of ``machine`` without a service.

    The services in ``checked`` get HTTP requests from another check.
    """
    reached = {*checked, *(name for it in system_map.sites for name in (it.proxy, *it.callees))}
    owned: set[int] = set()
    for it in readings:
        listeners = [at.address for at in it.service.listeners]
        owned.update(at.port for at in (*listeners, *it.published, *it.accepted))
        is_understood = it.proxy.tcp_upstreams or any(host.bindings for host in it.proxy.hosts)
        if it.name in reached or is_understood or it.proxy.problems:
            continue
        is_public = any(map(_is_public, it.published if it.container_networks else listeners))
        if it.proxy.files and listeners:
            yield Omission(
                it.name, "It listens, but its configuration files name no site.", hides_sites=True
            )
        elif is_public or it.proxy.unsupported_program:
            what = it.proxy.unsupported_program or "this web server"
            why = Limitation(f"The configuration of {what} is not supported.", _REMEDY)
            yield Omission(it.name, why.text, hides_sites=True, limitation=why)
    if not any(it.error for it in readings):
        for port in sorted({it.port for it in machine.listening if _is_public(it)} - owned):
            yield Omission(
                f"port {port}", "Its process belongs to no known service.", hides_sites=True
            )


def _is_public(address: Address) -> bool:
    return address.port in _WEB_PORTS and not address.host.startswith(("127.", "::1"))


def site_gaps(omissions: Sequence[Omission]) -> Iterator[CollectorStatus]:
    """Yield one status for each subject or reason by which sites are missing."""
    subjects: dict[Limitation, list[str]] = {}
    for subject, reason in {
        it.subject: it.limitation or Limitation(it.reason)
        for it in reversed(omissions)
        if it.hides_sites
    }.items():
        subjects.setdefault(reason, []).append(subject)
    for reason, names in list(subjects.items())[:MAX_GAPS]:
        others = f" and {len(names) - 1} more" if names[1:] else ""
        yield CollectorStatus(
            name=f"sites ({min(names)}{others})",
            checks=(_SITE_CHECK,),
            is_omission=True,
        ).because(reason)
