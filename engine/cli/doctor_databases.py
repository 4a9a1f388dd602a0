"""The ``doctor`` check of a running instance's right to end database sessions."""

import asyncio
from collections.abc import Iterator

from engine.checks.datastores.database import FIX_PERMISSION
from engine.cli.finding import DoctorFinding, DoctorStatus
from engine.core.paths import DataPaths
from engine.incidents.postmortem.escaping import plain
from engine.server.delivery.check_socket import read_report


def database_rights(paths: DataPaths) -> Iterator[DoctorFinding]:
    """Report for each SQL database on this machine whether a fix may end its sessions."""
    report = asyncio.run(read_report(paths.checks_socket))
    if report is None:
        return  # Other checks report an actuator that does not respond.
    missing = {it.service: it.summary for it in report.findings if it.check == FIX_PERMISSION.id}
    for it in report.collectors:
        if it.service in missing and FIX_PERMISSION.id in it.checks:
            yield DoctorFinding("database", DoctorStatus.OPTIONAL, plain(missing[it.service]))
        elif FIX_PERMISSION.id in it.checks and report.has_cleared(FIX_PERMISSION.id, it.service):
            detail = f"fixes may cancel queries and end sessions of {it.service}"
            yield DoctorFinding("database", DoctorStatus.OK, detail)
