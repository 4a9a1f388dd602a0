"""systemd's answers to a walk: the journal, the definition and the last start of units."""

import shlex
from collections.abc import Mapping, Sequence
from contextlib import suppress

from msgspec.structs import replace

from engine.integrations.systemd import walk_starts
from engine.integrations.systemd.logs import recent_journal_line
from engine.integrations.systemd.unit_files import file_names
from engine.integrations.systemd.walk_journal import JournalLine, read_journal
from engine.observe.host import clock
from engine.observe.host.files import status_or_none
from engine.observe.host.readings import NotRecordedError, is_real, reading
from engine.observe.host.units import commands, read_unit, unit_user
from engine.observe.host.users import User
from engine.observe.platforms.accounts import account_of
from engine.observe.walk.errors import decisive_error
from engine.observe.walk.model import ConfigurationTest, UnitPath, WalkedService
from engine.observe.walk.read.barriers import read_barriers
from engine.observe.walk.read.platforms import (
    MAX_LINES,
    LastRun,
    LastStart,
    OutputLine,
    WalkPlatform,
    tool_output,
)
from engine.observe.walk.repairs import Repair, access_repair

MAX_JOURNAL_LINES, MAX_LOOP_LINES, CRASH_LOOP_S = 2_000, 100, 15
_JOURNAL = "the journal"
_MANAGERS = ("docker.service", "containerd.service", "supervisor*.service", "pm2-*.service")
_RESTRICTIONS = (
    *("SystemCallFilter", "RestrictAddressFamilies", "IPAddressDeny", "SocketBindDeny"),
    *("AppArmorProfile", "SELinuxContext"),
)
_MOUNTS = ("ProtectSystem", "ProtectHome", "ReadOnlyPaths", "InaccessiblePaths", "PrivateTmp")
UNIT_KEPT_S, MAX_KEPT_UNITS = 600.0, 256
_REWRITTEN = (
    "/run/systemd/generator",
    "/run/systemd/system.control",
    "/etc/systemd/system.control",
)
"""systemd creates the first directory again at each reload, and the others hold ``set-property``."""
_kept: dict[str, tuple[object, float, dict[str, str]]] = {}
"""For each running unit, what its properties depend on, when they were read, and those properties."""


