"""Server for the Unix socket through which scripts and tests, but not the agents, act on the demo shop.

An action runs only if its precondition holds, and at most once per idempotency key. The intent is
written to disk before an action and the outcome after it. After a crash, an action with an intent
but no outcome counts as unknown and is not retried.
"""

import asyncio
import os
from pathlib import Path

import msgspec

from chaos.fleet.executor import ShopActionExecutor
from chaos.fleet.line_socket import LineServer
from chaos.fleet.repair_client import RepairAnswer, RepairRequest, RepairVerb
from chaos.fleet.service_manager import ShopServiceManager
from engine.core.interfaces import ActionKey, ExecutorReport
from engine.core.types import OutcomeKind, Repair


class RepairJournalEntry(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A journal entry: the intent to run an action (no ``report``), or the action's outcome."""

    key: ActionKey
    action: Repair
    report: ExecutorReport | None = None


_decoder = msgspec.json.Decoder(RepairJournalEntry)


class RepairJournal:
    """A JSON Lines journal of remediation actions and their outcomes, by idempotency key."""

    def __init__(self, path: Path) -> None:
        """Open or create the journal at ``path``. An incomplete last line is ignored."""
        self._lines: dict[ActionKey, RepairJournalEntry] = {}
        try:
            data = path.read_bytes()
        except FileNotFoundError:
            data = b""
        for text in data.split(b"\n"):
            try:
                line = _decoder.decode(text)
            except msgspec.DecodeError, UnicodeDecodeError:
                continue
            self._lines[line.key] = line
        self._descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        if data and not data.endswith(b"\n"):
            self._append(b"\n")

    def find(self, key: ActionKey) -> RepairJournalEntry | None:
        """Return the latest journal entry for the action with the idempotency key ``key``, if any."""
        return self._lines.get(key)

    def write(self, line: RepairJournalEntry) -> None:
        """Append ``line`` and sync it to disk before returning."""
        self._append(msgspec.json.encode(line) + b"\n")
        self._lines[line.key] = line

    def _append(self, data: bytes) -> None:
        while data:
            data = data[os.write(self._descriptor, data) :]
        os.fsync(self._descriptor)

    def close(self) -> None:
        """Close the file."""
        os.close(self._descriptor)


class ShopRepairService:
    """Executes actions on the shop's services and reports their outcomes."""

    def __init__(self, floor: ShopServiceManager, journal: RepairJournal) -> None:
        """Store the manager of the services that actions run on, and the journal that records the actions."""
        self._executor = ShopActionExecutor(floor)
        self._journal = journal
        self._in_flight: dict[ActionKey, asyncio.Task[ExecutorReport]] = {}

    async def perform(self, key: ActionKey, action: Repair) -> ExecutorReport:
        """Execute ``action`` at most once per idempotency key. See ``engine.core.interfaces.Executor``."""
        former = self._journal.find(key)
        if former is not None and former.action != action:
            return self._executor.report(
                action, OutcomeKind.NOT_DONE, "key belongs to another action"
            )
        task = self._in_flight.get(key)
        if task is None:
            if former is not None:
                return await self._known(former)
            self._journal.write(RepairJournalEntry(key, action))
            task = asyncio.ensure_future(self._carry_out(key, action))
            self._in_flight[key] = task
        # Finish and record the action even if the client disconnects.
        return await asyncio.shield(task)

    async def observe(self, key: ActionKey, action: Repair) -> ExecutorReport:
        """Return the outcome of the action with the idempotency key ``key``, without starting it.

        Wait if the action is in progress. See ``engine.core.interfaces.Executor``.
        """
        former = self._journal.find(key)
        if former is None:
            return self._executor.report(action, OutcomeKind.NOT_DONE, "never asked for")
        if former.action != action:
            return self._executor.report(
                action, OutcomeKind.NOT_DONE, "key belongs to another action"
            )
        task = self._in_flight.get(key)
        if task is not None:
            # The original client may have been killed. The action has a time limit, so wait for its
            # outcome.
            return await asyncio.shield(task)
        return await self._known(former)

    async def _known(self, former: RepairJournalEntry) -> ExecutorReport:
        if former.report is None:
            return await self._executor.came_of(former.action)
        return self._executor.report(former.action, former.report.outcome, former.report.reason)

    async def _carry_out(self, key: ActionKey, action: Repair) -> ExecutorReport:
        try:
            try:
                report = await self._executor.act(action)
            except OSError:
                report = self._executor.report(action, OutcomeKind.UNKNOWN, "the fleet is stopping")
            self._journal.write(RepairJournalEntry(key, action, report))
            return report
        finally:
            del self._in_flight[key]

    async def finish(self) -> None:
        """Wait for the actions in progress, then close the executor."""
        if self._in_flight:
            await asyncio.wait(tuple(self._in_flight.values()))
        self._executor.close()


async def handle_repair_request(
    server: LineServer, repairs: ShopRepairService, line: bytes
) -> bytes:
    """Authenticate and handle one request line on the repair socket, and return the reply line."""
    try:
        request = msgspec.json.decode(line, type=RepairRequest)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        return msgspec.json.encode(RepairAnswer(refused=f"not a request: {error}"))
    if not server.admits(request.token):
        return msgspec.json.encode(RepairAnswer(refused="wrong token for this socket"))
    if request.verb is RepairVerb.PERFORM:
        report = await repairs.perform(request.key, request.action)
    else:
        report = await repairs.observe(request.key, request.action)
    return msgspec.json.encode(RepairAnswer(report))
