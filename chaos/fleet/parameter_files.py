"""The shop's runtime parameters as files, which ordinary shell commands read and set.

``parameters/NAME`` holds a parameter's current value. A line written to ``parameters/requests/NAME``
sets it. The shop's settings declare these commands as any user would (``[[service.parameter]]``).
"""

import asyncio
import shutil
from collections.abc import Iterator
from pathlib import Path

from chaos.faults.storm import RETRIES
from chaos.fleet.executor import ShopActionExecutor
from chaos.fleet.instances import IN, OUT
from chaos.fleet.routes import PRIMARY_ROUTE, STANDBY_ROUTE
from chaos.fleet.runtime_settings import ADMIT_ALL
from chaos.fleet.service_manager import ShopServiceManager, ShopServiceSlot
from chaos.fleet.settings_manager import SHED_TO
from chaos.fleet.store_admin import MAX_CACHE_MB
from chaos.fleet.stores import CACHE_MB
from chaos.fleet.wiring import MAX_INSTANCES
from engine.core.types import RuntimeParameterKind, SetParameter
from engine.observe.fleet.runtime_parameters import RuntimeParameter
from engine.observe.platforms.custom_parameters import MAX_CUSTOM_PARAMETERS

POLL_S = 0.2
MAX_REQUEST_BYTES = 64
APPLY_TIMEOUT_S = 25
"""Two more replicas may take ten seconds each to start."""
VALUES: dict[RuntimeParameterKind, tuple[str | int, ...]] = {
    RuntimeParameterKind.SETTINGS: (),
    RuntimeParameterKind.ADMITTED: (ADMIT_ALL, SHED_TO),
    RuntimeParameterKind.RETRIES: (RETRIES, 0),
    RuntimeParameterKind.REPLICAS: (1, MAX_INSTANCES),
    RuntimeParameterKind.ROUTE: (PRIMARY_ROUTE, STANDBY_ROUTE),
    RuntimeParameterKind.INSTANCE: (),
    RuntimeParameterKind.CACHE_MB: (CACHE_MB, 2 * CACHE_MB, MAX_CACHE_MB),
}
"""The values that a fix steps through, for each kind of parameter."""


class ShopParameterFiles:
    """Keeps the files of all runtime parameters current, and applies the requested values."""

    def __init__(self, manager: ShopServiceManager, fleet: Path) -> None:
        """Write the files below the shop's directory ``fleet``, replacing those of an earlier shop."""
        self._manager = manager
        self._executor = ShopActionExecutor(manager)
        self._values = fleet / "parameters"
        self._requests = self._values / "requests"
        self._written: dict[str, str] = {}
        shutil.rmtree(self._values, ignore_errors=True)
        self._requests.mkdir(mode=0o700, parents=True)
        self._publish()

    def definitions(self, service: str) -> list[dict[str, object]]:
        """Return the settings tables that declare the runtime parameters of ``service``."""
        slot = self._manager.slot(service)
        return [
            {
                "knob": str(it.parameter),
                "replica" if it.parameter is RuntimeParameterKind.INSTANCE else "caller": it.about,
                "read": ["/bin/cat", str(self._values / name)],
                "turn": [
                    "/bin/sh",
                    "-c",
                    'echo "$1" > "$0"',
                    str(self._requests / name),
                    "{value}",
                ],
                "values": VALUES[it.parameter],
                "within_s": APPLY_TIMEOUT_S,
            }
            for name, it in (self._parameters(slot) if slot is not None else ())
        ][:MAX_CUSTOM_PARAMETERS]

    async def watch(self) -> None:
        """Apply requests and update the files, until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            while True:
                await asyncio.sleep(POLL_S)
                for action in self._take_requests():
                    tasks.create_task(self._apply(action))
                self._publish()

    async def _apply(self, action: SetParameter) -> None:
        try:
            await self._executor.act(action)
        except OSError:
            return  # The shop is stopping, or a replica did not start. The file keeps the old value.

    def _parameters(self, slot: ShopServiceSlot) -> Iterator[tuple[str, RuntimeParameter]]:
        """Yield the file name and the state of each runtime parameter of a service."""
        found = {(it.parameter, it.about): it for it in self._manager.parameters(slot)}
        if (RuntimeParameterKind.ADMITTED, "") in found:
            none = RuntimeParameter(RuntimeParameterKind.RETRIES, "0")
            found.setdefault((none.parameter, ""), none)
            # The service's health check covers the first replica.
            found.pop((RuntimeParameterKind.INSTANCE, "1"), None)
            for number in range(2, MAX_INSTANCES + 1):
                in_rotation = RuntimeParameter(RuntimeParameterKind.INSTANCE, IN, about=str(number))
                found.setdefault((in_rotation.parameter, in_rotation.about), in_rotation)
        for (kind, caller), it in found.items():
            yield ".".join(filter(None, (slot.spec.name, kind, caller))), it

    def _publish(self) -> None:
        for slot in self._manager.slots.values():
            for name, it in self._parameters(slot):
                remark = " full" if it.is_full else " failing" if OUT in it.may_be else ""
                text = f"{it.now}{remark}\n"
                if self._written.get(name) != text:
                    unready = self._values / f"{name}.new"
                    unready.write_text(text)
                    unready.replace(self._values / name)
                    self._written[name] = text

    def _take_requests(self) -> Iterator[SetParameter]:
        """Remove the complete requests for known parameters, and yield them."""
        if not (waiting := {it.name: it for it in self._requests.iterdir()}):
            return
        for slot in self._manager.slots.values():
            for name, it in self._parameters(slot):
                if name not in waiting:
                    continue
                with waiting[name].open(errors="replace") as file:
                    line = file.readline(MAX_REQUEST_BYTES)
                if line:  # The shell creates the file before it writes the line.
                    waiting[name].unlink()
                    yield SetParameter(slot.spec.name, it.parameter, it.now, line.strip(), it.about)
