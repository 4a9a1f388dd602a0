"""Classifies the reasons that Postfix stores for a deferred message. No I/O.

A reason can quote another server's reply, which often names the recipient. Only the reply's
plain words are therefore kept, without any that occurs in a mail address.
"""

import ipaddress
import re
from enum import Enum
from typing import NamedTuple

SMTP_PORT = 25
_RECORD = re.compile(r"^status=([245]\.\d{1,3}\.\d{1,3})\n(?:.+\n){0,8}?reason=(.*)", re.MULTILINE)
_SERVER = re.compile(
    r"(?:connect to|host|lost connection with|conversation with)"
    r" ([\w.:-]{1,100})\[([\w.:/-]{1,100})\](?::(\d{1,5}))?"
)
MAX_QUOTE_CHARS = 120
_QUOTABLE = re.compile(
    r"(?:(?:connect to \S+|.*?(?:said|talk to me)): )?(.*?)(?: \(in reply to .*)?$"
)
_PLAIN_WORD = re.compile(r"(?:[A-Za-z'-]{1,20}|\d{3}|(?:\d{3}-)?\d\.\d{1,3}\.\d{1,3})[,.:;]?")
_LOCAL_PART = re.compile(r"([\w.+-]{1,64})@")
_SUSPENDED = "delivery temporarily suspended: "
"""Precedes the last real reason if Postfix has not tried the destination again."""


class Reason(Enum):
    """Why a message was deferred: a pattern, the statement and the next step. The first match counts."""

    REFUSED = (
        r"connect to .*: (?:Connection refused|No such file or directory)",
        "{server} does not accept connections",
        "Start that server, or correct its address in relayhost or a transport setting",
    )
    DENIED = (
        r"connect to .*: Permission denied",
        "Postfix may not connect to {server}",
        "Give Postfix's user access to that socket",
    )
    UNREACHABLE = (
        r"connect to ",
        "{server} cannot be reached",
        "Check the route and the firewall. Many providers block outgoing port 25",
    )
    DNS = (
        r"Host or domain name not found|Name service error|unable to look up host",
        "the name of the destination cannot be resolved",
        "Check relayhost, and etc/resolv.conf in the queue directory",
    )
    LOGIN = (
        r"SASL authentication failed",
        "the login at the relay fails",
        "Correct the account in smtp_sasl_password_maps",
    )
    TLS = (
        r"TLS is required|Cannot start TLS|Server certificate not",
        "the required TLS connection fails",
        "Compare smtp_tls_security_level with the destination's certificate",
    )
    CONFIGURATION = (
        (
            r"mail transport unavailable|unknown mail transport error|address resolver failure"
            r"|mail system configuration error|alias database unavailable|[\w ]*lookup (?:error|failure)"
        ),
        "a transport or a lookup table of Postfix fails",
        "Run `postfix check`",
    )
    PAUSED = (
        r"deferred transport",
        "defer_transports holds them back",
        "Remove that setting when delivery should resume",
    )
    DROPPED = (
        r"lost connection with|conversation with",
        "{server} drops the connection or does not respond",
        "Read that server's log",
    )
    MAILBOX_FULL = (
        r"(?i).*(?:\b[45]\.2\.2\b|over ?quota|(?:mailbox|disk|user).{0,30}quota|mailbox (?:is )?full|No space left)",
        "the mailbox or its disk is full",
        "Free space there, or raise the quota",
    )
    GREYLISTED = (
        r"(?i)host .*gr[ae]y ?list",
        "{server} greylists them",
        "Wait, because a later attempt is usually accepted",
    )
    REJECTED = (
        r"host ",
        "{server} rejects them for now",
        "Read its reply in the queue's listing",
    )
    OTHER = (r"", "Postfix reports an error", "Read all of it in the queue's listing")

    def __init__(self, pattern: str, statement: str, step: str) -> None:
        self.pattern = re.compile(pattern)
        self.statement = statement
        self.step = step


class Deferral(NamedTuple):
    """One reason for which the delivery of a message was postponed."""

    reason: Reason
    status: str
    """The enhanced status code (RFC 3463), such as ``4.4.1``."""
    host: str = ""
    address: str = ""
    """The server's IP address, or the path of its Unix socket."""
    port: int = 0
    error: str = ""
    """The error of the connection, the server's reply, or else Postfix's own words."""

    @property
    def is_socket(self) -> bool:
        """Whether the server is reached through a Unix socket."""
        return "/" in self.address

    @property
    def server(self) -> str:
        """The server's name for people, or "" if Postfix has named none."""
        if self.is_socket:
            return f"the server at {self.address}"
        return f"{self.host}:{self.port}" if self.port else self.host

    @property
    def _is_internal(self) -> bool:
        try:
            address = ipaddress.ip_address(self.address)
        except ValueError:
            return False
        # The mail server of a parked domain, which a mistyped recipient may have, is such an address.
        is_parked = (address.is_loopback or address.is_unspecified) and self.port == SMTP_PORT
        return address.is_private and not (is_parked and self.host != self.address)

    @property
    def is_own_problem(self) -> bool:
        """Whether the cause is on the operator's side, and is unlikely to end by itself."""
        if self.reason in (Reason.REFUSED, Reason.DENIED, Reason.UNREACHABLE, Reason.DROPPED):
            return self.is_socket or self._is_internal
        return self.reason in (Reason.LOGIN, Reason.CONFIGURATION)


def parse_deferrals(log: str) -> list[Deferral]:
    """Return the distinct deferrals in a file below ``defer/``, which has a record for each recipient."""
    found: list[Deferral] = []
    for status, line in _RECORD.findall(log):
        text = line.removeprefix(_SUSPENDED)
        reason = next(it for it in Reason if it.pattern.match(text))
        host, address, port = server.groups("") if (server := _SERVER.match(text)) else ("", "", "")
        error = plain_words(text, log)
        found.append(Deferral(reason, status, host, address, int(port or 0), error))
    return list(dict.fromkeys(found))


def plain_words(reason: str, context: str) -> str:
    """Return a reason, or the reply in it, without the words of the addresses in ``context``."""
    names = set(re.findall("[a-z]+", " ".join(_LOCAL_PART.findall(context)).lower()))
    reply = quote[1] if (quote := _QUOTABLE.match(reason)) else reason
    kept = (
        it
        if _PLAIN_WORD.fullmatch(it) and names.isdisjoint(re.findall("[a-z]+", it.lower()))
        else "…"
        for it in reply.split()
    )
    return " ".join(kept)[:MAX_QUOTE_CHARS]
