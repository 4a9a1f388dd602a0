"""Requests a page, and follows it or the visitors' failed requests to the last failing hop. No I/O."""

import errno
from collections.abc import Iterator, Mapping, Sequence

from engine.core.lifecycle import CLEAN_EXIT, NOT_RUN_YET
from engine.observe.checks.sites.browsing import EMPTY_PAGE
from engine.observe.checks.sites.history import REDIRECT_LOOP, ProbeResult
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.checks.traffic.log_fields import ABANDONED
from engine.observe.topology.health import Availability
from engine.observe.topology.model import Site
from engine.observe.topology.routing import route_for
from engine.observe.walk.addresses import WEB_PORTS, is_local, shown
from engine.observe.walk.errors import decisive_error
from engine.observe.walk.inner_proxies import empty_root, follow_inner_proxy
from engine.observe.walk.inquiry import MAX_ADDRESSES, Inquiry, Symptom
from engine.observe.walk.logged_failures import logged_failures, store_refusal
from engine.observe.walk.logins import login_failure
from engine.observe.walk.model import (
    LOG_SLACK_S,
    Cause,
    FailedVisits,
    FirewallTest,
    Response,
    Step,
    StepResult,
    System,
    Walk,
    WalkedService,
)
from engine.observe.walk.refusals import missing_route, with_refused_reload
from engine.observe.walk.replicas import failing_replica
from engine.observe.walk.routes import ContainerRoutes
from engine.observe.walk.suspects import (
    empty_response,
    endless_redirect,
    failing_if_logged,
    fixed_error,
    lost_index,
    redirect_loop,
    suspected,
    unfinished_index,
)

_GATEWAY_ERRORS, _TIMEOUTS = (502, 503, 504), (0, ABANDONED, 504)


def walk_site(
    page: PageTarget,
    services: Mapping[str, WalkedService],
    system: System,
    visits: FailedVisits | None = None,
    served: ProbeResult | None = None,
    *,
    has_worked: bool = True,
    unreachable: Sequence[PageTarget] = (),
    is_down: bool = False,
    working: Sequence[PageTarget] = (),
    has_history: bool = True,
) -> Walk:
    """Follow the failure of ``page``, or else that of ``visits``, to its cause.

    The page is requested, unless ``served`` is the result of a probe that has just succeeded.
    ``has_worked`` is False if the page is not known to have existed. ``unreachable`` holds the
    backends to which the probes could not connect, and ``is_down`` is their verdict on the site.
    ``working`` holds the pages that they have got. ``has_history`` is False in a single inspection.
    """
    response = system.request(page) if served is None else Response(served, {}, {})
    response = _as_failure(response) if is_down else response
    empty = None if has_history else _empty_page(page, response, services)
    response = failing_if_logged(response, (page.site.proxy, *page.callees)) if empty else response
    login = page.login_route(response.result.hops, response.result.status)
    routes = ContainerRoutes(
        page.after(response.result.hops), services, system, has_worked=has_worked
    )
    response = routes.judged(response)
    result, site, page = response.result, page.site, routes.page
    symptom = _symptom(response, visits)
    inquiry = Inquiry(services, system, symptom)
    inquiry.steps += _resolution(site, system)
    what = "not requested" if result.why_unchecked else result.detail
    what = what if page.path == "/" else f"{page.path}: {what}"

    def ended(state: Availability, summary: str, cause: Cause | None) -> Walk:
        summary, steps = f"{site.name} {summary}", tuple(inquiry.steps)
        # A balancer answers 503 once its health checks of all backends have timed out.
        is_timeout = symptom.is_timeout or result.status == 503
        return Walk(site.name, state, summary, steps, cause, is_timeout=is_timeout)

    cause, is_gone = _follow(routes, response, inquiry, services, system)
    if not (result.is_failure or is_gone or cause) and has_worked:
        cause = _lost_page(page, result, system)
        is_gone = cause is not None
    cause = with_refused_reload(cause, result, services.get(site.proxy), system, inquiry.steps)
    if result.is_failure or is_gone or (cause and cause.is_confirmed):
        return ended(Availability.DOWN, f"is down ({what})", cause)
    # The probe has reached this backend directly, which the proxy's user may be unable to do.
    gated = (
        [ContainerRoutes(page._replace(route=login), services, system).page]
        if login and not login.directory
        else []
    )
    if dead := _dead_backend(gated, inquiry):
        why = f"{site.proxy} cannot reach the backend behind its login"
        return ended(Availability.DOWN, f"is down ({why})", dead)
    cause = _follow_others(site, visits, inquiry, services, system) or cause
    if visits and visits.is_outage and (not visits.may_be_over or (cause and cause.is_confirmed)):
        cause = cause or _dead_backend(unreachable, inquiry)
        return ended(Availability.DOWN, f"fails for visitors ({_described(visits)})", cause)
    if cause and cause.is_confirmed:
        return ended(
            Availability.DOWN, f"responds ({what}), but a test behind it has failed", cause
        )
    # The proxy may have served a file without its upstream.
    own = [page] if page.route is not None and not page.route.directory else []
    dead = _dead_backend((*own, *unreachable), inquiry)
    without_backend = f"responds ({what}), but a backend is unreachable"
    if dead and is_down:
        return ended(Availability.DOWN, without_backend, dead)
    firewall = entrance(routes, system)
    inquiry.steps[:0] = [firewall.step] if firewall.step else []
    if firewall.cause and (firewall.cause.is_confirmed or site.port_problem):
        return ended(Availability.DOWN, firewall.summary, firewall.cause)
    if found := next(logged_failures(site, services, system, inquiry, visits), None):
        state = Availability.DOWN if found.is_outage else Availability.UNKNOWN
        return ended(state, f"responds ({what}), but its application logs an error", found.cause)
    if result.is_complete and (file := unfinished_index(page, system)):
        return ended(Availability.DOWN, f"serves an incomplete page ({what})", file)
    if hidden := suspected(dead) or inquiry.containers.hidden_problem(site.callees):
        summary = (
            without_backend if dead else f"responds ({what}), but a container behind it has failed"
        )
        return ended(
            Availability.DOWN if hidden.is_confirmed else Availability.UNKNOWN, summary, hidden
        )
    replica = failing_replica(working, system, inquiry)
    state, summary = _behind_firewall(*_verdict(result, what, visits, replica), firewall)
    return ended(state, summary, firewall.cause or replica or cause or empty)


