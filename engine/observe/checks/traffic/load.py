"""Finds the client, user agent or route that takes the capacity of a site. No I/O.

Unlike the statistics of the users' requests, these counts include crawlers and 4xx responses.
A busy source is blamed only if its surge came first and the other requests then began to fail,
because a site that is broken for another reason has a busiest client too.
"""

from collections import Counter, deque
from collections.abc import Iterable, Sequence
from operator import attrgetter

import msgspec

from engine.observe.checks.traffic.clients import MAX_AGENT_CHARS, is_own_probe, is_robot
from engine.observe.checks.traffic.log_fields import ABANDONED, MIN_CLIENT_WAIT_MS, Request
from engine.observe.checks.traffic.routes import is_long_poll

CLIENT, USER_AGENT, ROUTE = "client", "user-agent", "route"
BIN_MS, MAX_BINS = 5_000, 180
MAX_OPEN_SOURCES, MAX_KEPT_SOURCES = 1_024, 12
"""The sources that the newest bin counts, and the busiest of them that an older bin keeps."""
_MAX_NEW_SOURCES = 64
"""The sources of each kind that one reading of a log adds to."""
MAX_VARIANTS = 4
WINDOW_MS, ACTIVE_MS, IMPACT_MS = 30_000, 15_000, 60_000
MIN_REQUESTS, MIN_HEAVY_REQUESTS = 60, 300
MIN_LONG_REQUESTS, MIN_CONCURRENCY = 15, 4
"""Fewer requests are a surge too, if this many of them were in progress on average."""
SURGE_FACTOR = 4
QUIET_BINS = 4
"""A surge begins after this many bins that have requests, but few of the source's."""
SLOW_MS = 2_000
MIN_VICTIMS, MIN_RISE = 3, 0.3
MIN_SERVED, MIN_VISITED_BINS = 5, 3
MAX_LAG_MS, MAX_STALLED_LAG_MS = 120_000, 30_000
"""How long after a surge others may begin to fail, if the source is still served and if it is not."""
_TURNED_AWAY = frozenset({101, 301, 308, 403, 429, 444})
"""Responses that take no worker of the application."""
_GAVE_UP = frozenset({ABANDONED, 504})

Source = tuple[str, str]
"""The kind and the name of something that sends or receives requests."""
_Row = tuple[Request, str, str]
"""A request with its client's address and its route."""
_UNKNOWN = ("", "-")
_upstream_of = attrgetter("upstream")


class Tally(msgspec.Struct, gc=False):
    """The requests of one source, or of a whole site."""

    requests: int = 0
    served: int = 0
    waited: int = 0
    """Requests that were slow or timed out."""
    failed: int = 0
    """Requests that got any other 5xx response."""
    duration_ms: int = 0
    variants: set[str] = msgspec.field(default_factory=set[str])
    """A few of a client's user agents, or of the clients of a user agent or a route."""
    is_forwarded: bool = False
    """Whether a request had an ``X-Forwarded-For`` header."""
    upstream: str = ""

    @property
    def bad(self) -> int:
        return self.waited + self.failed

    def add(self, other: Tally, sign: int = 1) -> None:
        """Add the requests of ``other``, or subtract them if ``sign`` is -1."""
        self.requests += sign * other.requests
        self.served += sign * other.served
        self.waited += sign * other.waited
        self.failed += sign * other.failed
        self.duration_ms += sign * other.duration_ms
        self.is_forwarded |= other.is_forwarded
        self.upstream = other.upstream or self.upstream
        if len(self.variants) < MAX_VARIANTS:
            self.variants |= other.variants


