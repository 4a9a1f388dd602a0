"""The one interface through which observers send anything to this machine's services, or run a program.

Each method that a target can notice requires a test from ``effects.py``. The import contract
``active`` keeps observers from the modules below this one. A method that returns a connection or a
session is no reading, so its caller declares the whole exchange as one.
"""

import asyncio
import errno
import os
import re
import socket
import ssl
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

from engine.observe.host.as_user import run_as
from engine.observe.host.command_safety import first_line, objection_to
from engine.observe.host.effects import (
    ActiveTest,
    ConnectionTest,
    Effect,
    LoginTest,
    PluginTest,
    ProgramTest,
    RequestTest,
    SandboxTest,
    is_declared,
)
from engine.observe.host.handshakes import handshake, handshake_all
from engine.observe.host.http_exchange import PageRequest, exchange
from engine.observe.host.http_messages import PageReply
from engine.observe.host.names import (
    ProcessResolver,
    Resolution,
    own_addresses_of,
    remembering_silence,
)
from engine.observe.host.readings import reading
from engine.observe.host.sandbox import (
    ExecutionContext,
    SandboxResult,
    SandboxUnavailableError,
    run_in_sandbox,
)
from engine.observe.host.sockets import Endpoint, Owner, open_socket
from engine.observe.host.users import User

# Observers may not import the modules that define these types.
__all__ = ["Endpoint", "ProcessResolver", "Resolution", "remembering_silence"]

if TYPE_CHECKING:
    import aiohttp


MAX_PLUGIN_BYTES = 1 << 20
"""A plugin that prints more is killed."""


class ProgramOutput(NamedTuple):
    """The result of a program that has ended."""

    returncode: int
    stdout: bytes
    stderr: bytes


_TIME = re.compile(r"(?:^|(?<=[@=]))\d{10}(?:\.\d+)?$")


def _program_key(
    _host: object, _test: ProgramTest, argv: Sequence[str], *_: object, **options: object
) -> object:
    return [_TIME.sub("TIME", it) for it in argv], options.get("user")


def _sandbox_key(
    _host: object,
    _test: SandboxTest,
    argv: Sequence[str],
    context: ExecutionContext,
    *_: object,
    **_options: object,
) -> object:
    return list(argv), context.user, context.directory


def _page_key(_host: object, _test: RequestTest, request: PageRequest) -> object:
    names = [value for name, value in request.headers if name.lower() == "host"]
    return request.endpoint, request.target, request.tls_name, names


@reading("test.ports", key=lambda endpoints, _: frozenset(endpoints))
def _test_ports(endpoints: Sequence[Endpoint], timeout_s: float, /) -> dict[Endpoint, int]:
    return handshake_all(endpoints, timeout_s)


