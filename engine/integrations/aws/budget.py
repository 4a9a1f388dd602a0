"""Keeps the calls within a share of AWS's quotas, and reuses responses. No I/O of its own."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol

from engine.integrations.aws.operations import (
    MAX_PAGES,
    RARE_S,
    READS,
    STATE_S,
    Json,
    call_identity,
    quota_of,
)
from engine.integrations.aws.reader import OVER_BUDGET, TOO_LONG, CallFailure

WINDOW_S = 300
"""A share of a quota holds over any period of this length."""
URGENT_S = 15
THROTTLE_PAUSE_S = 60
UNUSED_S = 120


class Share(NamedTuple):
    """The part of each quota that one process may use."""

    fraction: float
    burst: float
    """The part of a window's calls that may be made without waiting."""
    wait_s: float
    """How long one poll may wait for each quota. A call about a failure may wait three times as long."""


INSPECTION = Share(0.1, 0.3, 20.0)
POLLING = Share(0.05, 0.2, 4.0)
"""The agents share the other twentieth."""


class Timer(Protocol):
    def monotonic_s(self) -> float: ...

    def sleep(self, seconds: float, /) -> None: ...


@dataclass
class _Bucket:
    rate: float
    size: float
    full_s: float = 0.0
    """When the bucket will be full again."""

    def wait_s(self, now_s: float) -> float:
        return max(0.0, self.full_s - now_s - (max(1.0, self.size) - 1) / self.rate)

    def take(self, now_s: float) -> None:
        self.full_s = max(self.full_s, now_s) + 1 / self.rate


@dataclass
class _Response:
    value: Json | CallFailure
    quota: str
    read_s: float
    used_s: float
    end: object = None
    """The end of the requested period. Metrics are read once in each minute of the clock."""


