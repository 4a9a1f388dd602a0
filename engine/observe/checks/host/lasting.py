"""A filter that delays critical findings and warnings, each by its own minimum duration. No I/O."""

from collections.abc import Iterable

from msgspec.structs import replace

from engine.observe.checks.debounce import Debouncer
from engine.observe.checks.model import CheckFinding, FindingSeverity


class LastingFindings:
    """Lowers a finding's severity until the finding has kept that severity for long enough."""

    def __init__(self, critical_ms: int, warning_ms: int) -> None:
        self._critical = Debouncer(critical_ms)
        self._warning = Debouncer(warning_ms)

    def apply(
        self, findings: Iterable[CheckFinding], now_ms: int, *, once: bool
    ) -> tuple[CheckFinding, ...]:
        """Return the findings, with a lower severity for those that are too recent. ``once`` skips the delay."""
        current = list({it.identity: it for it in findings}.values())
        critical = (it for it in current if it.severity is FindingSeverity.CRITICAL)
        proven = {
            it.identity: it
            for it in self._critical.apply(critical, now_ms, once=once)
            if it.severity
        }
        return tuple(
            proven.get(it.identity)
            or replace(it, severity=min(it.severity, FindingSeverity.WARNING))
            for it in self._warning.apply(current, now_ms, once=once)
        )
