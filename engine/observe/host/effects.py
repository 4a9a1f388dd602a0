"""The list of all active tests, each with the worst effect that it can have. No I/O.

A request, a connection, a login and a program are no readings: their target notices them. A test
that is not listed here cannot run, because each method of ``LocalHost`` requires one of these.
"""

import posixpath
import re
from collections.abc import Sequence
from enum import Enum, StrEnum


class Effect(StrEnum):
    """What an active test can do to its target."""

    NONE = "none"
    LOG_ENTRY = "a log entry"
    PAGE_VIEW = "that of a visitor's page view"
    FAILED_LOGIN = "a failed login of that account"
    PAUSE = "a short pause of the process"
    AS_CONFIGURED = "whatever the configured request does"
    AS_PROGRAMMED = "whatever the plugin does"
    CHANGE = "a change, to which you have agreed"


class ActiveTest(Enum):
    """The base of the lists below."""

    def __init__(self, description: str, effect: Effect) -> None:
        self.description = description
        self.effect = effect


class RequestTest(ActiveTest):
    """The reasons for which a page may be requested."""

    FRONT_PAGE = "a site's front page", Effect.PAGE_VIEW
    HEALTH_CHECK = "a standard or declared health check", Effect.PAGE_VIEW
    VISITED_PAGE = "a page that outside visitors commonly get", Effect.PAGE_VIEW
    NAMED_BY_USER = "a page or flow that your settings name", Effect.AS_CONFIGURED
    METRICS = "the metrics or the version of a monitoring tool", Effect.LOG_ENTRY


class ConnectionTest(ActiveTest):
    """The reasons for which a connection may be completed."""

    GREETING = "the greeting of a server that speaks first", Effect.LOG_ENTRY
    TLS_HANDSHAKE = "a TLS handshake, to read a certificate", Effect.LOG_ENTRY
    READINESS = "the test of `pg_isready`, on a standby's primary", Effect.LOG_ENTRY
    DEPENDENCY = "the TLS handshake and greeting of an external dependency", Effect.LOG_ENTRY
    STATUS_SOCKET = "a query on the socket of a proxy or a service manager", Effect.NONE


class LoginTest(ActiveTest):
    """The logins that may be attempted. None of them guesses an account or a password."""

    ACCOUNT = "the monitoring account", Effect.FAILED_LOGIN
    PEER = "the local administrator, if the server identifies users by socket", Effect.LOG_ENTRY
    ANONYMOUS = "a Redis command without a login", Effect.NONE
    CONSENTED = "the local administrator, to create the monitoring account", Effect.CHANGE


class ProgramTest(ActiveTest):
    """The programs that may run outside a sandbox."""

    SYSTEM_QUERY = "a query with a system tool, such as `systemctl show`", Effect.NONE
    STACK_DUMP = "`py-spy` or `jcmd`, during an incident", Effect.PAUSE
    BROKER_QUERY = "`erl_call`, to read a RabbitMQ without a management API", Effect.LOG_ENTRY
    ACCOUNT_SETUP = "`rabbitmqctl`, to create the monitoring account", Effect.CHANGE


class SandboxTest(ActiveTest):
    """The programs of services that may run, and only in a sandbox."""

    CONFIGURATION = "a server's test of its configuration, in a sandbox", Effect.NONE


class PluginTest(ActiveTest):
    """The user's own programs that may run, and never as root."""

    PLUGIN = "a plugin in `[[checks.command]]`, without root", Effect.AS_PROGRAMMED


_PROGRAMS = {
    ProgramTest.SYSTEM_QUERY: re.compile(
        r"docker|getent|ip6?tables(?:-\w+)*|ipset|journalctl|nft|nsenter|rpm|systemctl"
    ),
    ProgramTest.STACK_DUMP: re.compile(r"docker|jcmd|py-spy"),
    ProgramTest.BROKER_QUERY: re.compile(r"docker|erl_call"),
    ProgramTest.ACCOUNT_SETUP: re.compile(r"docker|rabbitmqctl"),
}
_ROUTE_QUERY = re.compile(r"ip (?:-[46] )?route (?:get|show) ")


def is_declared(test: ProgramTest, argv: Sequence[str]) -> bool:
    """Check whether ``test`` covers the program. A service's own program never is covered."""
    if test is ProgramTest.SYSTEM_QUERY and _ROUTE_QUERY.match(" ".join(argv)):
        return True
    return bool(argv and _PROGRAMS[test].fullmatch(posixpath.basename(argv[0])))