def entrance(routes: ContainerRoutes, system: System) -> FirewallTest:
    """Test what a visitor passes and a probe does not: the published port and the firewall."""
    site = routes.page.site
    if closed := routes.closed_port():
        step = Step(f"visitors → port {site.web_port}", StepResult.FAILED)
        return FirewallTest(step, f"responds in its container, but {site.port_problem}", closed)
    is_public = site.address is not None and site.address.port in WEB_PORTS
    return system.visitor_firewall(site) if is_public else FirewallTest()


def _as_failure(response: Response) -> Response:
    """Count an application's error behind the proxy's own page as a failure."""
    result = response.result
    is_hidden_error = result.is_unusable and result.status >= 500
    return response._replace(
        result=result._replace(is_failure=result.is_failure or is_hidden_error)
    )


def _empty_page(
    page: PageTarget, response: Response, services: Mapping[str, WalkedService]
) -> Cause | None:
    """Suspect the application that sends an empty front page. An empty file may be a placeholder."""
    site, route = page.site, page.after(response.result.hops).route
    if response.result.detail != EMPTY_PAGE or not (
        route and (route.upstreams or route.is_embedded)
    ):
        return None
    served = services[site.proxy].served_routes.get(site.name, ()) if site.proxy in services else ()
    return empty_response((*route.callees, site.proxy)[0], services, served)


def _verdict(
    result: ProbeResult, what: str, visits: FailedVisits | None, replica: Cause | None
) -> tuple[Availability, str]:
    """Return the state and the summary of a site behind which at most a ``replica`` has failed."""
    if replica is not None:
        return (
            Availability.UNKNOWN,
            f"responds ({what}), but its replica {replica.object.name} fails",
        )
    if visits is not None and visits.is_outage:
        failed = f"the last visits failed ({_described(visits)})"
        return Availability.UNKNOWN, f"responds ({what}), but {failed}"
    if result.why_unchecked:
        return Availability.UNKNOWN, f"was {result.detail}"
    if result.change or result.is_unusable or result.detail == EMPTY_PAGE:
        return Availability.UNKNOWN, f"may be broken ({what})"
    if result.is_complete:
        return Availability.UP, f"is up ({what})"
    how = "refuses an anonymous request" if result.status in (401, 403) else "serves no page"
    return Availability.UNKNOWN, f"{how} ({what})"


