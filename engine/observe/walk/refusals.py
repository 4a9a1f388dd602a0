"""Explains a failing page by what its proxy has refused, in the proxy's own words. No I/O."""

import math
import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache
from http import HTTPStatus
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from engine.core.integrations import ExtensionPoint, integrations_with
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites import walk_causes
from engine.observe.checks.sites.catalogue import WRONG_LABEL
from engine.observe.checks.sites.history import ProbeResult
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.topology.health import Availability
from engine.observe.topology.proxy.container_records import ContainerRecord
from engine.observe.topology.proxy.model import Router
from engine.observe.walk.container_causes import label_text
from engine.observe.walk.errors import MAX_WEIGHED_LINES, LoggedError, quoted
from engine.observe.walk.inquiry import Inquiry
from engine.observe.walk.model import (
    LOG_SLACK_S,
    Cause,
    LogLine,
    Refusal,
    Step,
    StepResult,
    System,
    Walk,
    WalkedService,
)

MAX_LINE_CHARS, MAX_REFUSALS = 8_000, 200
ROUTE_DELAY_S = 10
"""A proxy may take this long to notice a new container."""
LOADED = Refusal("")
"""Stands for a successful load of the whole configuration, which ends the earlier refusals."""
_COLOUR = re.compile(r"\x1b\[[\d;]{0,20}m")
_WORD = re.compile(r"[\w-]+")


class RefusalFormat(NamedTuple):
    """How one proxy reports what it refuses."""

    parse: Callable[[str], Refusal | None]
    no_route_page: bytes = b""
    """The body of its own response to a request for which it has no route."""


REFUSALS = ExtensionPoint[RefusalFormat]("refusals")


class MissingRoute(NamedTuple):
    """Why a proxy does not pass a page to its backend."""

    cause: Cause
    is_outage: bool
    """False if the backend itself may have sent the same response."""


def json_fields(line: str) -> dict[str, str]:
    """Return the text fields of a line in JSON, or nothing for another line."""
    try:
        fields = msgspec.json.decode(line, type=dict[str, object]) if line.startswith("{") else {}
    except ValueError, RecursionError:
        return {}
    return {name: it for name, it in fields.items() if isinstance(it, str)}


def refusals_in(lines: Iterable[LogLine], form: RefusalFormat) -> list[Refusal]:
    """Return the refusals since the last successful load, oldest first, and each only once."""
    found: dict[Refusal, float] = {}
    for line in sorted(lines, key=lambda it: -it.age_s):
        refusal = form.parse(_COLOUR.sub("", line.text[:MAX_LINE_CHARS]))
        if refusal == LOADED:
            found.clear()
        elif refusal is not None:
            found.pop(refusal, None)
            found[refusal] = line.age_s
    return [it._replace(age_s=age_s) for it, age_s in found.items()][-MAX_REFUSALS:]


@lru_cache(MAX_WEIGHED_LINES)
def is_refused_load(line: str) -> bool:
    """Check whether a line is one with which a proxy refuses its whole configuration."""
    forms = filter(None, map(REFUSALS.of, integrations_with("proxy")))
    parsed = (it.parse(line[:MAX_LINE_CHARS]) for it in forms)
    return any(it and it.reason and not it.provider for it in parsed)


def with_refused_reload(
    cause: Cause | None,
    result: ProbeResult,
    proxy: WalkedService | None,
    system: System,
    steps: list[Step],
) -> Cause | None:
    """Add to a guess that the proxy runs with an older configuration than its files have."""
    is_open = (result.is_failure or result.is_missing) and not (cause and cause.is_confirmed)
    if proxy is None or not is_open or (refusal := _refused_reload(proxy, system)) is None:
        return cause
    own = _old_configuration(proxy, refusal, steps)
    is_of_other = cause is not None and cause.services[:1] != (proxy.name,)
    return cause.with_evidence(own.summary) if cause and is_of_other else own


