"""Reading of the state of all systemd units in one ``systemctl`` call."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.lifecycle import CLEAN_EXIT, ON_DEMAND, OrchestratorPhase
from engine.integrations.systemd.binding import Systemd
from engine.integrations.systemd.cgroups import main_processes, processes_in
from engine.integrations.systemd.client import UnitEvents
from engine.integrations.systemd.exits import PURPOSE, with_purpose
from engine.integrations.systemd.packages import package_of
from engine.integrations.systemd.selection import UnitFacts, came_with_package, definition_of
from engine.integrations.systemd.state import (
    DEACTIVATED_MESSAGE_ID,
    EXITED_MESSAGE_ID,
    FAILED_MESSAGE_ID,
    PROPERTIES,
    STOPPING_MESSAGE_ID,
    ended_by_itself,
    entry_times_ms,
    has_ended_cleanly,
    has_runtime_limit,
    is_trigger_down,
    last_exit_in,
    reached_runtime_limit,
    state_from_systemd,
    timed_out_invocation,
    triggers_of,
    units_in,
)
from engine.observe.host import clock, identity
from engine.observe.host.processes import name_of
from engine.observe.host.procfs import ticks_per_second
from engine.observe.host.readings import NotRecordedError, reading
from engine.observe.platforms import tools
from engine.observe.platforms.accounts import account_of, may_report
from engine.observe.platforms.event_stream import EventStream
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError
from engine.observe.platforms.release_links import live_release

MAX_CRASHES = 3
SYSTEM_SOCKET = "/run/dbus/system_bus_socket"


def source(_binding: Systemd) -> tuple[UnitReader, EventStream]:
    """Return the reader of unit states and the stream of their changes."""
    socket = f"{tools.runtime_directory()}/bus" if _binding.user else SYSTEM_SOCKET
    if _binding.owner:  # That user controls the socket's path, so root does not connect to it.
        socket = ""
    reader = UnitReader()
    events = reader.events = UnitEvents(
        socket, lambda: reader.units, partial(_manager_processes, _binding)
    )
    return reader, events


def _manager_processes(binding: Systemd) -> list[int]:
    """Return the processes of the systemd instance that runs a unit, or none if they are not visible."""
    if not binding.user:
        return [1] if name_of(1) == "systemd" else []
    try:
        uid = account_of(binding.owner).pw_uid if binding.owner else identity.own_uid()
    except StateUnavailableError:
        return []
    return processes_in(f"/user.slice/user-{uid}.slice/user@{uid}.service/init.scope")


class _UnitStates(NamedTuple):
    """What systemd has reported about some units."""

    units: Sequence[str]
    properties: Sequence[Mapping[str, str]]
    triggers_down: set[str]


class UnitReader:
    """Reads the state of all monitored units of one systemd instance."""

    def __init__(self) -> None:
        self.units = set[str]()
        """The full names of the units that were read, and of those that start them."""
        self.events = UnitEvents("", tuple)
        """Shows whether the units may have changed."""
        self._states: _UnitStates | None = None
        self._is_settled = False
        """Whether the last two answers were the same. The steps of a change follow each other closely."""
        self._last_exits: dict[str, tuple[str, str]] = {}
        """For each unit, its invocation ID and how the previous invocation exited."""
        self._announced: dict[str, tuple[str, bool]] = {}
        """For each unit, its last invocation ID and whether that exited without a stop request."""
        self._planned: dict[str, tuple[tuple[str, bool], bool]] = {}
        """For each unit, its invocation ID with whether it runs, and whether the last exit was planned."""
        self._purposes: dict[str, tuple[Mapping[str, str], tuple[dict[str, str], bool]]] = {}
        """For each inactive unit, its properties and the result of ``_read_purpose``."""
        self._longest_ms: dict[str, int] = {}

    async def poll(
        self, bindings: Mapping[str, Systemd]
    ) -> dict[str, ObservedState | StateUnavailableError]:
        """Return the current state of each service in ``bindings``, which share one systemd.

        Raises:
            StateUnavailableError: systemd does not respond.
        """
        units = [binding.unit for binding in bindings.values()]
        systemctl = next(iter(bindings.values())).systemctl
        _, shown, down = await self._read(systemctl, units)
        booted_ms = (clock.time_ns() - clock.monotonic_ns()) // 1_000_000
        found: dict[str, ObservedState | StateUnavailableError] = {}
        for (service, binding), properties in zip(bindings.items(), shown, strict=True):
            try:
                seen = state_from_systemd(binding.unit, properties, booted_ms, down)
                seen = _with_processes(binding, properties, seen, booted_ms)
                seen = await self._complete(binding, seen)
                # The journal can lag, and then ends with an earlier exit.
                may_be_planned = properties.get("Result", "success") in ("success", "timeout")
                if may_be_planned and has_runtime_limit(properties):
                    seen = await self._with_planned_exit(binding, seen)
                with suppress(NotRecordedError):
                    seen = await self._with_history(binding, properties, seen)
                found[service] = seen
            except StateUnavailableError as error:
                found[service] = error
        return found

    async def _read(self, systemctl: Sequence[str], units: Sequence[str]) -> _UnitStates:
        """Ask systemd about ``units``, unless its last answer must still be true."""
        before = self._states
        if before and before.units == units and self._is_settled and self.events.is_unchanged:
            return before
        self._is_settled = False
        argv = (*systemctl, "show", f"--property={','.join(PROPERTIES)}", *units)
        by_hand = " ".join((*systemctl, "status", *units[:1]))
        async with self.events.reading():
            shown = units_in(await tools.tool_stdout(argv, fix=by_hand))
            if len(shown) != len(units):
                raise StateUnavailableError(
                    "systemctl returned different units than were requested"
                )
            self.units.update(it for one in shown for it in (one.get("Id", ""), *triggers_of(one)))
            states = _UnitStates(units, shown, await _triggers_down(systemctl, shown))
        self._states, self._is_settled = states, states == before
        return states

    async def _complete(self, binding: Systemd, seen: ObservedState) -> ObservedState:
        """Return the given unit state with the unit's release and the details of its last exit added.

        The release comes from the symlink. The exit comes from the journal, because systemd resets
        it at each start.
        """
        link = binding.release_link
        release = live_release(Path(link), seen.started_ms) if link else ""
        by_hand = seen.on_purpose and not await self._ended_by_itself(binding, seen)
        return replace(
            seen,
            release=release,
            last_exit=await self._last_exit(binding, seen),
            on_purpose=by_hand,
        )

    async def _with_history(
        self, binding: Systemd, shown: Mapping[str, str], seen: ObservedState
    ) -> ObservedState:
        """Add the crashes before the first poll, and whether an inactive unit should be running."""
        unit, is_first = binding.unit, binding.unit not in self._longest_ms
        until_ms = clock.time_ns() // 1_000_000 if seen.alive else seen.ended_ms
        ran_ms = until_ms - seen.started_ms if seen.started_ms else 0
        longest_ms = self._longest_ms[unit] = max(ran_ms, self._longest_ms.get(unit, 0))
        if is_first and seen.alive and seen.restarts > 1:
            return replace(seen, crashes_ms=await _read_crashes(binding, seen.restarts))
        is_expected = seen.on_purpose or seen.exit == ON_DEMAND or shown.get("TriggeredBy")
        if is_expected or shown.get("ActiveState") != "inactive":
            return seen
        if unit not in self._purposes or self._purposes[unit][0] != shown:
            self._purposes[unit] = (shown, await _read_purpose(binding))
        purpose, is_packaged = self._purposes[unit][1]
        return with_purpose(seen, {**shown, **purpose}, longest_ms, is_packaged=is_packaged)

    async def _with_planned_exit(self, binding: Systemd, seen: ObservedState) -> ObservedState:
        """Count an exit at ``RuntimeMaxSec`` as clean if systemd starts the unit again."""
        is_waiting = not seen.alive and seen.phase is OrchestratorPhase.RETRYING
        if not (is_waiting or (seen.alive and seen.restarts)):
            return seen
        state, is_planned = self._planned.get(binding.unit, (("", False), False))
        if state != (seen.run, seen.alive):
            ids = (FAILED_MESSAGE_ID, DEACTIVATED_MESSAGE_ID)
            run = timed_out_invocation(await _journal(binding, 1, *ids))
            field = "USER_INVOCATION_ID" if binding.user else "INVOCATION_ID"
            journal = await _journal(binding, 20, f"{field}={run}") if run else ""
            is_planned = reached_runtime_limit(journal)
            self._planned[binding.unit] = ((seen.run, seen.alive), is_planned)
        if not is_planned:
            return seen
        seen = replace(seen, last_exit=CLEAN_EXIT)
        return replace(seen, exit=CLEAN_EXIT, phase=OrchestratorPhase.ENDED) if is_waiting else seen

    async def _last_exit(self, binding: Systemd, seen: ObservedState) -> str:
        if not seen.restarts:
            return ""
        run, how = self._last_exits.get(binding.unit, ("", ""))
        if run != seen.run:
            how = last_exit_in(
                await _journal(binding, 1, EXITED_MESSAGE_ID, DEACTIVATED_MESSAGE_ID)
            )
            self._last_exits[binding.unit] = (seen.run, how)
        return how

    async def _ended_by_itself(self, binding: Systemd, seen: ObservedState) -> bool:
        """Check in the journal whether a unit stopped without a request. Cached per invocation."""
        if not seen.run:
            return False
        run, by_itself = self._announced.get(binding.unit, ("", False))
        if run != seen.run:
            ids = (EXITED_MESSAGE_ID, DEACTIVATED_MESSAGE_ID, STOPPING_MESSAGE_ID)
            journal = await _journal(binding, 4, *ids, f"INVOCATION_ID={seen.run}")
            by_itself = ended_by_itself(journal)
            self._announced[binding.unit] = (seen.run, by_itself)
        return by_itself


@reading("systemd.purpose", key=lambda it: [*it.systemctl, it.unit], is_optional=True)
async def _read_purpose(binding: Systemd, /) -> tuple[dict[str, str], bool]:
    """Return the properties in ``PURPOSE``, and whether a package has installed the unit."""
    argv = (*binding.systemctl, "show", f"--property={','.join(PURPOSE)}", binding.unit)
    unit = {"Id": binding.unit, **units_in(await tools.tool_stdout(argv))[0]}
    package = await asyncio.to_thread(package_of, definition_of(unit))
    return unit, came_with_package(unit, UnitFacts(package=package))


@reading("systemd.crashes", key=lambda it, _: [*it.systemctl, it.unit], is_optional=True)
async def _read_crashes(binding: Systemd, restarts: int, /) -> tuple[int, ...]:
    """Return the times of a unit's last failures. A manual start resets ``restarts``."""
    return entry_times_ms(await _journal(binding, min(restarts, MAX_CRASHES), FAILED_MESSAGE_ID))


