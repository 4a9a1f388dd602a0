"""``[tell]`` of the settings: who is told by which way. It holds no secret (``engine.teller.secrets``)."""

import re
from datetime import datetime, time
from pathlib import Path
from typing import Annotated, Literal
from urllib.parse import urlsplit
from zoneinfo import ZoneInfo

import msgspec

from engine.cluster.policy import Handover
from engine.codec import Malformed
from engine.teller.rota import is_on, spans_of
from engine.toml_files import tables_in

PAGING = ("pagerduty", "command", "apprise", "mail")
"""Ways that wake somebody, the surest first: who does not say whom to page gets these."""
CHATS = ("slack", "telegram", "discord")
"""Ways that have one message for one incident, which changes where it stands."""
WAYS = ("slack", "webhook", *PAGING, "telegram", "discord", "teams")
HANDOVER = "handover"
"""The ways of the policy's ``[handover]``, which no step can name."""
Seconds = Annotated[int, msgspec.Meta(ge=30, le=7 * 86_400)]
Words = str | tuple[str, ...]


LOOPBACK = ("127.0.0.1", "::1", "localhost")


def check_url(field: str, url: str) -> None:
    """Refuse an address to which nothing may be sent.

    Raises:
        ValueError: it is neither https nor on this machine. It may be a secret, so it is not repeated.
    """
    try:
        parts = urlsplit(url)
        near = parts.scheme == "http" and parts.hostname in LOOPBACK
        good = bool(parts.hostname) and (parts.scheme == "https" or near)
    except ValueError:
        good = False
    if not good:
        raise ValueError(f"{field} must be https, or http on this machine")


