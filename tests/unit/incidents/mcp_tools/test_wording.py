"""Results that once misled an investigator."""

from engine.config.loader import settings_of
from engine.core.lifecycle import ProcessLifecycle, ProcessLifecycleState
from engine.core.paths import DataPaths
from engine.core.types import Figure
from engine.observe.changes.verdicts.ids import Metric
from engine.observe.changes.verdicts.wording import describe_figure
from engine.observe.fleet.manifest import ServiceStatus
from engine.observe.telemetry.buffer import BufferedSecond
from engine.observe.telemetry.log_examples import LogExample
from engine.observe.telemetry.records import LogRecord
from engine.reports.assistant.mcp_tools.investigation import TOOLS, ToolContext
from engine.reports.assistant.mcp_tools.moment import Moment
from engine.reports.incidents.diagnostics.log_patterns import LogPatterns
from engine.reports.incidents.diagnostics.machine import describe_status
from engine.reports.incidents.diagnostics.period import Period
from engine.server.views.screen_data import _configured
from engine.stream.queries import LogPatternsQuery
from engine.stream.state import Health, LinkRow, ScreenState, ServiceRow, TrendRow
from tests.console.shop_queries import ShopQueries

SETTINGS = """
name = "shop"
[[service]]
name = "api"
resource = { type = "systemd", unit = "api.service" }
[[service]]
name = "other"
"""


def test_a_journal_counts_as_a_followed_log(tmp_path):
    paths = DataPaths(tmp_path).make()
    paths.settings.write_text(SETTINGS)

    assert _configured(settings_of(paths)).logs == {"api"}


def test_a_service_is_starting_only_until_its_orchestrator_reports_it_as_up():
    def described(up_ms: int) -> str:
        life = ProcessLifecycle(ProcessLifecycleState.STARTING, 1_000, up_ms=up_ms)
        return "\n".join(describe_status(ServiceStatus("api", True, None, life=life), 141_000))

    assert "Lifecycle: starting;" in described(0)
    assert "starting" not in described(2_000)


def test_earlier_restarts_name_their_period():
    described = describe_figure(Figure(Metric.RESTARTS.value, 2, 2), {})

    assert described == "Restarts: 2 in the 10 min before the change, 2 since."


def test_an_example_belongs_only_to_the_pattern_of_its_level():
    patterns = LogPatterns(LogPatternsQuery(from_ms=1_000, to_ms=60_000))
    logs = [LogRecord(5, "proxy", "info", "handled"), LogRecord(9, "proxy", "error", "handled")]
    patterns.add(BufferedSecond(logs=tuple(logs)))
    example = LogExample(service="proxy", template="handled", at_ms=9_000, line="handled")
    *_, error, shown, info = patterns.describe(Period(0, 1, 60), lambda *_: example).lines

    assert error.startswith("proxy error")
    assert shown == "    example at 00:00:09: handled"
    assert info.startswith("proxy info")


async def test_a_service_behind_a_proxy_gets_its_routes_and_an_explanation_of_ok():
    rows = [ServiceRow(it, Health.OK, "", 1, 4.0, 1.0, 0.0) for it in ("payments", "api")]
    state = ScreenState(
        services={it.name: it for it in rows},
        links={"payments>api": LinkRow("payments", "api", 0.0, 0.0, 0.0)},
        trends={"api": TrendRow("api", 60_000, 10_000, (240,) * 3, (1_000,) * 3, (1,) * 3, False)},
    )
    context = ToolContext(Moment(state, ShopQueries()), None, log_lines=False)
    overview, traffic = (
        next(it for it in TOOLS if it.name == name) for name in ("overview", "traffic")
    )
    summary = "\n".join((await overview.call(context, overview.takes())).lines)
    routes = await traffic.call(context, traffic.takes("api"))

    assert "api: ok only by its process and health check; 4 requests/s, 100.0% fail" in summary
    assert "the failures of api include the errors that payments itself returns" in summary
    assert "Routes of payments in the last minute:" in routes.lines
    assert not routes.missing
