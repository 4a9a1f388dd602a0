"""A filter that keeps a finding informational until the problem has lasted for a minimum time. No I/O."""

from collections.abc import Iterable

import msgspec

from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity


class Debouncer:
    """A filter that lowers each finding to information until it has lasted for ``delay_ms``."""

    def __init__(self, delay_ms: int) -> None:
        self._delay_ms = delay_ms
        self._since_ms: dict[tuple[str, str, CheckedObject], int] = {}

    def apply(
        self, findings: Iterable[CheckFinding], now_ms: int, *, once: bool = False
    ) -> list[CheckFinding]:
        """Return the findings, with those that are too recent lowered to informational. ``once`` skips the delay."""
        current = list(findings)
        self._since_ms = {
            it.identity: self._since_ms.get(it.identity, now_ms)
            for it in current
            if it.severity > FindingSeverity.INFO
        }
        return [
            it
            if once or now_ms - self._since_ms.get(it.identity, now_ms) >= self._delay_ms
            else msgspec.structs.replace(it, severity=FindingSeverity.INFO)
            for it in current
        ]
