"""Shows the outages of the engine's host, which the standby notifier records outside the ledger."""

from datetime import datetime
from pathlib import Path

from engine.reports.incidents.postmortem.escaping import plain
from engine.server.external_monitor.standby_messages import outage_title
from engine.server.nodes.standby_registry import RecordedOutage, read_outages
from engine.stream.past_incidents import PastIncident


def outage_rows(ledger: Path) -> list[PastIncident]:
    """Return the recorded outages of the engine's host as rows of the incident list, oldest first."""
    return [_row(it) for it in read_outages(ledger)]


def describe_outage(row: PastIncident) -> str:
    """Return one of the ``outage_rows`` as a sentence."""
    until = f"to {_time(row.closed_ms)}" if row.closed_ms else "until now"
    return plain(f"{row.key}: {row.title}, from {_time(row.opened_ms)} {until}; {row.noted}")


def _row(recorded: RecordedOutage) -> PastIncident:
    outage, standby = recorded.outage, f"the standby notifier on {recorded.standby}"
    if outage.delivered:
        note = f"{standby} paged at {_time(outage.paged_ms)}"
    elif outage.paged_ms:
        note = f"{standby} could not deliver its page"
    else:
        note = f"{standby} did not page, because the host was back soon"
    return PastIncident(
        f"outage-{recorded.number}",
        outage_title(outage, recorded.host, recorded.site),
        "recovered" if outage.ended_ms else "open",
        outage.since_ms,
        outage.ended_ms,
        services=recorded.services if outage.is_host_down else (),
        words=(note,),
        noted=note,
        times_observed=True,
    )


def _time(at_ms: int) -> str:
    return f"{datetime.fromtimestamp(at_ms / 1_000).astimezone():%Y-%m-%d %H:%M:%S}"
