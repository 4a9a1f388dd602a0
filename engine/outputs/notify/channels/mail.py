"""Notification channel for email, with one thread per notification and verified TLS."""

import asyncio
import contextlib
import ipaddress
import re
import smtplib
import socket
import ssl
from collections.abc import Sequence
from datetime import tzinfo
from email.headerregistry import Address
from email.message import EmailMessage
from email.utils import format_datetime, localtime

from engine.core.codec import Malformed
from engine.core.net.tls_client import verifying_context
from engine.outputs.notify.channel import DeliveryError, Notification
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.message import as_text, lines_of, to_plain_line
from engine.outputs.notify.pages import phone_lines
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import SmtpConfig

SMTP_TIMEOUT_S = 20.0
"""Timeout for each step of the SMTP conversation."""
NO_SUCH_ADDRESS = frozenset({550, 551, 553})
MAX_REPLY_CHARACTERS = 160
"""Maximum number of characters of a server's error text that are reported."""
DETAILS_HEADING = "More about this:"
_FULL_NAME = re.compile(
    r"(?=.{4,253}$)([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z][a-z0-9-]*[a-z0-9]", re.IGNORECASE
)


def build_email(
    notification: Notification, sender: str, to: Sequence[str], zone: tzinfo | None
) -> EmailMessage:
    """Build the email for a notification: the lines that a phone shows, and then the others.

    Raises:
        Malformed: An email address is invalid.
    """
    message, mail = notification.message, EmailMessage()
    try:
        mail["From"] = Address("Incident Commander", addr_spec=sender)
        mail["To"] = [Address(addr_spec=it) for it in to]
    except (ValueError, IndexError) as error:
        raise Malformed(
            f"mail: {to_plain_line(str(error))}; write addresses as name@example.com"
        ) from None
    domain = sender.rpartition("@")[2]
    # Some mail clients build threads from the headers, others from the subject.
    continues = not _starts_thread(notification)
    first = notification.receipt.get("subject") if continues else None
    mail["Subject"] = f"Re: {first}" if first else message.subject()
    mail["Message-ID"] = f"<{notification.id}@{domain}>"
    thread = notification.receipt.get("thread")
    if continues and thread:
        # Every reply refers to the first email, because some clients would otherwise nest them.
        mail["In-Reply-To"] = mail["References"] = f"<{thread}@{domain}>"
    mail["Date"] = format_datetime(localtime())
    mail["Auto-Submitted"] = "auto-generated"
    page = phone_lines(message, zone)
    lines = [as_text(it) for it in page]
    if notification.repeats:
        lines.append(
            "(This may be a duplicate: the mail server did not confirm the first attempt.)"
        )
    if details := [as_text(it) for it in lines_of(message, zone) if it not in page]:
        lines += ["", DETAILS_HEADING, *details]
    mail.set_content("\n".join([message.headline(), "", *lines, ""]))
    return mail


def _starts_thread(notification: Notification) -> bool:
    """Check whether the email starts a new thread, as a new incident or cause needs its own subject."""
    message = notification.message
    is_revised = notification.receipt.get("revision", str(message.revision)) != str(
        message.revision
    )
    return notification.act is DeliveryAction.OPEN or (
        is_revised and not message.is_storm and not message.is_over
    )


def ehlo_name(host: str, address: str) -> str:
    """Return the name to send in EHLO: the host's FQDN, or its address literal if it has none.

    Servers reject an unqualified host name (RFC 5321 §4.1.1.1, §4.1.3).
    """
    if _FULL_NAME.fullmatch(host) and not host.lower().startswith("localhost."):
        return host
    found = ipaddress.ip_address(address.partition("%")[0])
    return f"[IPv6:{found}]" if found.version == 6 else f"[{found}]"


def _format_smtp_error(code: int, reply: bytes | str) -> str:
    """Format an SMTP error reply, with any email addresses removed."""
    text = reply.decode(errors="replace") if isinstance(reply, bytes) else reply
    words = to_plain_line(re.sub(r"<[^>]*>:?|\S+@\S+", " ", text), MAX_REPLY_CHARACTERS)
    return f"{code}: {words}" if words else str(code)