class LocalHost:
    """Runs active tests on the machine of this process."""

    def __init__(self) -> None:
        self.counts = Counter[ActiveTest]()
        """How often each test has started, for the report of ``inspect``."""

    @reading("test.socket")
    def test_socket(
        self, endpoint: Endpoint, timeout_s: float, user: User | None = None
    ) -> int | None:
        """Test whether ``user`` can connect, and send nothing. A TCP server does not notice this.

        The host is an IP address. A path is valid in the file system of ``endpoint.network_pid``.
        Return 0, the error number, or None if the test is impossible.
        """
        return handshake(endpoint, timeout_s, user)

    def test_ports(self, endpoints: Iterable[Endpoint], timeout_s: float) -> dict[Endpoint, int]:
        """Test many TCP ports at once, as ``test_socket`` does. An impossible test is left out."""
        return _test_ports(tuple(endpoints), timeout_s)

    def connect(
        self, test: ConnectionTest | RequestTest, endpoint: Endpoint, timeout_s: float
    ) -> socket.socket:
        """Open a connection, on which the caller may do only what ``test`` declares.

        Raises:
            OSError: The connection failed.
        """
        self.counts[test] += 1
        return open_socket(endpoint, timeout_s)

    async def open_stream(
        self,
        test: ConnectionTest,
        endpoint: Endpoint,
        tls: ssl.SSLContext | None = None,
        server_name: str | None = None,
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Do the same as ``connect`` in an event loop, for a TCP port in this process's network."""
        self.counts[test] += 1
        return await asyncio.open_connection(
            endpoint.host, endpoint.port, ssl=tls, server_hostname=server_name
        )

    def http_session(
        self,
        test: RequestTest,
        timeout_s: float | None,
        *,
        connect_timeout_s: float | None = None,
        headers: Mapping[str, str] | None = None,
        permits: Callable[[str, str], bool] | None = None,
        keeps_cookies: bool = False,
        keeps_connections: bool = True,
    ) -> aiohttp.ClientSession:
        """Return a session for the requests that ``test`` declares.

        ``permits`` gets the URL and the Host header of each request. If it returns False, nothing is
        sent, and the request raises a ``ClientError``. So does any method but GET and HEAD, if
        ``test`` declares only a page view.
        """
        from engine.observe.host.sessions import create_session

        self.counts[test] += 1
        return create_session(
            (timeout_s, connect_timeout_s),
            headers,
            permits,
            only_reads=test.effect is Effect.PAGE_VIEW,
            keeps_cookies=keeps_cookies,
            keeps_connections=keeps_connections,
        )

    def connect_for_login(
        self, test: LoginTest, endpoint: Endpoint, timeout_s: float, peer: Owner | None = None
    ) -> socket.socket:
        """Open the connection for one login. With ``peer``, root connects as that user.

        Raises:
            OSError: The connection failed, or an administrator's login would cross a network.
        """
        if test in (LoginTest.PEER, LoginTest.CONSENTED) and not endpoint.path:
            raise PermissionError(errno.EPERM, "an administrator logs in only on a Unix socket")
        self.counts[test] += 1
        return open_socket(endpoint, timeout_s, peer)

    @reading("test.page", key=_page_key)
    def request_page(self, test: RequestTest, request: PageRequest) -> PageReply:
        """Send one GET request, and follow no redirect. ``test`` is why the page may be requested.

        Raises:
            PermissionError: The endpoint's network namespace or socket cannot be entered.
        """
        self.counts[test] += 1
        return exchange(request)

    @reading("test.name")
    def look_up(self, name: str) -> tuple[str, ...]:
        """Return the IP addresses that this process's resolver gives for a name. This call blocks.

        Raises:
            OSError: The name is invalid, or was not resolved.
        """
        return own_addresses_of(name)

    def resolver_of(self, pid: int, user: User | None) -> ProcessResolver:
        """Return a resolver with the files and the network of a process, and the rights of ``user``."""
        return ProcessResolver(pid, user)

    @reading("machine.has_address")
    def has_address(self, address: str) -> bool:
        """Check whether an IP address belongs to this machine."""
        try:
            with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as unused:
                unused.bind((address, 0))
        except OSError:
            return False
        return True

    @reading("test.sandbox", key=_sandbox_key, classes=(SandboxUnavailableError,))
    def run_sandboxed(
        self,
        test: SandboxTest,
        argv: Sequence[str],
        context: ExecutionContext,
        timeout_s: float,
        inputs: Iterable[str] = (),
    ) -> SandboxResult:
        """Run a service's own program so that it cannot affect the machine.

        Raises:
            OSError: There is no result. ``strerror`` has the reason.
        """
        self.counts[test] += 1
        return run_in_sandbox(argv, context, timeout_s, inputs)

    @reading("test.program", key=_program_key)
    def run(
        self,
        test: ProgramTest,
        argv: Sequence[str],
        timeout_s: float,
        *,
        user: User | None = None,
        variables: Mapping[str, str] | None = None,
        stdin: bytes = b"",
    ) -> ProgramOutput:
        """Run a tool that ``test`` declares. It gets only ``variables`` and a minimal environment.

        Raises:
            OSError: The tool is not declared, cannot start, prints too much or does not end in time.
        """
        if not is_declared(test, argv):
            raise PermissionError(errno.EPERM, f"{''.join(argv[:1])} is no declared tool")
        self.counts[test] += 1
        is_query = test is ProgramTest.SYSTEM_QUERY
        done = run_as(user, argv, timeout_s, variables=variables, stdin=stdin, is_query=is_query)
        return ProgramOutput(done.returncode, done.stdout, done.stderr)

    @reading("test.plugin")
    def run_plugin(self, argv: Sequence[str], user: User | None, timeout_s: float) -> ProgramOutput:
        """Run a program that the settings name, as ``user`` or else as this process's user.

        Raises:
            OSError: It would run as root, is unsafe, cannot start, prints too much or does not end in time.
        """
        if not (os.geteuid() or (user and user.uid)):
            raise PermissionError(errno.EPERM, "a plugin never runs as root")
        if objection := objection_to(argv, is_plugin=True) or _interpreter_problem(argv[0]):
            raise OSError(errno.ENOEXEC, objection)
        self.counts[PluginTest.PLUGIN] += 1
        done = run_as(user, argv, timeout_s, max_bytes=MAX_PLUGIN_BYTES, ends_children=True)
        return ProgramOutput(done.returncode, done.stdout, done.stderr)


def _interpreter_problem(program: str) -> str:
    """Explain why the kernel would report a script as missing, although it exists."""
    line = first_line(program)
    if not line.startswith(b"#!"):
        return ""
    if line.endswith(b"\r\n"):
        return f"{program} has Windows line ends; run: sed -i 's/\\r$//' {program}"
    interpreter = b"".join(line[2:].split()[:1]).decode(errors="replace")
    is_there = os.access(interpreter, os.F_OK)
    return "" if is_there else f"{program} needs {interpreter!r}, which is not installed"


HOST = LocalHost()
