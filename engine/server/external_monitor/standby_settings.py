"""The settings that the engine sends to the standby notifier, and the channels that work there."""

from collections.abc import Iterator
from urllib.parse import urlsplit

import msgspec
from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.outputs.notify.secrets import Secrets, needed_secrets
from engine.outputs.notify.settings import LOOPBACK, NotifierProcessConfig, NotifyConfig

_OPTIONAL_SECRETS = {
    "pagerduty": "pagerduty-api-token",
    "webhook": "webhook-secret",
    "ntfy": "ntfy-token",
}
"""The Slack app token is missing on purpose: a second user of it would take the engine's clicks."""


class StandbyChannels(msgspec.Struct, frozen=True):
    """The part of ``[notify]`` that another machine can use, with its secrets."""

    notify: NotifyConfig = NotifyConfig()
    secrets: dict[str, str] = {}
    left_out: dict[str, str] = {}
    """The reason for each channel that the standby cannot use."""

    @property
    def names(self) -> list[str]:
        """The names of the usable channels."""
        return NotifierProcessConfig(self.notify).channel_names

    @property
    def can_page(self) -> bool:
        """Whether any paging step remains."""
        return bool(self.notify.steps)


class StandbySettings(msgspec.Struct, frozen=True):
    """What the standby notifier needs to know while the engine is down."""

    fleet: str
    host: str
    """The host name of the engine's machine."""
    services: tuple[str, ...] = ()
    """The monitored services on that machine."""
    site: str = ""
    """The site that the machine serves, if it is known."""
    channels: StandbyChannels = StandbyChannels()


def standby_channels(notify: NotifyConfig, secrets: Secrets) -> StandbyChannels:
    """Return the channels of ``notify`` that work on another machine, and only their secrets."""
    left_out: dict[str, str] = {}
    found: dict[str, str] = {}
    for channel in NotifierProcessConfig(notify).channel_names:
        needed = needed_secrets(channel, notify)
        optional = [it for name, it in _OPTIONAL_SECRETS.items() if name == channel]
        try:
            own = {name: value for name in (*needed, *optional) if (value := secrets.find(name))}
        except Malformed as error:
            left_out[channel] = str(error)
            continue
        if missing := [it for it in needed if it not in own]:
            left_out[channel] = f"the secret {missing[0]} is not a file in {secrets.directory}"
        elif channel == "sns":
            left_out[channel] = "it needs the AWS credentials of the engine's host"
        elif _is_local(channel, notify, own):
            left_out[channel] = "it needs a program, file or server on the engine's host"
        else:
            found |= own
    return StandbyChannels(portable(notify, *left_out), found, left_out)


def portable(notify: NotifyConfig, *without: str) -> NotifyConfig:
    """Return ``notify`` without the named channels, the command, the heartbeat and the web interface."""
    default, dropped = NotifyConfig(), {"command", *without}
    cleared = {*dropped, "heartbeat", "public_url", "secrets"} & set(default.__struct_fields__)
    steps = tuple(it for it in notify.steps if it.by not in dropped)
    return replace(notify, page=steps, **{name: getattr(default, name) for name in cleared})


def _is_local(channel: str, notify: NotifyConfig, secrets: dict[str, str]) -> bool:
    if channel == "mail":
        return bool(notify.smtp.authority) or notify.smtp.server.rpartition(":")[0] in LOOPBACK
    return channel == "command" or any(it in LOOPBACK for it in _hosts(channel, notify, secrets))


def _hosts(channel: str, notify: NotifyConfig, secrets: dict[str, str]) -> Iterator[str | None]:
    urls = [value for name, value in secrets.items() if name.endswith("-url")]
    urls.append(
        getattr(notify if channel in ("webhook", "ntfy") else notify.addresses, channel, "")
    )
    for url in urls:
        try:
            yield urlsplit(str(url)).hostname
        except ValueError:
            continue  # The channel reports an invalid URL when it sends.
