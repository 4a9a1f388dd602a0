"""Weighs the faults that seem to shut out all visitors against the requests that succeed. No I/O."""

from collections.abc import Callable, Iterable, Mapping, Sequence

from msgspec.structs import replace

from engine.observe.checks.model import CheckFinding, FindingSeverity
from engine.observe.checks.synthetic.certificates import EXPIRED, ServedChain
from engine.observe.checks.traffic.clients import is_cdn
from engine.observe.checks.traffic.request_samples import LoggedRequest
from engine.observe.topology.model import Site
from engine.observe.walk.model import WalkedService
from engine.observe.walk.visits import served_routes

MIN_MISSED_VISITS = 20
"""A silence shows that visits have ended if an equally long time before it had so many."""


def with_served_routes(
    services: Mapping[str, WalkedService],
    sites: Sequence[Site],
    requests: Sequence[LoggedRequest],
    now_ms: int,
) -> dict[str, WalkedService]:
    """Return the services with the routes that serve visitors. A shared log counts for all its sites."""
    found = {}
    for name, service in services.items():
        own = [it for it in requests if it.service == name]
        routes = {"": served_routes(own, now_ms)}
        for site in (it.name for it in sites if it.proxy == name):
            routes[site] = served_routes((it for it in own if it.site in ("", site)), now_ms)
        found[name] = replace(service, served_routes={key: it for key, it in routes.items() if it})
    return found


def weighed_expiry(
    finding: CheckFinding,
    chains: Iterable[ServedChain],
    sites: Sequence[Site],
    requests: Sequence[LoggedRequest],
    resolve: Callable[[str], Sequence[str]],
    is_own: Callable[[str], bool],
    now_ms: int,
) -> CheckFinding:
    """Make an expired certificate a warning if a CDN or a load balancer may hide it from visitors.

    ``resolve`` looks up a host name, and ``is_own`` checks whether this machine has an address.
    """
    if finding.check != EXPIRED.id or finding.severity is not FindingSeverity.CRITICAL:
        return finding
    own = [
        it
        for it in chains
        if it.service == finding.service and it.chain[0].name == finding.object.name
    ]
    # The user has stated that a configured endpoint has clients.
    if not own or not all(it.endpoint.is_discovered for it in own):
        return finding
    leaf, names = own[0].chain[0], {it.endpoint.server_name for it in own}
    proxied = [it for it in sites if it.proxy == finding.service]
    secure = [it for it in proxied if it.is_tls]
    secure = [it for it in secure if not names.isdisjoint(it.host_names)] or secure
    # Without a site's name, a request may have been for a site with another certificate or none.
    counted = {it.name for it in secure} | ({""} if secure == proxied else set[str]())
    visits = [it for it in requests if it.service == finding.service and it.site in counted]
    earlier = [it for it in visits if it.sample.at_ms <= leaf.not_after_ms]
    expected = sum(
        leaf.not_after_ms - it.sample.at_ms < now_ms - leaf.not_after_ms for it in earlier
    )
    was_busy = expected >= MIN_MISSED_VISITS and served_routes(earlier, leaf.not_after_ms)
    addresses = [at for it in secure for name in it.host_names[:1] for at in resolve(name)]
    if served_routes(visits, now_ms, leaf.not_after_ms):
        sign = "Visitors' requests still succeed, so their clients or a CDN do not verify it."
    elif was_busy and not served_routes(visits, now_ms):
        return finding  # The visits have ended with the certificate.
    elif addresses and all(map(is_cdn, addresses)):
        sign = f"The site's name leads to a CDN ({addresses[0]}), which may not verify it."
    # Behind a cloud's NAT, the name leads to a foreign address too, but needs a trusted certificate.
    elif addresses and leaf.issuer == leaf.subject and not any(map(is_own, addresses)):
        sign = (
            f"The site's name leads to another machine ({addresses[0]}), which may not verify it."
        )
    else:
        return finding
    return replace(finding, severity=FindingSeverity.WARNING, summary=f"{finding.summary} {sign}")