def walk_refused_reload(proxy: WalkedService, system: System) -> Walk | None:
    """Return a warning if a proxy has refused its files, and none of them has been edited since."""
    if (refusal := _refused_reload(proxy, system)) is None:
        return None
    files = system.proxy_config(proxy.name).files
    tests = (system.test_path(proxy.name, it, writes=False) for it in files)
    edited_s = min((it.age_s for it in tests if it), default=math.inf)
    # A second nginx logs there too that the running one holds its ports.
    is_second_start = "bind()" in refusal.reason and edited_s > system.loaded_s(proxy.name)
    if is_second_start or edited_s < refusal.age_s - LOG_SLACK_S:
        return None
    steps: list[Step] = []
    cause = _old_configuration(proxy, refusal, steps)
    summary = f"{proxy.name} runs an older configuration than its files have"
    return Walk(proxy.name, Availability.UNKNOWN, summary, tuple(steps), cause, is_site=False)


def _refused_reload(proxy: WalkedService, system: System) -> Refusal | None:
    """Return the error with which a running proxy has refused its last reload."""
    refused = [it for it in system.refusals(proxy.name, 0) if not it.provider] if proxy.pids else []
    return refused[-1] if refused and refused[-1].age_s <= system.loaded_s(proxy.name) else None


def _old_configuration(proxy: WalkedService, refusal: Refusal, steps: list[Step]) -> Cause:
    quote = _quote(refusal)
    steps.append(Step(f"{proxy.name} has refused its configuration", StepResult.FAILED, quote))
    text = f"{proxy.name} has refused its new configuration, and still runs the old one: {quote}."
    return _of_proxy(proxy, CheckedObject("service", proxy.name), text, is_confirmed=False)


def missing_route(
    page: PageTarget,
    result: ProbeResult,
    services: Mapping[str, WalkedService],
    system: System,
    inquiry: Inquiry,
) -> MissingRoute | None:
    """Explain a 404 for a page whose route is in the proxy's configuration.

    A logged refusal may have been corrected since, so a request to the backend must support it.
    """
    site, route, proxy = page.site, page.route, services.get(page.site.proxy)
    if result.status != HTTPStatus.NOT_FOUND or result.hops or route is None or proxy is None:
        return None
    names, links = {*site.host_names, *site.name_patterns}, inquiry.containers.links
    routers = [
        (it, links.named(it.container))
        for it in system.proxy_config(proxy.name).routers
        if it.path == route.path and (names & set(it.hosts) or not (names or it.hosts))
    ]
    routers = [(it, record) for it, record in routers if record is None or record.is_running]
    if not routers:
        return None
    test = system.test_route(page)
    is_served = 0 < test.upstream_status < HTTPStatus.BAD_REQUEST
    if test.status != HTTPStatus.NOT_FOUND or not (test.is_own_page or is_served):
        return None
    started = [proxy.read_s - record.started_s for _, record in routers if record]
    age_s = min([system.uptime_s(proxy.name), *started])
    refusals, title = (
        system.refusals(proxy.name, age_s),
        f"{proxy.name} has no route for {site.name}",
    )
    found = [(it, record, _refusal_of(it, record, refusals, age_s)) for it, record in routers]
    for router, record, refusal in found:
        if refusal is None or (test.is_alike and _is_of_provider(refusal)):
            continue
        inquiry.steps.append(Step(title, StepResult.FAILED, _quote(refusal)))
        cause = _inactive_part(router, refusal, inquiry) or _explained(
            proxy, router, record, refusal, inquiry
        )
        is_confirmed = cause.is_confirmed and not test.is_alike
        return MissingRoute(replace(cause, is_confirmed=is_confirmed), not test.is_alike)
    is_due = age_s > ROUTE_DELAY_S and not all(it.may_be_foreign for it, _ in routers)
    if not (test.is_own_page and is_served and is_due):
        return None
    detail = f"its backend answers HTTP {test.upstream_status}"
    inquiry.steps.append(Step(title, StepResult.FAILED, detail))
    text = f"{title}, although {detail}. The reason is not in the part of its log that was read."
    subject = CheckedObject("service", proxy.name)
    return MissingRoute(_of_proxy(proxy, subject, text, is_confirmed=False), is_outage=True)


