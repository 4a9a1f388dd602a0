"""Tracks and changes the runtime settings of the running shop's services."""

import asyncio
import signal
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Protocol

import msgspec

from chaos.fleet.direct_http import get_status
from chaos.fleet.process import ShopProcess
from chaos.fleet.runtime_settings import (
    ADMIT_ALL,
    CONFIGURATIONS,
    INITIAL_CONFIGURATION,
    ShopRuntimeSettings,
    configuration_exists,
    runtime_settings_path,
    write_runtime_settings,
)
from engine.core.clock import Clock
from engine.core.types import RuntimeParameterKind
from engine.observe.fleet.runtime_parameters import RuntimeParameter

MAX_CONFIGURATION_HISTORY = 8
SHED_TO = "150"
"""Requests admitted per thousand when shedding load.

At four times the normal load, this lets a service catch up within seconds.
"""
APPLY_TIMEOUT_S = 4.0
POLL_S = 0.05


class ConfigurableShopService(Protocol):
    """The attributes of a service that are needed to change its runtime settings."""

    port: int

    @property
    def run(self) -> ShopProcess | None:
        """The current process instance, or the last one if the service is down."""
        ...


class ShopSettingsManager:
    """Manages the runtime settings of all HTTP services."""

    def __init__(
        self, fleet: Path, clock: Clock, services: Mapping[str, ConfigurableShopService]
    ) -> None:
        """Reset all services to the defaults, deleting any settings left by an earlier fleet."""
        self._fleet = fleet
        self._clock = clock
        self._services = services
        self.others: Callable[[str], Iterable[ShopProcess]] = lambda _: ()
        """Function that returns a service's instances other than the first."""
        self._tunings: dict[str, ShopRuntimeSettings] = {}
        self._since_ms: dict[str, int] = {}
        self._ran: dict[str, deque[str]] = defaultdict(
            lambda: deque([INITIAL_CONFIGURATION], maxlen=MAX_CONFIGURATION_HISTORY)
        )
        for service in services:
            runtime_settings_path(fleet, service).unlink(missing_ok=True)

    @property
    def services(self) -> frozenset[str]:
        """The names of the services whose settings can be changed."""
        return frozenset(self._services)

    def of(self, service: str) -> ShopRuntimeSettings:
        """Return a service's current runtime settings."""
        return self._tunings.get(service, ShopRuntimeSettings())

    def parameters(self, service: str) -> tuple[RuntimeParameter, ...]:
        """Return a service's adjustable runtime parameters and their allowed values."""
        if service not in CONFIGURATIONS:
            return ()
        tuning = self.of(service)
        found = [
            RuntimeParameter(
                RuntimeParameterKind.SETTINGS,
                tuning.settings,
                self._earlier(service),
                since_ms=self._since_ms.get(service, 0),
            ),
            RuntimeParameter(
                RuntimeParameterKind.ADMITTED,
                str(tuning.admitted),
                (SHED_TO if tuning.admitted == ADMIT_ALL else str(ADMIT_ALL),),
            ),
        ]
        if tuning.retries:
            found.append(
                RuntimeParameter(RuntimeParameterKind.RETRIES, str(tuning.retries), ("0",))
            )
        return tuple(found)

    def _earlier(self, service: str) -> tuple[str, ...]:
        """Return the names of the configurations that the service can be rolled back to, newest first.

        These are the ones that it used before its current configuration was first loaded.
        """
        ran = list(self._ran[service])
        return tuple(dict.fromkeys(reversed(ran[: ran.index(ran[-1])])))

    async def set_parameter(
        self, service: str, parameter_kind: RuntimeParameterKind, value: str
    ) -> bool | None:
        """Set one of a service's runtime parameters.

        Return whether the service applied the value, or None if the parameter or the value is invalid.
        """
        tuning = self.of(service)
        match parameter_kind:
            case RuntimeParameterKind.SETTINGS:
                return await self.configure(service, value)
            case RuntimeParameterKind.ADMITTED if value.isdecimal() and int(value) <= ADMIT_ALL:
                return await self.change(service, lambda it: _with(it, admitted=int(value)))
            case RuntimeParameterKind.RETRIES if value.isdecimal() and int(value) <= max(
                3, tuning.retries
            ):
                return await self.change(service, lambda it: _with(it, retries=int(value)))
            case _:
                return None

    async def configure(self, service: str, name: str) -> bool | None:
        """Switch a service to the configuration with the given name.

        Return whether the service applied the change, or None if there is no such configuration.
        """
        if not configuration_exists(service, name):
            return None
        self._ran[service].append(name)
        self._since_ms[service] = self._clock.unix_ms()
        return await self.change(service, lambda it: _with(it, settings=name))

    async def change(
        self, service: str, how: Callable[[ShopRuntimeSettings], ShopRuntimeSettings]
    ) -> bool:
        """Update a service's runtime settings with the given function, and make the service reload them.

        The function maps the old settings to the new ones. Return whether the service applied them.
        """
        before = self.of(service)
        tuning = _with(how(before), revision=before.revision + 1)
        self._tunings[service] = tuning
        write_runtime_settings(self._fleet, service, tuning)
        slot = self._services[service]
        if slot.run is None or not slot.run.alive:
            return True  # The next process instance reads the settings at startup.
        for run in (slot.run, *self.others(service)):
            run.signal(signal.SIGHUP)
        return await self._taken(slot, tuning.revision)

    async def _taken(self, slot: ConfigurableShopService, revision: int) -> bool:
        try:
            async with asyncio.timeout(APPLY_TIMEOUT_S):
                while True:
                    try:
                        if await get_status(slot.port, f"/tuned/{revision}") == 200:
                            return True
                    except OSError:
                        pass  # The service is hung or has just exited. Retry until the timeout.
                    await asyncio.sleep(POLL_S)
        except TimeoutError:
            return False


def _with(tuning: ShopRuntimeSettings, **changes: str | int) -> ShopRuntimeSettings:
    return msgspec.structs.replace(tuning, **changes)
