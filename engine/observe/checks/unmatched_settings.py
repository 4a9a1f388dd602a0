"""The collector that reports the settings of checks which match nothing on this machine."""

from collections.abc import Iterator, Sequence

from engine.core.limitation import Limitation
from engine.observe.checks.collector import CheckContext, Collector, CollectorResult
from engine.observe.checks.model import CollectorStatus
from engine.observe.checks.settings import ChecksConfig
from engine.observe.host import files


class SettingsCollector(Collector):
    """Compares the names that the settings' loader cannot validate with the services and directories."""

    name = "settings"
    checks = ()
    interval_s = deep_interval_s = 60.0

    def __init__(self, config: ChecksConfig, tracked_files: Sequence[str] = ()) -> None:
        self._config, self._tracked_files = config, tracked_files

    def collect(self, context: CheckContext) -> CollectorResult:
        """Return a status for each setting without an effect."""
        return CollectorResult(
            unavailable=tuple(
                CollectorStatus(
                    name=f"setting {key} ({value})",
                    checks=(),
                ).because(Limitation(fact, "Correct or remove the entry."))
                for key, value, fact in self._unmatched(context)
            )
        )

    def _unmatched(self, context: CheckContext) -> Iterator[tuple[str, str, str]]:
        known = {name for it in context.services for name in (it.name, it.configured_name)}
        unknown = "No service on this machine has that name"
        for name, store in self._config.datastore.items():
            if not store.enabled and name not in known:  # An enabled store reports its own errors.
                yield "checks.datastore", name, unknown
        # A single run reports a log's findings under any name.
        for log in () if context.once else self._config.traffic.access_log:
            if log.service not in known and log.service not in context.peers.node_of:
                yield "checks.traffic.access_log", log.service, unknown
        for pattern in self._tracked_files:
            if not files.glob(pattern, 1, hidden=True):
                yield "changes.files", pattern, "No visible file matches it"
        for path in self._config.expendable:
            if not files.is_directory(path):
                yield "checks.expendable", path, "No such directory is visible"
