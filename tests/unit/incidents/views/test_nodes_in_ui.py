"""How the UI shows a service on another node."""

from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import StatusObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views.coverage import with_coverage
from engine.reports.incidents.views.fleet import service_rows
from engine.stream.state import Health
from tests.unit.server.nodes.test_reports import FLEET


def rows(now_ms):
    window = SlidingWindow(FLEET, cadence=UNDECLARED)
    status = ServiceStatus("stock", True, None)
    window.add(StatusObservation(1_000, FleetStatus((status,))))
    return with_coverage(service_rows(window, now_ms), window, {}, now_ms)


def test_no_status_is_shown_for_a_service_once_its_node_is_silent() -> None:
    reporting, silent = rows(2_000)["stock"], rows(20_000)["stock"]

    assert (reporting.health, reporting.node_name, reporting.managed_by) == (
        Health.OK,
        "db1",
        "executor on db1",
    )
    assert reporting.seen_by
    assert (silent.health, silent.note, silent.seen_by) == (
        Health.UNKNOWN,
        "db1 is unreachable",
        "",
    )
