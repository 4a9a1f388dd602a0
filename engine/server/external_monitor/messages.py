"""Converts an outage into the notifier's input, including the message texts. No I/O.

The site and the swarm are two failures of the same subject. They therefore share one notification,
and a person who acknowledged the swarm's failure is paged again if the site goes down too.
"""

import re

from engine.notify.engine_status import Alarm, Ended, Fact, Situation, Stage, Trouble
from engine.notify.message import plain
from engine.server.external_monitor.outage import Outage

__all__ = ["reason_in", "situation_of"]

SUBJECT = "seen from outside"
SITE, SWARM = "site", "swarm"
LOOK_BETWEEN = "Look at what lies between them: name service, certificate, load balancer, uplink"
LOOK_THERE = "Look whether its machines have power and network: nothing there can repair itself"
LOOK_AT_SWARM = "Look at its machine: main.py doctor. Until it is heard, count on no repair"
_LIBRARY = re.compile(r" ssl:.*?\[(.*)\]$")
"""Extracts the operating system's error text, which follows the host and port."""
_CERTIFICATE = re.compile(r"certificate verify failed: [^('\"]*[^('\" ]")


def reason_in(why: str, url: str) -> str:
    """Return a short reason for a failed probe, without the URL, which may be secret."""
    found = _LIBRARY.search(why)
    text = found[1] if found else why.removeprefix(f"{url}: ")
    if certificate := _CERTIFICATE.search(text):
        return certificate[0]
    return "nobody takes the connection" if "Connect call failed" in text else text


def situation_of(outage: Outage | None, fleet: str, watcher: str, now_ms: int) -> Situation:
    """Return the notifier's input for ``outage`` at the Unix time ``now_ms``.

    ``watcher`` is this monitor's unique ID in hexadecimal.
    """
    if outage is None:
        return Situation(now_ms, fleet, watcher, 0)
    if outage.is_over:
        ended = tuple(_end_of(outage, what) for what in (SWARM, SITE))
        return Situation(now_ms, fleet, watcher, 0, ended=ended)
    troubles = [_trouble_of(outage, SWARM)] if outage.swarm else []
    troubles += [_trouble_of(outage, SITE)] if outage.site else []
    alarms = (_alarm_of(outage),)
    return Situation(now_ms, fleet, watcher, 0, troubles=tuple(troubles), alarms=alarms)


def _key(outage: Outage, what: str) -> str:
    return f"outside/{what}#{outage.number}"


def _trouble_of(outage: Outage, what: str) -> Trouble:
    facts = (Fact("Its answer", plain(outage.why)),) if outage.site and outage.why else ()
    return Trouble(
        _key(outage, what),
        SUBJECT,
        _what(outage),
        Stage.PEOPLE,
        (Fact("Seen", "from another network, which works"), *facts),
        outage.since_ms,
        # Do not page if the swarm is already paging.
        is_planned=bool(outage.is_told),
        is_own=True,
        do=_remedy(outage),
        fault=what,
    )


def _what(outage: Outage) -> str:
    """Return a title that describes the outage's current state."""
    if outage.site and outage.swarm:
        return "Neither the site nor its swarm answers"
    if outage.site and outage.is_told:
        return "The site does not answer from outside"
    if outage.site and outage.is_told is None:
        return "The site does not answer from outside; its swarm is heard"
    if outage.site:
        return "The site does not answer from outside, and its swarm sees nothing wrong"
    if outage.had_site:
        return "The site answers again; its swarm is not heard"
    return "The swarm is not heard; the site answers"


def _remedy(outage: Outage) -> str:
    if not outage.site:
        return LOOK_AT_SWARM
    return LOOK_THERE if outage.swarm else LOOK_BETWEEN


def _alarm_of(outage: Outage) -> Alarm:
    """Return the alert for ``[handover]``. Each ID is sent once, so a site outage gets its own ID."""
    title, remedy = _what(outage), _remedy(outage)
    if outage.had_site:
        return Alarm(f"outside-{SITE}-{outage.number}", "handed-over", title, remedy=remedy)
    return Alarm(f"outside-{SWARM}-{outage.number}", "dead-man", title, remedy=remedy)


def _end_of(outage: Outage, what: str) -> Ended:
    how = "The site answers from outside" if outage.had_site else "The swarm is heard again"
    if outage.had_site and outage.had_swarm:
        how = "The site answers from outside again, and its swarm is heard"
    elif outage.had_site:
        how += " again"
    return Ended(_key(outage, what), how, _was(outage), ended_ms=outage.ended_ms)


def _was(outage: Outage) -> str:
    if outage.had_site and outage.had_swarm:
        return "Neither the site nor its swarm answered"
    return "The site did not answer from outside" if outage.had_site else "The swarm was not heard"
