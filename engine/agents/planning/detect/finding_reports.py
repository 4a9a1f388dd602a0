"""Keeps an agent's findings in the ledger up to date. No I/O.

Only a new finding, a new severity and the end of a finding are submitted. A changed value is not.
"""

from collections.abc import Iterator, Sequence

from engine.agents.planning.stopwatch import Now
from engine.agents.symptoms.finding_anomalies import unsuppressed_findings
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.check_findings import (
    MAX_FINDINGS_PER_AGENT,
    findings_reported_by,
)
from engine.core.types import (
    MAX_ITEMS,
    AgentId,
    Digest,
    Finding,
    FindingsCleared,
    FindingsRaised,
    Operation,
)
from engine.observe.checks.model import FindingSeverity
from engine.observe.telemetry.check_results import UNVERIFIED_MS, TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow

WARNING_CLEARS_MS = 60_000
"""A warning must be gone for this long, so that a value at its threshold does not fill the ledger."""
RESUBMIT_MS = 15_000
"""A submission that has not taken effect by then is repeated."""
MAX_WARNINGS = MAX_FINDINGS_PER_AGENT - 64
"""Warnings leave room for critical findings."""


class FindingReporter:
    """Compares one agent's findings with its reports in the ledger, and submits the differences."""

    def __init__(
        self, agent: AgentId, state_machine: IncidentStateMachine, window: SlidingWindow
    ) -> None:
        """Start with no history. The caller keeps the state machine and the telemetry window up to date."""
        self._agent = agent
        self._state_machine = state_machine
        self._window = window
        self._missing_ms: dict[Digest, int] = {}
        """Since when each reported finding has been missing from the window, by the monotonic clock."""
        self._sent_ms: dict[tuple[Digest, int], int] = {}
        """When each finding was submitted with a severity, which is 0 for its withdrawal."""

    def due(self, now: Now, needed: Sequence[TrackedFinding] = ()) -> Iterator[Operation]:
        """Yield the reports of new, changed or ended findings that this agent should submit now.

        Critical findings that a restart or deployment explains are left out, unless the caller
        requires them (``needed``).
        """
        reported = findings_reported_by(self._state_machine, self._agent)
        self._sent_ms = {
            key: at_ms
            for key, at_ms in self._sent_ms.items()
            if now.monotonic_ms - at_ms < RESUBMIT_MS and _severity(reported, key[0]) != key[1]
        }
        yield from self._cleared(reported, now)
        for batch in _batches(list(self._raised(reported, needed, now))):
            yield FindingsRaised(batch)

    def _raised(
        self, reported: dict[Digest, Finding], needed: Sequence[TrackedFinding], now: Now
    ) -> Iterator[Finding]:
        window, count = self._window, len(reported)
        critical = [*needed, *unsuppressed_findings(window, window.manifest, now.unix_ms)]
        warnings = [it for it in window.checks.current(now.unix_ms) if not it.is_critical]
        for it in (*critical, *warnings):
            is_new = it.digest not in reported
            if is_new and count >= (MAX_FINDINGS_PER_AGENT if it.is_critical else MAX_WARNINGS):
                continue
            count += is_new
            severity = it.recorded.severity
            if _severity(reported, it.digest) != severity and self._once(it.digest, severity, now):
                yield it.recorded

    def _cleared(self, reported: dict[Digest, Finding], now: Now) -> Iterator[FindingsCleared]:
        checks = self._window.checks
        known = {it.digest for it in checks.uncleared(now.unix_ms)}
        self._missing_ms = {
            it: self._missing_ms.get(it, now.monotonic_ms) for it in reported if it not in known
        }
        ended: dict[bool, list[Digest]] = {False: [], True: []}
        for digest, since_ms in self._missing_ms.items():
            finding = reported[digest]
            unverified = not checks.has_cleared(finding, now.unix_ms)
            wait_ms = 0 if finding.severity == FindingSeverity.CRITICAL else WARNING_CLEARS_MS
            if unverified:
                # The window has already waited, unless this agent started after the check stopped.
                wait_ms = WARNING_CLEARS_MS
                if self._window.watched_ms(now.unix_ms) < UNVERIFIED_MS:
                    wait_ms = UNVERIFIED_MS
            if now.monotonic_ms - since_ms >= wait_ms and self._once(digest, 0, now):
                ended[unverified].append(digest)
        for unverified, digests in ended.items():
            yield from (FindingsCleared(it, unverified) for it in _batches(digests))

    def _once(self, digest: Digest, severity: int, now: Now) -> bool:
        is_new = (digest, severity) not in self._sent_ms
        self._sent_ms.setdefault((digest, severity), now.monotonic_ms)
        return is_new


def _severity(reported: dict[Digest, Finding], digest: Digest) -> int:
    return reported[digest].severity if digest in reported else 0


def _batches[T](items: Sequence[T]) -> Iterator[tuple[T, ...]]:
    return (tuple(items[at : at + MAX_ITEMS]) for at in range(0, len(items), MAX_ITEMS))
