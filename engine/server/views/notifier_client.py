"""The engine's client for the notifier: sends the current state and relays acknowledgements and notes."""

import asyncio
from collections import deque
from collections.abc import Callable, Collection, Mapping

import structlog
from msgspec.structs import replace

from engine.config.loader import settings_of
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.policy import read_rules
from engine.consensus.ledger.replay import Replay
from engine.core.clock import Clock
from engine.core.codec import Malformed, decode
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.signing import Domain, Verifier
from engine.core.types import IncidentKey, Signed, Submission
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_socket import NotifierConnection
from engine.outputs.notify.engine_status import (
    CurrentUserImpact,
    EngineStatusReport,
    NotifierReply,
    WatchedService,
)
from engine.outputs.notify.responses import NOTIFIER_AUTHOR
from engine.outputs.notify.settings import NotifierProcessConfig, read_notify_config
from engine.outputs.summary.impact import ImpactTracker
from engine.remediation.resources.bindings import Binding
from engine.reports.incidents.views.situation import closed_incident_summaries, open_problems
from engine.reports.incidents.views.timelines import IncidentTimelines
from engine.server.nodes.own_host_incidents import OwnHostIncidents
from engine.stream.state import Health, ScreenState
from engine.stream.system_map import status_of

POLL_INTERVAL_S = 0.25
HEARTBEAT_INTERVAL_MS = 2_000
"""Interval for resending an unchanged state, because the notifier treats silence as an alarm."""
TIMEOUT_S = 5.0
NOTIFIER_SILENT_MS = 10_000
"""Time without a reply from the notifier after which the UI shows a warning."""
NOTIFIER_SILENT = "the notifier is not responding, so no notifications are sent"
MAX_TIMEOUTS = 8
"""The notifier is killed after this many in a row. One without a socket is spared, because it still pages."""

SubmissionRelay = Callable[[Submission, bytes], str]

log = structlog.get_logger()


def notify_settings_of(paths: DataPaths) -> NotifierProcessConfig | None:
    """Return the notification settings of the instance at ``paths``, or None if there are none.

    Raises:
        Malformed: The settings or the policy are invalid.
    """
    settings = settings_of(paths)
    notify = settings.notify if settings is not None else read_notify_config(paths.notify_settings)
    orders = NotifierProcessConfig(notify, read_rules(paths.policy).handover)
    return orders if notify is not None or orders.channel_names else None


