"""Lists what is not monitored, each with the setting or permission that fixes it. No I/O."""

import json
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from engine.core.installation import COMMAND
from engine.core.lifecycle import ContainerHealth
from engine.observe.checks.datastores.connections import CONNECTIONS
from engine.observe.checks.datastores.settings import DatastoreConfig
from engine.observe.checks.mapping.accounts import ACCOUNT_GUIDE, lacks_account, what_is_off
from engine.observe.checks.model import CheckReport
from engine.observe.fleet.manifest import ServiceSpec
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.topology.health import WorkKind
from engine.reports.incidents.views.coverage import (
    name_services,
    unavailable_check_rows,
    unseen_changes,
)
from engine.stream.labels import source_label
from engine.stream.state import CHECK_SOURCE_PREFIX, GapRow, Health, ScreenState

MAX_GAPS = 32
MAX_SEPARATE_SERVICES = 3
"""If more services have the same gap, they share one row."""
STARTUP_MS = 30_000
"""How long after the start a missing kind of telemetry may still arrive."""
_DOCTOR = f"For details, run: {COMMAND} doctor"


class ConfiguredMonitoring(NamedTuple):
    """Whether the settings have a probe, and the services that they name in each section."""

    has_probe: bool
    resources: Collection[str]
    health: Collection[str]
    logs: Collection[str]
    stores: Collection[DatastoreConfig] = ()


def gap_rows(
    state: ScreenState,
    settings: ConfiguredMonitoring | None,
    window: SlidingWindow,
    reports: Iterable[CheckReport],
) -> dict[str, GapRow]:
    """Return the gaps in monitoring by id, most important first. The demo has no ``settings``."""
    has_started = settings is not None and window.watched_ms(state.at_ms) >= STARTUP_MS
    is_probed = any(it.health is not Health.UNKNOWN for it in state.sites.values())
    reports = list(reports)
    gaps = [
        *(_probe_gap(settings) if settings is not None and not is_probed else ()),
        *_silent_sources(state),
        *_unavailable_checks(reports),
        *(_service_gaps(state, settings, window, reports) if settings and has_started else ()),
        *(_missing_accounts(state, settings) if settings is not None else ()),
        *_unseen_changes(window),
        *_unparsed_logs(state),
    ]
    return {it.id: it for it in gaps[:MAX_GAPS]}


def _probe_gap(settings: ConfiguredMonitoring) -> Iterator[GapRow]:
    if not settings.has_probe:
        summary = "No probe checks that users can reach the site"
        yield GapRow("probe", "", summary, 'Add to the settings: [probe] url = "https://…"')


def _silent_sources(state: ScreenState) -> Iterator[GapRow]:
    for it in state.sources.values():
        if it.health is Health.BROKEN:
            summary = f"No data arrives from {source_label(it.name)}: {it.why}"
            yield GapRow(f"source {it.name}", "", summary, _DOCTOR)


def _unavailable_checks(reports: Iterable[CheckReport]) -> Iterator[GapRow]:
    for report in reports:
        remote = {it.service for it in report.delayed}
        general = {it.error for it in report.collectors if not it.service}
        for status in report.collectors:
            if status.service in remote and status.error in general:
                continue
            fact, fix = status.problem, status.remedy
            if status.is_unsupported:
                name = status.name + (f" on {report.node}" if report.node else "")
                summary = f"Not supported here: {name} ({fact})"
                yield GapRow(name, status.service, summary, fix or "No action is needed")
            one = CheckReport(at_ms=report.at_ms, collectors=(status,), node=report.node)
            for name in unavailable_check_rows([one]):
                grant = f"Grant {status.permission}" if status.permission else ""
                subject = name.removeprefix(CHECK_SOURCE_PREFIX)
                if status.name.casefold() == status.service.casefold():  # Not "Redis of redis".
                    subject = status.service + (f" on {report.node}" if report.node else "")
                what = f"{subject} ({fact})"
                remedy = fix or grant or f"For details, run: {COMMAND} inspect"
                yield GapRow(name, status.service, f"Not checked: {what}", remedy, what)


