"""The notifier's process. Each cluster has one, which sends all notifications and outlives the engine."""

import asyncio
import os
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import closing, suppress
from functools import partial
from typing import Protocol

import aiohttp
import structlog

from engine.core.aws.secret_store import AWS_SECRETS
from engine.core.clock import Clock, SystemClock
from engine.core.codec import Malformed
from engine.core.net.http_session import http_session
from engine.core.paths import DataPaths
from engine.core.process.child_config import read_child_config, write_child_config
from engine.core.process.instance_lock import init_locked_process, lock_holder_pid
from engine.core.process.scheduler import current_scheduler, next_tick
from engine.core.signing import Ed25519Signer, KeyFileError, Signer
from engine.outputs.notify.addresses import AddressBook, channel_hosts
from engine.outputs.notify.ask_subprocess import AskRunner
from engine.outputs.notify.aws_secrets import ReferencedSecrets
from engine.outputs.notify.channel_setup import build_channels, zone_of
from engine.outputs.notify.channels.discord import DiscordChannel
from engine.outputs.notify.channels.discord_clicks import DiscordClicks
from engine.outputs.notify.channels.handover import previously_delivered_alarms
from engine.outputs.notify.channels.pagerduty_responses import PagerDutyResponsePoller
from engine.outputs.notify.channels.slack import SlackChannel
from engine.outputs.notify.channels.slack_clicks import SlackClicks
from engine.outputs.notify.channels.slack_questions import SlackQuestionHandler
from engine.outputs.notify.channels.telegram import TelegramChannel
from engine.outputs.notify.channels.telegram_responses import TelegramResponseListener
from engine.outputs.notify.delivery import DeliveryMode
from engine.outputs.notify.dispatcher import ChannelProfile, Dispatcher
from engine.outputs.notify.engine_socket import serve_engine
from engine.outputs.notify.engine_status import (
    FAILING_CHANNEL,
    FAILING_HANDOVER,
    EngineStatusReport,
    NotifierReply,
)
from engine.outputs.notify.heartbeat import Heartbeat
from engine.outputs.notify.journal import DeliveryJournal, open_journal
from engine.outputs.notify.message import NotificationMessage, message_of
from engine.outputs.notify.message import format_time_of_day as time_of_day
from engine.outputs.notify.responses import NotificationResponse
from engine.outputs.notify.secrets import SECRET_VARIABLES, Secrets
from engine.outputs.notify.self_monitoring import ENGINE_SILENCE_MS, NOTHING_OBSERVED
from engine.outputs.notify.sender import DesiredNotification, Sender
from engine.outputs.notify.settings import TEST_VARIABLE, NotifierProcessConfig, NotifyConfig
from engine.outputs.notify.startup_check import StartupCheck
from engine.outputs.web.address import read_web_address
from engine.outputs.web.pages import IncidentWebPages
from engine.outputs.web.site_socket import serve_site
from engine.server.notifier.engine_watch import EngineWatch

DISPATCH_INTERVAL_S, IDLE_DISPATCH_INTERVAL_S = 0.25, 4.0
ENGINE_POLL_INTERVAL_S, MAX_WITHOUT_ENGINE_S = 1.0, 86_400.0
"""While the engine is down: how often to check for a new one, and how long to keep running."""
NEW_ENGINE_POLLS = 10
"""A new engine must last this many polls, or else its own notifier might not get to page."""
TASK_RESTART_DELAY_S = 5.0
"""Delay before a crashed auxiliary task is restarted."""
SECRETS_WAIT_S = 3.0
"""How long the start waits for secrets from AWS. A channel whose secret is late retries."""
MAX_EARLY_RESPONSES = 64
"""Maximum number of responses buffered at startup until the current notifications are known."""

log = structlog.get_logger()


class _ResponseSource(Protocol):
    """A task that receives people's acknowledgements and notes from one channel."""

    why: str
    """The reason why responses cannot be received, or empty if they can."""

    async def run(self) -> None:
        """Receive responses until cancelled."""
        ...


