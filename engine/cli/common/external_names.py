"""Finds the external dependencies that a command's argument names."""

from collections.abc import Mapping

from engine.cli.common.service_argument import service_argument
from engine.stream.mutes import EXTERNAL_KIND
from engine.stream.state import MuteRow, MuteTargetRow


def externals_named[Row: (MuteRow, MuteTargetRow)](
    typed: str, rows: Mapping[str, Row]
) -> list[Row]:
    """Return the rows of the external dependencies with the name ``HOST:PORT`` or the host ``HOST``."""
    found: list[Row] = []
    for row in (it for it in rows.values() if it.kind == EXTERNAL_KIND):
        host = row.name.rpartition(":")[0]
        # An argument that may be a service has been given the spelling of one.
        if typed.lower() in (row.name, host, service_argument(host)):
            found.append(row)
    return found