def _is_of_provider(refusal: Refusal) -> bool:
    return not (refusal.router or refusal.containers)


def _refusal_of(
    router: Router, record: ContainerRecord | None, refusals: Sequence[Refusal], age_s: float
) -> Refusal | None:
    """Return the newest error about a router's container, else about itself, else about its provider."""
    own = [
        it for it in refusals if it.provider == router.provider and it.router in ("", router.name)
    ]
    # An older error is about an earlier container, or is of the proxy's previous run.
    current = [it for it in own if it.age_s <= age_s + LOG_SLACK_S]
    ranked = (
        *filter(_is_of_provider, current),
        *(it for it in current if it.router and not it.containers),
        *(it for it in own if record and record.id.startswith(it.containers)),
    )
    return ranked[-1] if ranked else None


def _inactive_part(router: Router, refusal: Refusal, inquiry: Inquiry) -> Cause | None:
    """Ask the stopped container that defines what the error names."""
    links, words = inquiry.containers.links, _words(refusal.reason)
    for name, container in router.inactive_parts:
        service = links.service_of(links.named(container))
        if name in words and service and not service.is_running:
            return inquiry.ask(service.name)
    return None


def _explained(
    proxy: WalkedService,
    router: Router,
    record: ContainerRecord | None,
    refusal: Refusal,
    inquiry: Inquiry,
) -> Cause:
    quote, links = _quote(refusal), inquiry.containers.links
    if _is_of_provider(refusal):
        text = f"{proxy.name} cannot load the routes of its provider {router.provider}: {quote}."
        return _of_proxy(proxy, CheckedObject("provider", router.provider), text, is_confirmed=True)
    if record is None:
        text = f"{proxy.name} refuses the router {router.name} in its files: {quote}."
        return _of_proxy(proxy, CheckedObject("router", router.name), text, is_confirmed=True)
    label, owner = _likeliest_label(router, record, refusal), links.service_of(record)
    cause = Cause(
        True,
        CheckedObject("label", label) if label else CheckedObject("container", record.name),
        f"{proxy.name} refuses the labels of {record.name}: {quote}.",
        proxy.log_command,
        tuple(dict.fromkeys((owner.name if owner else proxy.name, proxy.name))),
        is_new=True,
        check=WRONG_LABEL.id,
    )
    others = [
        it for it in links.records if it.id.startswith(refusal.containers) and it is not record
    ]
    return cause.with_evidence(
        f"The error fits {label_text(record, label)}." if label else "",
        *(f"It also names {it.located(it.name, 'labels')}." for it in others[:2]),
    )


def _likeliest_label(router: Router, record: ContainerRecord, refusal: Refusal) -> str:
    """Return the label of whose own words the error has the most, or ""."""
    labels = {key.lower(): it for key, it in record.labels.items()}
    words = {it: _words(f"{it} {labels.get(it, '')}") for it in router.labels}
    counts, logged = Counter(at for it in words.values() for at in it), _words(refusal.reason)
    scores = {
        label: sum(len(it) for it in own & logged if counts[it] == 1)
        for label, own in words.items()
    }
    best = max(scores, key=scores.__getitem__, default="")
    return best if scores.get(best) else ""


def _words(text: str) -> set[str]:
    return set(_WORD.findall(text.lower()))


def _quote(refusal: Refusal) -> str:
    return quoted(LoggedError(refusal.reason))


def _of_proxy(
    proxy: WalkedService, subject: CheckedObject, text: str, *, is_confirmed: bool
) -> Cause:
    kind = walk_causes.REFUSED.id
    return Cause(is_confirmed, subject, text, proxy.log_command, (proxy.name,), True, kind)