def _behind_firewall(
    state: Availability, summary: str, firewall: FirewallTest
) -> tuple[Availability, str]:
    """Replace a verdict that the firewall puts in doubt."""
    if firewall.cause or (firewall.summary and state is Availability.UP):
        return Availability.UNKNOWN, firewall.summary
    return state, summary


def _dead_backend(pages: Sequence[PageTarget], inquiry: Inquiry) -> Cause | None:
    """Explain the first route of which no upstream accepts a connection."""
    for page in pages:
        proxy, upstreams = page.caller, page.upstreams[:MAX_ADDRESSES]
        errors = [inquiry.connect(proxy, it) for it in upstreams]
        if errors and all(errors):
            return inquiry.why_unreachable(proxy, upstreams[0])
        # The name of a stopped container cannot be tested.
        if page.is_connection and 0 not in errors and page.callees:
            return inquiry.ask(page.callees[0])
    return None


def _symptom(response: Response, visits: FailedVisits | None) -> Symptom:
    if response.result.is_failure:
        is_timeout = response.result.status in _TIMEOUTS
        return Symptom(
            True, is_timeout, response.lines, response.processes, contacted=response.contacted
        )
    if visits is None:
        return Symptom(is_failing=False)
    is_timeout = visits.has_worked and visits.status in _TIMEOUTS
    return Symptom(visits.is_outage, is_timeout, span_s=visits.age_s + LOG_SLACK_S)


def walk_visits(
    sites: Sequence[Site],
    visits: FailedVisits,
    services: Mapping[str, WalkedService],
    system: System,
) -> Walk:
    """Follow the failed visits in a log that several ``sites`` of one proxy share without their names."""
    proxy, is_timeout = sites[0].proxy, visits.status in _TIMEOUTS
    inquiry = Inquiry(
        services, system, Symptom(True, is_timeout, span_s=visits.age_s + LOG_SLACK_S)
    )
    inquiry.steps.append(Step("visitors", StepResult.FAILED, _described(visits)))
    names = dict.fromkeys(name for it in sites for name in it.callees if name in services)
    causes = [inquiry.ask(it) for it in names if services[it].is_running]
    cause = _best([*causes, inquiry.ask(proxy, tests_calls=False)])
    summary = f"A site of {proxy} fails for visitors ({_described(visits)})"
    return Walk(proxy, Availability.DOWN, summary, tuple(inquiry.steps), cause, False, is_timeout)


def walk_service(
    name: str,
    services: Mapping[str, WalkedService],
    system: System,
    symptom: Symptom | None = None,
    *,
    tests_remote: bool = False,
) -> Walk:
    """Ask a service why it does not run or, if it runs, test it for new problems.

    ``symptom`` is the failure that a caller on another machine has met. With ``tests_remote``,
    the addresses on other machines that the service uses are tested even if nothing points to them.
    """
    service, state = services[name], Availability.UNKNOWN
    if service.is_job and not service.is_running and service.exit in ("", CLEAN_EXIT, NOT_RUN_YET):
        return Walk(name, state, f"{name} is a job that waits for its next run", is_site=False)
    if symptom is None or not service.is_running:
        symptom = Symptom(is_failing=not service.is_running)
    inquiry = Inquiry(services, system, symptom)
    cause, summary = inquiry.ask(name), f"{name} is running, and no test has failed"
    if not service.is_running:
        state, summary = Availability.DOWN, f"{name} is not running"
    elif cause is not None:
        state, summary = Availability.DOWN, f"{name} is running, but a test has failed"
    elif cause := store_refusal(service, system, inquiry):
        summary = f"{name} is running, but keeps logging an error"
    elif tests_remote:
        # A setting's host name and an open connection may be the same address.
        calls = [it for it in service.calls if not is_local(it)][: 2 * MAX_ADDRESSES]
        distinct = {inquiry.remote_address(name, it) or str(it): it for it in calls}
        remote = list(distinct.values())[:MAX_ADDRESSES]
        if failing := [it for it in remote if inquiry.connect(name, it)]:
            # The address may be an unused setting.
            cause = suspected(inquiry.why_unreachable(name, failing[0]))
            summary = f"{name} is running, but a test has failed"
    return Walk(name, state, summary, tuple(inquiry.steps), cause, is_site=False)


