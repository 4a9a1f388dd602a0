"""Reloads a service's configuration and runtime parameters while the service runs."""

import asyncio
from pathlib import Path

from chaos.fleet.admission import AdmissionControl
from chaos.fleet.calls import ShopServiceClient
from chaos.fleet.runtime_settings import ShopRuntimeSettings, read_runtime_settings
from chaos.fleet.service_log import ShopServiceLog
from chaos.fleet.shop.stage import ShopServiceHost


class ShopSettingsReloader:
    """Applies changed runtime settings to the service's components."""

    def __init__(self, name: str, fleet: Path, log: ShopServiceLog) -> None:
        """Read the named service's runtime settings from the demo shop's directory."""
        self._name = name
        self._fleet = fleet
        self._log = log
        self._reload_requested = asyncio.Event()
        self.tuning: ShopRuntimeSettings = read_runtime_settings(fleet, name)
        self.live = -1
        """The settings revision that all components have applied."""

    def request_reload(self) -> None:
        """Trigger a reload. Called on SIGHUP."""
        self._reload_requested.set()

    async def apply(
        self, caller: ShopServiceClient, gate: AdmissionControl, stage: ShopServiceHost
    ) -> None:
        """Apply the current settings to the service's HTTP client, admission control and business logic."""
        settings = self.tuning.of(self._name)
        caller.tune(settings.call_timeout_ms, self.tuning.retries, self.tuning.standby)
        gate.tune(self.tuning)
        await stage.use(settings.database, self.tuning.standby)
        self.live = self.tuning.revision

    async def follow(
        self, caller: ShopServiceClient, gate: AdmissionControl, stage: ShopServiceHost
    ) -> None:
        """Reload and apply the settings after each SIGHUP, until cancelled."""
        while True:
            await self._reload_requested.wait()
            self._reload_requested.clear()
            before, self.tuning = self.tuning, read_runtime_settings(self._fleet, self._name)
            await self.apply(caller, gate, stage)
            if before.settings != self.tuning.settings:
                self._log.write("info", "settings loaded", settings=self.tuning.settings)
