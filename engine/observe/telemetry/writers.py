"""Attribution of the lines in a shared log to the services that wrote them. No I/O.

Syslog, Compose and similar tools prefix each line with a name. Once a known service's name has
appeared, lines with an unknown instance name are treated as another program's, such as cron's.
"""

from collections.abc import Sequence

from engine.observe.telemetry.service_names import ServiceNames

MAX_CACHED_NAMES = 256
_INSTANCE_ENDINGS = frozenset("]0123456789")
"""Last characters of instance names such as ``cron[8]`` and ``payments-1``."""


class LogWriterResolver:
    """Determines which service wrote each line of one shared log."""

    def __init__(self, services: Sequence[str]) -> None:
        """Create a resolver for ``services``. Lines without a name belong to the first one."""
        self._first = services[0]
        self._names = ServiceNames(services)
        self._services = services
        self._are_named = False
        self._last = self._first
        self._known: dict[str, str] = {}

    def of(self, name: str, *, goes_on: bool) -> str:
        """Return the service that wrote a log line with the prefix ``name``, or "" for another program.

        A continuation line (``goes_on``) without a prefix belongs to the writer of the previous line.
        """
        if name:
            program = name.partition("[")[0]
            # Instance names are numbered. A plain word may be one of the service's own logger
            # names.
            is_unknown_service = self._are_named and name[-1] in _INSTANCE_ENDINGS
            self._last = self._named(program) or ("" if is_unknown_service else self._first)
        elif not goes_on:
            self._last = self._first
        return self._last

    def _named(self, name: str) -> str:
        known = self._known.get(name)
        if known is None:
            # ``orders-worker`` in the log of ``orders`` belongs to ``orders``.
            begun = next((it for it in self._services if name.startswith(it)), "")
            known = self._names.match_location(name) or begun
            if len(self._known) < MAX_CACHED_NAMES:
                self._known[name] = known
        self._are_named = self._are_named or bool(known)
        return known
