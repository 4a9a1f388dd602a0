"""Decides from the external monitor's observations whether there is an outage. No I/O.

The monitor may have lost its own network. A failed probe therefore counts only if something else
(the swarm or a connectivity target) has responded since the probe was sent. Otherwise the state is
unknown, and all timers restart.
"""

import msgspec

from engine.core.types import SloProbeReported
from engine.server.external_monitor.outage import MonitorState, Outage

HOLD_MS = 30_000
"""Time that a state must last to be accepted. Deployments and restarts are shorter, and the swarm reports sooner."""
SWARM_SILENCE_MS = 60_000
"""Time that the swarm may be silent while the site is up, before that counts as an outage."""
RECENT_CONTACT_MS = 15_000
"""A peer that was in contact within this time counts as reachable."""
MAX_STEP_GAP_MS = 5_000
"""A longer gap between two steps means that the monitor was suspended and observed nothing."""
REPORT_INTERVAL_MS = 3_600_000
"""Interval for repeating an unchanged state. It is long because the log keeps every report forever."""


class SiteProbeResult(msgspec.Struct, frozen=True):
    """The result of probing the site, with one retry after a failure. Times are monotonic."""

    is_good: bool
    began_ms: int
    """When the first attempt was sent."""
    probed_ms: int
    """When the last attempt was sent."""
    at_ms: int
    """When the last attempt got a response or timed out."""
    has_response: bool = True
    """Whether there was any response, including an error response."""
    why: str = ""
    """The reason for the failure."""


