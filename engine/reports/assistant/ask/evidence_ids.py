"""Short evidence ids that a user can type to open the evidence. No I/O.

``7`` is an incident, and ``7:41`` is ledger entry 41 of that incident. ``orders@12:03:11`` is a
service's state at that time. ``runbook:payments.md`` is one of the user's runbooks.
``logs/query@12:03:11`` is the result of an external MCP tool at that time.
"""

import re
from datetime import datetime, timedelta, tzinfo

import msgspec

_ID = re.compile(
    r"\[?#?(?:(?P<incident>\d{1,9})(?::(?P<entry>\d{1,12}))?"
    r"|(?P<service>[a-z0-9][a-z0-9_-]{0,63})@(?P<time>[0-2]\d:[0-5]\d:[0-5]\d)"
    r"|runbook:(?P<runbook>[^\0]{1,1024}?)"
    r"|(?P<told>[^\s/@\]]{1,128}/[^\s@\]]{1,256}@[0-2]\d:[0-5]\d:[0-5]\d))\]?"
)


class EvidenceRef(msgspec.Struct, frozen=True):
    """A parsed evidence id: the short reference, such as ``7:41``, that an answer cites as a source."""

    incident: str = ""
    entry: int = 0
    """Sequence number of the ledger entry, or 0 for the whole incident."""
    service: str = ""
    time: str = ""
    runbook: str = ""
    """Path of a runbook, relative to the runbook directory."""
    tool_result_id: str = ""
    """The complete id, if it refers to the result of an external tool."""

    @property
    def is_incident(self) -> bool:
        """Whether the evidence id refers to a whole incident rather than to one ledger entry."""
        return bool(self.incident) and not self.entry


def incident_id(number: str, entry: int = 0) -> str:
    """Return the evidence id of an incident, or of one of its ledger entries."""
    return f"{number}:{entry}" if entry else number


def service_state_id(service: str, at_ms: int, zone: tzinfo | None = None) -> str:
    """Return the id with which an answer cites a service's state at a time, such as ``orders@12:03:11``."""
    return f"{service}@{datetime.fromtimestamp(at_ms / 1_000, zone):%H:%M:%S}"


def runbook_id(path: str) -> str:
    """Return the evidence id of the runbook at ``path``, relative to the runbook directory."""
    return f"runbook:{path}"


def tool_result_id(server: str, tool: str, at_ms: int, zone: tzinfo | None = None) -> str:
    """Return the id with which an answer cites an MCP tool's result, such as ``logs/query@12:03:11``."""
    name = "_".join(server.replace("/", "_").replace("@", "_").split())
    return f"{name}/{tool}@{datetime.fromtimestamp(at_ms / 1_000, zone):%H:%M:%S}"


def parse_evidence_id(text: str) -> EvidenceRef | None:
    """Parse ``text`` as an evidence id. Return None if it is not one."""
    found = _ID.fullmatch(text.strip())
    if found is None:
        return None
    return EvidenceRef(
        found["incident"] or "",
        int(found["entry"] or 0),
        found["service"] or "",
        found["time"] or "",
        found["runbook"] or "",
        found["told"] or "",
    )


def latest_occurrence_ms(time: str, newest_ms: int, zone: tzinfo | None = None) -> int:
    """Return the most recent moment, up to ``newest_ms``, at which the clock showed ``time``.

    ``time`` has the form ``HH:MM:SS``. The result is in Unix milliseconds.
    """
    hour, minute, second = map(int, time.split(":"))
    newest = datetime.fromtimestamp(newest_ms / 1_000, zone)
    found = newest.replace(hour=hour % 24, minute=minute, second=second, microsecond=0)
    if found > newest:
        found -= timedelta(days=1)
    return round(1_000 * found.timestamp())
