"""Finds the external dependencies that a command's argument names."""

from collections.abc import Mapping

from engine.stream.mutes import EXTERNAL_KIND
from engine.stream.state import MuteRow, MuteTargetRow


def externals_named[Row: (MuteRow, MuteTargetRow)](
    typed: str, rows: Mapping[str, Row]
) -> list[Row]:
    """Return the rows of the external dependencies with the name ``HOST:PORT`` or the host ``HOST``."""
    externals = (it for it in rows.values() if it.kind == EXTERNAL_KIND)
    return [it for it in externals if typed.lower() in (it.name, it.name.rpartition(":")[0])]
