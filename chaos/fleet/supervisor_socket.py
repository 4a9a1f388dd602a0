"""The shop's service manager as a supervisord: the part of its XML-RPC API that reads, stops and starts.

Incident Commander discovers and restarts the shop's services through this socket, with the code that
it uses for any supervisord. The API is documented at https://supervisord.org/api.html.
"""

import asyncio
import signal
from pathlib import Path
from typing import TYPE_CHECKING, Any
from xml.parsers.expat import ExpatError
from xmlrpc.client import Fault, ResponseError, dumps, loads

from chaos.fleet.service_manager import (
    READY_TIMEOUT_S,
    STOP_GRACE_S,
    ShopServiceManager,
    ShopServiceSlot,
)
from engine.core.clock import Clock
from engine.core.io.files import PRIVATE
from engine.core.paths import socket_name

if TYPE_CHECKING:
    from aiohttp import web

MAX_REQUEST_BYTES = 4_096
"""The longest call has a program's name and a signal's name."""
UNKNOWN_METHOD, INCORRECT_PARAMETERS, BAD_NAME, BAD_SIGNAL = 1, 2, 10, 11
SPAWN_ERROR, ALREADY_STARTED, NOT_RUNNING = 50, 60, 70

ProcessInfo = dict[str, str | int]


def supervisor_socket(fleet: Path) -> Path:
    """Return the path of the socket in the shop's directory ``fleet``."""
    return fleet / "supervisor.sock"


def starts_log(fleet: Path) -> Path:
    """Return the path of the log that has one line for each start that was requested on the socket.

    A line names the service and the process that failed. A start that only replaces the healthy
    result of the previous start repeats that start's line.
    """
    return fleet / "starts.log"


