"""Requests about changes that the ``change`` commands send to a running engine."""

import asyncio
import sys
import time

import msgspec

from engine.cli import CommandError
from engine.cli.common.operator_client import OperatorClient
from engine.cli.common.submit import submit_and_wait
from engine.consensus.cluster.operator_requests import ChangeStatusRequest
from engine.core.types import Digest, RevertRequested
from engine.outputs.summary.change_text import undo_advice
from engine.outputs.summary.formatting import capitalize_first
from engine.remediation.actuator.socket_reply import refusal_reason
from engine.reports.incidents.change_status import ChangeStatus
from engine.reports.incidents.postmortem.escaping import plain
from engine.reports.incidents.views.undo_progress import UndoProgress, UndoStage
from engine.stream.changes import ShownChange
from engine.stream.link import EngineUnavailable

POLL_INTERVAL_S = 1.0
SUBMIT_TIMEOUT_S = 20.0
RECONNECT_S = 30.0
"""How long an engine that has answered before may be unreachable, for example while it restarts."""
RETRY_GRACE_S = 15.0
"""Time for the agents to act on a request, during which an earlier failure of the undo is ignored."""
REPEAT_S = 30.0
"""Interval at which an unchanged progress line is repeated, so that a pipeline's log shows life."""


class Progress:
    """Prints progress lines with the elapsed time to standard error."""

    def __init__(self) -> None:
        self._started_s = self._printed_s = time.monotonic()
        self._last = ""

    def show(self, text: str) -> None:
        """Print ``text``, unless it has just been printed."""
        now_s = time.monotonic()
        if text != self._last or now_s - self._printed_s >= REPEAT_S:
            self._last, self._printed_s = text, now_s
            print(f"[{now_s - self._started_s:3.0f} s] {plain(text)}", file=sys.stderr, flush=True)


class ChangeClient:
    """Reads the status of changes from an engine, and requests their undo."""

    def __init__(self, client: OperatorClient, progress: Progress) -> None:
        self._client = client
        self._progress = progress
        self._has_answered = False

    async def status(self, service: str = "", change: str = "") -> ChangeStatus:
        """Return the change whose id starts with ``change``, or else the newest changes of ``service``.

        Raises:
            CommandError: The engine does not respond, or knows no such service or change.
        """
        deadline_s = time.monotonic() + RECONNECT_S
        while True:
            try:
                request = ChangeStatusRequest(*self._client.request_header(), service, change)
                found = msgspec.json.decode(await self._client.ask(request), type=ChangeStatus)
            except (CommandError, EngineUnavailable, msgspec.DecodeError) as error:
                if not self._has_answered or time.monotonic() >= deadline_s:
                    raise CommandError(refusal_reason(str(error))) from None
                self._progress.show(f"Retrying: {error}")
                await asyncio.sleep(POLL_INTERVAL_S)
            else:
                self._has_answered = True
                return found

    async def undo(self, change: ShownChange, timeout_s: float) -> UndoProgress:
        """Request the undo of ``change``, and wait up to ``timeout_s`` for the result.

        Raises:
            CommandError: The engine does not respond, or the agents reject the request.
        """
        if not change.reverted_ms:
            if not change.can_undo:
                advice = capitalize_first(undo_advice(change))
                message = f"Change {change.short_id} was not undone. {advice}"
                return UndoProgress(UndoStage.NOT_DONE, message)
            if obstacle := (await self.status(change=change.id)).undo_obstacle:
                message = f"Change {change.short_id} was not undone. {obstacle}"
                return UndoProgress(UndoStage.NOT_DONE, message)
            await self._request(change)
        started_s = time.monotonic()
        while True:
            found = (await self.status(change=change.id)).undo
            assert found is not None, "the status of one change has the progress of its undo"
            waited_s = time.monotonic() - started_s
            is_refused = found.stage is UndoStage.NOT_DONE and waited_s >= RETRY_GRACE_S
            if found.stage is UndoStage.DONE or is_refused or waited_s >= timeout_s:
                return found
            if found.stage is not UndoStage.NOT_DONE:
                self._progress.show(found.message)
            await asyncio.sleep(POLL_INTERVAL_S)

    async def _request(self, change: ShownChange) -> None:
        digest = Digest(bytes.fromhex(change.id))
        try:
            await submit_and_wait(
                self._client, lambda command: RevertRequested(command, digest), SUBMIT_TIMEOUT_S
            )
        except CommandError:
            # The agents may have undone the change by themselves in the meantime.
            if not (await self.status(change=change.id)).changes[0].reverted_ms:
                raise
        else:
            self._progress.show(f"Requested the undo of change {change.short_id}.")
