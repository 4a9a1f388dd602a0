"""Collects and prints the nodes' confirmations of a freeze or an unfreeze."""

import asyncio
import sys
from collections.abc import Mapping
from contextlib import suppress

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.genesis import read as read_genesis
from engine.consensus.cluster.node_status import (
    FREEZE_SUBJECT,
    FreezeStatus,
    actuator_keys,
    node_name,
    read_status,
)
from engine.consensus.ledger.epoch_file import read_epoch_configs
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.interfaces import Bus
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Verifier
from engine.core.types import AuthorId

CONFIRM_TIMEOUT_S = 5.0
REPEAT_EVERY_S = 0.25


def newest_epoch_config(paths: DataPaths) -> Genesis:
    """Return the newest cluster configuration (members and keys) that the data directory can verify."""
    return read_epoch_configs(paths.epoch_configs, read_genesis(paths.genesis), Ed25519Verifier())[
        -1
    ]


def print_confirmations(result: Mapping[str, bool], *, frozen: bool) -> None:
    """Print which nodes confirmed the freeze or unfreeze, and what to do about those that did not."""
    confirmed = [name for name, has_confirmed in result.items() if has_confirmed]
    unconfirmed = result.keys() - confirmed
    print(f"confirmed by: {', '.join(sorted(confirmed)) or 'no node'}", flush=True)
    if not unconfirmed:
        return
    print(f"NOT confirmed by: {', '.join(sorted(unconfirmed))}", flush=True)
    advice = (
        (
            f"A host that did not confirm may still run fixes. If it is up, run `{COMMAND} "
            "freeze` on it. A node with an older release never confirms; to be sure, stop "
            "its `node join` process."
        )
        if frozen
        else (
            "A node that did not confirm may still be frozen. It unfreezes when it reaches "
            f"the engine; check with `{COMMAND} node list`."
        )
    )
    print(advice, file=sys.stderr)


class Confirmations:
    """A collector of the signed messages in which each node's actuator reports whether it is frozen."""

    def __init__(self, epoch_config: Genesis) -> None:
        """Expect a freeze status from each actuator listed in the given cluster configuration."""
        self._epoch_config = epoch_config
        self.statuses: dict[AuthorId, FreezeStatus] = {}

    async def listen(self, bus: Bus) -> None:
        """Subscribe to the bus messages in which actuators report whether they are frozen."""
        await bus.subscribe(f"{FREEZE_SUBJECT}.*", self._receive)

    def _receive(self, _subject: str, payload: bytes) -> None:
        with suppress(Malformed):  # An invalid status confirms nothing.
            status = read_status(payload, FreezeStatus, self._epoch_config, Ed25519Verifier())
            self.statuses[status.author] = status

    def result(self, *, frozen: bool, counter: int) -> dict[str, bool]:
        """Return, by node name, whether the node has confirmed the given freeze or unfreeze command.

        The command is identified by its counter value.
        """
        return {
            node_name(author): author in self.statuses
            and self.statuses[author].confirms(frozen=frozen, counter=counter)
            for author in actuator_keys(self._epoch_config)
        }

    async def wait(self, *, frozen: bool, counter: int, known: AuthorId) -> dict[str, bool]:
        """Wait until all nodes confirm the freeze or unfreeze, or time out. Return which nodes confirmed.

        The actuator that has already replied directly (``known``) counts as confirmed.
        """
        deadline_s = asyncio.get_running_loop().time() + CONFIRM_TIMEOUT_S
        while True:
            result = self.result(frozen=frozen, counter=counter) | {node_name(known): True}
            if all(result.values()) or asyncio.get_running_loop().time() >= deadline_s:
                return result
            await asyncio.sleep(REPEAT_EVERY_S)