class OutageDetector:
    """The external monitor's detector of outages, based on site probes and contact with the swarm."""

    def __init__(
        self, subject: str, memory: MonitorState, now_ms: int, *, knows_site: bool
    ) -> None:
        """Resume from the outage state that was saved before the monitor last stopped.

        The site can count as down only if it has responded correctly at least once (``knows_site``).
        """
        self.memory = memory
        self.knows_site = knows_site
        self._subject = subject
        self._blind_ms = self._checked_ms = now_ms
        """The state before ``_blind_ms`` is unknown. ``_checked_ms`` is the time of the last step."""
        self._answer: SiteProbeResult | None = None
        self._answers_since_ms, self._alike = now_ms, 0
        """Start time and length of the current run of equal (good or bad) probe results."""
        self._is_up: bool | None = None
        """Whether the site counts as up. None until that is known."""
        self._connectivity_ms: int | None = None
        """When any remote host last responded."""
        self._in_contact_since_ms: int | None = None
        """Since when the swarm has been in contact without interruption."""
        self._swarm_notifying_ms: int | None = None
        """When the swarm was last known to be sending notifications itself."""
        self._is_unsure = False
        """True if it is unknown whether the swarm is sending notifications."""
        self._reported_ms: int | None = None

    # --- Observations -----------------------------------------------------------------------------

    def answered(self, answer: SiteProbeResult) -> None:
        """Record the result of the latest probe of the monitored site."""
        if self._answer is not None and not (
            self._sees or _is_recent(answer.at_ms, self._connectivity_ms)
        ):
            self._know_nothing(answer.at_ms)
        if self._answer is None or self._answer.is_good is not answer.is_good:
            self._answers_since_ms = answer.at_ms if answer.is_good else answer.began_ms
            self._alike = 0
        self._alike += 1
        self._answer = answer
        self.knows_site = self.knows_site or answer.is_good
        if answer.has_response:
            self._meet(answer.at_ms)

    def is_in_doubt(self, now_ms: int, last_seen_ms: int | None) -> bool:
        """Check whether the monitor should test its own network before trusting a failed site probe.

        At most one such test is needed per probe result.
        """
        answer, outage = self._answer, self.memory.outage
        if answer is None or self._sees or answer.at_ms < self._blind_ms:
            return False
        if _is_recent(now_ms, last_seen_ms):
            return False  # The swarm's next message will prove connectivity just as well.
        is_fully_reported = (
            outage is not None and outage.swarm and (outage.site or not self.knows_site)
        )
        return not is_fully_reported

    def record_connectivity(self, now_ms: int, *, has_answer: bool) -> None:
        """Record the result of a connectivity check."""
        if has_answer:
            self._meet(now_ms)
        else:
            self._know_nothing(now_ms)

    def _meet(self, at_ms: int) -> None:
        self._connectivity_ms = (
            at_ms if self._connectivity_ms is None else max(self._connectivity_ms, at_ms)
        )

    def _know_nothing(self, until_ms: int) -> None:
        self._blind_ms, self._alike = until_ms, 0

    @property
    def _sees(self) -> bool:
        """Whether the newest probe result can be trusted, because this machine's network was working."""
        answer, connectivity_ms = self._answer, self._connectivity_ms
        if answer is None or connectivity_ms is None:
            return False
        return connectivity_ms >= answer.probed_ms and answer.at_ms >= self._blind_ms

    # --- Decisions --------------------------------------------------------------------------------

    def step(
        self, now_ms: int, unix_ms: int, last_seen_ms: int | None, *, is_notifying: bool | None
    ) -> SloProbeReported | None:
        """Update the outage state, and return a site up/down report for the ledger if one is due.

        It is called several times a minute.

        Args:
            now_ms: Monotonic time.
            unix_ms: Wall-clock time.
            last_seen_ms: Monotonic time of the last contact with the swarm.
            is_notifying: Whether the swarm was sending notifications at that time, or None if unknown.
        """
        if now_ms - self._checked_ms > MAX_STEP_GAP_MS:
            self._know_nothing(now_ms)
        self._checked_ms = now_ms
        self._update_swarm_contact(now_ms, last_seen_ms, is_notifying=is_notifying)
        steady = self._steady(now_ms)
        if steady is not None and steady is not self._is_up:
            self._is_up, self._reported_ms = steady, None
        self._judge(now_ms, unix_ms - now_ms, last_seen_ms, is_down=steady is False)
        return self._word(now_ms, unix_ms)

    def _update_swarm_contact(
        self, now_ms: int, last_seen_ms: int | None, *, is_notifying: bool | None
    ) -> None:
        if last_seen_ms is None or now_ms - last_seen_ms >= HOLD_MS:
            self._in_contact_since_ms = None
            return
        self._meet(last_seen_ms)
        if self._in_contact_since_ms is None:
            self._in_contact_since_ms = last_seen_ms
        self._is_unsure = is_notifying is None
        if is_notifying:
            self._swarm_notifying_ms = now_ms

    def _steady(self, now_ms: int) -> bool | None:
        """Return True if the site has been steadily up, False if steadily down, and otherwise None.

        The state must have lasted for ``HOLD_MS``.
        """
        answer = self._answer
        if answer is None or not self._sees or not self.knows_site:
            return None
        since_ms = max(self._answers_since_ms, self._blind_ms)
        # Require two results, since a single one may be out of date.
        is_steady = now_ms - since_ms >= HOLD_MS and self._alike > 1
        return answer.is_good if is_steady else None

    def _judge(
        self, now_ms: int, to_unix_ms: int, last_seen_ms: int | None, *, is_down: bool
    ) -> None:
        """Start, update or end the outage record, depending on whether the site and the swarm respond."""
        silent_since_ms = max(last_seen_ms or 0, self._blind_ms)
        # The swarm counts as silent only up to the last time that connectivity was confirmed.
        silent_ms = (self._connectivity_ms or 0) - silent_since_ms
        is_gone = self._sees and silent_ms >= (HOLD_MS if is_down else SWARM_SILENCE_MS)
        is_in_contact, swarm_notifying_ms = (
            _is_recent(now_ms, last_seen_ms),
            self._swarm_notifying_ms,
        )
        is_swarm_notifying = (
            is_in_contact
            and swarm_notifying_ms is not None
            and now_ms - swarm_notifying_ms < HOLD_MS
        )
        is_missed = is_down and (is_gone or (is_in_contact and not is_swarm_notifying))
        last = self.memory.outage
        if last is not None and not last.is_over:
            now = last
        elif is_missed or is_gone:
            began_ms = [self._answers_since_ms] if is_missed else []
            began_ms += [silent_since_ms] if is_gone else []
            number = last.number + 1 if last is not None else 1
            now = Outage(number, to_unix_ms + min(began_ms))
        else:
            return
        has_swarm = (
            self._in_contact_since_ms is not None and now_ms - self._in_contact_since_ms >= HOLD_MS
        )
        now = now.with_state(
            site=is_missed or (now.site and not self._is_up),
            swarm=is_gone or (now.swarm and not has_swarm),
            # While the swarm is silent, keep the previous value.
            is_swarm_notifying=self._known(is_swarm_notifying)
            if is_in_contact
            else now.is_swarm_notifying and not is_gone,
            why=self._answer.why if self._answer is not None else "",
        )
        if now.is_over:
            healthy_since_ms = [self._answers_since_ms] if now.had_site else []
            healthy_since_ms += [self._in_contact_since_ms or now_ms] if now.had_swarm else []
            ended_ms = max(now.since_ms, to_unix_ms + max(healthy_since_ms))
            now = msgspec.structs.replace(now, ended_ms=ended_ms)
        self.memory.outage = now

    def _known(self, is_swarm_notifying: bool) -> bool | None:
        return None if self._is_unsure and not is_swarm_notifying else is_swarm_notifying

    def _word(self, now_ms: int, unix_ms: int) -> SloProbeReported | None:
        """Return a report for the ledger on whether the site is up, if that changed or a repeat is due."""
        if self._is_up is None:
            return None
        if self._reported_ms is not None and now_ms - self._reported_ms < REPORT_INTERVAL_MS:
            return None
        self._reported_ms = now_ms
        # Wall-clock time keeps the counter increasing even if the monitor's files are lost.
        self.memory.counter = max(self.memory.counter + 1, unix_ms)
        held_ms = now_ms - self._answers_since_ms
        return SloProbeReported(self._subject, self.memory.counter, self._is_up, held_ms)


def _is_recent(now_ms: int, last_seen_ms: int | None) -> bool:
    return last_seen_ms is not None and now_ms - last_seen_ms < RECENT_CONTACT_MS
