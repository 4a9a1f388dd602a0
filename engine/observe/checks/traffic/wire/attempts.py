"""Turns a TLS proxy's attempts at its backends into the requests of its visitors. No I/O.

The proxy's TLS records cannot be read, but their order shows what follows a failed attempt: either
the proxy sends the same request again, or it replies to a visitor. A refused health check is
followed by neither.
"""

from collections import deque
from collections.abc import Collection, Iterable
from itertools import islice
from typing import NamedTuple

from engine.observe.checks.traffic.log_fields import ABANDONED, BAD_GATEWAY, Request
from engine.observe.checks.traffic.wire.exchanges import MAX_OPEN
from engine.observe.checks.traffic.wire.hops import Hop
from engine.observe.checks.traffic.wire.packets import Segment, SegmentKind, address_of

RETRY_US = 300_000
"""The longest pause before a retry. Caddy's is 250 ms, and other proxies have none."""
REPLY_US = 50_000
"""The longest time that a proxy takes to pass a backend's result on."""
MAX_PREAMBLE_BYTES = 2_048
"""Session tickets and HTTP/2 settings may precede a reply. Later records continue one."""
MAX_PENDING = 64
"""The newest results of each kind that are matched with a retry or a reply."""
MIN_FAILED_SHARE = 0.01
"""Fewer failed attempts raise no alarm, so they do not justify the cost of watching the TLS port."""


class Observation(NamedTuple):
    """One packet to or from the proxy."""

    segment: Segment
    hop: Hop
    ended: Request | None
    """The attempt that the packet ends."""
    weight: float
    """The number of packets for which it stands."""


class _Chain(NamedTuple):
    """The attempts for one request so far."""

    digest: int
    servers: tuple[tuple[bytes, int], ...] = ()
    failed_ms: int = 0
    """The time that its failed attempts took."""


class _Failure(NamedTuple):
    observation: Observation
    request: Request
    chain: _Chain
    reading: int


class Attempts:
    """The failed attempts of one proxy whose outcome for the visitor is not known yet."""

    def __init__(self) -> None:
        self.is_failing = False
        """Whether many attempts failed in the last reading."""
        self._chains: dict[tuple[bytes, int, bytes], _Chain] = {}
        self._failures = deque[_Failure]()
        self._refusals = deque[Observation](maxlen=MAX_PENDING)
        self._served_us = deque[int](maxlen=MAX_PENDING)
        self._waiting: dict[bytes, Segment] = {}
        """The last record of each visitor's connection."""
        self._replied: dict[bytes, int] = {}
        """The sequence number of the last record to each visitor's connection."""
        self._refused: dict[bytes, tuple[Request, float, int]] = {}
        """The request, weight and reading of each connection that got a record after a refusal.

        The record may be a session ticket, and the refusal that of a health check. Then a backend's
        response still follows.
        """
        self._settled: list[tuple[Request, float]] = []
        self._reading = 0

    def add(
        self, observations: Iterable[Observation], own_addresses: Collection[str], whole_us: float
    ) -> list[tuple[Request, float]]:
        """Add one reading, and return the visitors' requests that have ended, each with its weight.

        Our probes come from ``own_addresses``. After ``whole_us`` packets are missing, so a retry
        may not be seen.
        """
        self._reading += 1
        served = failed = 0.0
        for observation in sorted(observations, key=lambda it: it.segment.at_us):
            segment, hop, ended, weight = observation
            if ended is not None:
                is_failed = self._end(observation, ended)
                served, failed = served + weight * (not is_failed), failed + weight * is_failed
            elif hop.is_encrypted:
                self._add_record(segment, own_addresses)
            elif segment.kind is SegmentKind.REQUEST:
                self._begin(segment)
            elif segment.kind is SegmentKind.REFUSED:
                self._refusals.append(observation)
                failed += 1  # The filter does not sample refusals.
        self.is_failing = failed > MIN_FAILED_SHARE * served
        if self.is_failing:
            self._failures = deque(
                it for it in self._failures if it.observation.segment.at_us <= whole_us
            )
        while self._failures and self._failures[0].reading < self._reading:
            self._settle(self._failures.popleft())
        for client in [key for key, it in self._refused.items() if it[2] < self._reading]:
            self._settled.append(self._refused.pop(client)[:2])
        settled, self._settled = self._settled, []
        return settled

    def _begin(self, segment: Segment) -> None:
        server, chain = (segment.server, segment.port), _Chain(segment.digest)
        for failure in islice(reversed(self._failures), MAX_PENDING):
            ended = failure.observation.segment
            if segment.at_us - ended.at_us > RETRY_US:
                break
            # A proxy asks the same server again only if that has closed an idle connection.
            max_tries = 2 if ended.kind is SegmentKind.SERVER_CLOSED else 1
            earlier = failure.chain
            if earlier.digest == segment.digest and earlier.servers.count(server) < max_tries:
                chain = earlier._replace(failed_ms=failure.request.duration_ms)
                self._failures.remove(failure)
                break
        if self._refusals:
            self._refusals.pop()  # The proxy has found another replica.
        chain = _Chain(chain.digest, (*chain.servers, server), chain.failed_ms)
        _remember(self._chains, (*server, segment.client), chain)

    def _end(self, observation: Observation, request: Request) -> bool:
        """Record the end of an attempt, and return whether it has failed."""
        segment = observation.segment
        chain = self._chains.pop((segment.server, segment.port, segment.client), None) or _Chain(0)
        request.duration_ms += chain.failed_ms
        if request.status < ABANDONED:
            self._served_us.append(segment.at_us)
            self._settled.append((request, observation.weight))
            return False
        self._failures.append(_Failure(observation, request, chain, self._reading))
        if len(self._failures) > MAX_OPEN:
            self._settle(self._failures.popleft())
        return True

    def _add_record(self, record: Segment, own_addresses: Collection[str]) -> None:
        if record.kind is SegmentKind.CLIENT_RECORD:
            _remember(self._waiting, record.client, record)
            if refused := self._refused.pop(record.client, None):
                self._settled.append(refused[:2])
        asked = self._waiting.get(record.client)
        if record.kind is not SegmentKind.SERVER_RECORD or asked is None:
            return
        last = self._replied.get(record.client)
        if last is not None and (last - record.number) % 2**32 <= MAX_PREAMBLE_BYTES:
            return  # TCP has sent an earlier record again.
        _remember(self._replied, record.client, record.number)
        if (record.number - asked.number) % 2**32 > MAX_PREAMBLE_BYTES:
            return
        since_us = max(asked.at_us, record.at_us - REPLY_US)
        if self._served_us and self._served_us[-1] >= since_us:
            self._served_us.pop()
        elif self._failures and self._failures[-1].observation.segment.at_us >= since_us:
            self._settle(self._failures.pop())
        else:
            is_refused = self._refusals and self._refusals[-1].segment.at_us >= since_us
            if is_refused and record.client not in self._refused:
                _, hop, _, weight = self._refusals.pop()
                client = address_of(record.client[:-2])
                request = Request(
                    "", "/", BAD_GATEWAY, client, upstream=hop.upstream, site=hop.site
                )
                if client not in own_addresses:
                    self._refused[record.client] = (request, weight, self._reading)
            return
        del self._waiting[record.client]
        self._refused.pop(record.client, None)

    def _settle(self, failure: _Failure) -> None:
        self._settled.append((failure.request, failure.observation.weight))


def _remember[Key, Value](table: dict[Key, Value], key: Key, value: Value) -> None:
    table.pop(key, None)
    table[key] = value
    if len(table) > MAX_OPEN:
        del table[next(iter(table))]
