"""The engine's record of the standby notifier: its node, its last report and the outages it saw."""

from collections.abc import Mapping
from pathlib import Path

import msgspec
from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import PRIVATE, replace_file
from engine.core.io.shared_files import make_private_directory, remove_file
from engine.core.paths import DataPaths
from engine.core.types import AuthorId
from engine.server.external_monitor.standby_detector import EngineOutage
from engine.server.nodes.join_protocol import StandbyReport

OUTAGES_FILE = "host-outages.json"
MAX_RECORDED = 500
MAX_BYTES = 2 << 20
REPORT_TTL_MS = 30_000
"""The standby reports every 5 s. After this long without a report, it is not relied on."""


class RecordedOutage(msgspec.Struct, frozen=True):
    """An outage of the engine's host, as the standby notifier on the node ``standby`` reported it."""

    number: int
    outage: EngineOutage
    standby: str
    host: str
    site: str = ""
    services: tuple[str, ...] = ()


class _Assignment(msgspec.Struct, frozen=True):
    node: str
    key: bytes
    """A different machine that joins under the same name later must not receive the secrets."""


class _LastReport(msgspec.Struct, frozen=True):
    node: str
    at_ms: int
    can_page: bool


class StandbyRegistry:
    """The files through which ``node spread``, ``doctor`` and the engine share the standby's state."""

    def __init__(self, paths: DataPaths) -> None:
        self._paths = paths
        self._assignment = paths.awaited / "standby"
        self._report = paths.awaited / "standby-report"

    def assign(self, node: str, key: bytes) -> None:
        """Make the node with this name and public key the standby."""
        make_private_directory(self._paths.awaited)
        data = msgspec.json.encode(_Assignment(node, key))
        replace_file(self._assignment, data, mode=PRIVATE, durable=True)

    def clear(self) -> None:
        """Run without a standby."""
        remove_file(self._assignment)
        remove_file(self._report)

    def node(self, keys: Mapping[AuthorId, bytes] | None = None) -> str:
        """Return the standby's node, or "". With ``keys``, the node must still have its key."""
        found = _read(self._assignment, _Assignment)
        if found is None or (keys is not None and keys.get(AuthorId(found.node)) != found.key):
            return ""
        return found.node

    def can_page(self, now_ms: int) -> bool | None:
        """Check whether the standby has a paging channel. Return None if it has not reported recently."""
        last = _read(self._report, _LastReport)
        is_current = last and last.node == self.node() and abs(now_ms - last.at_ms) < REPORT_TTL_MS
        return last.can_page if last and is_current else None

    def take(
        self, report: StandbyReport, now_ms: int, host: str, site: str, services: tuple[str, ...]
    ) -> None:
        """Store the standby's report. A new outage is recorded with what the engine's host runs."""
        last = _LastReport(report.node, now_ms, report.can_page)
        replace_file(self._report, msgspec.json.encode(last), mode=PRIVATE)
        before = read_outages(self._paths.engine_ledger) if report.outages else ()
        known = {it.outage.since_ms: it for it in before}
        for outage in report.outages:
            number = 1 + max((it.number for it in known.values()), default=0)
            new = RecordedOutage(number, outage, report.node, host, site, services)
            known[outage.since_ms] = replace(known.get(outage.since_ms, new), outage=outage)
        if (after := tuple(known.values())[-MAX_RECORDED:]) != before:
            file = self._paths.engine_ledger.with_name(OUTAGES_FILE)
            replace_file(file, msgspec.json.encode(after), mode=PRIVATE, durable=True)


def read_outages(ledger: Path) -> tuple[RecordedOutage, ...]:
    """Return the recorded outages of the host whose engine keeps ``ledger``, oldest first."""
    return _read(ledger.with_name(OUTAGES_FILE), tuple[RecordedOutage, ...]) or ()


def _read[T](file: Path, kind: type[T]) -> T | None:
    try:
        return msgspec.json.decode(read_bounded_bytes(file, MAX_BYTES, "remove it"), type=kind)
    except OSError, Malformed, msgspec.DecodeError:
        return None
