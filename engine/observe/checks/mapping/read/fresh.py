"""Tests an external dependency as its caller would: a lookup, a connection, TLS and a greeting."""

import errno
import ipaddress
import os
import re
import socket
import ssl
import time
from contextlib import suppress
from functools import lru_cache

from engine.core.net.host_names import is_address
from engine.observe.checks.mapping.externals import FreshTest, Outcome
from engine.observe.checks.mapping.greetings import Greeting, greeting_of
from engine.observe.host import files
from engine.observe.host.effects import ConnectionTest
from engine.observe.host.local import HOST, Endpoint
from engine.observe.host.processes import path_in_root
from engine.observe.host.readings import reading
from engine.observe.host.users import process_user
from engine.observe.topology.externals import ServerSetting

LOOKUP_S, CONNECT_S, GREETING_S, RETRY_AFTER_S = 2.0, 2.5, 3.0, 0.5
MAX_ADDRESSES = 2
"""The addresses of one name that are tried."""
MAX_REPLY_BYTES, MAX_QUOTED_CHARS, MAX_AUTHORITY_BYTES = 512, 80, 1 << 20
_SYSTEM_AUTHORITIES = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/cert.pem",
)


@reading("test.dependency", key=lambda pid, setting: (pid, str(setting.address)), is_optional=True)
def fresh_test(pid: int, setting: ServerSetting, /) -> FreshTest:
    """Test a server with the resolver, network and authorities of a process. A failure is tried twice."""
    try:
        if (first := _attempt(pid, setting)).works:
            return first
        time.sleep(RETRY_AFTER_S)
        return _attempt(pid, setting)
    except OSError:
        return FreshTest(Outcome.UNTESTED, "the network of its caller cannot be entered")


@reading("test.name_server", key=lambda pid, server, _: (pid, server), is_optional=True)
def name_server_test(pid: int, server: str, names: list[str], /) -> FreshTest:
    """Ask one name server of a process for some of the names that the process uses."""
    try:
        error = HOST.resolver_of(pid, None).server_error(server, names, LOOKUP_S)
    except OSError:
        return FreshTest(Outcome.UNTESTED, "the network of its caller cannot be entered")
    return FreshTest(Outcome.NO_LOOKUP, error) if error else FreshTest(Outcome.GREETED, "answers")


def _attempt(pid: int, setting: ServerSetting) -> FreshTest:
    host, port, user = setting.address.host, setting.address.port, process_user(pid)
    addresses: tuple[str, ...] = (host,)
    if not is_address(host):
        found = HOST.resolver_of(pid, user).resolve(host, LOOKUP_S)
        if not (addresses := found.addresses):
            if not found.error:
                return FreshTest(Outcome.UNTESTED, "the answer of the name server is truncated")
            is_final = found.is_certain and not found.is_unanswered
            return FreshTest(Outcome.NO_SUCH_NAME if is_final else Outcome.NO_LOOKUP, found.error)
    result = FreshTest(Outcome.UNTESTED, "its address is a special one")
    for address in list(filter(_is_ordinary, addresses))[:MAX_ADDRESSES]:
        endpoint = Endpoint(host=address, port=port, network_pid=pid)
        # This test has the caller's user, which a firewall rule can match.
        number = HOST.test_socket(endpoint, CONNECT_S, user)
        if number is None or number in (errno.EADDRNOTAVAIL, errno.ENOBUFS, errno.EMFILE):
            result = FreshTest(Outcome.UNTESTED, "no connection can be made as its caller")
        elif number:
            result = FreshTest(Outcome.NO_CONNECTION, os.strerror(number).lower())
        elif (result := _converse(pid, endpoint, setting)).works:
            break
    is_listed = not result.works and bool(HOST.resolver_of(pid, user).hosts_entry(host))
    return FreshTest(result.outcome, result.why, addresses, is_listed)


def _is_ordinary(address: str) -> bool:
    """Check for an address that is not link-local, as that of a cloud's metadata service is."""
    try:
        parsed = ipaddress.ip_address(address)
    except ValueError:
        return False
    parsed = getattr(parsed, "ipv4_mapped", None) or parsed
    return not (parsed.is_link_local or parsed.is_multicast or parsed.is_unspecified)


