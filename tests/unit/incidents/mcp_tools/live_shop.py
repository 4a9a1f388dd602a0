"""An engine's stream and an actuator's diagnostic socket in one process, for the tools to connect to."""

from collections.abc import AsyncGenerator, Sequence
from contextlib import asynccontextmanager

from engine.config.loader import settings_of
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.llm.toolbox import Toolbox
from engine.observe.checks.collector import Collector, ServiceTarget
from engine.observe.checks.model import CheckReport
from engine.observe.telemetry.log_examples import RecentExamples
from engine.reports.assistant.mcp_tools.toolbox import open_toolbox
from engine.server.delivery.evidence_recorder import EvidenceRecorder, MachineView
from engine.server.diagnostics.diagnostic_socket import serve_diagnostic_socket
from engine.server.diagnostics.live_diagnostics import LiveDiagnostics
from engine.stream.hub import open_hub
from engine.stream.queries import DiagnosticQuery, Diagnostics
from tests.console.shop_queries import ShopQueries
from tests.unit.incidents.mcp_tools.recorded_shop import OPEN_MS, state_at


class _Queries(ShopQueries):
    def __init__(self, diagnostics: LiveDiagnostics) -> None:
        super().__init__()
        self._diagnostics = diagnostics

    async def diagnose(self, query: DiagnosticQuery) -> Diagnostics:
        return await self._diagnostics.answer(query)


async def _no_commands(*_: object) -> None:
    raise AssertionError("a tool sent a command")


@asynccontextmanager
async def live_tools(
    paths: DataPaths,
    services: Sequence[ServiceTarget] = (),
    examples: RecentExamples | None = None,
    collectors: Sequence[Collector] = (),
) -> AsyncGenerator[Toolbox]:
    """Serve the instance at ``paths``, whose machine runs ``services``, and yield its tools."""
    clock = SystemClock()
    evidence = EvidenceRecorder(paths.actuator, clock, timeout_s=6)
    evidence.machine = MachineView(
        lambda: CheckReport(at_ms=1), lambda: services, lambda: collectors
    )
    diagnostics = LiveDiagnostics(
        paths, lambda: settings_of(paths), {}, examples or RecentExamples(), clock
    )
    async with (
        serve_diagnostic_socket(paths, evidence),
        open_hub(paths, epoch=1, on_command=_no_commands, queries=_Queries(diagnostics)) as hub,
    ):
        hub.publish(state_at(OPEN_MS))
        yield open_toolbox(paths.root, log_lines=True)
