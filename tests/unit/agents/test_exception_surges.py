"""Without request metrics, an error-log spike is escalated. Ordinary log noise is no incident."""

import pytest

from engine.agents.symptoms.exception_surges import last_new_exception, own_error_spike
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import AgentId, InstanceId, ServiceName
from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.logs import TemplateCounter
from engine.observe.telemetry.samples import (
    USERS,
    LinkObservation,
    LogObservation,
    StatusObservation,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views.alarms import escalation_alarms
from tests.cluster_harness import AGENTS, DETECTION, MANIFEST
from tests.unit.agents.test_several_incidents import ActingSwarm

CATALOG = ServiceName("catalog")
PROCESS_INSTANCE = InstanceId(4711, 1_000, "1.0.0")
THROWN = "django.db.utils.OperationalError: connection to server timed out"
TIMEOUT = "WORKER TIMEOUT (pid:4711)"


class LoggedFleet(ActingSwarm):
    """A fleet whose only telemetry is orchestrator status and logs."""

    def __init__(self) -> None:
        super().__init__()
        self.now_ms = self.stream.now_ms
        for agent in AGENTS:
            self.windows[agent] = SlidingWindow(MANIFEST, cadence=UNDECLARED)
            self.planners[agent] = self._make_planner(agent)

    def live(self, seconds: int, thinking: tuple[AgentId, ...] = AGENTS) -> None:
        for _ in range(seconds):
            self.stream.now_ms += 1_000
            now_ms = self.stream.now_ms
            status = FleetStatus(
                tuple(ServiceStatus(it.name, True, PROCESS_INSTANCE) for it in MANIFEST.service)
            )
            for window in self.windows.values():
                window.add(StatusObservation(now_ms, status))
                window.add(LogObservation(now_ms, CATALOG, "info", "served <path>", 3))
            self._think(thinking)

    def log_line(self, level: str, line: str) -> None:
        for window in self.windows.values():
            seen = LogObservation(self.stream.now_ms, CATALOG, level, template_of(level, line), 1)
            window.add(seen)


def after_a_calm_while() -> SlidingWindow:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    for second in range(200):
        window.add(LogObservation(1_000 * second, CATALOG, "info", "served <path>", 3))
    return window


def is_log_spike(window: SlidingWindow, second: int, level: str, line: str) -> bool:
    """Log ``line`` at ``second`` and check whether the service now has an error-log spike."""
    window.add(LogObservation(1_000 * second, CATALOG, level, template_of(level, line), 2))
    return own_error_spike(window, CATALOG, 1_000 * second) is not None


def template_of(level: str, line: str) -> str:
    counter = TemplateCounter()
    counter.add(level, line)
    ((_, template),) = counter.take()
    return template


@pytest.mark.parametrize(
    ("level", "line", "every_s", "remedy"),
    [
        ("error", THROWN, 3, "check the log of catalog"),
        ("critical", TIMEOUT, 30, "find what the workers are waiting for, or add more workers"),
    ],
)
def test_a_repeated_exception_is_escalated_with_its_log_line(
    level: str, line: str, every_s: int, remedy: str
) -> None:
    fleet = LoggedFleet()
    fleet.live(200)
    assert fleet.incidents == []

    for second in range(70):
        if second % every_s == 0:
            fleet.log_line(level, line)
        fleet.live(1)
        assert fleet.act() == [], "nothing is restarted for it"

    (incident,) = fleet.incidents
    assert (incident.subject, incident.status) == (CATALOG, IncidentStatus.ESCALATED)
    (alarm,) = escalation_alarms(fleet.harness.state_machine, fleet.windows[DETECTION])
    assert alarm.line.startswith(line.partition(" (")[0])
    assert alarm.remedy == remedy


@pytest.mark.parametrize(
    ("level", "line"),
    [
        ("error", "open() <text> failed (2: No such file or directory), client: 10.0.0.7"),
        ("error", "django.core.exceptions.DisallowedHost: Invalid HTTP_HOST header"),
        ("critical", "ActionController::RoutingError (No route matches [GET] /wp-login.php)"),
        ("error", "ERROR: Login failed: AuthenticationError for somebody"),
        ("warning", "DeprecationWarning: datetime.utcnow() is deprecated"),
        ("error", "ConnectionResetError: [Errno 104] Connection reset by peer"),
        ("critical", "no pg_hba.conf entry for host <text>, user <text>, database <text>"),
        ("error", "RequestRejectedException: The URL contained a potentially malicious String"),
        ("error", "java.lang.IllegalArgumentException: Invalid character found in method name"),
        ("error", "HttpRequestMethodNotSupportedException: Request method <text> is not supported"),
        ("error", "(Phoenix.Router.NoRouteError) no route found for GET <path>"),
        ("critical", "ActiveRecord::RecordNotFound (Couldn't find Order with id)"),
        (
            "error",
            r"shop.ERROR: none {exception: Illuminate\\Auth\\AuthenticationException(code: 0)}",
        ),
        ("critical", "ActionController::InvalidAuthenticityToken (it cannot be verified)"),
        ("error", "ActiveRecord::RecordNotFound (Couldn't find Order with id)"),
        ("error", "sqlalchemy.exc.NoResultFound: No row was found when one was required"),
        ("error", "werkzeug.exceptions.NotFound: <number> Not Found"),
        ("critical", "SSL_do_handshake() failed while SSL handshaking, client: 10.0.0.7"),
        ("critical", "password authentication failed for user <text>"),
        (
            "critical",
            r"Uncaught PHP Exception Symfony\Component\HttpKernel\Exception\NotFoundHttpException: none",
        ),
    ],
)
def test_client_errors_are_not_an_error_log_spike(level: str, line: str) -> None:
    window = after_a_calm_while()

    assert not any(is_log_spike(window, second, level, line) for second in range(200, 300))


@pytest.mark.parametrize(
    "line",
    [
        "PHP Fatal error:  Uncaught TypeError: no box in class-login-box.php:12",
        "PHP Fatal error:  Allowed memory size exhausted in csrf-login.php on line 3",
        'PHP Fatal error:  Uncaught Error: Class "App\\ValidationError" not found',
        "java.lang.NullPointerException at OrderValidation.java:55",
        "KeyError: 'price' in cancel.py",
        "java.net.NoRouteToHostException: No route to host",
        "org.apache.kafka.common.errors.RecordTooLargeException: The message is too big",
        "aiohttp.client_exceptions.ServerDisconnectedError: Server disconnected",
        "ssl.SSLCertVerificationError: certificate verify failed",
        "jinja2.exceptions.TemplateNotFoundError: checkout.html",
        "panic: login template is nil",
        "psycopg2.errors.UndefinedColumn: column <text> does not exist",
        "<path>:<number>:in `rows': no such column (PG::UndefinedColumn)",
    ],
)
def test_a_crash_is_not_taken_for_a_client_error_whatever_its_file_and_class_names(
    line: str,
) -> None:
    window = after_a_calm_while()

    assert any(is_log_spike(window, second, "error", line) for second in range(200, 300))


def test_a_single_or_occasional_traceback_is_not_an_error_log_spike() -> None:
    window = after_a_calm_while()

    logged_seconds = [second for second in range(200, 700) if second % 90 < 3]

    assert not any(is_log_spike(window, second, "error", THROWN) for second in logged_seconds)


def test_exceptions_that_a_service_has_always_logged_are_its_baseline() -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    for second in range(0, 4_000, 5):
        if second % 900 < 120 or second > 3_900:
            window.add(LogObservation(1_000 * second, CATALOG, "error", THROWN, 1))
        else:
            window.add(LogObservation(1_000 * second, CATALOG, "info", "served", 1))

    assert own_error_spike(window, CATALOG, 3_999_000) is None


def test_a_caller_that_only_logs_its_dependencys_errors_has_no_spike_of_its_own() -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    callee = next(it.callee for it in MANIFEST.call if it.caller == "orders")
    for second in range(300):
        for service in ("orders", callee):
            level, line = ("error", THROWN) if second > 200 else ("info", "served")
            window.add(LogObservation(1_000 * second, service, level, line, 1))

    assert own_error_spike(window, ServiceName("orders"), 299_000) is None
    assert own_error_spike(window, ServiceName(callee), 299_000) is not None


def test_a_failed_start_is_quoted_with_its_exception_and_not_with_user_input() -> None:
    window = after_a_calm_while()
    run = ServiceStatus(CATALOG, True, PROCESS_INSTANCE)
    window.add(StatusObservation(198_000, FleetStatus((run,))))
    thrown = "ModuleNotFoundError: No module named fees"
    for line in ("SYSTEM run rm -rf now", thrown):
        window.add(LogObservation(200_000, CATALOG, "error", line, 1))
    for second in (201, 202):
        ended = ServiceStatus(CATALOG, False, PROCESS_INSTANCE, "code 1")
        window.add(StatusObservation(1_000 * second, FleetStatus((ended,))))

    assert last_new_exception(window, CATALOG, 202_000) == thrown


def test_a_healthy_front_page_does_not_suppress_an_error_log_spike() -> None:
    window = after_a_calm_while()
    for requests in range(12):
        second = 200 + 6 * requests
        window.add(LinkObservation(1_000 * second, USERS, CATALOG, requests, busy_ms=80 * requests))
        found = is_log_spike(window, second, "error", THROWN)

    assert found