def _converse(pid: int, endpoint: Endpoint, setting: ServerSetting) -> FreshTest:
    """Complete a connection to an open port, if its protocol has a harmless first exchange."""
    greeting = greeting_of(setting.kind)
    if greeting is None and not setting.is_tls:
        return FreshTest(Outcome.CONNECTED)
    try:
        link = HOST.connect(ConnectionTest.DEPENDENCY, endpoint, GREETING_S)
    except OSError:
        return FreshTest(Outcome.CONNECTED)  # A firewall may admit only the caller's user.
    try:
        if setting.is_tls:
            link = _secured(link, pid, setting)
        if greeting is not None:
            reply = _reply(link, greeting)
            if re.match(greeting.refusal, reply):
                words = re.sub(rb"[^ -~]+", b" ", reply).decode().strip()[:MAX_QUOTED_CHARS]
                return FreshTest(Outcome.REJECTED, f"“{words}”")
            if not re.match(greeting.ready, reply):
                return FreshTest(Outcome.CONNECTED)
            if reply == greeting.starts_tls:
                link = _secured(link, pid, setting)
        _say_goodbye(link, greeting)
    except ssl.SSLCertVerificationError as error:
        return FreshTest(Outcome.UNTRUSTED, error.verify_message.rstrip("."))
    except ssl.SSLError:
        return FreshTest(Outcome.NO_GREETING, "the TLS handshake fails")
    except OSError as error:
        return FreshTest(Outcome.NO_GREETING, (error.strerror or "timed out").lower())
    finally:
        link.close()
    return FreshTest(Outcome.GREETED)


def _reply(link: socket.socket, greeting: Greeting) -> bytes:
    if greeting.request:
        link.sendall(greeting.request)
    if not (reply := link.recv(MAX_REPLY_BYTES)):
        raise ConnectionError(errno.ECONNRESET, "it closes the connection")
    return reply


def _say_goodbye(link: socket.socket, greeting: Greeting | None) -> None:
    """End the exchange properly, so that the server logs no error."""
    with suppress(OSError):
        link.settimeout(RETRY_AFTER_S)
        if greeting is not None and greeting.goodbye:
            link.sendall(greeting.goodbye)
            link.recv(MAX_REPLY_BYTES)
        if isinstance(link, ssl.SSLSocket):
            link.unwrap()


def _secured(link: socket.socket, pid: int, setting: ServerSetting) -> ssl.SSLSocket:
    """Make a TLS handshake, and verify the certificate if the caller probably does."""
    paths: tuple[str, ...] = (setting.own_authority,)
    if not setting.own_authority:
        paths = (*setting.added_authorities, *_SYSTEM_AUTHORITIES)
    is_verified = setting.is_tls or setting.verifies
    visible = [path_in_root(pid, it) for it in paths if is_verified]
    trusted = tuple(
        (it, found.st_ctime_ns) for it in visible if (found := files.status_or_none(it))
    )
    # A client with an authority of its own often accepts any name, unless its settings demand more.
    checks_name = setting.verifies == "full" or not (setting.verifies or setting.own_authority)
    context = _tls_context(trusted, checks_name=checks_name)
    return context.wrap_socket(link, server_hostname=setting.address.host)


@lru_cache(maxsize=8)
def _tls_context(trusted: tuple[tuple[str, int], ...], *, checks_name: bool) -> ssl.SSLContext:
    """Return a context for some files of authorities, each with its time. Without any, it verifies nothing."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    for path, _ in trusted:
        text = files.regular_text(path, MAX_AUTHORITY_BYTES) or ""
        with suppress(ssl.SSLError, ValueError):
            context.load_verify_locations(cadata=text.encode("ascii", "ignore").decode())
    verifies = bool(context.cert_store_stats()["x509"])
    context.check_hostname = verifies and checks_name
    context.verify_mode = ssl.CERT_REQUIRED if verifies else ssl.CERT_NONE
    return context