class _Bin(msgspec.Struct):
    start_ms: int
    total: Tally
    sources: dict[Source, Tally]

    def count(self, source: Source) -> int:
        return self.sources[source].requests if source in self.sources else 0

    def add(self, rows: Sequence[_Row]) -> None:
        """Add requests to the total and to their busiest sources."""
        self.total.add(_tally([it[0] for it in rows]))
        agents = [it[0].agent[:MAX_AGENT_CHARS] for it in rows]
        if probes := set(filter(is_own_probe, set(agents))):
            rows = [it for it, agent in zip(rows, agents, strict=True) if agent not in probes]
            agents = [it for it in agents if it not in probes]
        requests, clients = [it[0] for it in rows], [it[1] for it in rows]
        for kind, names, variants in (
            (CLIENT, clients, agents),
            (USER_AGENT, agents, clients),
            (ROUTE, [it[2] for it in rows], clients),
        ):
            for name, positions in _busiest(names).items():
                if name not in _UNKNOWN:
                    tally = self.sources.setdefault((kind, name), Tally())
                    tally.add(_tally([requests[it] for it in positions]))
                    for position in positions:
                        if len(tally.variants) >= MAX_VARIANTS:
                            break
                        tally.variants.add(variants[position])
        if len(self.sources) > MAX_OPEN_SOURCES:
            self.trim(MAX_OPEN_SOURCES // 8)

    def trim(self, kept: int) -> None:
        if len(self.sources) > kept:
            self.sources = dict(sorted(self.sources.items(), key=lambda it: -it[1].requests)[:kept])


class Surge(msgspec.Struct, frozen=True, kw_only=True):
    """A source that sends or receives most of a site's recent requests."""

    kind: str
    name: str
    """Untrusted text from the log."""
    own: Tally
    """The source's requests within ``WINDOW_MS``."""
    total: Tally
    others: Tally
    """The other requests since the surge began, within ``IMPACT_MS``."""
    age_ms: int
    is_harmful: bool
    """Whether the other requests fail or are slow because of this source."""
    is_shared: bool
    """Whether a client may stand for several users, as a proxy does. Only one logged user agent rules that out."""


class SiteLoad:
    """The recent requests of one site, by client, user agent and route."""

    def __init__(self) -> None:
        self._bins: deque[_Bin] = deque(maxlen=MAX_BINS)

    def add(self, now_ms: int, requests: Iterable[_Row]) -> None:
        """Count requests, each with its client's address and its route."""
        start_ms = now_ms - now_ms % BIN_MS
        if not self._bins or self._bins[-1].start_ms < start_ms:
            if self._bins:
                self._bins[-1].trim(MAX_KEPT_SOURCES)
            self._bins.append(_Bin(start_ms, Tally(), {}))
        self._bins[-1].add(list(requests))

    def surges(self, now_ms: int, sampled_until_ms: int = 0) -> list[Surge]:
        """Return the sources that dominate now. Before ``sampled_until_ms``, lines are missing."""
        if not self._bins or self._bins[-1].start_ms + BIN_MS <= now_ms - ACTIVE_MS:
            return []
        bins = list(self._bins)
        recent = _since(bins, now_ms - WINDOW_MS)
        total = _sum(recent)
        if total.requests < MIN_LONG_REQUESTS:
            return []
        active = Counter[Source]()
        for it in _since(recent, now_ms - ACTIVE_MS):
            active.update({source: tally.requests for source, tally in it.sources.items()})
        busiest = (source for source, _ in active.most_common(MAX_KEPT_SOURCES))
        found = (
            _surge(it, bins, now_ms, sampled_until_ms)
            for it in busiest
            if _dominates(_sum(recent, it), total)
        )
        return [it for it in found if it is not None]


def can_occupy_worker(request: Request) -> bool:
    """Check whether a request that is not for a static file can occupy a worker, unlike a refusal."""
    return not (
        request.status in _TURNED_AWAY
        or (
            request.duration_ms > MIN_CLIENT_WAIT_MS
            and is_long_poll(request.target, request.duration_ms)
        )
    )


def _busiest(names: Sequence[str]) -> dict[str, list[int]]:
    """Return the positions of the most frequent names. A rarer source cannot dominate a site."""
    positions = {it: list[int]() for it, _ in Counter(names).most_common(_MAX_NEW_SOURCES)}
    for position, name in enumerate(names):
        if name in positions:
            positions[name].append(position)
    return positions


def _tally(requests: Sequence[Request]) -> Tally:
    unusual = [
        _outcome(it) for it in requests if it.status >= ABANDONED or it.duration_ms >= SLOW_MS
    ]
    served, waited, failed = map(sum, zip((0, 0, 0), *unusual, strict=True))
    return Tally(
        requests=len(requests),
        served=len(requests) - len(unusual) + served,
        waited=waited,
        failed=failed,
        duration_ms=sum([it.duration_ms for it in requests if it.duration_ms > 0]),
        is_forwarded=not {it.forwarded_for for it in requests}.issubset(_UNKNOWN),
        upstream=next(filter(None, map(_upstream_of, reversed(requests))), "")[:80],
    )


def _outcome(request: Request) -> tuple[int, int, int]:
    """Return 1 or 0 for each of: the request was served, it waited, and it failed otherwise."""
    status, duration_ms = request.status, request.duration_ms
    has_left = status == ABANDONED and 0 <= duration_ms < MIN_CLIENT_WAIT_MS
    waited = duration_ms >= SLOW_MS or (status in _GAVE_UP and not has_left)
    return int(status < ABANDONED), int(waited), int(status > ABANDONED and not waited)


def _since(bins: Sequence[_Bin], since_ms: int) -> list[_Bin]:
    return [it for it in bins if it.start_ms + BIN_MS > since_ms]


def _sum(bins: Iterable[_Bin], source: Source | None = None) -> Tally:
    found = Tally()
    for it in bins:
        if (part := it.total if source is None else it.sources.get(source)) is not None:
            found.add(part)
    return found


def _others(bins: Sequence[_Bin], source: Source) -> Tally:
    found = _sum(bins)
    found.add(_sum(bins, source), -1)
    return found


def _dominates(own: Tally, total: Tally) -> bool:
    is_many = own.requests >= MIN_REQUESTS and 2 * own.requests > total.requests
    return is_many or (_holds_workers(own) and 2 * own.duration_ms > total.duration_ms)


def _holds_workers(own: Tally) -> bool:
    """Check whether several requests were in progress at a time, and many of them were served."""
    is_served = min(own.requests, 3 * own.served) >= MIN_LONG_REQUESTS
    return is_served and own.duration_ms >= MIN_CONCURRENCY * WINDOW_MS


def _onset(source: Source, bins: Sequence[_Bin], usual: float, sampled_until_ms: int) -> int:
    """Return the index of the bin in which ``source`` began to send ``usual`` requests a bin."""
    onset = len(bins) - 1
    for index in reversed(range(len(bins))):
        if onset - index > QUIET_BINS:
            break
        it = bins[index]
        is_sampled = it.start_ms < sampled_until_ms
        if it.count(source) >= (it.total.requests / 2 if is_sampled else usual / SURGE_FACTOR):
            onset = index
    return onset


def _surge(source: Source, bins: list[_Bin], now_ms: int, sampled_until_ms: int) -> Surge | None:
    recent = _since(bins, now_ms - WINDOW_MS)
    own = _sum(recent, source)
    usual = own.requests / sum(source in it.sources for it in recent)
    onset = _onset(source, bins, usual, sampled_until_ms)
    before, during = bins[:onset], bins[onset:]
    others = _others(_since(during, now_ms - IMPACT_MS), source)
    is_harmful = _is_harmful(source, before, during, own, others)
    if not (is_harmful or before or now_ms - bins[0].start_ms < MAX_LAG_MS):
        return None  # The source has always been this busy.
    # A load balancer takes part whenever there are visitors, unlike a client that flooded before.
    visited = [source in it.sources for it in before if it.sources]
    was_always_there = sum(visited) >= max(MIN_VISITED_BINS, 0.75 * len(visited))
    agents = _sum(bins, source).variants
    return Surge(
        kind=source[0],
        name=source[1],
        own=own,
        total=_sum(recent),
        others=others,
        age_ms=now_ms - during[0].start_ms,
        is_harmful=is_harmful,
        is_shared=len(agents) != 1 or not agents.isdisjoint(_UNKNOWN) or was_always_there,
    )


def _is_harmful(
    source: Source, before: list[_Bin], during: list[_Bin], own: Tally, others: Tally
) -> bool:
    """Check whether the other requests began to suffer soon after the surge of ``source``."""
    earlier = _others(before[-IMPACT_MS // BIN_MS :], source)
    needed = earlier.bad / max(1, earlier.requests) + MIN_RISE
    if others.bad < max(MIN_VICTIMS, needed * others.requests):
        return False
    if others.failed > others.waited and 20 * own.bad < own.requests:
        return False  # A lack of capacity would make the source's requests fail too.
    parts = ((it.start_ms, _others([it], source)) for it in during)
    failing = (at_ms for at_ms, it in parts if it.bad and it.bad >= needed * it.requests)
    lag_ms = next(failing, during[-1].start_ms) - during[0].start_ms
    if others.failed > others.waited:
        # Almost any fault gives quick errors, so only a sudden and heavy surge explains them.
        is_sudden = bool(before) and lag_ms <= MAX_STALLED_LAG_MS
        return is_sudden and own.requests >= MIN_HEAVY_REQUESTS and 10 * own.served >= own.requests
    # Requests that hang for another reason hold workers too, but are not served.
    is_slow = _holds_workers(own) and 10 * own.served >= 9 * own.requests
    is_heavy = own.requests >= MIN_HEAVY_REQUESTS or is_slow
    agents = own.variants if source[0] == CLIENT else {source[1]} if source[0] == USER_AGENT else ()
    # The only client may stand for all visitors, as a gateway does.
    has_peers = any(it[0] == CLIENT and it != source for part in during for it in part.sources)
    if not (is_heavy or any(map(is_robot, agents)) or (source[0] == CLIENT and has_peers)):
        return False  # Ordinary visitors share browsers and routes, whatever fails.
    if 10 * own.served >= own.requests:
        return lag_ms <= (MAX_LAG_MS if is_heavy else MAX_STALLED_LAG_MS)
    was_served = _sum(during, source).served >= MIN_SERVED
    return was_served and 2 * own.waited >= own.requests and lag_ms <= MAX_STALLED_LAG_MS
