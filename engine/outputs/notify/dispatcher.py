"""Routing of notifications to channels, from the engine's status and people's responses. No I/O."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.core.signing import Signer
from engine.outputs.notify.crash_warnings import CrashWarnings
from engine.outputs.notify.delivery import DeliveryMode, DeliveryOptions
from engine.outputs.notify.engine_status import (
    EngineStatusReport,
    EscalationAlarm,
    NotificationStage,
)
from engine.outputs.notify.escalation import PageState, PagingEscalations
from engine.outputs.notify.grouping import NotificationGrouper, notification_name
from engine.outputs.notify.message import NotificationMessage, message_of, to_plain_line
from engine.outputs.notify.novelty import AlarmCauses
from engine.outputs.notify.responses import NotificationResponse, NotifierOutbox
from engine.outputs.notify.self_monitoring import (
    ENGINE_SILENCE_MS,
    NOTHING_OBSERVED,
    Observed,
    SelfMonitor,
)
from engine.outputs.notify.settings import NotifyConfig
from engine.outputs.notify.warnings import WarningGrouper
from engine.outputs.summary.formatting import capitalize_first
from engine.outputs.summary.impact import MIN_IMPACT_PERMILLE

MAX_TITLE = 100

MAX_REMEMBERED_NOTIFICATIONS = 500
"""Maximum number of notifications whose incident key is remembered."""


def with_ongoing(
    message: NotificationMessage, situation: EngineStatusReport
) -> NotificationMessage:
    """Add a note on other open incidents or failing user requests to a "resolved" notification.

    A resolution is announced some time after the incident closes, so it can arrive during the next
    outage. Any other message is returned unchanged.
    """
    if not message.is_over or not message.settled:
        return message
    return replace(message, ongoing=_describe(situation))


def _describe(situation: EngineStatusReport) -> str:
    incidents = [it for it in situation.problems if not it.is_own]
    if incidents:
        worst = max(incidents, key=lambda it: (it.stage.rank, it.since_ms))
        title = to_plain_line(worst.title, MAX_TITLE).rstrip(".")
        if len(incidents) == 1:
            return f"{worst.key} is still open: {title}"
        return f"{len(incidents)} other incidents are still open, including {worst.key}: {title}"
    if situation.users is not None and situation.users.failing >= MIN_IMPACT_PERMILLE:
        return "user requests are failing now"
    return ""


def notice_messages(status: EngineStatusReport) -> list[NotificationMessage]:
    """Return one message for each recent change of the fleet."""
    return [
        NotificationMessage(
            name=notification_name(status.cluster, f"fleet {it.epoch}"),
            fleet=status.fleet,
            stage=NotificationStage.OVER,
            title=capitalize_first(it.text),
            since_ms=it.at_ms,
            ended_ms=it.at_ms,
            is_notice=True,
        )
        for it in status.fleet_notices
    ]


class ChannelProfile(NamedTuple):
    """The properties of one channel that determine which notifications it gets, and when."""

    name: str
    delivery_mode: DeliveryMode
    receives_all: bool
    steps: tuple[int, ...] = ()
    """The paging steps that use this channel. A channel without steps receives every page."""
    person: str = ""
    """The channel's only recipient, whose messages get a personal response link.

    Empty if there may be several.
    """
    to: str = ""
    """The recipients of the channel, as written in the settings."""


class DispatcherState(msgspec.Struct, omit_defaults=True):
    """The dispatcher's state, which persists across notifier restarts."""

    grouper: NotificationGrouper = msgspec.field(name="board", default_factory=NotificationGrouper)
    calls: PagingEscalations = msgspec.field(default_factory=PagingEscalations)
    speech: NotifierOutbox = msgspec.field(default_factory=NotifierOutbox)
    about: dict[str, str] = {}
    """The newest incident key of each notification, kept because people also ask about resolved incidents."""
    alarm_causes: AlarmCauses = msgspec.field(default_factory=AlarmCauses)
    warnings: WarningGrouper = msgspec.field(default_factory=WarningGrouper)
    crashes: CrashWarnings = msgspec.field(default_factory=CrashWarnings)