class Step(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One of those who are paged, one after the other."""

    by: str
    """The way: pagerduty, mail, command, apprise, slack, webhook, telegram, discord or teams."""
    to: Words = ()
    """Mail: his addresses; command: words that it gets after its own."""
    wait_s: Seconds = 600
    """How long he has to answer before the next one is paged too."""
    when: Words = ()
    """When he is on duty, as ``mon-fri 08:00-20:00``, by the clock in ``zone``; always without it."""

    def __post_init__(self) -> None:
        """Refuse what is no time."""
        spans_of(self.when)


class Smtp(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The server that takes mail."""

    server: str = "127.0.0.1:25"
    sender: str = ""
    """Whom mails come from; the first recipient without it."""
    user: str = ""
    tls: Literal["starttls", "tls", "none"] = "starttls"
    """``none`` on this machine only."""
    authority: str = ""
    """File with the certificate of an authority of your own."""

    def __post_init__(self) -> None:
        """Refuse what would send a password, or an incident, in clear text."""
        host, _, port = self.server.rpartition(":")
        if not host or not port.isdigit() or not 0 < int(port) < 1 << 16:
            raise ValueError(f"server: {self.server!r} is none; it looks like smtp.example.com:587")
        if self.tls == "none" and host not in LOOPBACK:
            raise ValueError("tls: none is for a server on this machine")


class Addresses(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Where services are asked, if not at their usual address: a proxy, or a stand-in for a rehearsal."""

    slack: str = "https://slack.com/api/"
    pagerduty: str = ""
    """Of events; by ``region`` without it."""
    pagerduty_api: str = ""
    telegram: str = "https://api.telegram.org"
    discord: str = "https://discord.com/api/v10"

    def __post_init__(self) -> None:
        """Refuse what would send a token in clear text."""
        for name in self.__struct_fields__:
            if url := getattr(self, name):
                check_url(f"addresses.{name}", url)


class Tell(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The whole table."""

    slack: str = ""
    """Channel that hears of every incident: one message each, which changes."""
    webhook: bool | str = False
    """Address that hears of every incident, signed; ``true`` where it is a secret itself."""
    mail: Words = ()
    """Addresses that hear when people are needed."""
    command: tuple[str, ...] = ()
    """Program and arguments, run without a shell; it gets one JSON object on standard input."""
    apprise: bool = False
    """Whether to tell by the services whose addresses are in the secret ``apprise-urls``."""
    page: str | tuple[str | Step, ...] = ()
    """Who is woken, one after the other."""
    region: Literal["us", "eu"] = "us"
    """Of PagerDuty."""
    acknowledged_s: Annotated[int, msgspec.Meta(ge=60, le=86_400)] = 3_600
    """How long somebody's word that he looks after it holds."""
    quiet: str = ""
    """``22:00-07:00``: what is mended already waits until the morning."""
    zone: str = ""
    """Time zone of these hours, as ``Europe/London``; the machine's own without it."""
    heartbeat: bool = False
    """Whether to call the secret ``heartbeat-url`` once a minute while all is well."""
    secrets: str = ""
    """Folder of the secrets; your own configuration's without it."""
    smtp: Smtp = Smtp()
    addresses: Addresses = Addresses()
    public_url: str = ""
    """Address at which people's telephones reach ``listen``: each message gets a link to a page there."""
    listen: str = "127.0.0.1:4330"
    """Where these pages are served, in the clear: what encrypts stands in front."""
    telegram: int | str = ""
    """Chat that hears of every incident: one message each, which changes."""
    discord: int | str = ""
    """The same for a channel, by its id."""
    teams: bool = False
    """Whether to post every page by the workflow whose address is the secret ``teams-webhook-url``."""
    discord_mention: int | str = ""
    """The role id, ``@here`` or ``@everyone`` that a page in Discord mentions."""

    def __post_init__(self) -> None:
        """Refuse what could not be carried out when it is needed."""
        if isinstance(self.webhook, str):
            check_url("webhook", self.webhook)
        if self.command and not self.command[0].startswith("/"):
            raise ValueError("command: write the program's absolute path")
        if self.telegram and not re.fullmatch(r"-?[0-9]+|@\w+", str(self.telegram)):
            raise ValueError("telegram: write the chat's id, as -1001234567890, or @channel")
        if self.discord and not re.fullmatch(r"[0-9]+", str(self.discord)):
            raise ValueError("discord: write the channel's id, a number: “Copy Channel ID”")
        mention = str(self.discord_mention)
        if mention and not re.fullmatch(r"[0-9]{1,20}|@here|@everyone", mention):
            raise ValueError(
                f"discord_mention: {mention!r} is no role id. "
                "Use the number from “Copy Role ID”, @here or @everyone"
            )
        for step in self.steps:
            if step.by not in WAYS:
                raise ValueError(f"page: {step.by!r} is no way; there are {', '.join(WAYS)}")
        missing = {step.by for step in self.steps if not self.has(step.by)}
        if needed := missing & {"command", "webhook", "teams", *CHATS}:
            raise ValueError(f"page names {min(needed)}, and nothing says which: add {min(needed)}")
        if self.public_url:
            check_url("public_url", self.public_url)
            if set(self.public_url) & set("?#@ "):
                raise ValueError("public_url: write no more than https://HOST/PATH")
        host, _, port = self.listen.rpartition(":")
        if not host or not port.isdecimal() or int(port) >= 1 << 16:
            raise ValueError(f"listen: {self.listen!r} is no address; write 127.0.0.1:4330")
        self.is_quiet(0)

    @property
    def steps(self) -> tuple[Step, ...]:
        """Who is paged, one after the other; an empty step would only lose time."""
        named = (self.page,) if isinstance(self.page, str) else self.page
        named = named or tuple(by for by in PAGING if self.has(by))
        steps = (it if isinstance(it, Step) else Step(it) for it in named)
        return tuple(it for it in steps if it.by != "mail" or it.to or self.mail)

    @property
    def skipped(self) -> int:
        """How many steps name nobody."""
        named = () if isinstance(self.page, str) else self.page
        return len(named) - len(self.steps) if named else 0

    def on_duty(self, now_ms: int) -> set[int]:
        """Which of ``steps`` are on duty at ``now_ms``; everybody where nobody would be."""
        now = datetime.fromtimestamp(now_ms / 1_000, ZoneInfo(self.zone) if self.zone else None)
        steps = self.steps
        found = {number for number, it in enumerate(steps) if is_on(it.when, now)}
        return found or set(range(len(steps)))

    def has(self, way: str) -> bool:
        """Whether ``way`` was set up beside ``page``."""
        return bool(getattr(self, way, False))

    def is_quiet(self, now_ms: int) -> bool:
        """Whether what is mended shall wait at ``now_ms``.

        Raises:
            ValueError: there are no such hours, or no such zone.
        """
        try:
            zone = ZoneInfo(self.zone) if self.zone else None
        except (ValueError, OSError, LookupError):
            raise ValueError(f"zone: {self.zone!r} is none; write Europe/London") from None
        if not self.quiet:
            return False
        try:
            begins, ends = (time.fromisoformat(it.strip()) for it in self.quiet.split("-"))
        except ValueError:
            raise ValueError(f"quiet: {self.quiet!r} are no hours; write 22:00-07:00") from None
        # Local hours are read off a local clock, so they stay right when it is put forward or back.
        now = datetime.fromtimestamp(now_ms / 1_000, zone).time()
        return begins <= now < ends if begins <= ends else now >= begins or now < ends


class Orders(msgspec.Struct, frozen=True):
    """What the engine has its teller do: one file in the teller's folder."""

    tell: Tell | None = None
    handover: Handover = Handover()

    @property
    def ways(self) -> list[str]:
        """Each way that is set up, as ``main.py tell --test`` takes it."""
        tell = self.tell or Tell()
        called = {step.by for step in tell.steps}
        ways = [way for way in WAYS if tell.has(way) or way in called]
        return [*ways, HANDOVER] if self.handover.command or self.handover.webhook else ways


def read_tell(path: Path) -> Tell | None:
    """``[tell]`` in a TOML file that may hold other tables too; None where there is none.

    Raises:
        Malformed: the file or the table is wrong.
    """
    try:
        found = tables_in(path).get("tell")
        return None if found is None else msgspec.convert(found, Tell)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise Malformed(f"{path}: cannot read it: {error.strerror}") from None
    except msgspec.ValidationError as error:
        raise Malformed(f"{path}: tell: {error}; see docs/telling.md for the form") from None