class SystemdWalk(WalkPlatform):
    """Answers the questions about units. Of a user's own unit, only the output is known."""

    def __init__(self, failures: dict[str, str]) -> None:
        super().__init__(failures)
        self._units: dict[str, dict[str, str]] = {}
        self._since: dict[float, list[JournalLine]] = {}

    @classmethod
    def describe(cls, service: WalkedService, resource: Mapping[str, str]) -> WalkedService:
        if resource.get("type") != "systemd" or not (unit := resource.get("unit")):
            return service
        uid = account_of(resource["owner"]).pw_uid if "owner" in resource else None
        log_command = recent_journal_line(unit, 50, user="user" in resource, uid=uid)
        service = replace(service, user=resource.get("owner", ""), log_command=log_command)
        if "user" in resource:
            return replace(service, user_unit=unit)
        return replace(service, unit=unit, definition_command=_show_command(unit))

    def owns(self, service: WalkedService) -> bool:
        return bool(service.unit or service.user_unit)

    def failed_managers(self) -> Sequence[WalkedService]:
        units = _show("Id,ActiveState,Result,NRestarts", _MANAGERS)
        return [_not_running(it) for it in units if _failure(it)]

    def installed(self, names: Sequence[str]) -> Sequence[WalkedService]:
        units = _show("Id,LoadState,ActiveState,Result", [f"{it}.service" for it in names])
        return [
            _not_running(it)
            for it in units
            if it.get("LoadState") == "loaded" and it.get("ActiveState") in ("inactive", "failed")
        ]

    def kernel_records(self) -> Sequence[str] | None:
        matches = ("--since=-1h", "_TRANSPORT=audit", "_TRANSPORT=kernel")
        try:
            lines = read_journal(matches, MAX_JOURNAL_LINES)
        except OSError:
            return None
        # journald removes the header of a record that it gets from the audit socket.
        return [
            f"audit({it.at_s:.3f}:0): {it.text[4:]}" if it.text.startswith("AVC ") else it.text
            for it in lines
        ]

    def output_sources(self, service: WalkedService) -> Sequence[str]:
        return (_JOURNAL,)

    def output(self, service: WalkedService, since_s: float) -> Sequence[OutputLine]:
        if since_s not in self._since:  # One query serves all units.
            self._since[since_s] = self._journal([f"--since=@{since_s:.6f}"], MAX_JOURNAL_LINES)
        if len(self._since[since_s]) >= MAX_JOURNAL_LINES:
            with suppress(NotRecordedError):
                return self._displaced_output(service, since_s)
        unit = service.unit or f"user/{service.user_unit}"
        return [OutputLine(it.at_s, it.text) for it in self._since[since_s] if it.unit == unit]

    @reading("systemd.output", key=lambda _, service, __: service.name, is_optional=True)
    def _displaced_output(self, service: WalkedService, since_s: float, /) -> list[OutputLine]:
        """Return the output of a unit whose newest lines may be missing from the shared query."""
        return list(self.own_output(service, since_s))

    def own_output(self, service: WalkedService, since_s: float) -> Sequence[OutputLine]:
        own = (
            f"_SYSTEMD_UNIT={file_names(service.unit)[0]}"
            if service.unit
            else f"_SYSTEMD_USER_UNIT={service.user_unit}"
        )
        # Without --reverse, some versions print the first lines after --since.
        lines = self._journal([own, f"--since=@{since_s:.6f}", "--reverse"])
        return sorted((OutputLine(it.at_s, it.text) for it in lines), key=lambda it: it.at_s)

    def run_id(self, service: WalkedService) -> str:
        return self._unit(service).get("InvocationID", "")

    def last_start(self, service: WalkedService, run_id: str) -> LastStart:
        matches = (f"_SYSTEMD_INVOCATION_ID={run_id}", "+", f"INVOCATION_ID={run_id}")
        found = self._journal(matches) if run_id else []
        error = decisive_error([it.text for it in found])
        if error is None:
            # In a crash loop, the newest start may not have failed yet.
            own = f"_SYSTEMD_USER_UNIT={service.user_unit}"
            earlier = self._journal([f"--unit={service.unit}" if service.unit else own])
            since_s = found[0].at_s - CRASH_LOOP_S if found else 0
            if found and self._unit(service).get("NRestarts", "0") != "0":
                # The restart delay may be longer than that.
                ends = (it.at_s for it in earlier if ": Main process exited" in it.text)
                since_s = min(since_s, max(ends, default=found[0].at_s) - CRASH_LOOP_S)
            found = [it for it in earlier[-MAX_LOOP_LINES:] if it.at_s >= since_s]
        lines = [OutputLine(it.at_s, it.text) for it in found]
        return LastStart(lines, error is not None and not error.is_launchers, error is not None)

    def last_run(self, service: WalkedService) -> LastRun:
        unit = self._unit(service)
        stamps = (unit.get(f"ExecMain{it}TimestampMonotonic") for it in ("Start", "Exit"))
        return LastRun(int(unit.get("ExecMainPID") or 0), *(int(it or 0) / 1e6 for it in stamps))

    def start_user(self, service: WalkedService) -> User | None:
        if not (unit := self._unit(service)):
            return super().start_user(service)
        return None if unit.get("RootDirectory") else unit_user(unit)

    def command(self, service: WalkedService) -> Sequence[str]:
        return next((words for words, _ in commands(self._unit(service), "ExecStart")), ())

    def manager_files(self, service: WalkedService) -> Sequence[str]:
        return walk_starts.manager_files(self._unit(service))

    def working_directory(self, service: WalkedService) -> str:
        return self._unit(service).get("WorkingDirectory", "").lstrip("!-")

    def definition(self, service: WalkedService) -> str:
        return " ".join(self._unit(service).get(it, "") for it in ("ExecStart", "Environment"))

    def configuration_test(self, service: WalkedService) -> ConfigurationTest | None:
        return walk_starts.run_configuration_test(self._unit(service))

    def unusable_paths(self, service: WalkedService, lines: Sequence[str]) -> Sequence[UnitPath]:
        unit = self._unit(service)
        return list(walk_starts.unusable_paths(unit, lines)) if unit else ()

    def missing_settings(self, service: WalkedService, lines: Sequence[str]) -> Mapping[str, str]:
        with suppress(NotRecordedError):
            return walk_starts.missing_settings(self._unit(service), lines)
        return {}

    def restrictions(self, service: WalkedService) -> Sequence[str]:
        unit, unset = self._unit(service), ("", "no", "~", "[unprintable]")
        keys = _RESTRICTIONS if service.pids else (*_RESTRICTIONS, *_MOUNTS)
        return [f"{it}=" for it in keys if unit.get(it, "") not in unset]

    def start_repair(self, service: WalkedService, socket: str) -> Repair:
        name = service.unit
        return walk_starts.start_repair(name, self._unit(service), socket) if name else Repair()

    def access_repair(self, server: WalkedService, socket: str, pid: int, user: User) -> Repair:
        unit = self._unit(server)
        described = f"{server.name} {unit.get('ExecStart')} {socket}"
        return access_repair(read_barriers(pid, user, socket, unit), unit.get("Id", ""), described)

    def unfreeze_command(self, service: WalkedService, group: str) -> str:
        is_frozen = read_unit(group).get("FreezerState", "running") != "running"
        return shlex.join(("systemctl", "thaw", group)) if is_frozen else ""

    def _unit(self, service: WalkedService) -> dict[str, str]:
        if service.unit and service.unit not in self._units:
            self._units[service.unit] = _read_unit_of(service)
        return self._units.get(service.unit, {})

    def _journal(self, matches: Sequence[str], limit: int = MAX_LINES) -> list[JournalLine]:
        found: list[JournalLine] = []
        with self.noting(_JOURNAL):
            found += read_journal(matches, limit)
        return found


