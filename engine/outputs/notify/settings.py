"""The ``[notify]`` settings: who is notified on which channel.

Secrets are not part of the settings; see ``engine.outputs.notify.secrets``.
"""

import re
from datetime import datetime, time
from pathlib import Path
from typing import Annotated, Literal
from urllib.parse import urlsplit
from zoneinfo import ZoneInfo

import msgspec

from engine.consensus.cluster.policy import EscalationConfig
from engine.core.codec import Malformed
from engine.migrations.settings import read_aliased_toml
from engine.outputs.notify.oncall_schedule import is_on_call, parse_shifts

PAGING_CHANNELS = ("pagerduty", "ntfy", "command", "apprise", "mail", "sns")
"""The channels that can page someone, most reliable first. This is the default paging order."""
CHAT_CHANNELS = ("slack", "telegram", "discord")
"""The channels that show one message per incident and edit it in place."""
CHANNELS = ("slack", "webhook", *PAGING_CHANNELS, "telegram", "discord", "teams")
TEST_VARIABLE = "IC_NOTIFY_TEST"
"""The notifier tests each channel once for every value of this environment variable."""
HANDOVER = "handover"
"""Name for the channels of the policy's ``[handover]`` table, which paging steps cannot use."""
Seconds = Annotated[int, msgspec.Meta(ge=30, le=7 * 86_400)]
StringOrList = str | tuple[str, ...]


LOOPBACK = ("127.0.0.1", "::1", "localhost")
_NTFY_TOPIC = re.compile(r"[-_A-Za-z0-9]{1,64}")
_SNS_TOPIC = re.compile(
    r"arn:aws[-a-z]*:sns:([a-z]+(?:-[a-z]+)+-\d+):\d{12}:[-\w]{1,256}", re.ASCII
)


def check_url(field: str, url: str) -> None:
    """Reject a URL that is not safe to send notifications to.

    Raises:
        ValueError: The URL is neither HTTPS nor HTTP on this machine. The message omits the URL,
            which may be a secret.
    """
    try:
        parts = urlsplit(url)
        near = parts.scheme == "http" and parts.hostname in LOOPBACK
        good = bool(parts.hostname) and (parts.scheme == "https" or near)
    except ValueError:
        good = False
    if not good:
        raise ValueError(f"{field} must be an https URL, or an http URL on this machine")


def split_ntfy_url(field: str, url: str) -> tuple[str, str]:
    """Split the URL of an ntfy topic into the server's URL and the topic.

    Raises:
        ValueError: The URL is unsafe or has no topic. The message omits the URL, which may be a secret.
    """
    check_url(field, url)
    server, _, topic = url.rstrip("/").rpartition("/")
    if server.endswith("/") or set(server) & set("?#@") or not _NTFY_TOPIC.fullmatch(topic):
        raise ValueError(f"{field} must be the URL of a topic, such as https://ntfy.sh/TOPIC")
    return f"{server}/", topic


def sns_region(topic_arn: str) -> str:
    """Return the region of an SNS topic.

    Raises:
        ValueError: The ARN is invalid, or names a FIFO topic, which sends no email or SMS.
    """
    if found := _SNS_TOPIC.fullmatch(topic_arn):
        return found[1]
    raise ValueError(
        f"sns: {topic_arn!r} is not the ARN of a standard (not FIFO) topic; write it like "
        "arn:aws:sns:us-east-1:123456789012:pages"
    )


