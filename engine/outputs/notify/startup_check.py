"""The test notification that a deployed notifier sends to each channel, once per deployment."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from pathlib import Path

import msgspec
import structlog
from msgspec.structs import replace

from engine.core.clock import Clock
from engine.core.codec import Malformed, digest_of
from engine.core.io.files import replace_file
from engine.outputs.notify.channel import DeliveryError, NoRecipientError, Notification
from engine.outputs.notify.channel_check import sample_notifications
from engine.outputs.notify.channel_setup import ConfiguredChannel
from engine.outputs.notify.delivery import DeliveryMode
from engine.outputs.notify.engine_status import ChannelTest, NotificationStage
from engine.outputs.notify.message import to_plain_line

FIRST_RETRY_S, MAX_RETRY_S = 5.0, 120.0
MAX_UNCONFIRMED = 3
"""Maximum number of attempts that may have reached somebody. Rejected ones are repeated forever."""
MAX_RECORDS = 500

log = structlog.get_logger()


class _TestRecord(msgspec.Struct):
    """The stored progress of one deployment's test of one channel."""

    channel: str
    delivered_ms: int = 0
    unconfirmed: int = 0
    unconfirmed_resolutions: int = 0
    is_open: bool = False
    """Whether the receiver may have an alert that must be resolved."""
    error: str = ""

    @property
    def is_due(self) -> bool:
        return not self.delivered_ms and self.unconfirmed < MAX_UNCONFIRMED

    @property
    def result(self) -> ChannelTest:
        return ChannelTest(self.channel, 0 if self.is_open else self.delivered_ms, self.error)


class StartupCheck:
    """Task that tests the channels beside their senders, so that no page waits for a test."""

    def __init__(
        self,
        deployment: str,
        channels: Iterable[ConfiguredChannel],
        file: Path,
        clock: Clock,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        """Resume from ``file``. With an empty ``deployment``, only resolve earlier test alerts."""
        self._channels = {it.member.name: it for it in channels}
        self._file = file
        self._clock = clock
        self._sleep = sleep
        self._records = dict(list(_read_records(file).items())[-MAX_RECORDS:])
        self._current: list[str] = []
        for channel in self._channels if deployment else ():
            name = f"test-{digest_of('message', f'{deployment} {channel}'.encode()).hex()[:16]}"
            self._records.setdefault(name, _TestRecord(channel))
            self._current.append(name)
        for name, record in self._records.items():
            if name not in self._current and not record.delivered_ms and not record.is_open:
                # Its deployment was rolled back. If a person applies it again, the test is repeated.
                self._records[name] = _TestRecord(record.channel)

    @property
    def results(self) -> tuple[ChannelTest, ...]:
        """The state of each channel's test. An alert counts as delivered once it is resolved."""
        return tuple(self._records[name].result for name in self._current)

    async def run(self) -> None:
        """Return when every test has ended and every test alert is resolved."""
        if self._records:
            self._save()
        async with asyncio.TaskGroup() as tasks:
            for name, record in self._records.items():
                if record.channel in self._channels:
                    tasks.create_task(self._complete(name, record))

    async def _complete(self, name: str, record: _TestRecord) -> None:
        channel, delay_s = self._channels[record.channel], FIRST_RETRY_S
        while record.is_open or (record.is_due and name in self._current):
            opening, *_, closing = sample_notifications(
                channel.member.delivery_mode, "test", self._clock.unix_ms(), name
            )
            if record.is_open:
                error = await self._resolve(channel, closing, record)
            else:
                error = await self._open(channel, opening, record)
            self._save()
            if error is not None:
                log.warning("channel_test_failed", channel=record.channel, why=record.error)
                await self._sleep(min(max(delay_s, error.again_s), MAX_RETRY_S))
                delay_s = min(2 * delay_s, MAX_RETRY_S)

    async def _open(
        self, channel: ConfiguredChannel, opening: Notification, record: _TestRecord
    ) -> DeliveryError | None:
        # A program may open an alert too, but a person needs no second message.
        is_program = record.channel.startswith(("webhook", "command"))
        record.is_open = is_program or channel.member.delivery_mode is DeliveryMode.ALERT
        if not record.is_open:
            notice = replace(opening.message, stage=NotificationStage.WARNING, is_notice=True)
            opening = replace(opening, message=notice)
        record.unconfirmed += 1
        self._save()  # The process may end during the request.
        error = await _send(channel, replace(opening, repeats=record.unconfirmed > 1))
        if error is None:
            record.delivered_ms = self._clock.unix_ms()
        elif not error.may_have_arrived:
            record.unconfirmed -= 1
            record.is_open = False
        record.error = to_plain_line(str(error or ""))
        return error

    async def _resolve(
        self, channel: ConfiguredChannel, closing: Notification, record: _TestRecord
    ) -> DeliveryError | None:
        error = await _send(channel, closing)
        # A failing command or webhook may page somebody with every attempt.
        if (
            error
            and error.may_have_arrived
            and channel.member.delivery_mode is not DeliveryMode.ALERT
        ):
            record.unconfirmed_resolutions += 1
        record.is_open = error is not None and record.unconfirmed_resolutions < MAX_UNCONFIRMED
        if record.delivered_ms:
            record.error = to_plain_line(f"cannot resolve the test alert: {error}") if error else ""
        return error

    def _save(self) -> None:
        try:
            replace_file(self._file, msgspec.json.encode(self._records))
        except OSError as error:
            log.warning("channel_tests_not_saved", why=error.strerror)


def _read_records(file: Path) -> dict[str, _TestRecord]:
    try:
        records = msgspec.json.decode(file.read_bytes(), type=dict[str, _TestRecord])
    except FileNotFoundError:
        return {}
    except (OSError, ValueError) as error:
        log.warning("channel_tests_not_read", why=type(error).__name__)
        return {}
    for record in records.values():
        if record.unconfirmed and not record.delivered_ms:
            record.error = record.error or "the notifier stopped during the test"
    return records


async def _send(channel: ConfiguredChannel, notification: Notification) -> DeliveryError | None:
    try:
        await channel.channel.send(notification)
    except NoRecipientError:
        return None  # A new subscription takes time, and a deployment checks it separately.
    except DeliveryError as error:
        return error
    except Malformed as error:
        return DeliveryError(str(error))
    except Exception as error:
        # Report only the type, because the message may contain a secret URL.
        return DeliveryError(f"internal error: {type(error).__name__}", may_have_arrived=True)
    return None
