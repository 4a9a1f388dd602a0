"""The commands that print the past lines of units from the journal. No I/O."""

import re
from collections.abc import Sequence

from engine.observe.telemetry.adapters.log_lines import LogFormat
from engine.observe.telemetry.platform_history import PastLogs
from engine.observe.telemetry.service_names import ServiceNames

_UNIT = re.compile(r"[\w@:.\\-]{1,255}\.service", re.ASCII)


def _service_of(unit: str, names: ServiceNames) -> str | None:
    return names.match(unit.removesuffix(".service")) if _UNIT.fullmatch(unit) else None


def _command(unit: str, from_s: int, to_s: int) -> Sequence[str]:
    span = (f"--since=@{from_s}", f"--until=@{to_s}", f"--unit={unit}")
    return "journalctl", "--quiet", "--output=json", "--all", *span


PAST_LOGS = PastLogs(
    name="journald",
    listing=("journalctl", "--quiet", "--field=_SYSTEMD_UNIT"),
    service_of=_service_of,
    command=_command,
    format=LogFormat.JOURNALD,
    no_match="no systemd unit matches a service name",
)
