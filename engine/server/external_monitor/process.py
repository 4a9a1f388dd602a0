"""The external monitor's process: probes the site, detects outages and sends notifications."""

import asyncio
from pathlib import Path
from urllib.parse import urlsplit

import aiohttp
import msgspec
import structlog

from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_text
from engine.core.io.files import PRIVATE, replace_file
from engine.core.net.tls_client import system_context
from engine.observe.telemetry.adapters.health_probe import CheckResponse, CheckRunner, UrlCheck
from engine.observe.telemetry.healthy_once import HealthyOnceUrls
from engine.observe.telemetry.probe_schedule import RequestOutcome, RotationSlot
from engine.observe.telemetry.samples import HealthCheckResult
from engine.outputs.notify.engine_status import EngineStatusReport
from engine.outputs.notify.settings import LOOPBACK
from engine.server.external_monitor.connectivity import connectivity_targets, has_connectivity
from engine.server.external_monitor.messages import short_failure_reason, situation_of
from engine.server.external_monitor.notifier import has_channel, run_monitor_notifier
from engine.server.external_monitor.outage import MonitorState
from engine.server.external_monitor.outage_detector import OutageDetector, SiteProbeResult
from engine.server.external_monitor.target import MonitorTarget, SwarmLink

PROBE_SLOT = RotationSlot(0, 3)
"""Probe as often as one of three agents: every 18 seconds while healthy, and every 6 otherwise."""
POLL_INTERVAL_S = 1.0
CONNECTIVITY_TIMEOUT_S = 5.0
MAX_STATE_BYTES = 64 << 10

log = structlog.get_logger()


def check_monitor_target(watched: MonitorTarget) -> None:
    """Check that the external monitor can start.

    Raises:
        Malformed: There is no notification channel, or no target for the connectivity check.
    """
    if not has_channel(watched.notifier_config):
        raise Malformed(
            "no notification channel is configured: add [notify] or [handover] to this "
            "machine's settings (docs/how-to/external-monitor.md)"
        )
    if not connectivity_targets(watched):
        raise Malformed(
            "the monitor cannot check its own connectivity: add a third-party URL that "
            "is always up, with --also https://…"
        )


async def run_external_monitor(watched: MonitorTarget, link: SwarmLink, clock: Clock) -> None:
    """Run the external monitor until cancelled.

    Raises:
        Malformed: The configuration is incomplete. See ``check_monitor_target``.
    """
    check_monitor_target(watched)
    others = connectivity_targets(watched)
    if urlsplit(watched.url).hostname in LOOPBACK:
        # Either a demo, or the engine's settings name a URL that works only on the engine's host.
        log.warning("asks_this_machine", remedy="use the URL that customers use")
    watched.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    external_monitor = _ExternalMonitor(watched, link, clock, others)
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(external_monitor.ask_site())
        tasks.create_task(external_monitor.ask_others())
        tasks.create_task(external_monitor.judge())
        tasks.create_task(
            run_monitor_notifier(
                watched.directory, watched.notifier_config, external_monitor.situation, clock
            )
        )


