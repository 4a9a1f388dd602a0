"""A client of the demo shop's repair socket, with which tests execute repairs without an actuator."""

import asyncio
from pathlib import Path

import msgspec

from chaos.fleet.repair_client import RepairAnswer, RepairRequest, RepairVerb, exchange_line
from engine.core.interfaces import ActionKey, ExecutorReport
from engine.core.types import Repair

PERFORM_TIMEOUT_S = 30.0
"""A restart may take 10 s to stop the old process and 10 s for the new one to respond."""
OBSERVE_TIMEOUT_S = 5.0


class FleetExecutor:
    """Executes repair actions on the demo shop by sending them to its supervisor process."""

    def __init__(self, socket: Path, token_file: Path) -> None:
        """Send requests to ``socket``, authenticated with the token in ``token_file``."""
        self._socket = socket
        self._token_file = token_file

    async def perform(self, key: ActionKey, action: Repair) -> ExecutorReport:
        """Execute ``action`` if its precondition still holds. Idempotent for each ``key``.

        Raises:
            OSError: The demo shop's supervisor is unreachable or refuses. The outcome is unknown.
        """
        return await self._ask(RepairVerb.PERFORM, key, action, PERFORM_TIMEOUT_S)

    async def observe(self, key: ActionKey, action: Repair) -> ExecutorReport:
        """Look up an action's outcome by its idempotency key: done, not done (safe to execute) or unknown.

        Raises:
            OSError: The demo shop's supervisor is unreachable or refuses. The outcome is unknown.
        """
        return await self._ask(RepairVerb.OBSERVE, key, action, OBSERVE_TIMEOUT_S)

    async def _ask(
        self, verb: RepairVerb, key: ActionKey, action: Repair, timeout_s: float
    ) -> ExecutorReport:
        token = self._token_file.read_text().strip()
        request = RepairRequest(token, verb, key, action)
        async with asyncio.timeout(timeout_s):
            line = await exchange_line(self._socket, msgspec.json.encode(request))
        try:
            answer = msgspec.json.decode(line, type=RepairAnswer)
        except msgspec.DecodeError as error:
            raise ConnectionError(f"{self._socket}: invalid response: {error}") from None
        if answer.report is None:
            raise PermissionError(f"{self._socket}: refused: {answer.refused}")
        return answer.report
