"""Tests the files that a proxy could not open for a login. Such a visit reaches no backend. No I/O."""

import re
from collections.abc import Mapping
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.integrations import ExtensionPoint
from engine.observe.checks.traffic.routes import RouteTable
from engine.observe.topology.model import Site
from engine.observe.topology.proxy.model import host_names
from engine.observe.topology.routing import route_for
from engine.observe.walk.errors import decisive_error, quoted
from engine.observe.walk.inquiry import Inquiry
from engine.observe.walk.model import (
    LOG_SLACK_S,
    Cause,
    FailedVisits,
    Step,
    StepResult,
    System,
    WalkedService,
)
from engine.observe.walk.suspects import page_file_cause, unproven_cause

RECENT_S = 120.0


class LoginError(NamedTuple):
    """How one proxy logs that it cannot open a file of passwords or groups."""

    pattern: re.Pattern[str]
    names_request: bool = False
    """Whether the pattern has the groups ``file``, ``server``, ``method`` and ``path``.

    Otherwise the error counts only while the access log shows an outage of a route with a login.
    """


LOGIN_ERRORS = ExtensionPoint[LoginError]("login_error")


def login_failure(
    site: Site,
    visits: FailedVisits | None,
    inquiry: Inquiry,
    services: Mapping[str, WalkedService],
    system: System,
) -> Cause | None:
    """Return the file for which the logins to ``site`` fail.

    An error that names the site counts even if an access log that several sites share shows nothing.
    """
    if site.proxy not in services or not any(it.needs_login for it in site.routes):
        return None
    route = route_for(site.routes, visits.route.partition(" ")[2]) if visits else None
    outage = visits if visits and visits.is_outage and visits.status == 500 else None
    outage = outage if route and route.needs_login else None
    span_s = outage.age_s + LOG_SLACK_S if outage else RECENT_S
    recent = [it for it in system.recent_lines(site.proxy) if it.age_s <= span_s]
    # An error from before a reload may name a file that the configuration no longer uses.
    loaded_s = system.loaded_s(site.proxy)
    current = (it.text for it in recent if it.age_s <= loaded_s)
    routes = {it: name for it in current if (name := _failed_route(site, it))}
    unnamed = [it.pattern for it in LOGIN_ERRORS.all.values() if not it.names_request]
    routes |= {
        it.text: outage.route
        for it in recent
        if outage and any(form.search(it.text) for form in unnamed)
    }
    error = decisive_error(list(routes))
    if error is None or error.is_visitors or not error.paths:
        return None
    proxy, path = site.proxy, error.paths[0]
    test = system.test_path(proxy, path, writes=False)
    if not (outage or (test and test.problem)):
        return None
    inquiry.steps.append(Step(f"{proxy} logged", StepResult.FAILED, quoted(error)))
    if test is not None and test.problem is None:
        summary = f"{proxy} could not open {path}, but its user can read that file now."
        return page_file_cause(proxy, path, summary)
    cause = inquiry.mentions.paths(proxy, error) or unproven_cause(services[proxy], error, system)
    names = list(routes.values())
    return cause and replace(cause, route=max(names, key=names.count))


def _failed_route(site: Site, line: str) -> str:
    """Return the route, as the access log names it, whose login has failed by the error in ``line``."""
    matches = (it.pattern.search(line) for it in LOGIN_ERRORS.all.values() if it.names_request)
    found = next(filter(None, matches), None)
    if found is None or not _is_named(site, found["server"]):
        return ""
    route = route_for(site.routes, found["path"])
    if route is None or not route.needs_login:
        return ""
    # A missing page gives the same error.
    is_page = any(it.directory and found["file"].startswith(it.directory) for it in site.routes)
    return "" if is_page else RouteTable().name_of(found["method"], found["path"])


def _is_named(site: Site, server: str) -> bool:
    """Check whether ``server``, the first name of one of a proxy's servers, can be that of ``site``."""
    if server in (*site.host_names, *site.name_patterns):
        return True
    return not site.host_names and (bool(site.name_patterns) or not host_names((server,)))
