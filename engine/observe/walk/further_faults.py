"""Tests the rest of a failing request's path, so that one repair does not just reveal the next fault. No I/O."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from engine.observe.checks.sites.targets import PageTarget, backend_targets
from engine.observe.checks.sites.walk_causes import LOGGED_ERROR
from engine.observe.telemetry.known_causes import cause_in
from engine.observe.topology.health import Availability
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.addresses import is_local, is_same
from engine.observe.walk.container_links import LinkProblem
from engine.observe.walk.errors import LoggedError
from engine.observe.walk.inquiry import MAX_ADDRESSES, Inquiry, Symptom
from engine.observe.walk.logged_failures import logged_failures
from engine.observe.walk.model import Cause, System, Walk, WalkedService
from engine.observe.walk.routes import ContainerRoutes
from engine.observe.walk.suspects import suspected
from engine.observe.walk.walker import entrance

MAX_FURTHER, MAX_SERVICES = 6, 12


def with_further_faults(
    walk: Walk, page: PageTarget | None, services: Mapping[str, WalkedService], system: System
) -> Walk:
    """Return ``walk`` with the other faults on the way to ``page``, or else behind its service.

    Of a site that is not down, only the errors that its backends keep logging are added.
    """
    inquiry = Inquiry(services, system, Symptom(is_failing=False))
    if walk.state is not Availability.DOWN:
        causes: Iterable[Cause | None] = ()
    elif page is None:
        causes = _behind([walk.target], services, inquiry)
    else:
        causes = _on_site(ContainerRoutes(page, services, system), services, system, inquiry)
    found = [walk.cause] if walk.cause else []
    for cause in filter(None, causes):
        if not any(_is_same(cause, it) for it in found):
            found.append(cause)
    if page is not None:
        logged = logged_failures(page.site, services, system, inquiry, None)
        for cause in (it.cause for it in logged if _is_separate(it.cause, walk, found, services)):
            if _fault_of(cause) not in map(_fault_of, found):
                is_shown = any(it.evidence == cause.evidence for it in found)
                brief = replace(cause, summary=cause.statement, evidence="")
                found.append(brief if is_shown else cause)
    further = [it for it in found if it is not walk.cause]
    return replace(walk, further=tuple(further[:MAX_FURTHER]))


def _is_separate(
    logged: Cause, walk: Walk, found: Sequence[Cause], services: Mapping[str, WalkedService]
) -> bool:
    """Check whether a logged error is a fault of its own, and no noise or effect of another one."""
    if walk.state is not Availability.DOWN or logged.is_confirmed:
        return True
    tested = (it for it in found if it.check != LOGGED_ERROR.id)
    named = {name for it in tested for name in it.services}
    # The caller of a failed service logs whatever that failure does to it.
    used = [at for name in named if name in services for at in services[name].listeners]
    calls = (at for name in logged.services for at in services[name].calls)
    is_affected = any(is_same(it, at) for it in calls for at in used)
    is_named = not named.isdisjoint(logged.services)
    return bool(cause_in(logged.statement)) and not (is_affected or is_named)


def _fault_of(cause: Cause) -> object:
    """Return what is equal for two causes of one fault, such as an error in two wordings."""
    if cause.check != LOGGED_ERROR.id:
        return cause.object
    text = cause.statement
    return cause.services[:1], cause_in(text) or LoggedError(text).key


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
