"""Runs read-only commands for remote operators, because the ledger is here and may be gigabytes long."""

import sys
from datetime import timedelta
from pathlib import Path

from engine.consensus.cluster.operator_requests import ReadingWanted, read_wish
from engine.consensus.ledger.replay import Replay
from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.paths import RunPaths
from engine.core.signing import Verifier
from engine.remediation.actuator.socket_reply import Answer, refusal
from engine.remediation.orchestrators.tool_query import Silent, ask
from engine.stream.remote_queries import ASKED_FROM, objection_to, zone_name

MAIN = Path(__file__).resolve().parents[2] / "main.py"
AT_ONCE = 2
"""Maximum number of commands at once. Each is a process that may replay the whole ledger."""
WITHIN_S = 100.0
"""Time limit for one command. An LLM may take a minute to answer."""
MOST_MINUTES_EAST = 24 * 60
MOST_CHARACTERS = 1 << 20
"""Maximum length of a command's output. An HTML postmortem has about 50,000 characters."""


class Readings:
    """Runs remote operators' read-only commands against the local instance."""

    def __init__(self, paths: RunPaths, replay: Replay, verifier: Verifier, clock: Clock) -> None:
        """Accept requests from the operators in the effective configuration of ``replay``."""
        self._paths = paths
        self._replay = replay
        self._verifier = verifier
        self._clock = clock
        self._running = 0

    async def answer(self, raw: bytes) -> Answer:
        """Run the command in the signed request ``raw``, and return its output or the reason for refusal."""
        try:
            constitution, now_ms = self._replay.council.genesis, self._clock.unix_ms()
            wish = read_wish(raw, constitution, self._verifier, now_ms)
            if not isinstance(wish, ReadingWanted):
                raise Malformed("nothing is asked")
            if why := objection_to(wish.words):
                raise Malformed(why)
            if abs(wish.minutes_east) > MOST_MINUTES_EAST:
                raise Malformed("there is no such time zone")
            if self._running >= AT_ONCE:
                raise Malformed("others are asking; try again in a moment")
        except Malformed as error:
            return Answer(refusal(str(error)), refused=True)
        self._running += 1
        try:
            return await self._run(wish)
        finally:
            self._running -= 1

    async def _run(self, wish: ReadingWanted) -> Answer:
        zone = zone_name(timedelta(minutes=wish.minutes_east))
        where = ("--run-dir", str(self._paths.private))
        terminal = (f"TZ={zone}", f"{ASKED_FROM}={wish.columns or ''}")
        argv = ("nice", "env", *terminal, sys.executable, str(MAIN), *wish.words, *where)
        try:
            code, text, complaint = await ask(*argv, within_s=WITHIN_S)
        except (
            Silent,
            FileNotFoundError,
            ValueError,
        ) as error:  # ValueError: a NUL byte in an argument.
            why = str(error).replace("nice ", "the engine ", 1)
            return Answer(refusal(why), refused=True)
        if len(text) > MOST_CHARACTERS:
            text, code = "", 1
            complaint = (
                "the answer is too long to be sent; ask for less, or on the engine's machine"
            )
        return Answer(text or complaint.strip(), refused=bool(code) and not text)
