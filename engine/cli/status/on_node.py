"""``status`` on a node: the engine's view of the fleet, or else what the node's own checks show."""

import asyncio
from collections.abc import Iterator

import msgspec

from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.observe.checks.model import CheckReport
from engine.observe.checks.printing import report_lines
from engine.reports.incidents.views.status_report import fleet_status, status_object
from engine.server.delivery.check_socket import read_report
from engine.server.nodes.engine_link import EngineLink
from engine.server.nodes.query_protocol import FleetStatusRequest, PrintedStatus
from engine.stream.link import EngineUnavailable
from engine.stream.state import ScreenState

TIMEOUT_S = 5.0


def node_status(link: EngineLink) -> PrintedStatus:
    """Return the status of the fleet. Without the engine it is unknown, and has the local findings."""
    try:
        reply = asyncio.run(link.send(FleetStatusRequest, TIMEOUT_S))
        return msgspec.json.decode(reply, type=PrintedStatus)
    except EngineUnavailable as failure:
        error = f"the engine is unreachable ({failure})"
    except (Malformed, msgspec.DecodeError) as failure:
        error = str(failure)
    report, unknown = asyncio.run(read_report(link.paths.checks_socket)), ScreenState()
    data = status_object(unknown, error) | {"local_findings": report and report.findings}
    lines = (f"UNKNOWN: {error}", "", *_local_lines(link.known.person, report))
    return PrintedStatus(fleet_status(unknown).value, lines, data)


def _local_lines(node: str, report: CheckReport | None) -> Iterator[str]:
    if report is None:
        yield f"The checks of node {node} send no results either."
    else:
        yield f"The checks of node {node} show:"
        for it in report.system_map.services if report.system_map else ():
            pids = ", ".join(str(one.pid) for one in it.instances[:8])
            yield f"  {it.name}: " + (f"running (pid {pids})" if pids else "no known process")
        yield from report_lines(report, verbose=False)
    yield f"To test this machine now, run: {COMMAND} inspect"
