"""Rate limits for the plans that operators and API clients request. No I/O.

The state machine has no clock, so the engine enforces these limits before it relays a request.
"""

from collections import deque
from math import ceil
from typing import NamedTuple

from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.types import AuthorId, Digest, PlanRequested, Submission

PROPOSALS_PER_MINUTE = 3
"""Maximum number of proposals of one API client in any minute."""
MINUTE_MS, TEN_MINUTES_MS = 60_000, 600_000
RESERVED_SHARE = 4
"""One in this many of the actuator's actions in ten minutes is reserved for automatic fixes."""


class _Request(NamedTuple):
    at_ms: int
    author: AuthorId
    plan: Digest


class RequestLimiter:
    """Counts the recent requests for plans, and refuses those that exceed a limit."""

    def __init__(self) -> None:
        self._proposals: deque[_Request] = deque()
        self._manual: deque[_Request] = deque()

    def admit(
        self, submission: Submission, state_machine: IncidentStateMachine, now_ms: int
    ) -> str:
        """Count the requests in ``submission`` and return "", or return why they are refused.

        ``now_ms`` is a time on a monotonic clock.
        """
        author = submission.author
        requests = [
            _Request(now_ms, author, plan_digest(it.plan))
            for it in submission.operations
            if isinstance(it, PlanRequested)
        ]
        if author in state_machine.genesis.operators:
            total = state_machine.rules.limits.actions_per_ten_minutes
            return self._admit_manual(requests, total - total // RESERVED_SHARE, now_ms)
        _expire(self._proposals, now_ms - MINUTE_MS)
        own = [it for it in self._proposals if it.author == author]
        if len(own) + len(requests) > PROPOSALS_PER_MINUTE:
            return (
                f"{author} may make {PROPOSALS_PER_MINUTE} proposals a minute. "
                f"Try again in {_wait_s((own or requests)[0], MINUTE_MS, now_ms)} s"
            )
        self._proposals += requests
        return ""

    def _admit_manual(self, requests: list[_Request], limit: int, now_ms: int) -> str:
        _expire(self._manual, now_ms - TEN_MINUTES_MS)
        # A client signs its command again until the command is in the ledger.
        new = [it for it in requests if all(it.plan != old.plan for old in self._manual)]
        if new and len(self._manual) + len(new) > limit:
            wait_s = _wait_s((self._manual or new)[0], TEN_MINUTES_MS, now_ms)
            return (
                f"operators may request {limit} actions in ten minutes, so that automatic fixes "
                f"can still run. Try again in {wait_s} s, or raise "
                "limits.actions_per_ten_minutes in the policy"
            )
        self._manual += new
        return ""


def _expire(requests: deque[_Request], until_ms: int) -> None:
    while requests and requests[0].at_ms <= until_ms:
        requests.popleft()


def _wait_s(oldest: _Request, period_ms: int, now_ms: int) -> int:
    return ceil((oldest.at_ms + period_ms - now_ms) / 1_000)