async def _keep_restarting(run: Callable[[], Awaitable[None]]) -> None:
    """Run an auxiliary task and restart it after errors, so that a bug in it cannot stop notifications."""
    while True:
        try:
            await run()
        except Exception as error:
            # Log only the type, because the message may contain a secret URL.
            log.error("broken_beside", why=type(error).__name__)
        await asyncio.sleep(TASK_RESTART_DELAY_S)


def _has_secret(secrets: Secrets, name: str) -> bool:
    try:
        return secrets.is_configured(name)
    except Malformed as error:
        log.warning("secret_not_used", why=str(error))
        return False


def write_notifier_config(paths: DataPaths, orders: NotifierProcessConfig) -> None:
    """Save the notifier's configuration in the data directory for its next start."""
    with suppress(Malformed):
        if read_notifier_config(paths) == orders:
            return  # The disk may be full.
    write_child_config(paths.notifier_config, orders)


def read_notifier_config(paths: DataPaths) -> NotifierProcessConfig:
    """Read the notifier's configuration from the data directory.

    Raises:
        Malformed: The file is missing or invalid.
    """
    return read_child_config(paths.notifier_config, NotifierProcessConfig)


async def run_notifier(paths: DataPaths) -> None:
    """Run the notifier for the given data directory.

    It returns when its settings change or the engine is stopped, so that its supervisor starts it
    with the new settings and release.

    Raises:
        Malformed: Another notifier is running, or a file is invalid.
    """
    # Allow only one notifier, because two would send everything twice.
    await init_locked_process(paths.notifier_dir, "teller")
    # systemd starts the notifier without a channel too.
    while not paths.notifier_config.exists():  # noqa: ASYNC110
        await asyncio.sleep(ENGINE_POLL_INTERVAL_S)
    orders = read_notifier_config(paths)
    try:
        AWS_SECRETS.add_from_file(paths.settings, SECRET_VARIABLES)
    except Malformed as error:
        log.warning("secret_not_used", why=str(error))
    await AWS_SECRETS.prefetch(*SECRET_VARIABLES, timeout_s=SECRETS_WAIT_S)
    clock = SystemClock()
    watch = EngineWatch(paths, clock)
    with closing(open_journal(paths.notifier_journal)) as journal:
        async with http_session() as session, asyncio.TaskGroup() as tasks:
            notifier = Notifier(
                paths, orders, _load_key(paths), journal, session, clock, watch=watch
            )
            current_scheduler().allow_idle()
            running = tasks.create_task(notifier.run())
            await _until_outdated(paths, orders, watch)
            running.cancel()


def _load_key(paths: DataPaths) -> Signer:
    """Return the notifier's key, or else a temporary one. Only the ledger's records need the real one."""
    try:
        return Ed25519Signer.load_or_create(paths.notifier_dir / "key")
    except (KeyFileError, OSError) as error:
        log.error("key_not_used", why=str(error))
        return Ed25519Signer.from_seed(os.urandom(32))


async def _until_outdated(
    paths: DataPaths, orders: NotifierProcessConfig, watch: EngineWatch
) -> None:
    while not watch.is_engine_stopped and paths.notifier_config.exists():
        with suppress(Malformed):
            if read_notifier_config(paths) != orders:
                return
        await next_tick(ENGINE_POLL_INTERVAL_S, IDLE_DISPATCH_INTERVAL_S)


async def until_replaced(paths: DataPaths, engine_pid: int = 0) -> None:
    """Wait until an engine other than ``engine_pid`` has run for a while, or for at most a day.

    This keeps the notifier running after the engine has died, so that it can report that outage.
    """
    holders: deque[int] = deque(maxlen=NEW_ENGINE_POLLS)
    for _ in range(int(MAX_WITHOUT_ENGINE_S / ENGINE_POLL_INTERVAL_S)):
        await asyncio.sleep(ENGINE_POLL_INTERVAL_S)
        holders.append(pid := lock_holder_pid(paths.engine))
        is_replaced = pid not in (0, engine_pid) and holders.count(pid) == NEW_ENGINE_POLLS
        if is_replaced or not paths.notifier_dir.exists():
            return