def _with_processes(
    binding: Systemd, shown: Mapping[str, str], seen: ObservedState, booted_ms: int
) -> ObservedState:
    """Take the processes of a unit without a ``MainPID`` from its control group."""
    uid = account_of(binding.owner).pw_uid if binding.owner else 0
    if seen.pid or not seen.alive:
        return replace(seen, pid=0) if uid and not may_report(uid, seen.pid) else seen
    if shown.get("SubState") == "exited" and "/init.d/" in shown.get("SourcePath", ""):
        # systemd reports a SysV unit as active even after its daemon has crashed.
        return replace(seen, alive=False, exit="no process is left")
    members = processes_in(shown.get("ControlGroup", ""))
    mains = [it for it in main_processes(members) if may_report(uid, it.pid)]
    if not mains:
        return seen
    started_ms = seen.started_ms or booted_ms + mains[0].start_ticks * 1_000 // ticks_per_second()
    pids = tuple(it.pid for it in mains)
    return replace(seen, pid=pids[0], processes=pids, started_ms=started_ms)


async def _triggers_down(systemctl: Sequence[str], shown: Sequence[Mapping[str, str]]) -> set[str]:
    """Return the stopped or failed socket and path units that should start idle services on demand.

    Raises:
        StateUnavailableError: systemd does not respond.
    """
    triggers = [it for unit in shown if has_ended_cleanly(unit) for it in triggers_of(unit)]
    if not triggers:
        return set()
    states = units_in(
        await tools.tool_stdout((*systemctl, "show", "--property=Id,ActiveState", *triggers))
    )
    return {it.get("Id", "") for it in states if is_trigger_down(it)}


async def _journal(binding: Systemd, lines: int, *wanted: str) -> str:
    """Return a unit's newest journal entries that match the given message IDs or ``FIELD=value`` filters."""
    unit = [f"{'--user-unit' if binding.user else '--unit'}={binding.unit}"]
    if binding.owner:
        unit = [f"USER_UNIT={binding.unit}", f"_UID={account_of(binding.owner).pw_uid}"]
    fields = (it if "=" in it else f"MESSAGE_ID={it}" for it in wanted)
    options = ("--quiet", "--no-pager", "--output=json", f"--lines={lines}")
    try:
        return await tools.tool_stdout(("journalctl", *options, *unit, *fields))
    except StateUnavailableError:
        return ""  # Not every user may read the journal.
