"""Runs remote operators' read-only commands on the engine's host, as the ledger is too big to send."""

import sys
from datetime import timedelta
from pathlib import Path

from engine.consensus.cluster.operator_requests import ReadOnlyCommandRequest, read_operator_request
from engine.consensus.ledger.replay import Replay
from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.signing import Verifier
from engine.observe.platforms.tool_query import ToolQueryError, query_tool
from engine.remediation.actuator.socket_reply import SocketReply, format_refusal
from engine.stream.remote_queries import CLIENT_COLUMNS_ENV, remote_query_error, zone_name

MAIN = Path(__file__).resolve().parents[3] / "main.py"
MAX_CONCURRENT = 2
"""Maximum number of commands at once. Each is a process that may replay the whole ledger."""
TIMEOUT_S = 100.0
"""Time limit for one command. An LLM may take a minute to answer."""
MAX_UTC_OFFSET_MINUTES = 24 * 60
MAX_OUTPUT_CHARACTERS = 1 << 20
"""Maximum length of a command's output. An HTML postmortem has about 50,000 characters."""


class RemoteReadRunner:
    """Runs remote operators' read-only commands against the local instance."""

    def __init__(self, paths: DataPaths, replay: Replay, verifier: Verifier, clock: Clock) -> None:
        """Set up to serve the operators registered in ``replay``, the state rebuilt from the ledger."""
        self._paths = paths
        self._replay = replay
        self._verifier = verifier
        self._clock = clock
        self._running = 0

    async def answer(self, raw: bytes) -> SocketReply:
        """Run the read-only command in an operator's signed request. Return its output or the reason for refusal."""
        try:
            epoch_config, now_ms = self._replay.state_machine.genesis, self._clock.unix_ms()
            request = read_operator_request(raw, epoch_config, self._verifier, now_ms)
            if not isinstance(request, ReadOnlyCommandRequest):
                raise Malformed("the request is not a read-only command")
            if why := remote_query_error(request.words):
                raise Malformed(why)
            if abs(request.minutes_east) > MAX_UTC_OFFSET_MINUTES:
                raise Malformed("invalid time zone")
            if self._running >= MAX_CONCURRENT:
                raise Malformed("too many queries are running; try again in a moment")
        except Malformed as error:
            return SocketReply(format_refusal(str(error)), refused=True)
        self._running += 1
        try:
            return await self._run(request)
        finally:
            self._running -= 1

    async def _run(self, request: ReadOnlyCommandRequest) -> SocketReply:
        zone = zone_name(timedelta(minutes=request.minutes_east))
        where = ("--data-dir", str(self._paths.private))
        terminal = (f"TZ={zone}", f"{CLIENT_COLUMNS_ENV}={request.columns or ''}")
        argv = ("nice", "env", *terminal, sys.executable, str(MAIN), *request.words, *where)
        try:
            code, text, error_output = await query_tool(*argv, timeout_s=TIMEOUT_S)
        except (
            ToolQueryError,
            FileNotFoundError,
            ValueError,
        ) as error:  # ValueError: a NUL byte in an argument.
            why = str(error).replace("nice ", "the engine ", 1)
            return SocketReply(format_refusal(why), refused=True)
        if len(text) > MAX_OUTPUT_CHARACTERS:
            text, code = "", 1
            error_output = (
                "the output is too long to send; narrow the query, or run it on the engine's host"
            )
        return SocketReply(text or error_output.strip(), refused=bool(code) and not text)