class BudgetedCalls:
    """The reading calls of one process to one region."""

    def __init__(
        self, send: Callable[[str, Json], Json | CallFailure], timer: Timer, share: Share
    ) -> None:
        """Take the function that requests one page."""
        self._send, self._timer, self._share = send, timer, share
        self._buckets: dict[str, tuple[_Bucket, _Bucket]] = {}
        self._responses: dict[str, _Response] = {}
        self._waited_s: dict[str, float] = {}
        self._failed: dict[str, tuple[float, CallFailure]] = {}
        """The quotas, or "" for all, that get no call until a time, each with the reason."""
        self._users = Counter[str]()
        self._began_s = 0.0

    def begin_poll(self) -> None:
        """Renew the time for waiting, and forget the responses that recent polls have not used."""
        last_s, self._began_s, self._waited_s = self._began_s, self._timer.monotonic_s(), {}
        self._responses = {
            key: it for key, it in self._responses.items() if it.used_s > last_s - UNUSED_S
        }
        self._users = Counter(it.quota for it in self._responses.values() if it.used_s >= last_s)

    def forget(self, operation: str, parameters: Json) -> None:
        self._responses.pop(call_identity(operation, parameters), None)

    def read(
        self, operation: str, parameters: Json, *, is_urgent: bool = False, is_fresh: bool = False
    ) -> Json | CallFailure:
        """Return all pages of a response. With ``is_fresh``, the response is from this poll."""
        key, now_s = call_identity(operation, parameters), self._timer.monotonic_s()
        is_fresh &= READS[operation].is_hurried
        if (known := self._responses.get(key)) is not None:
            known.used_s = now_s
            is_young = now_s - known.read_s < self._interval_s(
                operation, known, is_urgent=is_urgent
            )
            is_young &= known.end == parameters.get("EndTime")
            if known.read_s >= self._began_s or (is_young and not is_fresh):
                return known.value
        wait_factor = 15 if is_fresh else 3 if is_urgent or known is None else 1
        value = self._pages(operation, parameters, wait_factor * self._share.wait_s)
        if isinstance(value, CallFailure) and (
            value.code == OVER_BUDGET or value.is_throttled or value.is_unreachable
        ):
            may_be_old = value.code == OVER_BUDGET and not is_urgent
            limit_s = READS[operation].interval_s + (2 * RARE_S if may_be_old else 4 * STATE_S)
            return (
                known.value if known and not is_fresh and now_s - known.read_s < limit_s else value
            )
        self._responses[key] = _Response(
            value, quota_of(operation)[0], now_s, now_s, parameters.get("EndTime")
        )
        return value

    def _interval_s(self, operation: str, known: _Response, *, is_urgent: bool) -> float:
        usual_s = READS[operation].interval_s
        if isinstance(known.value, CallFailure):
            return min(usual_s, WINDOW_S) if known.value.permission else URGENT_S
        if is_urgent:
            return (
                min(usual_s, max(URGENT_S, usual_s / 15))
                if READS[operation].is_hurried
                else usual_s
            )
        if operation.startswith("cloudwatch:"):
            return usual_s
        return self.max_age_s(operation)

    def max_age_s(self, operation: str) -> float:
        """Return how long a response about a healthy resource is reused."""
        # In a large account, all resources take turns, and a quarter of the budget stays free.
        users, rate = self._users[quota_of(operation)[0]], self._buckets_of(operation)[0].rate
        return max(READS[operation].interval_s, users / (0.75 * rate))

    def _buckets_of(self, operation: str) -> tuple[_Bucket, _Bucket]:
        """Return the bucket of the share, and one that spreads a burst over several seconds."""
        name, quota = quota_of(operation)
        rate, burst = quota * self._share.fraction, self._share.burst
        new = (_Bucket(rate * (1 - burst), rate * burst * WINDOW_S), _Bucket(quota / 5, quota / 5))
        return self._buckets.setdefault(name, new)

    def _pages(self, operation: str, parameters: Json, max_wait_s: float) -> Json | CallFailure:
        spec, whole, tokens = READS[operation], dict[str, Any](), dict[str, Any]()
        for _ in range(spec.sample_pages or MAX_PAGES):
            # A list that has begun is finished, or its first pages would use up every poll.
            page = self._page(
                operation, {**parameters, **tokens}, WINDOW_S if tokens else max_wait_s
            )
            if isinstance(page, CallFailure):
                return page
            for name, it in page.items():
                whole[name] = [*whole.get(name, ()), *it] if isinstance(it, list) else it
            if not (
                tokens := {name: page[field] for name, field in spec.tokens if page.get(field)}
            ):
                return whole | dict.fromkeys(field for _, field in spec.tokens)
        return (
            whole
            if spec.sample_pages
            else CallFailure(operation, TOO_LONG, f"over {MAX_PAGES} pages")
        )

    def _page(self, operation: str, parameters: Json, max_wait_s: float) -> Json | CallFailure:
        (quota, _), buckets, now_s = (
            quota_of(operation),
            self._buckets_of(operation),
            self._timer.monotonic_s(),
        )
        for until_s, failure in filter(None, map(self._failed.get, ("", quota))):
            if now_s < until_s:
                return failure._replace(operation=operation)
        if wait_s := max(it.wait_s(now_s) for it in buckets):
            if self._waited_s.get(quota, 0.0) + wait_s > max_wait_s:
                return CallFailure(operation, OVER_BUDGET)
            self._waited_s[quota] = self._waited_s.get(quota, 0.0) + wait_s
            self._timer.sleep(wait_s)
        for it in buckets:
            it.take(now_s + wait_s)
        page = self._send(operation, parameters)
        if isinstance(page, CallFailure) and (
            page.is_login or page.is_throttled or page.is_unreachable
        ):
            delay_s = THROTTLE_PAUSE_S if page.is_throttled else URGENT_S
            self._failed["" if page.is_login else quota] = (
                self._timer.monotonic_s() + delay_s,
                page,
            )
        return page
