"""The ``doctor`` checks of a running instance: could it detect and fix a fault now?"""

import asyncio
import os
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from engine.cli.common.engine_state import read_state
from engine.cli.common.finding import DoctorFinding, DoctorStatus
from engine.cli.common.installed_units import installed_units
from engine.cli.common.unit_paths import SYSTEM
from engine.cli.doctor.isolation import isolation_findings
from engine.cli.doctor.ledger import ledger_faults
from engine.cli.doctor.node_report import node_findings
from engine.cli.doctor.notify import unusable_secret
from engine.cli.doctor.redundancy import redundancy_findings
from engine.config.loader import settings_of
from engine.core.codec import Malformed
from engine.core.installation import COMMAND, PACKAGE
from engine.core.paths import DataPaths
from engine.core.process.exit_record import read_all_exits
from engine.core.process.instance_lock import is_locked, lock_holder_pid
from engine.core.process.release import version_running
from engine.core.process.supervisor import read_states
from engine.core.quantities import format_duration
from engine.core.types import DropReason
from engine.observe.checks.datastores.database import FIX_PERMISSION
from engine.observe.telemetry.samples import USERS
from engine.outputs.notify.engine_status import FAILING_CHANNEL, FAILING_HANDOVER
from engine.reports.incidents.postmortem.escaping import plain
from engine.reports.incidents.views.gaps import account_gap_id
from engine.server.actuator.actuator_status import wait_for_actuator
from engine.server.delivery.check_socket import read_report
from engine.server.views.notifier_client import NOTIFIER_SILENT, notify_settings_of
from engine.stream.labels import source_label, status_label
from engine.stream.local_instances import EngineLocator, live_instances
from engine.stream.state import CHECK_SOURCE_PREFIX, Health, ScreenState, ServiceRow, SourceRow
from engine.stream.system_map import SERVICE_WORDS, site_status, sites_in_order, status_of

ACTUATOR_WAIT_S = 5.0
"""Time that the actuator gets to enter an epoch that has just begun."""
STATUSES = {
    Health.OK: DoctorStatus.OK,
    Health.WARN: DoctorStatus.WARN,
    Health.BROKEN: DoctorStatus.MISSING,
    Health.UNKNOWN: DoctorStatus.OPTIONAL,
}

_INSTALLED_HINT = f"systemctl status --all '{PACKAGE}*'"


def database_permissions(paths: DataPaths) -> Iterator[DoctorFinding]:
    """Report for each SQL database on this machine whether a fix may end its sessions."""
    report = asyncio.run(read_report(paths.checks_socket))
    if report is None:
        return  # Other checks report an actuator that does not respond.
    missing = {it.service: it.summary for it in report.findings if it.check == FIX_PERMISSION.id}
    for it in report.collectors:
        if it.service in missing and FIX_PERMISSION.id in it.checks:
            yield DoctorFinding("database", DoctorStatus.OPTIONAL, plain(missing[it.service]))
        elif FIX_PERMISSION.id in it.checks and report.has_cleared(FIX_PERMISSION.id, it.service):
            detail = f"fixes may cancel queries and end sessions of {it.service}"
            yield DoctorFinding("database", DoctorStatus.OK, detail)


def newest_data_dir() -> Path | None:
    """Return the data directory of the newest running instance that is not a demo."""
    roots = (instance.paths for instance in live_instances())
    return next((paths.root for paths in roots if paths.settings.exists()), None)


def examine_absence() -> Iterator[DoctorFinding]:
    """Report an installation by root, for use when no running instance was found."""
    if not is_installed():
        return
    if os.geteuid():
        detail = "installed by root, and not checked"
        yield DoctorFinding("engine", DoctorStatus.WARN, detail, f"sudo {COMMAND} doctor")
    else:
        detail = "installed, but not running: nothing is monitored"
        yield DoctorFinding("engine", DoctorStatus.MISSING, detail, _INSTALLED_HINT)


