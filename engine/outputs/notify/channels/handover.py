"""Notification channels for the escalation command and webhook in the policy's ``[handover]`` table.

Each alarm is sent once, in its own JSON format, and no resolution is sent.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

import msgspec

from engine.consensus.cluster.policy import EscalationConfig
from engine.core.clock import Clock
from engine.core.net.http_session import http_session
from engine.outputs.notify.channel import Channel, DeliveryError, Notification
from engine.outputs.notify.channels.command import deliver_to_command
from engine.outputs.notify.http import send_http_request

COMMAND, WEBHOOK = "handover command", "handover webhook"
ABOUT = "about"
"""The receipt field that holds the key of the incident or alarm."""


def handover_channels(handover: EscalationConfig, clock: Clock) -> dict[str, Channel]:
    """Return the notification channels that the escalation settings (``[handover]``) configure, by name."""
    timeout_s, channels = handover.within_ms / 1_000, dict[str, Channel]()
    if handover.command:
        channels[COMMAND] = _HandoverChannel(
            partial(deliver_to_command, handover.command, timeout_s), clock
        )
    if handover.webhook:
        channels[WEBHOOK] = _HandoverChannel(partial(_post, handover.webhook, timeout_s), clock)
    return channels


class _HandoverChannel:
    def __init__(self, deliver: Callable[[bytes], Awaitable[None]], clock: Clock) -> None:
        self._deliver = deliver
        self._clock = clock

    async def send(self, notification: Notification) -> dict[str, str]:
        message, alarm = notification.message, notification.message.alarm
        assert alarm is not None, "this channel receives only alarms"
        whose = {"fleet": message.fleet, "cluster": message.cluster[:12]}
        fields = msgspec.structs.asdict(alarm)
        del fields["ends_with_command"]  # It only affects the layout of notifications.
        body = msgspec.json.encode({"alarm": fields, **whose, "at_ms": self._clock.unix_ms()})
        try:
            await self._deliver(body)
        except DeliveryError as error:
            error.only_this = True  # A rejected alarm must not delay other alarms.
            raise
        return {ABOUT: alarm.incident or alarm.id}


async def _post(url: str, timeout_s: float, body: bytes) -> None:
    headers = {"Content-Type": "application/json"}
    # Use a new session each time, so that no cookies or connections are reused.
    async with http_session() as session:
        post = partial(send_http_request, session, "POST", url, headers=headers, body=body)
        answer = await post(timeout_s=timeout_s, status_only=True, as_written=True)
    if not 200 <= answer.status < 300:
        raise DeliveryError(f"HTTP status {answer.status}")


class _Recorded(msgspec.Struct):
    id: str
    outcome: str
    """The delivery error, or empty if the alarm was delivered."""


def previously_delivered_alarms(record: Path) -> frozenset[str]:
    """Return the ids of the alarms that an older version of this program already delivered.

    ``record`` is the ``handover.jsonl`` file that it wrote.
    """
    try:
        lines = record.read_bytes().splitlines()
    except OSError:
        return frozenset()
    outcomes = {}
    for line in lines:
        try:
            recorded = msgspec.json.decode(line, type=_Recorded)
        except ValueError:
            continue  # Treat a partially written line as absent.
        outcomes[recorded.id] = recorded.outcome
    return frozenset(name for name, outcome in outcomes.items() if not outcome)
