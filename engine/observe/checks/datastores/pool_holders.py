"""Finds the one client that uses up a server's connections. No I/O.

The client with the most connections may be the application with its ordinary pool, so the client
whose connections have grown is preferred.
"""

from collections import Counter, defaultdict, deque
from collections.abc import Sequence

from engine.observe.checks.datastores.sessions import Session

SAMPLE_EVERY_MS = 60_000
MAX_SAMPLES = 30
"""Half an hour of samples."""
MAX_ORIGINS = 32
"""Maximum number of clients in one sample, largest first."""
MIN_GROWTH_SHARE = 0.1
"""Growth by a smaller share of the connection limit is normal variation."""
MIN_HELD_SHARE = 0.25

_Origin = tuple[str, str, str]


def _origin(session: Session) -> _Origin:
    """Return what is known of a session's client even if its service has not been looked up."""
    return session.user, session.application, session.address


class PoolHolders:
    """The usual number of connections of each client of one server."""

    def __init__(self) -> None:
        self._samples: deque[tuple[int, dict[_Origin, int]]] = deque(maxlen=MAX_SAMPLES)

    def holder(self, sessions: Sequence[Session], limit: int, now_ms: int) -> list[Session]:
        """Record a reading, and return the sessions of the client at fault, if there is only one."""
        clients = [it for it in sessions if it.is_client and not it.is_monitor]
        if not self._samples or now_ms - self._samples[-1][0] >= SAMPLE_EVERY_MS:
            counts = Counter(map(_origin, clients))
            self._samples.append((now_ms, dict(counts.most_common(MAX_ORIGINS))))
        groups: defaultdict[_Origin, list[Session]] = defaultdict(list)
        for it in clients:
            groups[it.user, it.application, it.service or it.address].append(it)
        if not groups:
            return []
        grown = [(max(0, len(own) - self._usual(own)), own) for own in groups.values()]
        total = sum(growth for growth, _ in grown)
        if total >= MIN_GROWTH_SHARE * limit:
            growth, own = max(grown, key=lambda it: it[0])
            return own if 2 * growth > total and len(own) >= MIN_HELD_SHARE * limit else []
        own = max(groups.values(), key=len)
        return own if 2 * len(own) > len(clients) else []

    def _usual(self, own: Sequence[Session]) -> int:
        """Return the client's median number of connections, which a short restart does not change."""
        origins = set(map(_origin, own))
        counts = sorted(sum(sample.get(it, 0) for it in origins) for _, sample in self._samples)
        return counts[(len(counts) - 1) // 2]