def _read_unit_of(service: WalkedService) -> dict[str, str]:
    """Return a unit's properties. Those of a running one are read again after a restart or a reload."""
    if not (service.pids and is_real()):
        return read_unit(service.unit)
    paths = (*_REWRITTEN, *(f"{it}/{service.unit}.d" for it in _REWRITTEN[1:]))
    inputs = (service.pids, [at and at.st_ctime_ns for at in map(status_or_none, paths)])
    known, read_s, found = _kept.get(service.unit, (None, 0.0, {}))
    if not found or known != inputs or clock.monotonic_s() - read_s >= UNIT_KEPT_S:
        if len(_kept) >= MAX_KEPT_UNITS:
            _kept.clear()
        _kept[service.unit] = (inputs, clock.monotonic_s(), found := read_unit(service.unit))
    return found


def _show_command(unit: str) -> str:
    return shlex.join(("systemctl", "cat", unit))


def _show(properties: str, units: Sequence[str]) -> list[dict[str, str]]:
    shown = (
        tool_output("systemctl", "show", f"--property={properties}", "--", *units) if units else ""
    )
    rows = ((it.partition("=") for it in block.splitlines()) for block in shown.split("\n\n"))
    return [{name: value for name, _, value in it} for it in rows]


def _not_running(unit: Mapping[str, str]) -> WalkedService:
    return WalkedService(
        name=unit["Id"].removesuffix(".service"),
        is_running=False,
        exit=_failure(unit),
        was_stopped=not _failure(unit),
        unit=unit["Id"],
        log_command=f"journalctl --unit={shlex.quote(unit['Id'])} --lines=50",
        definition_command=_show_command(unit["Id"]),
    )


def _failure(unit: Mapping[str, str]) -> str:
    if unit.get("ActiveState") not in ("failed", "activating"):
        return ""
    if (result := unit.get("Result", "success")) != "success":
        return result
    return "it keeps restarting" if unit.get("NRestarts", "0") != "0" else ""


WALK = SystemdWalk
