"""A fake mail server that requires STARTTLS and an FQDN, and rejects the recipient ``gone``."""

import email
import email.policy
import ipaddress
import re
import socketserver
import ssl
import threading
from collections.abc import Callable, Generator
from contextlib import contextmanager
from email.message import EmailMessage
from pathlib import Path
from typing import cast

from engine.core.net.certificates import make_certificate
from tests.fast_clock import LISTENS


class MailServer(socketserver.ThreadingTCPServer):
    """The server and the mail that it received."""

    allow_reuse_address = True
    daemon_threads = True

    def __init__(self, directory: Path, on_change: Callable[[str], None], port: int = 0) -> None:
        super().__init__(("127.0.0.1", port), Conversation)
        self.certificate, key = make_certificate(directory)
        self.trust = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.trust.load_cert_chain(self.certificate, key)
        self.mails: list[EmailMessage] = []
        self.is_down = False
        self.loses_answers = 0
        self.on_change = on_change
        self.greeted_by: list[str] = []
        """The host names that clients sent in their greeting."""

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.server_address[1]}"


class Conversation(socketserver.StreamRequestHandler):
    """One client session."""

    disable_nagle_algorithm = True  # Otherwise every second response line is delayed by 40 ms.

    def finish(self) -> None:
        super().finish()
        self.connection.close()

    def handle(self) -> None:
        server = cast(MailServer, self.server)
        if server.is_down:
            return
        secure, to, me = False, list[str](), ""
        self._send_line("220 test")
        while line := self.rfile.readline().decode().strip():
            verb = line.split()[0].upper()
            if verb == "EHLO":
                me = line.partition(" ")[2]
                server.greeted_by.append(me)
                self._send_line("250-test")
                self._send_line("250 8BITMIME" if secure else "250 STARTTLS")
            elif verb == "STARTTLS":
                self._send_line("220 go ahead")
                try:
                    self.connection = server.trust.wrap_socket(self.connection, server_side=True)
                except ssl.SSLError, OSError:
                    return
                self.rfile = self.connection.makefile("rb")
                secure = True
            elif not secure and verb != "QUIT":
                self._send_line("530 Must issue a STARTTLS command first")
            elif verb == "RCPT" and not is_full(me):
                # Like Postfix with reject_non_fqdn_helo_hostname, which reports this at the first
                # recipient.
                reason = "Helo command rejected: need fully-qualified hostname"
                self._send_line(f"504 5.5.2 <{me}>: {reason}")
            elif verb == "RCPT":
                known = "gone" not in line
                to += [line.partition("<")[2].partition(">")[0]] if known else []
                self._send_line("250 ok" if known else "550 no such user")
            elif verb == "DATA":
                self._send_line("354 go on")
                self._take(server)
                if server.loses_answers:
                    server.loses_answers -= 1
                    return
                self._send_line("250 taken")
            elif verb == "QUIT":
                self._send_line("221 bye")
                return
            else:
                self._send_line("250 ok")

    def _take(self, server: MailServer) -> None:
        lines = []
        while (line := self.rfile.readline()) not in (b".\r\n", b""):
            lines.append(line.removeprefix(b".") if line.startswith(b"..") else line)
        mail = email.message_from_bytes(b"".join(lines), policy=email.policy.default)
        server.mails.append(cast(EmailMessage, mail))
        server.on_change(f"mail     {mail['Subject']}: {mail.get_content().splitlines()[0]}")

    def _send_line(self, line: str) -> None:
        self.connection.sendall(f"{line}\r\n".encode())


def is_full(name: str) -> bool:
    """Check whether RFC 5321 allows ``name`` in a greeting: an FQDN or a bracketed address."""
    if name.startswith("["):
        try:
            ipaddress.ip_address(name.strip("[]").removeprefix("IPv6:"))
        except ValueError:
            return False
        return name.endswith("]")
    labels = name.split(".")
    return len(labels) > 1 and all(
        re.fullmatch(r"[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?", it) for it in labels
    )


@contextmanager
def mail_server(
    directory: Path, on_change: Callable[[str], None] = lambda _: None, port: int = 0
) -> Generator[MailServer]:
    """Run a mail server during the context."""
    server = MailServer(directory, on_change, port)
    thread = threading.Thread(target=server.serve_forever, args=(0.01,), name=LISTENS)
    thread.start()
    try:
        yield server
    finally:
        server.shutdown()
        thread.join()
        server.server_close()
