"""The ``freeze`` command when run on a node. It stops automation even if the engine's host is down."""

import asyncio
import logging
import sqlite3
import sys
from collections.abc import Collection
from contextlib import closing

import structlog

from engine.cli import CommandError
from engine.cli.freeze.confirmations import (
    CONFIRM_TIMEOUT_S,
    REPEAT_EVERY_S,
    Confirmations,
    newest_epoch_config,
    print_confirmations,
)
from engine.consensus.clients import submission_in
from engine.consensus.cluster.node_status import (
    FREEZE_SUBJECT,
    FreezeStatus,
    actuator_keys,
    sign_status,
)
from engine.core.clock import SystemClock
from engine.core.codec import Malformed, decode, digest_of
from engine.core.installation import COMMAND
from engine.core.interfaces import Bus
from engine.core.types import Signed
from engine.remediation.actuator.actuator import MAX_AHEAD_MS
from engine.remediation.actuator.journal import ActionJournal
from engine.server.nodes.membership import NodeCredentials
from engine.stream.commands import Operator

CONNECT_TIMEOUT_S = 15.0
"""Time limit for connecting to the bus. Each unreachable server uses up to five seconds of it."""


class NodeFreeze:
    """A command to stop all automation, signed with a node's key. A node's key can never unfreeze."""

    def __init__(self, credentials: NodeCredentials) -> None:
        """Load the node's key and the list of its peers.

        Raises:
            CommandError: this host is an external monitor, or is not enrolled.
        """
        self._paths, self._signer = credentials.paths, credentials.signer
        self.name = credentials.known.person
        self._epoch_config = newest_epoch_config(credentials.paths)
        if actuator_keys(self._epoch_config).get(self.name) != self._signer.public_key:
            raise CommandError(
                f"{self.name} runs no services of the fleet, so its key cannot freeze. "
                "Run freeze on the engine's host or on a node that is listed with services."
            )
        self._author = Operator(
            self.name, self._signer, self._epoch_config.cluster, self._epoch_config.epoch
        )
        self._signed, self._counter = b"", 0
        self.is_stored = False
        """Whether this node's own actuator is frozen."""

    def freeze_here(self, after: int = 0) -> None:
        """Stop automation on this node: sign a freeze command and write it to the local actuator's journal.

        The command's counter is greater than the given one. The journal is the actuator's only
        record of a freeze, so this works whether or not the actuator is running.
        """
        self._sign(after)
        try:
            with closing(ActionJournal(self._paths.actuator / "journal.sqlite")) as journal:
                self._sign(journal.freeze_state.counter)
                word = digest_of("freeze", decode(self._signed, Signed).payload)
                journal.freeze(self._counter, word, self._signed)
        except (Malformed, OSError, sqlite3.Error) as error:
            # The other nodes can still be stopped.
            print(f"{self.name} could not store the freeze: {error}", file=sys.stderr)
        else:
            self.is_stored = True

    def _sign(self, after: int) -> None:
        self._signed = self._author.freeze(max(SystemClock().unix_ms(), after + 1)).payload
        self._counter = submission_in(self._signed).counter

    async def spread(self, bus: Bus | None) -> dict[str, bool]:
        """Send the freeze to all actuators, and return for each whether it confirmed."""
        confirmations, loop = Confirmations(self._epoch_config), asyncio.get_running_loop()
        deadline_s = loop.time() + CONFIRM_TIMEOUT_S
        if bus is not None:
            await confirmations.listen(bus)
        while True:
            result = confirmations.result(frozen=True, counter=self._counter)
            result[self.name] = self.is_stored
            if bus is None or all(result.values()) or loop.time() >= deadline_s:
                return result
            self._overtake(confirmations.statuses.values())
            status = FreezeStatus(
                self._epoch_config.cluster, self.name, True, self._counter, self._signed
            )
            await bus.publish(f"{FREEZE_SUBJECT}.{self.name}", sign_status(status, self._signer))
            await asyncio.sleep(REPEAT_EVERY_S)

    def _overtake(self, statuses: Collection[FreezeStatus]) -> None:
        """Sign the freeze again if another node has an unfreeze with a later timestamp that would override it.

        This happens when this node's clock is behind.
        """
        limit = SystemClock().unix_ms() + MAX_AHEAD_MS
        unfrozen = (it.counter for it in statuses if not it.frozen and it.counter < limit)
        if (newest := max(unfrozen, default=0)) >= self._counter:
            self.freeze_here(newest)


async def freeze_from_node(credentials: NodeCredentials) -> int:
    """Freeze this node and every node that it can reach; return the exit code."""
    freeze = NodeFreeze(credentials)
    freeze.freeze_here()
    if freeze.is_stored:
        print(f"frozen (node {freeze.name})", flush=True)
    # Imported after the freeze is stored: on a busy host the import takes seconds.
    from engine.consensus.bus.nats import connect_to_bus

    # The connection logs each server that it tries; the result below says what matters.
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.ERROR))
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            bus = await connect_to_bus(credentials.paths, freeze.name)
    except TimeoutError, OSError, Malformed:
        print("No bus server responds, so no other node can be reached now.", file=sys.stderr)
        result = await freeze.spread(None)
    else:
        try:
            result = await freeze.spread(bus)
        finally:
            await bus.close()
    print_confirmations(result, frozen=True)
    print(f"To unfreeze, an operator runs `{COMMAND} unfreeze` while the engine is up.", flush=True)
    return 0 if freeze.is_stored else 1