class PagingStep(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One step of the paging escalation: a channel, its recipients and a timeout."""

    by: str
    """The channel: pagerduty, ntfy, mail, sns, command, apprise, slack, webhook, telegram, discord or teams."""
    to: StringOrList = ()
    """For mail, the recipients' addresses. For ntfy, other topics of the server. For a command, extra arguments to append."""
    wait_s: Seconds = 600
    """Seconds to wait for an acknowledgement before the next step is also paged."""
    when: StringOrList = ()
    """The on-call hours in the time zone ``timezone``, such as ``mon-fri 08:00-20:00``.

    Empty means always.
    """

    def __post_init__(self) -> None:
        """Reject invalid on-call hours and ntfy topics."""
        parse_shifts(self.when)
        topics = (self.to,) if isinstance(self.to, str) else self.to
        if self.by == "ntfy" and not all(_NTFY_TOPIC.fullmatch(it) for it in topics):
            raise ValueError("to: an ntfy topic has 1 to 64 letters, digits, - and _")
        if self.by == "sns" and self.to:
            raise ValueError("to: sns has no recipients; subscribe them to the topic instead")


class SmtpConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Settings of the SMTP server for email notifications."""

    server: str = "127.0.0.1:25"
    """The address of the SMTP server, as ``HOST:PORT``."""
    sender: str = ""
    """The From address. Defaults to the first recipient."""
    user: str = ""
    """The user name for the SMTP login."""
    tls: Literal["starttls", "tls", "none"] = "starttls"
    """The TLS mode. ``none`` is allowed only for a server on this machine."""
    authority: str = ""
    """Path of the certificate of a private certificate authority."""

    def __post_init__(self) -> None:
        """Reject an invalid server address, and unencrypted connections to other machines."""
        host, _, port = self.server.rpartition(":")
        if not host or not port.isdigit() or not 0 < int(port) < 1 << 16:
            raise ValueError(
                f"server: {self.server!r} is not a valid address; write it like "
                "smtp.example.com:587"
            )
        if self.tls == "none" and host not in LOOPBACK:
            raise ValueError("tls: none is allowed only for a server on this machine")


class ChannelApiUrls(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Overrides of the notification services' API URLs, for a proxy or a test server."""

    slack: str = "https://slack.com/api/"
    """URL of the Slack Web API."""
    pagerduty: str = ""
    """URL of the PagerDuty Events API. The default depends on ``region``."""
    pagerduty_api: str = ""
    """URL of the PagerDuty REST API. The default depends on ``region``."""
    telegram: str = "https://api.telegram.org"
    """URL of the Telegram Bot API."""
    discord: str = "https://discord.com/api/v10"
    """URL of the Discord API."""

    def __post_init__(self) -> None:
        """Reject URLs that would send a token unencrypted."""
        for name in self.__struct_fields__:
            if url := getattr(self, name):
                check_url(f"addresses.{name}", url)


class NotifyConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The notification settings, from the ``[notify]`` table."""

    slack: str = ""
    """The Slack channel that gets one message per incident, edited as the incident changes."""
    webhook: bool | str = False
    """The URL that gets a signed webhook for every incident, or ``true`` to read the URL from a secret."""
    mail: StringOrList = ()
    """The email addresses to notify when an incident needs a person."""
    command: tuple[str, ...] = ()
    """A program and its arguments, run without a shell.

    It receives one JSON object on standard input.
    """
    apprise: bool = False
    """Whether to notify the Apprise services listed in the secret ``apprise-urls``."""
    page: str | tuple[str | PagingStep, ...] = ()
    """The paging steps, in escalation order."""
    region: Literal["us", "eu"] = "us"
    """The PagerDuty service region."""
    acknowledged_s: Annotated[int, msgspec.Meta(ge=60, le=86_400)] = 3_600
    """How long an acknowledgement lasts, in seconds."""
    quiet: str = ""
    """Quiet hours, such as ``22:00-07:00``, during which notifications about resolved incidents are postponed."""
    zone: str = ""
    """The time zone for quiet hours and on-call hours, such as ``Europe/London``.

    Defaults to the machine's.
    """
    heartbeat: bool = False
    """Whether to request the URL in the secret ``heartbeat-url`` every minute while the swarm is healthy."""
    secrets: str = ""
    """The directory that holds the secrets. Defaults to the user's config directory."""
    smtp: SmtpConfig = SmtpConfig()
    """The SMTP server for email notifications."""
    addresses: ChannelApiUrls = ChannelApiUrls()
    """The API URLs of the notification services, for a proxy or a test server."""
    public_url: str = ""
    """The URL at which people's phones can reach ``listen``.

    If set, each notification links to its incident in the web interface.
    """
    listen: str = "127.0.0.1:4330"
    """The listen address of the web interface.

    Without ``public_url``, the default is ``127.0.0.1:4331`` or a free port instead. The web
    interface serves plain HTTP, so a proxy must provide TLS.
    """
    telegram: int | str = ""
    """The Telegram chat that gets one message per incident, edited as the incident changes."""
    discord: int | str = ""
    """The id of the Discord channel that gets one message per incident, edited as the incident changes."""
    teams: bool = False
    """Whether to post every page to the Teams workflow in the secret ``teams-webhook-url``."""
    discord_mention: int | str = ""
    """The role id, ``@here`` or ``@everyone`` that a page in Discord mentions."""
    ntfy: bool | str = False
    """The URL of the ntfy topic that gets every page, or ``true`` to read the URL from the secret ``ntfy-url``."""
    sns: str = ""
    """The ARN of the Amazon SNS topic that gets every page."""

    def __post_init__(self) -> None:
        """Reject invalid settings now, rather than failing when a notification is due."""
        if isinstance(self.webhook, str):
            check_url("webhook", self.webhook)
        if isinstance(self.ntfy, str):
            split_ntfy_url("ntfy", self.ntfy)
        if self.command and not self.command[0].startswith("/"):
            raise ValueError("command: use the program's absolute path")
        if self.telegram and not re.fullmatch(r"-?[0-9]+|@\w+", str(self.telegram)):
            raise ValueError("telegram: use the chat ID, such as -1001234567890, or @channel")
        if self.discord and not re.fullmatch(r"[0-9]+", str(self.discord)):
            raise ValueError("discord: use the numeric channel ID from “Copy Channel ID”")
        mention = str(self.discord_mention)
        if mention and not re.fullmatch(r"[0-9]{1,20}|@here|@everyone", mention):
            raise ValueError(
                f"discord_mention: {mention!r} is not a role ID. Use the number from "
                "“Copy Role ID”, @here or @everyone"
            )
        self._check_steps()
        if self.public_url:
            check_url("public_url", self.public_url)
            if set(self.public_url) & set("?#@ "):
                raise ValueError(
                    "public_url: use the form https://HOST/PATH, without a query, fragment "
                    "or user name"
                )
        host, _, port = self.listen.rpartition(":")
        if not host or not port.isdecimal() or int(port) >= 1 << 16:
            raise ValueError(
                f"listen: {self.listen!r} is not a valid address; write it like 127.0.0.1:4330"
            )
        self.is_quiet(0)

    def _check_steps(self) -> None:
        if self.sns:
            sns_region(self.sns)
        for step in self.steps:
            if step.by not in CHANNELS:
                raise ValueError(
                    f"page: unknown channel {step.by!r}; the channels are {', '.join(CHANNELS)}"
                )
        missing = {step.by for step in self.steps if not self.has(step.by)}
        if needed := missing & {"command", "webhook", "teams", "ntfy", "sns", *CHAT_CHANNELS}:
            raise ValueError(
                f"page uses {min(needed)}, which is not configured: add the setting {min(needed)}"
            )

    @property
    def steps(self) -> tuple[PagingStep, ...]:
        """The steps of the paging escalation, in order.

        Email steps without a recipient are left out, because they would only add delay.
        """
        named = (self.page,) if isinstance(self.page, str) else self.page
        named = named or tuple(by for by in PAGING_CHANNELS if self.has(by))
        steps = (it if isinstance(it, PagingStep) else PagingStep(it) for it in named)
        return tuple(it for it in steps if it.by != "mail" or it.to or self.mail)

    @property
    def skipped(self) -> int:
        """Number of paging steps skipped because they have no recipient."""
        named = () if isinstance(self.page, str) else self.page
        return len(named) - len(self.steps) if named else 0

    def on_call_steps(self, now_ms: int) -> set[int]:
        """Return the indexes of the paging steps whose on-call hours include ``now_ms``.

        If nobody is on call then, return all indexes.
        """
        now = datetime.fromtimestamp(now_ms / 1_000, ZoneInfo(self.zone) if self.zone else None)
        steps = self.steps
        found = {number for number, it in enumerate(steps) if is_on_call(it.when, now)}
        return found or set(range(len(steps)))

    def has(self, channel: str) -> bool:
        """Check whether the named channel has a setting of its own, such as ``slack = "#ops"``.

        A channel that is only listed in the ``page`` setting does not count.
        """
        return bool(getattr(self, channel, False))

    def is_quiet(self, now_ms: int) -> bool:
        """Check whether ``now_ms`` is within the quiet hours.

        Raises:
            ValueError: The quiet hours or the time zone are invalid.
        """
        try:
            zone = ZoneInfo(self.zone) if self.zone else None
        except ValueError, OSError, LookupError:
            raise ValueError(
                f"zone: unknown time zone {self.zone!r}; write it like Europe/London"
            ) from None
        if not self.quiet:
            return False
        try:
            begins, ends = (time.fromisoformat(it.strip()) for it in self.quiet.split("-"))
        except ValueError:
            raise ValueError(
                f"quiet: {self.quiet!r} is not a valid time range; write it like 22:00-07:00"
            ) from None
        # Compare local wall-clock times, so that the hours stay correct across DST changes.
        now = datetime.fromtimestamp(now_ms / 1_000, zone).time()
        return begins <= now < ends if begins <= ends else now >= begins or now < ends


class NotifierProcessConfig(msgspec.Struct, frozen=True):
    """The configuration that the engine passes to the notifier in a file in the notifier's directory."""

    notify: NotifyConfig | None = msgspec.field(name="tell", default=None)
    handover: EscalationConfig = EscalationConfig()

    @property
    def channel_names(self) -> list[str]:
        """The names of the configured channels, as accepted by ``notify test``."""
        notify = self.notify or NotifyConfig()
        called = {step.by for step in notify.steps}
        channels = [channel for channel in CHANNELS if notify.has(channel) or channel in called]
        return [*channels, HANDOVER] if self.handover.command or self.handover.webhook else channels


def read_notify_config(path: Path) -> NotifyConfig | None:
    """Read the ``[notify]`` table from a TOML file, or return None if there is none.

    Raises:
        Malformed: The file or the table is invalid.
    """
    try:
        file = read_aliased_toml(path, "settings")
    except FileNotFoundError:
        return None
    except OSError as error:
        raise Malformed(f"{path}: cannot read the file: {error.strerror}") from None
    found = file.tables.get("tell")
    try:
        return None if found is None else msgspec.convert(found, NotifyConfig)
    except msgspec.ValidationError as error:
        why = file.as_written(f"tell: {error}")
        raise Malformed(f"{path}: {why}; see docs/how-to/notifications.md") from None
