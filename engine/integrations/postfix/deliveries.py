"""Reads the outcome of each delivery in Postfix's log, and reports the routes that lose mail. No I/O.

A bounced message leaves the queue like a delivered one, so only the log shows the difference.
"""

import re
import zlib
from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import pairwise, takewhile
from typing import NamedTuple

from engine.core.quantities import format_duration, pluralize
from engine.integrations.postfix.checks import BOUNCES
from engine.integrations.postfix.deferrals import plain_words
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.wording import MAX_DETAILS
from engine.observe.walk.errors import LoggedError, quoted

KEPT_MS, MAX_DELIVERIES = 86_400_000, 2_000
"""A small server sends only a few messages a day."""
MANY_REFUSED, MANY_RECIPIENTS = 5, 20
COMPARED_DELIVERIES = 30
MAX_LINE_CHARS = 2_000
NO_SERVER = "none"
SUBMISSION = "submission"
"""Stands for the server if Postfix itself has accepted or rejected a local program's message."""
LOG_PREFIX = re.compile(r"(?:[^<]{0,100}? )??postfix[\w./-]{0,60}\[\d+\]: ")
"""The journal keeps this part of a line in fields of its own."""
_DELIVERY = re.compile(
    r"(\w{6,30}): to=<([^>]*)>,(?: orig_to=<[^>]*>,)? relay=([\w.:-]{1,100})(?:\[([\w.:/-]{1,100})\])?(:\d{1,5})?,"
    r"(?: \w+=[\d./]+,)*? dsn=([25]\.\d{1,3}\.\d{1,3}), status=(sent|bounced) \((.*)"
)
_SUBMITTED = re.compile(
    # Only loopback counts, because a server rejects strangers all day.
    r"(\w{6,30}): (?:client=|(?:milter-)?reject: \w{1,10} from )[\w.-]{1,255}\[(?:127\.0\.0\.1|::1)\]"
    r"(?::\d{1,5})?(?:: (\d{3} ([45]\.\d{1,3}\.\d{1,3}) .*?); (?:from|proto)=|,|$)"
)
_NOTIFICATION = re.compile(r"(\w{6,30}): from=<>,")
_OWN_LINE = re.compile(
    r"\w{6,30}: (?:(?:from|to|message-id)=<|reject: )|daemon started|(?:dis)?connect from "
)
_ERROR = re.compile(r"(?:fatal|panic|error): ")
_OF_RECIPIENT = re.compile(r"[45]\.(?:1\.(?:[0-6]|10)|2\.[0-3]|4\.4)")
"""The codes for a wrong address, a closed or full mailbox, and an unknown domain (RFC 3463)."""


class Delivery(NamedTuple):
    """The final outcome for one recipient of a message. It has no address."""

    at_ms: int
    queue_id: str
    recipient: int
    """A checksum that is too short to confirm a guessed address."""
    server: str
    """The next server or the local transport, or ``NO_SERVER``."""
    address: str
    """The IP address or the socket of that server. Empty for a local transport."""
    status: str
    """The enhanced status code, such as ``5.7.1``."""
    reply: str = ""
    port: str = ""
    """With its colon."""

    @property
    def is_sent(self) -> bool:
        """Whether the next server or the mailbox has accepted it."""
        return self.status.startswith("2")

    @property
    def is_refused(self) -> bool:
        """Whether it has bounced for a reason other than its recipient."""
        return not (self.is_sent or _OF_RECIPIENT.fullmatch(self.status))

    @property
    def route(self) -> str:
        """What the servers of one provider have in common."""
        is_address = ":" in self.server or self.server[-1].isdigit()
        return self.server if is_address else ".".join(self.server.split(".")[-2:])


class MailLog(NamedTuple):
    """What a part of Postfix's log shows."""

    deliveries: tuple[Delivery, ...] = ()
    error: str = ""
    """Its own last error, in quotation marks."""
    error_ms: int = 0
    is_found: bool = False
    """Whether there was any line of Postfix."""