def _described(visits: FailedVisits) -> str:
    how = "clients gave up waiting" if visits.status == ABANDONED else f"HTTP {visits.status}"
    return f"{visits.total} requests, such as {visits.route}: {how}"


def _resolution(site: Site, system: System) -> Iterator[Step]:
    """Look up the site's name. Visitors have other resolvers, so a failure proves nothing."""
    name = "".join(site.host_names[:1])
    found = system.resolve("", name) if "." in name and "*" not in name else None
    if found:
        yield Step("DNS", StepResult.PASSED, ", ".join(found[:2]))
    elif found is not None:
        yield Step("DNS", StepResult.UNKNOWN, "this server cannot resolve the name")


def _follow(
    routes: ContainerRoutes,
    response: Response,
    inquiry: Inquiry,
    services: Mapping[str, WalkedService],
    system: System,
) -> tuple[Cause | None, bool]:
    """Follow the request from the proxy onward, and return whether the page is certainly gone."""
    page = routes.page
    site, route, result = page.site, page.route, response.result
    hop = f"TLS, {site.proxy}" if site.is_tls else site.proxy
    if not result.is_connected:
        inquiry.steps.append(Step(hop, StepResult.FAILED, result.detail))
        rule = system.firewall(site.proxy, site.address) if site.address else None
        return rule or routes.closed_port() or inquiry.ask(site.proxy, tests_calls=False), True
    inquiry.steps.append(Step(hop, StepResult.PASSED))
    if routes.is_missing(result.status):
        cause = routes.why_missing(inquiry)
        return (suspected(cause), False) if routes.may_be_unpublished else (cause, True)
    if missing := missing_route(page, result, services, system, inquiry):
        return missing
    if result.is_failure and (cause := routes.wrong_address(response, inquiry)):
        return cause, False
    if result.is_failure and result.detail == REDIRECT_LOOP:
        return redirect_loop(site.proxy, system) or endless_redirect(page), False
    gates = route.login_servers[:MAX_ADDRESSES] if route and result.is_failure else ()
    if gates and all(inquiry.connect(site.proxy, it) for it in gates):
        cause = inquiry.why_unreachable(site.proxy, gates[0])
        asked = f"{site.proxy} asks {shown(gates[0])} whether to admit each request."
        return cause and cause.with_evidence(asked), True
    return _follow_upstreams(routes, response, inquiry, services, system)


