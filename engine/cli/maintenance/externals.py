"""The maintenance windows of external dependencies.

The ledger has windows only for monitored services, so one of these is a mute with an end.
"""

from collections.abc import Callable, Sequence
from functools import partial

from engine.cli.common.engine_state import read_state
from engine.cli.common.external_names import externals_named
from engine.cli.common.operator_client import OperatorClient
from engine.cli.common.submit import submit_and_wait
from engine.core.paths import DataPaths
from engine.core.types import MAX_TEXT, MuteEnded, MuteKind, MuteStarted
from engine.stream.local_instances import EngineLocator
from engine.stream.mutes import MAINTENANCE_REASON, is_maintenance
from engine.stream.remote import RemoteEngine
from engine.stream.state import MuteRow, ScreenState

TIMEOUT_S = 20.0


class ExternalWindows:
    """Starts, lists and ends these windows. A node's key has none."""

    def __init__(self, where: DataPaths | RemoteEngine, client: OperatorClient) -> None:
        self._engine = where if isinstance(where, RemoteEngine) else EngineLocator(where.root)
        self._client = client

    async def start(self, typed: Sequence[str], until_ms: int, why: str) -> list[str]:
        """Start a window for each external dependency in ``typed``, and return the possible services."""
        targets = (await self._state()).mute_targets if typed else {}
        chosen = {row.target for it in typed for row in externals_named(it, targets)}
        reason = ": ".join(filter(None, (MAINTENANCE_REASON, " ".join(why.split()))))[:MAX_TEXT]
        for target in sorted(chosen):
            start = partial(MuteStarted, target=target, until_ms=until_ms, reason=reason)
            await submit_and_wait(self._client, start, TIMEOUT_S)
        if chosen:
            await self._state(lambda it: chosen <= it.mutes.keys())
        return [
            it
            for it in typed
            if MuteKind.SERVICE.target(it) in targets or not externals_named(it, targets)
        ]

    async def active(self) -> dict[str, MuteRow]:
        """Return the active windows, by target."""
        return {
            target: it for target, it in (await self._state()).mutes.items() if is_maintenance(it)
        }

    async def end(self, rows: Sequence[MuteRow]) -> None:
        """End some of the active windows."""
        for row in rows:
            await submit_and_wait(self._client, partial(MuteEnded, target=row.target), TIMEOUT_S)

    async def _state(
        self, until: Callable[[ScreenState], bool] = lambda it: bool(it.mute_targets)
    ) -> ScreenState:
        state = None if self._client.is_node else (await read_state(self._engine, until))[0]
        return state or ScreenState()