class NotifierClient:
    """The engine's connection to the notifier process, to which it sends incident status reports."""

    def __init__(
        self,
        paths: DataPaths,
        replay: Replay,
        verifier: Verifier,
        clock: Clock,
        bring_in: SubmissionRelay,
        *,
        has_notifier: bool,
    ) -> None:
        """Create the client. The given callback submits the notifier's acknowledgements and notes to the ledger."""
        self._caller = NotifierConnection(paths.notifier_socket) if has_notifier else None
        self._replay = replay
        self._verifier = verifier
        self._clock = clock
        self._bring_in = bring_in
        self._submitted_counters: deque[int] = deque(maxlen=64)
        self._word = NotifierReply()
        self._last_report: EngineStatusReport | None = None
        self._last_seen_ms = clock.monotonic_ns() // 1_000_000
        self._timeouts = 0
        self._lonely = ""
        self._own_host = OwnHostIncidents()

    @property
    def notices(self) -> tuple[str, ...]:
        """The UI notices about notification delivery."""
        if self._caller is None:
            return (self._lonely,) if self._lonely else ()
        if self._clock.monotonic_ns() // 1_000_000 - self._last_seen_ms > NOTIFIER_SILENT_MS:
            return (f"{NOTIFIER_SILENT}; run {COMMAND} doctor",)
        return self._word.notices

    @property
    def reply(self) -> NotifierReply:
        """The notifier's last reply, with the current notices."""
        return replace(self._word, notices=self.notices)

    async def send_status(self, situation: EngineStatusReport) -> None:
        """Send the given status report to the notifier if the report has changed or a heartbeat is due."""
        situation = self._own_host.held_back(situation, self._clock.monotonic_ns() // 1_000_000)
        if self._caller is None:
            self._lonely = _no_channel_notice(situation)
            return
        held = tuple(
            it for it in self._submitted_counters if self._replay.holds(NOTIFIER_AUTHOR, it)
        )
        situation, before = replace(situation, ordered=held), self._last_report
        # User impact figures and the numbers in warnings change constantly, so they wait for the
        # next heartbeat or other change.
        if (
            before is not None
            and 0 <= situation.at_ms - before.at_ms < HEARTBEAT_INTERVAL_MS
            and replace(situation, at_ms=before.at_ms, users=before.users, warnings=before.warnings)
            == before
        ):
            return
        try:
            async with asyncio.timeout(TIMEOUT_S):
                self._word = await self._caller.send_status(situation)
        except OSError as error:
            self._last_report = None
            self._timeouts = self._timeouts + 1 if isinstance(error, TimeoutError) else 0
            if self._timeouts >= MAX_TIMEOUTS:
                self._caller.kill_notifier()
            return  # The notifier is restarting. The UI warns if that takes too long.
        self._timeouts = 0
        self._last_report, self._last_seen_ms = situation, self._clock.monotonic_ns() // 1_000_000
        for signed in self._word.submissions:
            self._pass_on(signed)

    def _pass_on(self, payload: bytes) -> None:
        """Submit an acknowledgement or a note to the log, if the authorised notifier has signed it."""
        try:
            signed = decode(payload, Signed)
            submission = decode(signed.payload, Submission)
        except Malformed as error:
            log.warning("invalid_notifier_message", why=str(error))
            return
        key = amendments_of(self._replay.state_machine.genesis).speakers.get(NOTIFIER_AUTHOR)
        if submission.author != NOTIFIER_AUTHOR or key is None:
            return
        if self._verifier.verify(key, Domain.SUBMISSION, signed.payload, signed.signature):
            why = self._bring_in(submission, payload)
            if why:
                log.warning("answer_not_ordered", why=why)
            else:
                self._submitted_counters.append(submission.counter)


def _no_channel_notice(situation: EngineStatusReport) -> str:
    """Return the UI notice for when an incident needs a person and no channel is configured."""
    if not situation.alarms:
        return ""
    newest = situation.alarms[-1]
    who = newest.service or newest.incident or newest.id
    return f"{who}: nobody was paged: no channel is configured in [notify] or [handover]"


def watched_services(
    state: ScreenState, window: SlidingWindow, local: Collection[str], now_ms: int
) -> tuple[WatchedService, ...]:
    """Return the engine's own view of the services. The actuator reads those named in ``local``."""
    watched = []
    for spec in window.manifest.service:
        shown = status_of(state, "service", spec.name)
        if spec.job or shown.mute is not None:
            continue
        is_local = spec.name in local and not spec.node
        status = window.status(spec.name) if is_local else None
        watched.append(
            WatchedService(
                spec.name,
                pid=status.process if status is not None and status.alive else 0,
                problem=(shown.detail or "unhealthy") if shown.health is Health.BROKEN else "",
                is_unread=is_local and not window.knows_status(spec.name, now_ms),
            )
        )
    return tuple(watched)


def situation_of(
    replay: Replay,
    window: SlidingWindow,
    opened_ms: Mapping[IncidentKey, int],
    resources: Mapping[str, Binding],
    now_ms: int,
    timelines: IncidentTimelines | None = None,
    impact_tracker: ImpactTracker | None = None,
) -> EngineStatusReport:
    """Build the status report for the notifier from the incident state and the engine's recent telemetry."""
    state_machine = replay.state_machine
    found, alarms = open_problems(
        state_machine, window, opened_ms, resources, now_ms, impact_tracker, timelines
    )
    key = amendments_of(state_machine.genesis).speakers.get(NOTIFIER_AUTHOR, b"")
    failing = impact_tracker.failing if impact_tracker is not None else None
    is_blind = window.is_stale(now_ms)
    return EngineStatusReport(
        at_ms=now_ms,
        fleet=state_machine.manifest.name,
        cluster=state_machine.cluster.hex(),
        epoch=state_machine.genesis.epoch,
        blind=is_blind,
        blind_reason=next(
            (it.error for it in window.checks.delayed.values() if is_blind and it.error), ""
        ),
        problems=found,
        ended=closed_incident_summaries(state_machine, timelines, impact_tracker),
        alarms=alarms,
        speaker=key.hex(),
        users=None
        if failing is None or is_blind
        else CurrentUserImpact(state_machine.manifest.slo.subject, failing),
    )