def parse_log(lines: Iterable[tuple[int, str]]) -> MailLog:
    """Return the deliveries among dated lines, without those of Postfix's own notifications."""
    deliveries, notifications, log = list[Delivery](), set[str](), MailLog()
    for at_ms, line in lines:
        prefix = LOG_PREFIX.match(line)
        text = line[prefix.end() if prefix else 0 :][:MAX_LINE_CHARS]
        if prefix or _OWN_LINE.match(text):
            log = log._replace(is_found=True)
        if found := _NOTIFICATION.match(text):
            notifications.add(found[1])
        elif (found := _DELIVERY.match(text)) and found[1] not in notifications:
            queue_id, address, server, peer, port, status, outcome, reply = found.groups("")
            recipient = zlib.crc32(address.encode(errors="replace")) % 251
            reply = "" if outcome == "sent" else plain_words(reply.removesuffix(")"), text)
            deliveries.append(
                Delivery(at_ms, queue_id, recipient, server, peer, status, reply, port)
            )
        elif found := _SUBMITTED.match(text):
            queue_id, reply, status = found.groups("")
            if reply:  # A rejected message has no id, and its line may be read twice.
                queue_id = str(zlib.crc32(line.encode(errors="replace")) if prefix else at_ms)
            reply = plain_words(reply, text)
            deliveries.append(
                Delivery(at_ms, queue_id, -1, SUBMISSION, "", status or "2.0.0", reply)
            )
        elif _ERROR.match(text):
            error = quoted(LoggedError(re.sub(r"\S*@\S*", "…", text)))
            log = log._replace(error=error, error_ms=at_ms, is_found=True)
    return log._replace(deliveries=tuple(deliveries))


def with_later(known: MailLog, later: MailLog, now_ms: int) -> MailLog:
    """Join two parts of the log, which may overlap, and drop what is too old."""
    unique = {(it.queue_id, it.recipient): it for it in (*known.deliveries, *later.deliveries)}
    recent = [it for it in unique.values() if now_ms - it.at_ms < KEPT_MS]
    return (later if later.error else known)._replace(
        deliveries=tuple(recent[-MAX_DELIVERIES:]), is_found=known.is_found or later.is_found
    )


def bounce_finding(
    deliveries: Sequence[Delivery], service: str, relay: str, command: str, now_ms: int
) -> CheckFinding | None:
    """Return the finding about the route that loses most mail, or None if each one delivers."""
    routes = defaultdict[str, list[Delivery]](list)
    for delivery in deliveries:
        if delivery.is_sent and delivery.server == relay and delivery.route not in routes:
            # A new relay has replaced the earlier routes.
            routes = defaultdict(list, {key: it for key, it in routes.items() if not it[0].address})
        routes[delivery.route].append(delivery)
        if delivery.is_sent and delivery.address:
            routes.pop(NO_SERVER, None)  # That route never has a success of its own.
    losses = sorted(
        filter(None, map(_loss, routes.values())), key=lambda it: (-it.severity, -it.bounced)
    )
    if not losses:
        return None
    sentences = [_sentence(loss, service, now_ms) for loss in losses[:MAX_DETAILS]]
    return CheckFinding(
        check=BOUNCES.id,
        severity=losses[0].severity,
        object=CheckedObject("service", service),
        summary=sentences[0],
        next_command=command,
        service=service,
        value=losses[0].bounced,
        details=tuple(sentences[1:]),
        address="" if "/" in losses[0].last.address else losses[0].last.address,
    )


class _Loss(NamedTuple):
    severity: FindingSeverity
    bounced: int
    among: int
    last: Delivery


def _loss(route: Sequence[Delivery]) -> _Loss | None:
    streak = list(takewhile(lambda it: not it.is_sent, reversed(route)))
    refused = [it for it in streak if it.is_refused]
    is_blocked = len({it.queue_id for it in refused}) >= MANY_REFUSED
    if is_blocked or len({it.recipient for it in streak}) >= MANY_RECIPIENTS:
        return _Loss(FindingSeverity.WARNING, len(streak), len(streak), (refused or streak)[0])
    # An outage that has ended has one success after its refusals, and a partial one has many.
    recent = route[-COMPARED_DELIVERIES:]
    partial = [it for it in recent if it.is_refused]
    relapses = sum(before.is_sent and after.is_refused for before, after in pairwise(recent))
    if relapses >= MANY_REFUSED and 3 * len(partial) >= len(recent):
        return _Loss(FindingSeverity.WARNING, len(partial), len(recent), partial[-1])
    return _Loss(FindingSeverity.INFO, len(streak), len(streak), refused[0]) if refused else None


def _sentence(loss: _Loss, service: str, now_ms: int) -> str:
    last = loss.last
    share = "" if loss.bounced == loss.among else f"{loss.bounced:,} of "
    amount = "message" if loss.among == 1 else pluralize(loss.among, "message")
    route = "without a next server" if last.server == NO_SERVER else f"for {last.server}{last.port}"
    verb = "bounced"
    if last.server == SUBMISSION:
        verb, route = "rejected", "from programs on its own host"
    return (
        f"{service} has {verb} {share}the last {amount} {route}, most recently "
        f"{format_duration(max(0, now_ms - last.at_ms))} ago (status {last.status}): “{last.reply}”."
    )