class ShopSupervisor:
    """Serves supervisord's API for the shop's services, on a socket that only its owner can use."""

    def __init__(self, manager: ShopServiceManager, fleet: Path, clock: Clock) -> None:
        """Prepare to serve the socket in the shop's directory ``fleet``."""
        self._manager = manager
        self._fleet = fleet
        self._clock = clock
        self.is_starting = True
        """True until the whole shop is up. Meanwhile every program is reported as starting."""
        self._stops: dict[str, tuple[int, asyncio.Task[bool]]] = {}
        """By service, the process that was last asked to stop, and whether it was healthy."""
        self._starts: dict[str, tuple[int, str]] = {}
        """By service, the process that the last request started, and its line in the log."""
        self._runner: web.AppRunner | None = None

    async def listen(self) -> None:
        """Open the socket."""
        from aiohttp import web  # Imported late, so that it loads while the other processes start.

        async def answer(request: web.Request) -> web.Response:
            return web.Response(
                text=await self.answer(await request.read()), content_type="text/xml"
            )

        application = web.Application(client_max_size=MAX_REQUEST_BYTES)
        application.add_routes([web.post("/RPC2", answer)])
        self._runner = web.AppRunner(application, access_log=None, shutdown_timeout=0.2)
        await self._runner.setup()
        path = supervisor_socket(self._fleet)
        unready = path.with_suffix(".new")
        with socket_name(unready) as name:
            await web.UnixSite(self._runner, name).start()
        unready.chmod(PRIVATE)
        unready.replace(path)

    async def close(self) -> None:
        """Close the socket."""
        if self._runner is not None:
            await self._runner.cleanup()
        supervisor_socket(self._fleet).unlink(missing_ok=True)

    async def answer(self, request: bytes) -> str:
        """Return the XML-RPC response to ``request``."""
        try:
            arguments, method = loads(request)
        except ExpatError, ResponseError, Fault, ValueError, TypeError, IndexError:
            return dumps(Fault(INCORRECT_PARAMETERS, "INCORRECT_PARAMETERS"))
        try:
            return dumps((await self._call(method or "", arguments),), methodresponse=True)
        except Fault as fault:
            return dumps(fault)

    async def _call(self, method: str, arguments: tuple[object, ...]) -> Any:  # noqa: ANN401 -- as XML-RPC has it
        slots = self._manager.slots.values()
        match (method.removeprefix("supervisor."), *arguments):
            case ("getAllProcessInfo",):
                return [self._info(it) for it in slots]
            case ("getAllConfigInfo",):
                waits = {"startsecs": round(READY_TIMEOUT_S), "stopwaitsecs": 1 + int(STOP_GRACE_S)}
                return [{**_names(it), **waits} for it in slots]
            case ("getProcessInfo", str(name)):
                return self._info(self._slot(name))
            case ("stopProcess", str(name), *wait):
                return await self._stop(self._slot(name), wait=all(wait))
            case ("startProcess", str(name), *_):
                # The start is completed even if the client disconnects.
                return await asyncio.shield(self._start(self._slot(name)))
            case ("signalProcess", str(name), str(word)):
                return _signal(self._slot(name), word)
            case _:
                raise Fault(UNKNOWN_METHOD, "UNKNOWN_METHOD")

    def _slot(self, name: str) -> ShopServiceSlot:
        if (slot := self._manager.slot(name)) is None:
            raise Fault(BAD_NAME, f"BAD_NAME: {name}")
        return slot

    def _info(self, slot: ShopServiceSlot) -> ProcessInfo:
        info: ProcessInfo = {**_names(slot), "now": self._clock.unix_ms() // 1_000}
        info |= {"statename": "STARTING", "pid": 0, "start": 0, "stop": 0, "exitstatus": 0}
        if self.is_starting or (run := slot.run) is None:
            return info
        is_stopped = self._stops.get(slot.spec.name, (0,))[0] == run.pid
        info["start"] = run.process_instance.started_ms // 1_000
        if run.alive:
            return info | {"statename": "STOPPING" if is_stopped else "RUNNING", "pid": run.pid}
        kind, _, number = run.exit.partition(" ")
        return info | {
            "statename": "STOPPED" if is_stopped else "EXITED",
            "exitstatus": -int(number) if kind == "signal" else int(number),
            "spawnerr": "" if is_stopped else f"Bad exit: {run.exit}",
        }

    async def _stop(self, slot: ShopServiceSlot, *, wait: bool) -> bool:
        if self.is_starting or (run := slot.run) is None or not run.alive:
            raise Fault(NOT_RUNNING, f"NOT_RUNNING: {slot.spec.name}")

        async def stop() -> bool:
            async with slot.lock:
                was_healthy = await self._manager.healthy(slot)
                await self._manager.start_successor(slot)
                await run.stop(STOP_GRACE_S)
                return was_healthy

        stopping = asyncio.create_task(stop())
        self._stops[slot.spec.name] = (run.pid, stopping)
        if wait:
            await asyncio.shield(stopping)
        return True

    async def _start(self, slot: ShopServiceSlot) -> bool:
        name = slot.spec.name
        if self.is_starting or (former := slot.run) is None or former.alive:
            raise Fault(ALREADY_STARTED, f"ALREADY_STARTED: {name}")
        stopped, stopping = self._stops.get(name, (0, None))
        was_healthy = stopping is not None and stopped == former.pid and await stopping
        started, line = self._starts.get(name, (0, ""))
        if not (was_healthy and started == former.pid):
            line = f"{name} {former.pid}\n"
        with starts_log(self._fleet).open("a") as log:
            log.write(line)
        try:
            is_ready = await self._manager.restart(slot, former.process_instance)
        except OSError:
            is_ready = False
        if is_ready is None:
            raise Fault(ALREADY_STARTED, f"ALREADY_STARTED: {name}")
        self._starts[name] = ((slot.run or former).pid, line)
        if not is_ready:
            raise Fault(SPAWN_ERROR, f"SPAWN_ERROR: {name}")
        return True


def _names(slot: ShopServiceSlot) -> ProcessInfo:
    return {"name": slot.spec.name, "group": slot.spec.name}


def _signal(slot: ShopServiceSlot, word: str) -> bool:
    if (number := signal.Signals.__members__.get(f"SIG{word.removeprefix('SIG')}")) is None:
        raise Fault(BAD_SIGNAL, f"BAD_SIGNAL: {word}")
    if slot.run is None or not slot.run.alive:
        raise Fault(NOT_RUNNING, f"NOT_RUNNING: {slot.spec.name}")
    slot.run.signal(number)
    return True