class Dispatcher:
    """Logic that decides which notifications each channel should show. It sends nothing itself."""

    def __init__(
        self, notify: NotifyConfig, members: Sequence[ChannelProfile], state: bytes = b""
    ) -> None:
        """Resume from ``state``, as saved by a previous dispatcher.

        Raises:
            Malformed: The state is invalid, for example because another release wrote it.
        """
        self._notify_config = notify
        self._members = members
        try:
            self._memory = (
                msgspec.json.decode(state, type=DispatcherState) if state else DispatcherState()
            )
        except msgspec.DecodeError as error:
            raise Malformed(str(error)) from None
        self._own = SelfMonitor(self._memory.grouper.own)
        self._messages: Mapping[str, NotificationMessage] = {}

    @property
    def state(self) -> bytes:
        """The serialized state, from which a later dispatcher can resume."""
        return msgspec.json.encode(self._memory)

    @property
    def alarms(self) -> tuple[EscalationAlarm, ...]:
        """The active alarms about the swarm's own health."""
        return self._memory.grouper.own

    @property
    def passed_over(self) -> set[int]:
        """The paging steps that were skipped because their channel failed to deliver the page."""
        # The saved state may be from settings with more paging steps.
        return self._memory.calls.passed_over & set(range(len(self._notify_config.steps)))

    def step(
        self,
        situation: EngineStatusReport,
        silent_ms: int,
        now_ms: int,
        monotonic_ms: int,
        open_names: Collection[str],
        page_state: Callable[[str, NotificationMessage], PageState],
        observed: Observed = NOTHING_OBSERVED,
    ) -> dict[str, list[tuple[NotificationMessage, DeliveryOptions]]]:
        """Return the notifications that each channel should now show, with their delivery options.

        Args:
            situation: The engine's latest status.
            silent_ms: The age of that status.
            now_ms: The current time in Unix milliseconds.
            monotonic_ms: The current time on a monotonic clock.
            open_names: The names of the notifications that some channel still shows as open.
            page_state: Function that returns the state of a page in a channel.
            observed: What the notifier has observed itself.
        """
        own = self._own.step(situation, silent_ms, monotonic_ms, observed)
        if situation.is_assumed and not own:
            return {}
        grouped = self._memory.grouper.step(situation, own, now_ms, open_names)
        messages = [with_ongoing(it, situation) for it in grouped]
        self._messages = {message.name: message for message in messages}
        self._remember(messages, own)
        calls, steps = self._memory.calls, self._notify_config.steps
        calls.forget(self._messages)
        on_call_steps = self._notify_config.on_call_steps(now_ms)
        by_step = {step: member.name for member in self._members for step in member.steps}
        for message in messages:

            def state_of(step: int, page: NotificationMessage = message) -> PageState:
                return page_state(by_step[step], page) if step in by_step else PageState.UNDELIVERED

            calls.step(message, steps, state_of, now_ms, on_call_steps)
        quiet = self._notify_config.is_quiet(now_ms)
        of_incidents = self._memory.alarm_causes.renamed(situation.alarms, situation.problems)
        alarms = [
            (
                message_of(it, situation.fleet, situation.cluster),
                DeliveryOptions(DeliveryMode.ONCE),
            )
            for it in (*of_incidents, *own)
        ]
        wanted = {
            member.name: alarms
            if member.delivery_mode is DeliveryMode.ONCE
            else [(it, self._listener(member, it, quiet=quiet)) for it in messages]
            for member in self._members
        }
        if situation.is_assumed:
            return wanted
        if silent_ms >= ENGINE_SILENCE_MS:  # An old status clears no warning.
            situation = msgspec.structs.replace(situation, blind=True)
        warnings = self._memory.warnings.step(situation, now_ms, open_names)
        for member in filter(self._receives_warnings, self._members):
            options = DeliveryOptions(
                member.delivery_mode, receives_all=True, is_called=False, is_quiet=quiet
            )
            wanted[member.name] += [(it, options) for it in warnings]
            if member.delivery_mode is not DeliveryMode.ALERT:
                wanted[member.name] += [(it, options) for it in notice_messages(situation)]
        for name, message, options in self._crash_warnings(situation, now_ms, open_names):
            wanted[name].append((message, options))
        return wanted

    def _crash_warnings(
        self, situation: EngineStatusReport, now_ms: int, open_names: Collection[str]
    ) -> Iterator[tuple[str, NotificationMessage, DeliveryOptions]]:
        """Yield each warning about crashes with one paging channel, if no channel gets warnings."""
        memory = self._memory
        if any(map(self._receives_warnings, self._members)):
            # Keep stepping, to close an alert that was opened under earlier settings.
            situation = msgspec.structs.replace(situation, warnings=())
        for message, opened_ms in memory.crashes.step(
            situation, memory.grouper.cases, self._messages, now_ms, open_names
        ):
            # The recipient is the one at the opening, so a new shift gets no second copy.
            member = self._quietest_channel(opened_ms)
            if member is None:
                continue
            # A program must be able to close its alert, but a person needs no second message.
            if member.delivery_mode is DeliveryMode.ALERT or member.name.startswith("command"):
                yield member.name, message, DeliveryOptions(member.delivery_mode, receives_all=True)
            elif not message.is_over:
                yield member.name, message, DeliveryOptions(DeliveryMode.ONCE)

    def _quietest_channel(self, at_ms: int) -> ChannelProfile | None:
        """Return ntfy, which can deliver silently, or else the first paging step that is on call."""
        on_call_steps = sorted(self._notify_config.on_call_steps(at_ms))
        listed = [it for step in on_call_steps for it in self._members if step in it.steps]
        unlisted = [it for it in self._members if not it.steps]
        silent = [it for it in (*listed, *unlisted) if it.name.startswith("ntfy")]
        return next(iter(silent or listed), None)

    def _receives_warnings(self, member: ChannelProfile) -> bool:
        """Check whether a message on the given channel wakes nobody, so that the channel can get warnings.

        Email and Teams qualify unless the setting ``page`` names them.
        """
        is_named_in_page = bool(self._notify_config.page and member.steps)
        return member.receives_all or (member.name in ("mail", "teams") and not is_named_in_page)

    def _remember(
        self, messages: Sequence[NotificationMessage], own: Collection[EscalationAlarm]
    ) -> None:
        about, alarms = self._memory.about, {it.id for it in own}
        for message in messages:
            if keys := [key for key in message.keys if key not in alarms]:
                about[message.name] = keys[-1]
        for name in list(about)[:-MAX_REMEMBERED_NOTIFICATIONS]:
            del about[name]

    def incident_of(self, message: str) -> str:
        """Return the key of the incident that the notification ``message`` reports, or ""."""
        return self._memory.about.get(message, "")

    def _listener(
        self, member: ChannelProfile, message: NotificationMessage, *, quiet: bool
    ) -> DeliveryOptions:
        calls = self._memory.calls
        called = not member.steps or any(calls.is_called(message, it) for it in member.steps)
        rounds = calls.round(message, is_listed=bool(member.steps))
        return DeliveryOptions(member.delivery_mode, member.receives_all, called, rounds, quiet)

    # --- responses from people --------------------------------------------------------------------

    @property
    def messages(self) -> Collection[NotificationMessage]:
        """The current notifications."""
        return self._messages.values()

    def take(self, answer: NotificationResponse, now_ms: int) -> bool:
        """Record a person's acknowledgement or note.

        Return False if it is a duplicate, or if its notification has no open incident.
        """
        message = self._messages.get(answer.message)
        if message is None or not message.keys or not self._memory.speech.is_new(answer):
            return False
        until_ms = now_ms + 1_000 * self._notify_config.acknowledged_s
        keys: Sequence[str] = message.keys
        if not answer.text:
            keys = self._memory.grouper.acknowledge(keys, answer.person, until_ms)
        own = {alarm.id for alarm in self.alarms}
        self._memory.speech.add(answer, [key for key in keys if key not in own], until_ms)
        return True

    def called(
        self, channel: str, message: NotificationMessage, situation: EngineStatusReport, now_ms: int
    ) -> None:
        """Queue a ledger record that people were paged on the given notification channel.

        Nothing is queued if the notifier may not write to the ledger.
        """
        if situation.speaker:
            own = {alarm.id for alarm in self.alarms}
            keys = [key for key in message.keys if key not in own]
            self._memory.speech.call(channel, keys, now_ms)

    def due_submissions(
        self, situation: EngineStatusReport, signer: Signer, now_ms: int
    ) -> tuple[bytes, ...]:
        """Return the acknowledgements, notes and paging records to submit to the ledger now, signed."""
        return self._memory.speech.due_submissions(situation, signer, now_ms)