class _ExternalMonitor:
    """The external monitor's tasks: probe the site, check connectivity and update the outage state."""

    def __init__(
        self, watched: MonitorTarget, link: SwarmLink, clock: Clock, others: tuple[str, ...]
    ) -> None:
        self._watched, self._link, self._clock, self._others = watched, link, clock, others
        self._file = watched.directory / "outage.json"
        self._before = HealthyOnceUrls(watched.directory / "answered")
        memory = _read_state(self._file)
        self._kept = msgspec.json.encode(memory)
        knows_site = watched.url in self._before
        self._judge = OutageDetector(watched.subject, memory, self._now_ms(), knows_site=knows_site)
        self._is_warned = self._is_cut_off = False

    async def ask_site(self) -> None:
        """Probe the site periodically, as a customer would reach it."""
        watched = self._watched
        page = UrlCheck(
            watched.url, {watched.subject}, self._on_result, watched.host, slo=watched.subject
        )
        await CheckRunner([page], PROBE_SLOT, self._clock).run()

    async def ask_others(self) -> None:
        """Run a connectivity check whenever neither the site nor the swarm responds."""
        timeout = aiohttp.ClientTimeout(total=CONNECTIVITY_TIMEOUT_S)
        # Use new connections only. An open one may predate a network failure.
        connector = aiohttp.TCPConnector(ssl=system_context(), force_close=True)
        async with aiohttp.ClientSession(connector=connector, timeout=timeout) as session:
            while True:
                if self._judge.is_in_doubt(self._now_ms(), self._link.last_seen_ms()):
                    has_answer = await has_connectivity(session, self._others)
                    self._judge.record_connectivity(self._now_ms(), has_answer=has_answer)
                    self._note_connection(is_cut_off=not has_answer)
                await asyncio.sleep(POLL_INTERVAL_S)

    async def judge(self) -> None:
        """Periodically update and save the outage state, and report the site's status to the ledger."""
        while True:
            link = self._link
            announcement = self._judge.step(
                self._now_ms(),
                self._clock.unix_ms(),
                link.last_seen_ms(),
                is_notifying=link.is_notifying(),
            )
            self._keep()
            if announcement is not None:
                link.submit(announcement)
            await asyncio.sleep(POLL_INTERVAL_S)

    def situation(self, monitor_id: str) -> EngineStatusReport:
        """Return the current outage status for the notifier, labelled with this monitor's ID."""
        outage = self._judge.memory.outage
        return situation_of(outage, self._watched.fleet, monitor_id, self._clock.unix_ms())

    def _now_ms(self) -> int:
        return self._clock.monotonic_ns() // 1_000_000

    def _note_connection(self, *, is_cut_off: bool) -> None:
        if is_cut_off is not self._is_cut_off:
            self._is_cut_off = is_cut_off
            log.warning("cut_off" if is_cut_off else "connected_again")

    def _on_result(self, outcomes: tuple[RequestOutcome, ...], response: CheckResponse) -> None:
        answer = to_probe_result(outcomes, response, self._watched.url, self._now_ms())
        if answer.is_good:
            self._before.add(self._watched.url)
        elif not self._judge.knows_site and not self._is_warned:
            self._is_warned = True
            log.warning("site_never_answered", why=answer.why, remedy="check the site's URL")
        if answer.has_response:
            self._note_connection(is_cut_off=False)
        self._judge.answered(answer)

    def _keep(self) -> None:
        """Save the outage state to disk if it changed, so that a restarted monitor continues that outage."""
        memory = msgspec.json.encode(self._judge.memory)
        if memory == self._kept:
            return
        self._kept = memory
        try:
            replace_file(self._file, memory, mode=PRIVATE, durable=True)
        except OSError as error:
            log.warning("outage_not_kept", why=str(error))


def to_probe_result(
    outcomes: tuple[RequestOutcome, ...], response: CheckResponse, url: str, now_ms: int
) -> SiteProbeResult:
    """Combine a site probe and its retry, if any, into one result.

    The inputs are the outcome of each attempt and the response to the last one.
    """
    newest = outcomes[-1]
    probe_times_ms = [now_ms - it.ago_ms - it.took_ms for it in outcomes]
    return SiteProbeResult(
        is_good=newest.answer is HealthCheckResult.HEALTHY,
        began_ms=min(probe_times_ms),
        probed_ms=max(probe_times_ms),
        at_ms=now_ms - newest.ago_ms,
        has_response=newest.answer is HealthCheckResult.HEALTHY or response.status > 0,
        why=short_failure_reason(response.why, url),
    )


def _read_state(file: Path) -> MonitorState:
    try:
        return msgspec.json.decode(
            read_bounded_text(file, MAX_STATE_BYTES, "remove it"), type=MonitorState
        )
    except FileNotFoundError:
        return MonitorState()
    except (OSError, Malformed, msgspec.DecodeError) as error:
        # An ongoing outage is notified again, which is better than not at all.
        log.warning("memory_not_used", why=str(error))
        return MonitorState()