def is_installed() -> bool:
    """Check whether root has installed an engine on this machine."""
    return any(SYSTEM.glob(f"{PACKAGE}*-actuator.service"))


def examine_instance(root: Path) -> Iterator[DoctorFinding]:
    """Check the health of the running instance whose data directory is ``root``.

    This covers its telemetry sources, services, agents, actuator and notifications.
    """
    state, why = asyncio.run(read_state(EngineLocator(root)))
    yield from _restart_loops(DataPaths(root))
    if state is None:
        hint = _INSTALLED_HINT if is_installed() else f"{COMMAND} serve engine --data-dir {root}"
        yield DoctorFinding("engine", DoctorStatus.MISSING, f"{root}: {why or 'no response'}", hint)
        return
    now_ms = time.time_ns() // 1_000_000
    yield from (_source(row, now_ms) for row in state.sources.values())
    yield from (_unparsed_lines(row) for row in state.sources.values() if row.unread)
    for row in state.questions.values():
        yield DoctorFinding("unknown service", DoctorStatus.WARN, row.text, row.command)
    yield from site_findings(state)
    yield from (_service(row) for row in state.services.values())
    yield from external_findings(state)
    yield from outage_findings(state, now_ms)
    paths = DataPaths(root)
    yield from ledger_faults(state)
    yield from _swarm(state)
    yield from (_with_release(it, paths, state) for it in _actuator(paths))
    yield from isolation_findings(paths)
    yield from database_permissions(paths)
    yield from node_findings(state)
    yield _check_notifications(paths, state.notices)
    yield from redundancy_findings(state, paths)


