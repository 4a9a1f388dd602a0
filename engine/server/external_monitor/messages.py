"""Turns an outage seen by the external monitor into messages for the notifier. No I/O.

An outage of the website and an outage of the swarm share one notification. A person who
acknowledged the swarm's failure is paged again if the site goes down too.
"""

import re

from engine.core.installation import COMMAND
from engine.outputs.notify.engine_status import (
    EngineStatusReport,
    EscalationAlarm,
    FieldLabel,
    IncidentResolution,
    NotificationField,
    NotificationStage,
    OpenProblem,
)
from engine.outputs.notify.message import to_plain_line
from engine.server.external_monitor.outage import Outage

SUBJECT = "seen from outside"
SITE, SWARM = "site", "swarm"
CHECK_NETWORK_PATH = "Check the network path to the site: DNS, certificate, load balancer, uplink"
CHECK_MACHINES = "Check that the hosts have power and network: no automatic fix is possible"
CHECK_SWARM = (
    f"Run {COMMAND} doctor on the engine's host. Do not rely on automatic fixes until it is "
    "reachable"
)
_LIBRARY = re.compile(r" ssl:.*?\[(.*)\]$")
"""Extracts the operating system's error text, which follows the host and port."""
_CERTIFICATE = re.compile(r"certificate verify failed: [^('\"]*[^('\" ]")


def short_failure_reason(why: str, url: str) -> str:
    """Return a short reason for a failed probe, without the URL, which may be secret."""
    found = _LIBRARY.search(why)
    text = found[1] if found else why.removeprefix(f"{url}: ")
    if certificate := _CERTIFICATE.search(text):
        return certificate[0]
    return "the connection was not accepted" if "Connect call failed" in text else text


def situation_of(
    outage: Outage | None, fleet: str, monitor_name: str, now_ms: int
) -> EngineStatusReport:
    """Return the status report about ``outage`` for the notifier, as of Unix time ``now_ms``.

    The report includes this monitor's unique ID in hexadecimal (``monitor_name``).
    """
    if outage is None:
        return EngineStatusReport(now_ms, fleet, monitor_name, 0)
    if outage.is_over:
        ended = tuple(_end_of(outage, what) for what in (SWARM, SITE))
        return EngineStatusReport(now_ms, fleet, monitor_name, 0, ended=ended)
    problems = [_failure_of(outage, SWARM)] if outage.swarm else []
    problems += [_failure_of(outage, SITE)] if outage.site else []
    alarms = (_alarm_of(outage),)
    return EngineStatusReport(
        now_ms, fleet, monitor_name, 0, problems=tuple(problems), alarms=alarms
    )


def _key(outage: Outage, what: str) -> str:
    return f"outside/{what}#{outage.number}"


def _failure_of(outage: Outage, what: str) -> OpenProblem:
    facts = (
        (NotificationField(FieldLabel.PROBE_RESULT, to_plain_line(outage.why)),)
        if outage.site and outage.why
        else ()
    )
    return OpenProblem(
        _key(outage, what),
        SUBJECT,
        _current_title(outage),
        NotificationStage.PEOPLE,
        (
            NotificationField(
                FieldLabel.DETECTED, "by the external monitor, whose own network works"
            ),
            *facts,
        ),
        outage.since_ms,
        # Do not page if the swarm is already paging.
        is_planned=bool(outage.is_swarm_notifying),
        is_own=True,
        do=_remedy(outage),
        fault=what,
    )


def _current_title(outage: Outage) -> str:
    """Return a title that describes the outage's current state."""
    if outage.site and outage.swarm:
        return "The site and Incident Commander are both unreachable"
    if outage.site and outage.is_swarm_notifying:
        return "The site is unreachable from outside"
    if outage.site and outage.is_swarm_notifying is None:
        return "The site is unreachable from outside; Incident Commander is reachable"
    if outage.site:
        return "The site is unreachable from outside, but Incident Commander detects no failure"
    if outage.had_site:
        return "The site is reachable again; Incident Commander is unreachable"
    return "Incident Commander is unreachable; the site is up"


def _remedy(outage: Outage) -> str:
    if not outage.site:
        return CHECK_SWARM
    return CHECK_MACHINES if outage.swarm else CHECK_NETWORK_PATH


def _alarm_of(outage: Outage) -> EscalationAlarm:
    """Return the escalation alert about ``outage`` for the channel in the ``[handover]`` settings.

    Each alert ID is sent only once, so a site outage and a swarm outage get different IDs.
    """
    title, remedy = _current_title(outage), _remedy(outage)
    if outage.had_site:
        return EscalationAlarm(
            f"outside-{SITE}-{outage.number}", "handed-over", title, remedy=remedy
        )
    return EscalationAlarm(f"outside-{SWARM}-{outage.number}", "dead-man", title, remedy=remedy)


def _end_of(outage: Outage, what: str) -> IncidentResolution:
    how = (
        "The site is reachable from outside"
        if outage.had_site
        else "Incident Commander is reachable again"
    )
    if outage.had_site and outage.had_swarm:
        how = "The site and Incident Commander are reachable from outside again"
    elif outage.had_site:
        how += " again"
    return IncidentResolution(
        _key(outage, what), how, _resolved_title(outage), ended_ms=outage.ended_ms
    )


def _resolved_title(outage: Outage) -> str:
    if outage.had_site and outage.had_swarm:
        return "The site and Incident Commander were both unreachable"
    return (
        "The site was unreachable from outside"
        if outage.had_site
        else "Incident Commander was unreachable"
    )
