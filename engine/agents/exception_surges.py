"""Logs that cry out: exceptions that a service never threw, and now throws again and again (pure).

Where nobody counts requests, its own log is all that tells of a service whose every page fails while it
runs and answers. One line is judged against that log's own past: who threw the like before, in a stretch
that was over, has a habit. A quarter of a minute is one witness, since a stack trace has fifty lines and a
click is repeated; and what is thrown because of what a client sent, or since he left, is his mistake.
"""

import re
from functools import lru_cache

from engine.agents.beyond_repair import LATELY_MS, REFUSALS
from engine.telemetry.bins import BIN_S
from engine.telemetry.history import LogKey
from engine.telemetry.loudness import LOUD, names_thrown
from engine.telemetry.sliding_window import LogCount, SlidingWindow
from engine.vocabulary import ServiceName

__all__ = ["cry_of", "is_client_error", "last_words", "outcry"]

LOUD_LEVELS = ("error", "critical")
LOOK_BACK_MS = 2 * LATELY_MS
"""What was not said for so long is over."""
PAST_S = 120.0
"""Of a log, at the least, before anything in it is new."""
MOST_GAP = 3
"""Bins from one line of a stretch to the next; after more it is another stretch."""
WITNESSES = 4
"""Bins of one stretch that make an outcry: three quarters of a minute."""
WEIGHT = {"critical": 2}
"""Bins for which one counts, by the level that the program itself gave: it knows when it is in trouble."""

_CLASS = re.compile(
    # What was thrown is named first, by its class; a file may be called like one, and "PHP Exception A\B" is B.
    r"(?<![\w./-])(?:\w+(?:\.|::|\\+))*"
    r"(?:(?<=[.:\\])(?=[A-Z]\w*[a-z\d])|(?=\w*(?:Exception|Error|Throwable)\b))"
    r"(\w+)\b(?!\.\w|/|-| \w+(?:\\|::|\.\w))"
)
_KIND = re.compile(r"(?:Http)?(?:Exception|Error|Throwable)$")
_OF_CLIENTS = re.compile(
    # Whole names, as a part of one may mean anything: NoRoute is a visitor's mistake, and NoRouteToHost is none.
    r"(?i)bad_?(?:http_?)?request\w*|http_?4\d\d|\w*(?:unauthori[sz]ed|forbidden|denied|not_?allowed)"
    r"|(?:http|route|page|resource|record|model|entity|object)?_?not_?found|no_?(?:handler|resource|result)_?found"
    r"|does_?not_?exist|disallowed\w*|suspicious\w*|\w*csrf\w*|invalid_?authenticity_?token|token_?mismatch"
    r"|routing|no_?route|request_?rejected|\w*validation|\w*argument_?not_?valid"
    r"|\w*authentication(?:_?failed)?|login(?:_?failed|_?required)?|(?:bad|invalid|wrong)_?(?:credentials|password)"
    r"|too_?many_?requests|\w*rate_?limit\w*|(?:task|operation|request)?_?cancell?(?:ed|ation)"
    r"|broken_?pipe|connection_?reset|(?:client|web_?socket)?_?disconnect(?:ed)?|client_?abort\w*|incomplete_?read"
    r"|(?:ssl|tls)_?(?:handshake|protocol|eof|zero_?return)?|handshake"
    r"|\w*method_?not_?supported|\w*media_?type\w*|\w*message_?not_?readable|missing_?servlet\w*|\w*type_?mismatch"
    r"|(?:request|payload|content|entity|body|header|uri)\w*too_?large|max_?upload_?size\w*"
)
_REQUESTS = re.compile(
    # Tomcat, Phoenix, gunicorn, Kestrel, PostgreSQL: requests that are none.
    r"(?i)\b(?:potentially malicious|invalid (?:http|character found in (?:method|the request))|decode param"
    r"|pg_hba|frontend protocol)"
)
_WORDS = re.compile(
    r"(?i)\b(?:bad request|unauthori[sz]ed|forbidden|denied|not allowed|disallowed|suspicious|csrf|authentication"
    r"|login|password|too many requests|rate limit|deprecated|cancel(?:l?ed|l?ing)?|broken pipe|disconnect(?:ed)?"
    r"|handshak(?:e|ing)|ssl|tls)\b(?![-./]\w)"
)
"""What is said of clients where nothing was thrown, and is no part of a file's name."""


