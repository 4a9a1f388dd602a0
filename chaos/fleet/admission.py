"""Admission control for a shop service: load shedding, and queueing for a simulated third-party API."""

import random
from pathlib import Path

from chaos.fleet.provider import ask_provider, provider_socket
from chaos.fleet.runtime_settings import ADMIT_ALL, ShopRuntimeSettings


class RequestShed(Exception):
    """The service rejected a request before processing it."""


class AdmissionControl:
    """Decides which requests one service instance accepts."""

    def __init__(self, service: str, fleet: Path, chance: random.Random, number: int = 1) -> None:
        """Start by admitting all requests.

        The given random generator later selects the requests to shed. The replica's number is
        needed because each replica has its own queue at the simulated third-party API.
        """
        self._service = service if number == 1 else f"{service} {number}"
        self._provider = provider_socket(fleet)
        self._chance = chance
        self._tuning = ShopRuntimeSettings()

    def tune(self, tuning: ShopRuntimeSettings) -> None:
        """Apply the given load shedding and queueing settings to later requests."""
        self._tuning = tuning

    async def enter(self) -> None:
        """Admit a request, after waiting for the simulated third-party API if the service uses one.

        Raises:
            RequestShed: The request was shed, or the API's queue is full.
        """
        admitted = self._tuning.admitted
        if admitted < ADMIT_ALL and self._chance.randrange(ADMIT_ALL) >= admitted:
            raise RequestShed("shedding load")
        if self._tuning.has_provider and not await ask_provider(self._provider, self._service):
            raise RequestShed("the provider takes no more")
