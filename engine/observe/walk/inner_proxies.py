"""Follows a request through a second proxy, in a container behind the first. No I/O."""

from http import HTTPStatus

from engine.observe.checks.sites.targets import PageTarget
from engine.observe.topology.proxy.model import Location
from engine.observe.topology.reachable import serving_route
from engine.observe.walk.container_causes import mount_text
from engine.observe.walk.inquiry import MAX_ADDRESSES, Inquiry
from engine.observe.walk.model import (
    NEW_S,
    Cause,
    PathProblem,
    Step,
    StepResult,
    System,
    WalkedService,
)
from engine.observe.walk.suspects import page_file_cause


def follow_inner_proxy(
    proxy: WalkedService, page: PageTarget, system: System, inquiry: Inquiry
) -> Cause | None:
    """Test the upstreams to which ``proxy`` passes a failing page, as that proxy."""
    if (route := _route(proxy, page, system)) is None or not route.upstreams:
        return None
    name, upstreams = proxy.name, route.upstreams[:MAX_ADDRESSES]
    if all(inquiry.connect(name, it) for it in upstreams):
        return inquiry.why_unreachable(name, upstreams[0])
    backends = (it.name for at in upstreams for it in inquiry.listening_at(at, name))
    return next(filter(None, (inquiry.ask(it, route.directory, name) for it in backends)), None)


def empty_root(
    proxy: WalkedService, page: PageTarget, status: int, system: System, inquiry: Inquiry
) -> Cause | None:
    """Suspect the directory of a new container that serves only files, and has no front page."""
    record = proxy.record
    is_refused = page.path == "/" and status in (HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND)
    if not (is_refused and record and proxy.read_s - record.started_s < NEW_S):
        return None
    route = _route(proxy, page, system)
    if route is None or route.upstreams or not route.directory.startswith("/"):
        return None
    index = f"{route.directory.rstrip('/')}/index.html"
    paths = (index.removesuffix("html") + it for it in ("html", "htm", "php"))
    tests = (system.test_path(proxy.name, it, writes=False) for it in paths)
    if not all(it and it.problem is PathProblem.MISSING for it in tests):
        return None
    inquiry.steps.append(Step(f"{proxy.name} → {index}", StepResult.FAILED, "missing"))
    cause = page_file_cause(proxy.name, index, f"{record.name} has no {index}.")
    return cause.with_evidence(mount_text(record, index))


def _route(proxy: WalkedService, page: PageTarget, system: System) -> Location | None:
    hosts = system.proxy_config(proxy.name).hosts if proxy.records else ()
    ports = {it.port for it in page.upstreams}
    reached = [it for it in hosts if any(at.port in ports for at in it.bindings)] or hosts
    named = [it for it in reached if set(it.names) & set(page.site.host_names)] or reached
    return serving_route(named[0].locations, page.path) if len(named) == 1 else None