def _service_gaps(
    state: ScreenState,
    settings: ConfiguredMonitoring,
    window: SlidingWindow,
    reports: Iterable[CheckReport],
) -> Iterator[GapRow]:
    # A node's services have their settings on that node, and a cloud's collector reports its own gaps.
    own = [
        it for it in window.manifest.service if not it.node and it.name not in window.checks.delayed
    ]
    sites = (it for it in state.sites.values() if it.health is not Health.UNKNOWN)
    # Of several backends, a probe may reach only some.
    probed = {
        name for it in sites for name in (it.proxy, *(it.backends if len(it.backends) == 1 else ()))
    }
    # A worker has no port to probe, and its own row says whether its progress is checked.
    probed |= {it.service for it in state.work.values() if it.kind == WorkKind.WORKER}
    # The checks of a data store log in to it, which tests more than a health check would.
    statuses = (it for report in reports for it in report.collectors)
    probed |= {
        it.service for it in statuses if CONNECTIONS.id in it.checks and it.ran_ms and not it.error
    }
    yield from _grouped(
        "status",
        [it for it in own if it.name not in settings.resources],
        "Crashes of {} are not seen, and no fix can run",
        lambda key, _: f'[resources.{key}] type = "systemd" (or docker, compose, kubernetes, …)',
    )
    yield from _grouped(
        "health",
        [
            it
            for it in own
            if not (it.job or it.name in settings.health or window.has_health_checks(it.name))
            and it.name not in probed
            and not _has_container_check(it, window)
        ],
        "No health check tests {}",
        lambda key, _: f'[health] {key} = "http://HOST:PORT/PATH" (or tcp://HOST:PORT)',
    )
    yield from _grouped(
        "log",
        [it for it in own if it.name not in settings.logs and not window.logged_ms(it.name)],
        "No log is read for {}",
        lambda _, name: f'[[log]] service = {name}, path = "FILE" (or unit, container)',
    )
    is_counted = any(it.counts_requests for it in state.services.values())
    entries = {it.callee for it in window.manifest.call if window.manifest.spec(it.caller) is None}
    yield from _grouped(
        "traffic",
        [] if is_counted else [it for it in own if it.name in entries and it.kind == "http"],
        "The user requests to {} are not counted",
        lambda _, name: f'[[checks.traffic.access_log]] service = {name}, path = "FILE"',
    )


def _has_container_check(service: ServiceSpec, window: SlidingWindow) -> bool:
    status = window.status(service.name)
    health = status.life.health if status is not None and status.life is not None else None
    return health in (ContainerHealth.STARTING, ContainerHealth.HEALTHY, ContainerHealth.UNHEALTHY)


def _grouped(
    kind: str, services: Sequence[ServiceSpec], summary: str, setting: Callable[[str, str], str]
) -> Iterator[GapRow]:
    """Yield one kind of gap. ``setting`` gets a service's name as a TOML key and as a TOML string."""
    if len(services) > MAX_SEPARATE_SERVICES:
        remedy = f"Add to the settings, for each: {setting('NAME', json.dumps('NAME'))}"
        yield GapRow(kind, "", summary.format(name_services(services)), remedy)
        return
    for it in services:
        quoted = json.dumps(it.name)
        key = it.name if re.fullmatch(r"[\w-]+", it.name, re.ASCII) else quoted
        remedy = f"Add to the settings: {setting(key, quoted)}"
        yield GapRow(f"{kind} {it.name}", it.name, summary.format(it.name), remedy)


def _missing_accounts(state: ScreenState, settings: ConfiguredMonitoring) -> Iterator[GapRow]:
    for it in state.externals.values():
        if lacks_account(it.name, it.kind, settings.stores):
            summary = f"{it.name} has no monitoring account, so {what_is_off(it.kind)}"
            remedy = f"To add one, see {ACCOUNT_GUIDE}"
            yield GapRow(account_gap_id(it.name), "", summary, remedy)


def account_gap_id(external: str) -> str:
    """Return the id of the gap about the missing monitoring account of an external store."""
    return f"account {external}"


def _unseen_changes(window: SlidingWindow) -> Iterator[GapRow]:
    for name, it in unseen_changes(window.changes.reports.values()).items():
        yield GapRow(name, "", it.problem.rstrip("."), it.remedy.rstrip(".") or _DOCTOR)


def _unparsed_logs(state: ScreenState) -> Iterator[GapRow]:
    for it in state.sources.values():
        # Lines without a level are still read, so only ``doctor`` mentions them.
        if it.unread and it.setting and it.left_out:
            summary = f"{source_label(it.name)}: {it.unread}"
            yield GapRow(f"unread {it.name}", "", summary, f"Add to the settings: {it.setting}")
