"""Discovery of the services among the units of the system and of its users."""

import asyncio
import os
from collections.abc import Awaitable, Callable
from functools import partial

from engine.core.quantities import pluralize
from engine.integrations.systemd import inventory
from engine.integrations.systemd.binding import systemctl_of
from engine.integrations.systemd.cgroups import main_processes, processes_in
from engine.integrations.systemd.packages import package_of
from engine.integrations.systemd.selection import Unit, UnitFacts, definition_of
from engine.integrations.systemd.state import units_in
from engine.observe.host import files, identity
from engine.observe.host.processes import proc_link
from engine.observe.platforms import tools
from engine.observe.platforms.accounts import may_report, user_name
from engine.observe.platforms.discovered import DiscoveryResult, one_line
from engine.observe.platforms.discovery_options import DiscoveryOptions
from engine.observe.platforms.host_sockets import HostSockets
from engine.observe.platforms.names import USER_NAME
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.tool_query import ToolQueryError, query_tool
from engine.observe.topology.model import Omission

MAX_USERS = 256
_SHOW = ("show", "--all", f"--property={','.join(inventory.PROPERTIES)}", "*.service")


def questions(
    _where: DiscoveryOptions, _on_result: Callable[[DiscoveryResult], None]
) -> list[Awaitable[DiscoveryResult]]:
    """Return the discovery queries: for the system's systemd, this user's and, for root, all users'."""
    facts_of = partial(_facts, HostSockets(), _where)
    found: list[Awaitable[DiscoveryResult]] = [_units(partial(facts_of, None))]
    if _has_systemd(tools.runtime_directory()):
        found.append(_user_units("", partial(facts_of, identity.own_uid())))
    users = files.names("/run/user", MAX_USERS) if identity.is_root() else []
    for uid in map(int, filter(str.isdecimal, users)):
        if uid and _has_systemd(f"/run/user/{uid}"):
            owner = name if USER_NAME.fullmatch(name := user_name(uid)) else str(uid)
            found.append(_user_units(owner, partial(facts_of, uid)))
    return found


def _has_systemd(runtime_directory: str) -> bool:
    return files.exists(f"{runtime_directory}/systemd/private", follow=False)


def _facts(sockets: HostSockets, where: DiscoveryOptions, uid: int | None, unit: Unit) -> UnitFacts:
    """Inspect a unit of the user ``uid``, or of the system if that is None."""
    members = processes_in(unit.get("ControlGroup", ""))
    mains = inventory.main_pid_of(unit) or [it.pid for it in main_processes(members)]
    pm2_home, _, pid_file = unit.get("PIDFile", "").rpartition("/")
    is_pm2 = "pm2" in where.tools and pid_file == "pm2.pid"
    return UnitFacts(
        pids=tuple(it for it in mains if may_report(uid or 0, it)),
        sockets=sockets.use_of(members or mains),
        package=package_of(definition_of(unit)),
        is_hidden=bool(identity.own_uid() and members and not proc_link(members[0], "exe")),
        is_manager=is_pm2 and files.is_accessible(pm2_home, os.W_OK),
        is_user_unit=uid is not None,
        with_schedulers=where.with_schedulers,
    )


async def _units(facts_of: Callable[[Unit], UnitFacts]) -> DiscoveryResult:
    try:
        answer = await query_tool("systemctl", *_SHOW)
        sockets = await query_tool("systemctl", "show", "--property=Id,Accept,SubState", "*.socket")
    except FileNotFoundError:
        return DiscoveryResult("systemd", False, "systemctl is not installed", is_absent=True)
    except ToolQueryError as error:
        return DiscoveryResult("systemd", False, str(error), "systemctl status")
    if answer.code or not answer.text.strip():
        if not files.is_directory("/run/systemd/system"):
            return DiscoveryResult("systemd", False, "not running on this machine", is_absent=True)
        return DiscoveryResult("systemd", False, "not accessible to this user", "systemctl status")
    services, omissions = await asyncio.to_thread(inventory.select_units, answer.text, facts_of)
    omissions += tuple(
        Omission(one_line(it["Id"]), "It starts a separate process for each connection.")
        for it in units_in(sockets.text)
        if (it.get("Accept"), it.get("SubState")) == ("yes", "listening")
    )
    summary = pluralize(len(services), "service")
    return DiscoveryResult("systemd", True, summary, services=services, omissions=omissions)


async def _user_units(owner: str, facts_of: Callable[[Unit], UnitFacts]) -> DiscoveryResult:
    tool, user = systemctl_of(owner), owner or "this user"
    try:
        shown = await tools.tool_stdout((*tool, *_SHOW))
    except StateUnavailableError:
        summary = f"the units of {user} cannot be read"
        return DiscoveryResult("systemd", False, summary, f"{' '.join(tool)} status")
    services, omissions = await asyncio.to_thread(inventory.select_units, shown, facts_of, owner)
    summary = f"{pluralize(len(services), 'service')} of {user}"
    return DiscoveryResult("systemd", True, summary, services=services, omissions=omissions)