@lru_cache(maxsize=4_096)
def is_client_error(template: str) -> bool:
    """Check whether a log line reports the mistake of a client."""
    if _REQUESTS.search(template) is not None:
        return True
    thrown = _CLASS.search(template)
    if thrown is not None:
        return _OF_CLIENTS.fullmatch(_KIND.sub("", thrown[1])) is not None
    return not names_thrown(template) and _WORDS.search(template) is not None


def cry_of(window: SlidingWindow, service: ServiceName, now_ms: int) -> LogCount | None:
    """The line in which ``service`` cries out, whoever is to blame; None while its log is as ever."""
    if now_ms - window.logged_ms(service) > LOOK_BACK_MS:
        return None
    lately = [
        it
        for it in window.logs(service, now_ms - LOOK_BACK_MS, now_ms)
        if (it.level == "critical" or (it.level == "error" and names_thrown(it.template)))
        and it.cause not in REFUSALS
        and not is_client_error(it.template)
    ]
    witnesses: dict[int, int] = {}
    new = []
    for line in lately:
        stretch = _new_stretch(window, service, line)
        for place in stretch:
            witnesses[place] = max(witnesses.get(place, 0), WEIGHT.get(line.level, 1))
        if stretch:
            new.append(line)
    if sum(witnesses.values()) < WITNESSES or len(witnesses) < 2:
        return None
    # What was thrown says more than that something was.
    return max(new, key=lambda it: (names_thrown(it.template), it.count), default=None)


def outcry(window: SlidingWindow, service: ServiceName, now_ms: int) -> LogCount | None:
    """The same where nothing else tells how ``service`` does, and nothing that it calls is to blame."""
    into = [link for link in window.links if link[1] == service and not window.is_own_page(link)]
    if any(window.hears_link(link, now_ms) for link in into):
        return None  # Its requests say whether anybody suffers; the one page that we ask speaks for no other.
    said = cry_of(window, service, now_ms)
    if said is None:
        return None
    below = [it.callee for it in window.manifest.call if it.caller == service]
    is_passed_on = any(
        window.dead_for(it, now_ms)[0] or cry_of(window, ServiceName(it), now_ms) for it in below
    )
    return None if is_passed_on else said


def last_words(window: SlidingWindow, service: ServiceName, now_ms: int) -> str:
    """What a service that has ended, or does not start, threw last and never before; empty for nothing.

    Whatever else it said may be the words of a visitor.
    """
    gone, for_ms = window.dead_for(service, now_ms, LATELY_MS)
    if not gone:
        return ""
    since_ms = now_ms - for_ms - LATELY_MS
    before = {it.template for it in window.logs(service, 0, since_ms - 1)}
    said = (it.template for it in window.logs(service, since_ms, now_ms) if it.level in LOUD_LEVELS)
    return next((it for it in said if names_thrown(it) and it not in before), "")


def _new_stretch(window: SlidingWindow, service: ServiceName, line: LogCount) -> list[int]:
    """The bins in which a line has come since it began to; none where it often came before that."""
    history = window.history
    number = history.templates.number_of_typed(line.template)
    counted = history.logs.get(LogKey(service, number, LOUD))
    if counted is None or history.logs_from_s is None:
        return []
    places = [it.place for it in counted.bins]
    first = len(places) - 1
    while first > 0 and places[first] - places[first - 1] <= MOST_GAP:
        first -= 1
    has_past = places[first] * BIN_S - history.logs_from_s >= PAST_S
    is_new = WITNESSES * first <= len(places) - first
    return places[first:] if has_past and is_new else []