def _follow_upstreams(
    routes: ContainerRoutes,
    response: Response,
    inquiry: Inquiry,
    services: Mapping[str, WalkedService],
    system: System,
) -> tuple[Cause | None, bool]:
    """Continue ``_follow`` for a request that the proxy has a route for."""
    page = routes.page
    site, route, result = page.site, page.route, response.result
    upstreams = route.upstreams[:MAX_ADDRESSES] if route is not None else ()
    failing = [it for it in upstreams if inquiry.connect(site.proxy, it)]
    directory = route.directory if route is not None else ""
    is_unserved = result.is_missing or result.why_unchecked
    # A proxy that has looked for a file did not need the upstream.
    if failing and not (result.is_complete or (directory and is_unserved)):
        is_unreachable = len(failing) == len(upstreams)
        if is_unreachable or result.status in _GATEWAY_ERRORS:
            cause = inquiry.why_unreachable(site.proxy, failing[0])
            return cause if is_unreachable else suspected(cause), is_unreachable
    # The proxy's log also holds what a FastCGI application wrote to its standard error.
    relayed = response.lines.get(site.proxy, ())
    if not result.is_failure:
        # A site need not have a front page, so only a denied path confirms a fault.
        error = decisive_error(relayed) if result.is_missing else None
        is_denied = error is not None and error.number == errno.EACCES
        if error is not None and is_denied:
            return inquiry.mentions.paths(site.proxy, error), False
        inner = (services[it] for it in page.callees if it in services)
        return _best([empty_root(it, page, result.status, system, inquiry) for it in inner]), False
    # Another process may hold the address of a service that could not start.
    if cause := next(filter(None, map(inquiry.ask_owner, filter(is_local, upstreams))), None):
        return cause if len(upstreams) == 1 else suspected(cause), False
    backends = [it.name for at in upstreams for it in inquiry.listening_at(at, site.proxy)]
    if not backends and (cause := next(filter(None, map(inquiry.ask_holder, upstreams)), None)):
        return cause, False
    # A request passes the login server first.
    gates = route.login_servers[:MAX_ADDRESSES] if route is not None else ()
    guards = [it.name for at in gates for it in inquiry.listening_at(at, site.proxy)]
    causes = [inquiry.ask(it) for it in guards]
    causes += (follow_inner_proxy(services[it], page, system, inquiry) for it in backends)
    backends += (it for it in (*page.callees, *site.callees) if it in services and upstreams)
    causes += (inquiry.ask(it, directory, site.proxy) for it in dict.fromkeys(backends))
    cause = _best([*causes, routes.wrong_scheme(result.status)]) or inquiry.ask(
        site.proxy, directory, tests_calls=False
    )
    return cause or fixed_error(page, result.status, system), False


def _lost_page(page: PageTarget, result: ProbeResult, system: System) -> Cause | None:
    """Return the recent change that has probably made a page unavailable, although nothing fails."""
    proxy, route = page.site.proxy, page.route
    if result.detail == REDIRECT_LOOP:
        return redirect_loop(proxy, system)
    if route is None or not route.directory or page.path != "/" or result.status not in (403, 404):
        return None
    return lost_index(proxy, route.directory, system, is_static=not route.upstreams)


def _follow_others(
    site: Site,
    visits: FailedVisits | None,
    inquiry: Inquiry,
    services: Mapping[str, WalkedService],
    system: System,
) -> Cause | None:
    """Test what the probed page did not need: the other upstreams, and each backend's dependencies."""
    backends = [it for it in site.callees if it in services]
    is_outage = visits is not None and visits.is_outage
    if visits is not None and is_outage:
        inquiry.steps.append(Step("visitors", StepResult.FAILED, _described(visits)))
    if cause := login_failure(site, visits, inquiry, services, system):
        return cause
    if visits is not None and is_outage:
        path = visits.route.partition(" ")[2]
        routes = (it for it in site.routes if it.upstreams and path.startswith(it.path.rstrip("/")))
        route = max(routes, key=lambda it: len(it.path), default=None)
        if (exact := route_for(site.routes, path)) and exact.upstreams and exact.path[:1] != "/":
            route = exact
        upstreams = route.upstreams[:MAX_ADDRESSES] if route is not None else ()
        proxy = (route.inner_proxy if route else "") or site.proxy
        failing = [it for it in upstreams if inquiry.connect(proxy, it)]
        if failing and visits.status in (*_GATEWAY_ERRORS, *_TIMEOUTS):
            return inquiry.why_unreachable(proxy, failing[0])
        named = (*visits.services, *(route.callees if route is not None else ()))
        backends = [it for it in named if it in services and it != site.proxy] or backends
    else:
        # Without a symptom, a backend that does not run may be one that nobody uses.
        backends = [it for it in backends if services[it].is_running]
    directory = next((it.directory for it in site.routes if it.upstreams and it.directory), "")
    causes = [inquiry.ask(it, directory, site.proxy) for it in dict.fromkeys(backends)]
    # The proxy's own problem may concern any of its sites, and has its own walk.
    cause = _best(causes)
    return cause or (inquiry.ask(site.proxy, directory, tests_calls=False) if is_outage else None)


def _best(causes: Sequence[Cause | None]) -> Cause | None:
    return max(filter(None, causes), key=lambda it: it.is_confirmed, default=None)