class Notifier:
    """The running notifier: a dispatcher that decides what to send, and a task for each channel."""

    def __init__(
        self,
        paths: DataPaths,
        orders: NotifierProcessConfig,
        signer: Signer,
        journal: DeliveryJournal,
        session: aiohttp.ClientSession,
        clock: Clock,
        secrets: Secrets | None = None,
        watch: EngineWatch | None = None,
    ) -> None:
        """Set up the channels and resume from the state in ``journal``.

        By default, the secrets are those in the directory that the settings name. With ``watch``,
        the notifier also pages about an engine that has never reported.
        """
        self._paths = paths
        self._signer = signer
        self._journal = journal
        self._clock = clock
        self._notify_config = notify = orders.notify or NotifyConfig()
        secrets = secrets or ReferencedSecrets(notify.secrets)
        self._watch = watch
        hosts = partial(channel_hosts, orders, secrets)
        self._addresses = AddressBook(paths.notifier_dir / "addresses.json", hosts, clock)
        crew = list(
            build_channels(notify, secrets, session, clock, journal.newest_receipt, orders.handover)
        )
        self.senders = {
            it.member.name: Sender(
                it.member.name, it.channel, journal, clock, it.gap_s, self._called
            )
            for it in crew
        }
        self._startup_check = StartupCheck(
            os.environ.get(TEST_VARIABLE, ""),
            build_channels(notify, secrets, session, clock),
            paths.notifier_dir / "channel_tests.json",
            clock,
        )
        self._dispatcher = self._go_on([it.member for it in crew])
        self._persons = {it.member.name: it.member.person for it in crew}
        self._to = {it.member.name: it.member.to for it in crew}
        self._send_once_channels = {
            it.member.name for it in crew if it.member.delivery_mode is DeliveryMode.ONCE
        }
        self._previously_delivered = previously_delivered_alarms(paths.engine / "handover.jsonl")
        self.pages = None
        if notify.public_url:
            self.pages = IncidentWebPages(notify, paths.links_key, journal, self.take, clock, paths)
        self._situation = watch.assumed_report if watch is not None else None
        self._has_report = asyncio.Event()
        self._last_seen_ms = self._monotonic_ms()
        self._knows_messages = False
        self._early: deque[NotificationResponse] = deque(maxlen=MAX_EARLY_RESPONSES)
        self._heartbeat = Heartbeat(secrets, session) if notify.heartbeat else None
        self._questions: SlackQuestionHandler | None = None
        self._ears: dict[str, _ResponseSource] = {}
        """The response listener of each channel, by channel name."""
        self._with_warnings: list[TelegramResponseListener | DiscordChannel] = []
        for one in crew:
            if isinstance(one.channel, SlackChannel) and _has_secret(secrets, "slack-app-token"):
                ask_runner, has_model = AskRunner(paths.private), paths.llm_worker_socket.exists
                self._questions = SlackQuestionHandler(
                    one.channel, ask_runner, self.incident_at, has_model, clock
                )
                clicks = SlackClicks(one.channel, session, self.take, self._questions.take)
                self._ears["Slack"] = clicks
            elif isinstance(one.channel, TelegramChannel):
                message_at = partial(journal.notification_for_message, "telegram")
                self._ears["Telegram"] = telegram = TelegramResponseListener(
                    one.channel, self.take, message_at
                )
                self._with_warnings.append(telegram)
            elif isinstance(one.channel, DiscordChannel):
                self._ears["Discord"] = DiscordClicks(one.channel, secrets, session, self.take)
                self._with_warnings.append(one.channel)
        if "pagerduty" in self.senders and _has_secret(secrets, "pagerduty-api-token"):
            answers = PagerDutyResponsePoller(notify, secrets, session, self._alerts, self.take)
            self._ears["PagerDuty"] = answers

    def _go_on(self, members: list[ChannelProfile]) -> Dispatcher:
        try:
            return Dispatcher(self._notify_config, members, self._journal.state)
        except Malformed as error:
            # Notification names are deterministic, so the channels still recognize the open ones.
            log.warning("memory_not_used", why=str(error))
            return Dispatcher(self._notify_config, members)

    async def run(self) -> None:
        """Serve the engine's socket, dispatch and send notifications until cancelled."""
        with self._addresses.installed():
            await self._run_tasks()

    async def _serve_engine(self) -> None:
        async with serve_engine(self._paths.notifier_socket, self.receive):
            await asyncio.Event().wait()

    async def _run_tasks(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            # On a read-only disk there is no socket, and the page says so.
            tasks.create_task(_keep_restarting(self._serve_engine))
            tasks.create_task(_keep_restarting(self._addresses.run))
            if self._watch is not None:
                tasks.create_task(_keep_restarting(self._watch.run))
            tasks.create_task(self._think())
            if self.pages is not None and self._paths.is_isolated:
                serve = partial(serve_site, self._paths.site_socket, self.pages.site, self._clock)
                tasks.create_task(_keep_restarting(serve))
            elif self.pages is not None:
                tasks.create_task(_keep_restarting(self.pages.server.run))
            for sender in self.senders.values():
                tasks.create_task(sender.run())
            tasks.create_task(self._startup_check.run())
            for ear in self._ears.values():
                tasks.create_task(_keep_restarting(ear.run))
            if self._questions is not None:
                tasks.create_task(_keep_restarting(self._questions.run))
            if self._heartbeat is not None:
                tasks.create_task(_keep_restarting(partial(self._heartbeat.run, self._is_healthy)))

    # --- engine status ----------------------------------------------------------------------------

    def receive(self, situation: EngineStatusReport) -> NotifierReply:
        """Store the engine's status report, and return the notifier's reply.

        The reply holds warnings for the UI, and people's responses to submit to the ledger.
        """
        situation = situation.without_history(self._situation)
        self._situation, self._last_seen_ms = situation, self._monotonic_ms()
        self._has_report.set()
        if self._watch is not None:
            self._watch.receive(situation)
        submissions = self._dispatcher.due_submissions(
            situation, self._signer, self._clock.unix_ms()
        )
        return NotifierReply(self.notices, submissions, self._startup_check.results)

    @property
    def notices(self) -> tuple[str, ...]:
        """The notifier's status messages, such as delivery failures, that every UI client must show."""
        zone, found = zone_of(self._notify_config), []
        for name, sender in self.senders.items():
            if sender.stuck_ms and name not in self._send_once_channels:
                since = time_of_day(sender.stuck_ms, zone)
                found.append(f"{FAILING_CHANNEL} {name} have FAILED since {since}: {sender.why}")
        if self._dispatcher.passed_over:
            steps = self._notify_config.steps
            failed_channels = ", ".join(
                dict.fromkeys(steps[it].by for it in sorted(self._dispatcher.passed_over))
            )
            found.append(f"paging via {failed_channels} failed, so the next step was paged instead")
        if self._heartbeat is not None and self._heartbeat.why:
            found.append(f"the heartbeat failed: {self._heartbeat.why}")
        found += [
            f"cannot receive acknowledgements from {it}: {ear.why}"
            for it, ear in self._ears.items()
            if ear.why
        ]
        found += [it.warning for it in self._with_warnings if it.warning]
        if self._questions is not None and self._questions.why:
            found.append(f"cannot answer questions in Slack: {self._questions.why}")
        if why := self._web_problem():
            found.append(f"cannot serve the incident pages that notifications link to: {why}")
        return (*found, *self._of_handover())

    def _web_problem(self) -> str:
        if self.pages is None:
            return ""
        is_separate = self._paths.is_isolated
        return read_web_address(self._paths).problem if is_separate else self.pages.server.why

    def _of_handover(self) -> tuple[str, ...]:
        """Return a UI notice on whether the newest alarm reached the ``[handover]`` command or webhook."""
        senders, situation = (
            [self.senders[it] for it in sorted(self._send_once_channels)],
            self._situation,
        )
        alarms = (*situation.alarms, *self._dispatcher.alarms) if situation is not None else ()
        if situation is None or not senders or not alarms:
            return ()
        newest = alarms[-1]
        if why := "; ".join(it.why for it in senders if it.why):
            return (f"{newest.id}: {FAILING_HANDOVER}: {why}",)
        message = message_of(newest, situation.fleet, situation.cluster)
        is_delivered = newest.id in self._previously_delivered or all(
            it.has(message) for it in senders
        )
        return (f"{newest.id}: escalation delivered",) if is_delivered else ()

    def _monotonic_ms(self) -> int:
        return self._clock.monotonic_ns() // 1_000_000

    # --- dispatching ------------------------------------------------------------------------------

    async def _think(self) -> None:
        scheduler = current_scheduler()
        while True:
            before = [*self._dispatcher.messages]
            self.think()
            self._has_report.clear()  # The external monitor reports to itself while it thinks.
            if [*self._dispatcher.messages] != before or (
                self._situation and self._situation.problems
            ):
                scheduler.keep_active()
            await scheduler.wait(self._has_report, DISPATCH_INTERVAL_S, IDLE_DISPATCH_INTERVAL_S)

    def think(self) -> None:
        """Compute the current notifications, save the state and update each channel's sender."""
        if self._situation is None:
            return
        now_ms, monotonic_ms = self._clock.unix_ms(), self._monotonic_ms()
        wanted = self._dispatcher.step(
            self._situation,
            monotonic_ms - self._last_seen_ms,
            now_ms,
            monotonic_ms,
            self._journal.open_notifications(),
            lambda channel, message: self.senders[channel].page_state(message),
            self._watch.observed if self._watch is not None else NOTHING_OBSERVED,
        )
        if self._situation.is_assumed and not wanted:
            return
        self._knows_messages = True
        early = [it for it in self._early if self._dispatcher.take(it, now_ms)]
        self._early.clear()
        # Save before sending, so that a restarted notifier uses the same notification names.
        self._journal.keep(self._dispatcher.state)
        if self.pages is not None:
            self.pages.step(self._dispatcher.messages, self._situation)
            for answer in early:
                self.pages.answer(answer)
        for name, rows in wanted.items():
            if name in self._send_once_channels:
                if not self._situation.is_assumed:
                    self._journal.let_go(name, but={it.name for it, _ in rows})
                notifications = [
                    DesiredNotification(it, how)
                    for it, how in rows
                    if it.alarm and it.alarm.id not in self._previously_delivered
                ]
            else:
                notifications = [
                    DesiredNotification(self._linked(it, self._persons[name]), how)
                    for it, how in rows
                ]
            self.senders[name].want(notifications)

    def _linked(self, message: NotificationMessage, person: str) -> NotificationMessage:
        if self.pages is None or message.warnings or message.is_notice:
            return message
        return self.pages.linked(message, person)

    def _called(self, channel: str, message: NotificationMessage) -> None:
        if self._situation is not None and channel not in self._send_once_channels:
            self._dispatcher.called(channel, message, self._situation, self._clock.unix_ms())
            if self.pages is not None:
                self.pages.call(channel, message, self._to[channel])
            # Save immediately, because the page will not be sent again just to be recorded.
            self._journal.keep(self._dispatcher.state)

    def take(self, answer: NotificationResponse) -> None:
        """Process a person's response to a notification."""
        if not self._knows_messages:
            # A response can arrive before the first dispatch has determined the notifications.
            self._early.append(answer)
        elif self._dispatcher.take(answer, self._clock.unix_ms()):
            if self.pages is not None:
                self.pages.answer(answer)
            log.info(
                "answered", channel=answer.channel, message=answer.message, note=bool(answer.text)
            )
            self.think()

    def incident_at(self, message_ts: str) -> str:
        """Return the number of the incident that a Slack message reports, given the message's timestamp."""
        message = self._journal.notification_for_message("slack", message_ts)
        return self._dispatcher.incident_of(message).rpartition("#")[2]

    def _alerts(self) -> dict[str, str]:
        open_receipts = self._journal.open_on_channel("pagerduty")
        return {name: receipt.get("key", name) for name, receipt in open_receipts.items()}

    def _is_healthy(self) -> bool:
        """Check whether the system is healthy enough to send a heartbeat.

        The agents must have a quorum, the engine must be reporting, no alarm about the swarm may be
        active, and no page may be failing to deliver.
        """
        if self._situation is None or self._dispatcher.alarms:
            return False
        silent_ms = self._monotonic_ms() - self._last_seen_ms
        stuck = any(it.is_page_stuck for it in self.senders.values())
        return self._situation.ready and silent_ms < ENGINE_SILENCE_MS and not stuck
