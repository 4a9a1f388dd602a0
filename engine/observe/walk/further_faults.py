"""Tests the rest of a failing request's path, so that one repair does not just reveal the next fault. No I/O."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from engine.observe.checks.sites.targets import PageTarget, backend_targets
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.addresses import is_local
from engine.observe.walk.container_links import LinkProblem
from engine.observe.walk.inquiry import MAX_ADDRESSES, Inquiry, Symptom
from engine.observe.walk.model import Cause, System, Walk, WalkedService
from engine.observe.walk.routes import ContainerRoutes
from engine.observe.walk.suspects import suspected
from engine.observe.walk.walker import entrance

MAX_FURTHER, MAX_SERVICES = 6, 12


def with_further_faults(
    walk: Walk, page: PageTarget | None, services: Mapping[str, WalkedService], system: System
) -> Walk:
    """Return ``walk`` with the other faults on the way to ``page``, or else behind its service."""
    inquiry = Inquiry(services, system, Symptom(is_failing=False))
    if page is None:
        causes = _behind([walk.target], services, inquiry)
    else:
        causes = _on_site(ContainerRoutes(page, services, system), services, system, inquiry)
    found = [walk.cause] if walk.cause else []
    for cause in filter(None, causes):
        if not any(_is_same(cause, it) for it in found):
            found.append(cause)
    further = [it for it in found if it is not walk.cause]
    return replace(walk, further=tuple(further[:MAX_FURTHER]))


def _is_same(one: Cause, other: Cause) -> bool:
    """Check for one fault that two tests have met. A guess adds nothing about a known service."""
    is_guess = not one.is_confirmed and bool(one.services)
    return one.object == other.object or (is_guess and one.services[:1] == other.services[:1])


def _on_site(
    routes: ContainerRoutes, services: Mapping[str, WalkedService], system: System, inquiry: Inquiry
) -> Iterator[Cause | None]:
    page = routes.page
    site, gates = page.site, page.route.login_servers if page.route else ()
    yield entrance(routes, system).cause
    yield _unreachable(site.proxy, gates, inquiry)
    # The proxy serves files without its script handler, which may be unused.
    is_needed = page.route is not None and not page.route.directory
    own = _unreachable(page.caller, page.upstreams, inquiry)
    yield own if is_needed else suspected(own)
    for other in backend_targets(site)[:MAX_ADDRESSES]:
        if other.upstreams not in (page.upstreams, gates) and other.callees != page.callees:
            yield suspected(_unreachable(other.caller, other.upstreams, inquiry))
    # A route leads to the owner of a network, although a guest in it may be the server.
    servers = (it.name for at in page.upstreams for it in inquiry.listening_at(at, page.caller))
    yield from _behind((*servers, *page.callees), services, inquiry)


def _unreachable(caller: str, group: Sequence[Address], inquiry: Inquiry) -> Cause | None:
    """Explain a group of servers of which none accepts a connection."""
    if not (group and all(inquiry.connect(caller, it) for it in group[:MAX_ADDRESSES])):
        return None
    return inquiry.why_unreachable(caller, group[0])


def _behind(
    names: Iterable[str], services: Mapping[str, WalkedService], inquiry: Inquiry
) -> Iterator[Cause | None]:
    """Test each service, and each of its links to the other services of this machine."""
    pending, links = [it for it in dict.fromkeys(names) if it in services], inquiry.containers.links
    for name in pending:
        service = services[name]
        yield inquiry.ask(name)
        is_cut_off = not service.is_running or bool(
            service.record and links.lost_network_of(service.record)
        )
        for address in service.calls[: 4 * MAX_ADDRESSES]:
            link = links.link(name, address)
            if not (link.target or (is_local(address) and not is_cut_off)):
                continue
            callees = [it for it in inquiry.listening_at(address, name) if it.is_running]
            # A connection from a broken caller shows nothing about its callee.
            if not is_cut_off:
                cause = _unreachable(name, [address], inquiry)
            elif link.problem is LinkProblem.NOT_RUNNING:
                cause = inquiry.containers.why_unreachable(name, address)
            else:
                cause = None
            # An address at which no service is known may be an unused setting.
            if cause and (link.target or cause.services[:1] not in ((), (name,))):
                yield cause if cause.is_new else suspected(cause)
            new = [it.name for it in callees if it.name not in pending]
            pending += new[: max(0, MAX_SERVICES - len(pending))]