class EmailChannel:
    """Channel that sends email through one SMTP server."""

    def __init__(
        self, smtp: SmtpConfig, to: Sequence[str], secrets: Secrets, zone: tzinfo | None = None
    ) -> None:
        """Prepare to email each notification to all of the given addresses."""
        self._smtp = smtp
        self._to = tuple(to)
        self._secrets = secrets
        self._zone = zone

    async def send(self, notification: Notification) -> dict[str, str]:
        """Send a notification as an email, and return the ids of its email thread.

        Raises:
            DeliveryError: The server accepted it for no recipient, or the outcome is unknown.
            Malformed: A secret or an address is invalid.
        """
        mail = build_email(notification, self._smtp.sender or self._to[0], self._to, self._zone)
        refused = await asyncio.to_thread(self._send_now, mail)
        begins = _starts_thread(notification) or "thread" not in notification.receipt
        thread = {"thread": notification.id, "subject": notification.message.subject()}
        if not begins:
            thread = {name: notification.receipt[name] for name in ("thread", "subject")}
        thread["revision"] = str(notification.message.revision)
        return {**thread, **({"refused": refused} if refused else {})}

    def _send_now(self, mail: EmailMessage) -> str:
        """Send ``mail`` over SMTP, blocking until done, and return the recipients that were rejected.

        If all recipients are rejected, ``DeliveryError`` is raised instead.
        """
        password = self._secrets.need("smtp-password") if self._smtp.user else ""
        sending = False
        try:
            with contextlib.ExitStack() as stack:
                server = self._connect()
                stack.callback(server.close)
                if self._smtp.user:
                    server.login(self._smtp.user, password)
                sending = True
                refused = server.send_message(mail)
                with contextlib.suppress(smtplib.SMTPException, OSError):
                    server.quit()
                return ", ".join(refused)
        except ssl.SSLCertVerificationError as error:
            remedy = (
                "install a certificate for this host name, or set authority in "
                "[notify.smtp] to your CA's certificate"
            )
            raise DeliveryError(
                f"the mail server's certificate is not trusted: {error.verify_message}", remedy
            ) from None
        except smtplib.SMTPAuthenticationError as error:
            remedy = "write the correct password into the secret smtp-password"
            raise DeliveryError(
                f"the mail server rejected the password ({error.smtp_code})", remedy
            ) from None
        except smtplib.SMTPRecipientsRefused as error:
            code, reply = next(iter(error.recipients.values()), (0, b""))
            why = f"the mail server rejected all recipients ({_format_smtp_error(code, reply)})"
            remedy = "check the addresses in the mail setting" if code in NO_SUCH_ADDRESS else ""
            raise DeliveryError(why, remedy, only_this=code < 500) from None
        except smtplib.SMTPNotSupportedError:
            remedy = "use another port, or change tls in [notify.smtp]"
            raise DeliveryError(
                "the mail server does not support STARTTLS or another required feature", remedy
            ) from None
        except smtplib.SMTPResponseException as error:
            raise DeliveryError(
                f"the mail server returned {_format_smtp_error(error.smtp_code, error.smtp_error)}"
            ) from None
        except (smtplib.SMTPException, OSError) as error:
            # smtplib's exceptions are OSErrors too, but have no ``strerror``.
            why = getattr(error, "strerror", "") or type(error).__name__
            words = f"cannot reach the mail server ({why})"
            raise DeliveryError(words, may_have_arrived=sending) from None

    def _connect(self) -> smtplib.SMTP:
        host, _, port = self._smtp.server.rpartition(":")
        trust = verifying_context(self._smtp.authority or None)
        # Pass the host name explicitly, because smtplib's default needs a DNS lookup, which can be
        # slow.
        me = socket.gethostname() or "localhost"
        if self._smtp.tls == "tls":
            server: smtplib.SMTP = smtplib.SMTP_SSL(
                host, int(port), me, timeout=SMTP_TIMEOUT_S, context=trust
            )
        else:
            server = smtplib.SMTP(host, int(port), me, timeout=SMTP_TIMEOUT_S)
        assert server.sock is not None, "the library has connected"
        # The local address is known only after connecting, and EHLO has not been sent yet.
        server.local_hostname = ehlo_name(me, server.sock.getsockname()[0])
        if self._smtp.tls == "starttls":
            try:
                server.starttls(context=trust)
            except BaseException:
                server.close()
                raise
        return server
