"""One source of requests with its statistics: an access log, or the wire in its place."""

from engine.observe.checks.traffic.declared_formats import DeclaredLog
from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.monitor import LogMonitor, Series
from engine.observe.checks.traffic.read.files import AccessLogFiles
from engine.observe.checks.traffic.read.wire import WireSource
from engine.observe.checks.traffic.routes import site_of, without_site
from engine.observe.checks.traffic.sites import ProxySites
from engine.observe.checks.traffic.streams import AccessLogStream

SAMPLING_SHOWN_MS = 60_000
PARSE_ERROR_SHOWN_MS = 60_000
"""A log counts as not checked for this long after its parser has lost lines."""


class CountedLog:
    """One access log with its source and its state."""

    def __init__(
        self,
        service: str,
        command: str,
        source: AccessLogFiles | AccessLogStream | WireSource,
        monitor: LogMonitor,
    ) -> None:
        self.service = service
        self.command = command
        self.key = service
        """The name under which its baselines are stored."""
        self.source = source
        self.monitor = monitor
        self.skipped = 0
        self.skipped_ms = -SAMPLING_SHOWN_MS
        self.parse_error = ""
        self.parse_error_ms = 0
        self.is_busy = False
        self.has_backlog = False
        self.sampled_until_ms = 0
        self.path = self._declared_site = ""
        self.writers: tuple[str, ...] = ()
        """The sites whose requests may be in the log."""
        self._sites: ProxySites | None = None
        self.has_external_clients = False
        self.is_wire = isinstance(source, WireSource)
        self.is_timed = False
        """Whether its requests have had durations."""

    def attribute(self, requests: list[Request], sites: ProxySites) -> None:
        if sites is not self._sites:
            self._sites, self.writers = sites, sites.writers(self.path, self._declared_site)
            self.monitor.only_site = self.writers[0] if len(self.writers) == 1 else ""
        sites.attribute(requests, self.writers)
        self.is_timed = self.is_timed or any(it.duration_ms >= 0 for it in requests)

    def declare(self, declared: DeclaredLog | None) -> None:
        self._declared_site, self._sites = declared.only_site if declared else "", None
        if isinstance(self.source, AccessLogFiles):
            self.source.declare(declared)

    @property
    def has_requests(self) -> bool:
        """Whether the source has turned out to be an access log."""
        return self.has_backlog or self.source.has_format

    @property
    def is_backend_hop(self) -> bool:
        """Whether it has a proxy's requests to its backends, in place of the visitors' encrypted ones."""
        return isinstance(self.source, WireSource) and self.source.attempts is not None

    def routes(self) -> dict[tuple[str, str], Series]:
        """Return the series of each route by its site, or "" if that is not known, and its name."""
        return {
            (site_of(name) or self.monitor.only_site, without_site(name)): series
            for name, series in self.monitor.routes.items()
        }

    def read(self, limit: int) -> tuple[list[Request], int]:
        if isinstance(self.source, AccessLogFiles):
            return self.source.read(limit)
        if isinstance(self.source, AccessLogStream):
            self.source.limit = limit
        return self.source.drain()

    def update_parse_error(self, now_ms: int) -> None:
        if error := self.source.parse_error:
            self.source.parse_error, self.parse_error, self.parse_error_ms = "", error, now_ms
        elif now_ms - self.parse_error_ms >= PARSE_ERROR_SHOWN_MS:
            self.parse_error = ""
