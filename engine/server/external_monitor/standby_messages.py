"""Turns an outage of the engine's host into the standby notifier's page. No I/O."""

from engine.core.installation import COMMAND
from engine.outputs.notify.engine_status import (
    EngineStatusReport,
    FieldLabel,
    IncidentResolution,
    NotificationField,
    NotificationStage,
    OpenProblem,
)
from engine.outputs.summary.phrases import join_with_and
from engine.server.external_monitor.standby_detector import EngineOutage
from engine.server.external_monitor.standby_settings import StandbySettings

MAX_LISTED_SERVICES = 5


def outage_title(outage: EngineOutage, host: str, site: str) -> str:
    """Return the title of an outage of the engine's ``host``, in the past tense if it has ended."""
    verb = "was" if outage.ended_ms else "is"
    if not outage.is_host_down:
        return f"Incident Commander's engine on {host} {verb} not responding"
    served = f", with the site {site}" if site else ""
    return f"Host {host} {verb} down{served}"


def standby_status(
    outage: EngineOutage | None,
    settings: StandbySettings,
    node: str,
    sender: str,
    now_ms: int,
    *,
    has_quorum: bool,
) -> EngineStatusReport:
    """Return the notifier's status for the newest ``outage``, as seen from ``node``.

    ``sender`` is the notifier's unique ID, and ``has_quorum`` says whether enough agents remain.
    """
    if outage is None or not outage.paged_ms:
        return EngineStatusReport(now_ms, settings.fleet, sender, 0)
    host, key = settings.host, f"standby/{outage.since_ms}"
    title = outage_title(outage, host, settings.site)
    if outage.ended_ms:
        how = f"The engine on {host} is running again, and sends the notifications from now on"
        ended = (IncidentResolution(key, how, title, ended_ms=outage.ended_ms),)
        return EngineStatusReport(now_ms, settings.fleet, sender, 0, ended=ended)
    nodes = join_with_and([node, *outage.witnesses])
    fixes = (
        "The agents still detect and fix failures on the other hosts"
        if has_quorum
        else "Too few agents remain, so nothing is detected or fixed"
    )
    facts = [
        NotificationField(
            FieldLabel.DETECTED,
            f"by the standby notifier on {node}: {nodes} cannot reach the engine on {host}",
        ),
        NotificationField(
            FieldLabel.STATUS,
            f"{fixes}. No other page, approval or console is available until the engine is back",
        ),
    ]
    if outage.is_host_down and settings.services:
        more = len(settings.services) - MAX_LISTED_SERVICES
        names = [*settings.services[:MAX_LISTED_SERVICES], *([f"{more} more"] if more > 0 else [])]
        facts.insert(0, NotificationField(FieldLabel.AFFECTED, f"{join_with_and(names)} on {host}"))
    do = (
        f"Check that {host} has power and network"
        if outage.is_host_down
        else f"Run {COMMAND} doctor on {host}"
    )
    problem = OpenProblem(
        *(key, "engine's host", title, NotificationStage.PEOPLE, tuple(facts), outage.since_ms),
        is_own=True,
        do=do,
        fault="engine",
    )
    return EngineStatusReport(now_ms, settings.fleet, sender, 0, problems=(problem,))