def _restart_loops(paths: DataPaths) -> Iterator[DoctorFinding]:
    for process, record in read_all_exits(paths.notifier_dir).items():
        if error := record.loop_error(time.time_ns() // 1_000_000):
            yield DoctorFinding(process, DoctorStatus.MISSING, f"keeps restarting: {plain(error)}")


def site_findings(state: ScreenState) -> Iterator[DoctorFinding]:
    """Yield the state of each site, and a warning for each machine without current check results."""
    for sentence in state.map.stale if state.map else ():
        yield DoctorFinding("check", DoctorStatus.WARN, plain(sentence))
    for site in sites_in_order(state):
        detail = f"{plain(site.name):<28} {plain(site_status(state, site).text)}"
        if site.health is Health.BROKEN or site.is_stale:
            yield DoctorFinding("site", DoctorStatus.WARN, detail, f"{COMMAND} status")
        else:
            yield DoctorFinding("site", STATUSES[site.health], detail)


def external_findings(state: ScreenState) -> Iterator[DoctorFinding]:
    """Yield the state of each external dependency, and what is off for a store without an account."""
    for name, row in sorted(state.externals.items()):
        detail = f"{plain(name):<28} {plain(status_of(state, 'external', name).text)}"
        if row.health in (Health.BROKEN, Health.WARN):
            yield DoctorFinding("dependency", DoctorStatus.WARN, detail, f"{COMMAND} status")
        else:
            status = DoctorStatus.OK if row.health is Health.OK else DoctorStatus.OPTIONAL
            yield DoctorFinding("dependency", status, detail)
        if gap := state.gaps.get(account_gap_id(name)):
            yield DoctorFinding("account", DoctorStatus.OPTIONAL, plain(gap.summary), gap.remedy)


def outage_findings(state: ScreenState, now_ms: int) -> Iterator[DoctorFinding]:
    """Yield a warning for a failing synthetic probe, each check's warning and each open incident.

    These warnings do not change the exit code of ``doctor``.
    """
    for link in state.links.values():
        if link.caller == USERS and link.health in (Health.BROKEN, Health.WARN):
            since = f", first seen {_ago(now_ms - link.since_ms)}" if link.since_ms else ""
            detail = f"requests to {link.callee} are {link.note}{since}"
            yield DoctorFinding("probe", DoctorStatus.WARN, detail, f"{COMMAND} console")
    for row in state.warnings.values():
        detail = row.statement + (f" (id {row.mute_id})" if row.mute_id else "")
        yield DoctorFinding("warning", DoctorStatus.WARN, detail, row.next_command)
    shown = [state.incident] if state.incident is not None else []
    for incident in {it.key: it for it in (*shown, *state.beside.values())}.values():
        if not incident.closed_ms:
            detail = (
                f"{incident.title}: {status_label(incident.status)}, "
                f"opened {_ago(now_ms - incident.opened_ms)}"
            )
            yield DoctorFinding("incident", DoctorStatus.WARN, detail, f"{COMMAND} incident list")


def _source(row: SourceRow, now_ms: int) -> DoctorFinding:
    if row.name.startswith(CHECK_SOURCE_PREFIX):
        detail = f"{row.name.removeprefix(CHECK_SOURCE_PREFIX)} {row.why}"
        return DoctorFinding("check", DoctorStatus.WARN, plain(detail))
    spoke = f"{_ago(now_ms - row.spoke_ms)}, {row.taken:,} received" if row.spoke_ms else "never"
    left_out = f", {row.left_out:,} dropped" if row.left_out else ""
    why = f": {row.why}" if row.why else ""
    hint = (
        f"if the name belongs to one of your services: {COMMAND} fleet alias SERVICE NAME"
        if row.drop_reason == DropReason.UNKNOWN_SERVICE
        else ""
    )
    return DoctorFinding(
        "source", STATUSES[row.health], f"{source_label(row.name):<28} {spoke}{left_out}{why}", hint
    )


def _unparsed_lines(row: SourceRow) -> DoctorFinding:
    """Report log lines that could not be parsed, and the setting that would parse them."""
    return DoctorFinding(
        "lines", DoctorStatus.OPTIONAL, f"{source_label(row.name):<28} {row.unread}", row.setting
    )


def _ago(ms: int) -> str:
    return "now" if ms < 10_000 else f"{format_duration(ms)} ago"


def _service(row: ServiceRow) -> DoctorFinding:
    hand = (
        f"restarted by {row.managed_by}"
        if row.managed_by
        else "monitored only: no restart is configured"
    )
    if row.seen_by:
        at = f" on {row.node_name}" if row.node_name else ""
        detail = f"{row.name:<28} monitored{at} through {row.seen_by}; {hand}"
        if row.health in (Health.WARN, Health.BROKEN):
            detail += f"; now {SERVICE_WORDS[row.health]}" + (row.note and f": {plain(row.note)}")
            return DoctorFinding("service", DoctorStatus.WARN, detail, f"{COMMAND} status")
        return DoctorFinding("service", DoctorStatus.OK, detail)
    if row.node_name:
        detail = (
            f"{row.name:<28} no data from node {row.node_name}: a fault there would not be detected"
        )
        return DoctorFinding(
            "service", DoctorStatus.MISSING, detail, f"on {row.node_name}: {COMMAND} node join"
        )
    return DoctorFinding(
        "service",
        DoctorStatus.MISSING,
        f"{row.name:<28} no current telemetry: a fault would not be detected",
        f"`{COMMAND} status` lists what cannot be read. If the service has no source, "
        f'add [health] {row.name} = "http://…" or [resources.{row.name}] to the '
        "settings, or send the service's traces",
    )


def _swarm(state: ScreenState) -> Iterator[DoctorFinding]:
    swarm = state.swarm
    if swarm is None:
        return
    healthy_count = sum(agent.health is Health.OK for agent in state.agents.values())
    detail = f"{healthy_count} of {swarm.n} agents are healthy; {swarm.quorum} are required"
    # Without a quorum, the agents that still work are not ready either.
    silent = [name for name, it in state.agents.items() if it.health is Health.BROKEN]
    if silent and not swarm.ready:
        detail = f"{swarm.n - len(silent)} of {swarm.n} agents are running; {swarm.quorum} are required; failed: {', '.join(silent)}"
    if swarm.ready:
        yield DoctorFinding("quorum", DoctorStatus.OK, detail)
    else:
        yield DoctorFinding(
            "quorum", DoctorStatus.MISSING, detail, f"{COMMAND} console shows the unhealthy agents"
        )
    if swarm.frozen:
        yield DoctorFinding(
            "automation", DoctorStatus.MISSING, "frozen: no fixes run", f"{COMMAND} unfreeze"
        )


def _actuator(paths: DataPaths) -> Iterator[DoctorFinding]:
    state = read_states(paths.processes).get("actuator")
    if state is None and is_locked(paths.actuator):
        yield DoctorFinding("actuator", DoctorStatus.OK, "running as a separate user")
    elif state is None and paths.apart is not None:
        yield DoctorFinding(
            "actuator", DoctorStatus.OPTIONAL, "runs on another machine; check it there"
        )
    elif state is not None and state.pid and Path(f"/proc/{state.pid}").exists():
        yield DoctorFinding("actuator", DoctorStatus.OK, f"running, pid {state.pid}")
    else:
        log = f"tail {paths.actuator}/*.err"
        yield DoctorFinding(
            "actuator", DoctorStatus.MISSING, "not running: no fix can be executed", log
        )


def _with_release(running: DoctorFinding, paths: DataPaths, state: ScreenState) -> DoctorFinding:
    """Return the finding about a running actuator, or a worse one if its code or epoch is outdated."""
    if running.status is not DoctorStatus.OK or state.swarm is None:
        return running
    waiting = wait_for_actuator(paths, version_running(), state.swarm.epoch, ACTUATOR_WAIT_S)
    if not (problem := asyncio.run(waiting)):
        return running
    detail = f"{problem}: it may refuse fixes"
    return DoctorFinding("actuator", DoctorStatus.MISSING, detail, f"{COMMAND} admin upgrade")


def _check_notifications(paths: DataPaths, notices: Sequence[str]) -> DoctorFinding:
    """Report whether anybody is notified of incidents that the swarm cannot fix."""
    try:
        orders = notify_settings_of(paths)
    except Malformed as error:
        return DoctorFinding(
            "notifications", DoctorStatus.MISSING, str(error), f"edit {paths.settings}"
        )
    if orders is None:
        return DoctorFinding(
            "notifications",
            DoctorStatus.MISSING,
            "no channel is configured: escalated incidents appear only in the console "
            "and the window",
            'add to the settings: [notify] slack = "#incidents", page = "pagerduty"; '
            "then run `incident-commander fleet set FILE`, which prints the restart command "
            "(docs/how-to/notifications.md)",
        )
    problem = NOTIFIER_SILENT if any(it.startswith(NOTIFIER_SILENT) for it in notices) else ""
    if not is_locked(paths.notifier_dir):
        problem = "the notifier is not running: no notifications are sent"
    if problem:
        units = installed_units(paths)
        log = f"tail {paths.notifier_dir}/teller.err"
        if units is not None and units.notifier.exists():
            log = f"journalctl --unit {units.notifier.name}"
        return DoctorFinding("notifications", DoctorStatus.MISSING, problem, log)
    referenced = settings.secret_references("notify") if (settings := settings_of(paths)) else {}
    if orders.notify is not None and (
        unusable := unusable_secret(orders.notify, lock_holder_pid(paths.notifier_dir), referenced)
    ):
        return unusable
    if failing := [plain(it) for it in notices if FAILING_CHANNEL in it or FAILING_HANDOVER in it]:
        retry = f"repair the channel, then run {COMMAND} notify test"
        return DoctorFinding("notifications", DoctorStatus.MISSING, "; ".join(failing), retry)
    return DoctorFinding(
        "notifications", DoctorStatus.OK, f"sent through {', '.join(orders.channel_names)}"
    )
