"""Detection of error-log spikes: new errors that a service logs repeatedly. No I/O.

Without request metrics, only the log shows that a running, responsive service fails every page.
Each line is compared with the log's own history, and is routine if it occurred in an earlier burst.
Lines are counted once per 15-second bin, because a stack trace has fifty lines and users repeat
clicks. Exceptions caused by a client's request or disconnect are ignored.
"""

import re
from functools import lru_cache

from engine.agents.symptoms.log_bursts import burst_of
from engine.agents.symptoms.logged_causes import (
    ACCESS_DENIED_CAUSES,
    RECENT_MS,
    is_clients_fault,
    is_store,
)
from engine.core.types import ServiceName
from engine.observe.telemetry.error_codes import CodeKind, has_code
from engine.observe.telemetry.known_causes import CAUSES
from engine.observe.telemetry.log_examples import is_part_of_trace
from engine.observe.telemetry.severity import names_exception
from engine.observe.telemetry.sliding_window import LogCount, SlidingWindow

ERROR_LEVELS = ("error", "critical")
LOOKBACK_MS = 2 * RECENT_MS
"""A spike is over if its line has not been logged for this long."""
MIN_HISTORY_S = 120.0
"""History that a log needs before any line in it can count as new."""
MIN_SPIKE_BINS = 4
"""Number of bins in one burst that make a spike, which takes 45 seconds."""
LEVEL_WEIGHTS = {"critical": 2}
"""How many bins one bin counts for, by the log level that the program itself chose."""
MIN_PLAIN_HISTORY_S, MIN_PLAIN_BINS, MIN_PLAIN_LINES = 600.0, 8, 20
"""An error without an exception or a code is more often harmless, so it must be newer and last longer."""

_CLASS = re.compile(
    # The exception's class is named first. A file name may look like a class, and the class in "PHP
    # Exception A\B" is B.
    r"(?<![\w./-])(?:\w+(?:\.|::|\\+))*"
    r"(?:(?<=[.:\\])(?=[A-Z]\w*[a-z\d])|(?=\w*(?:Exception|Error|Throwable)\b))"
    r"(\w+)\b(?!\.\w|/|-| \w+(?:\\|::|\.\w))"
)
_KIND = re.compile(r"(?:Http)?(?:Exception|Error|Throwable)$")
_CLIENT_EXCEPTIONS = re.compile(
    # Match whole names only: NoRoute is a client error, but NoRouteToHost is not.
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
_MALFORMED_REQUESTS = re.compile(
    # Messages about malformed requests from Tomcat, Phoenix, gunicorn, Kestrel and PostgreSQL.
    r"(?i)\b(?:potentially malicious|invalid (?:http|character found in (?:method|the request))|decode param"
    r"|pg_hba|frontend protocol)"
)
_CLIENT_ERROR_WORDS = re.compile(
    r"(?i)\b(?:bad request|unauthori[sz]ed|forbidden|denied|not allowed|disallowed|suspicious|csrf|authentication"
    r"|login|password|too many requests|rate limit|deprecated|cancel(?:l?ed|l?ing)?|broken pipe|disconnect(?:ed)?"
    r"|handshak(?:e|ing)|ssl|tls)\b(?![-./]\w)"
)
"""Words that indicate a client error in a line without an exception, unless in a file name."""
_HANDLED_WORDS = re.compile(
    r"(?i)\b(?:not found|no route|invalid|malformed|retry\w*|falling back)\b"
)
"""Words of a plain error line about a bad request, or about a failure that the program survives."""


@lru_cache(maxsize=4_096)
def is_client_error(template: str) -> bool:
    """Check whether a log line reports the mistake of a client."""
    if _MALFORMED_REQUESTS.search(template) is not None:
        return True
    thrown = _CLASS.search(template)
    if thrown is not None:
        return _CLIENT_EXCEPTIONS.fullmatch(_KIND.sub("", thrown[1])) is not None
    return not names_exception(template) and _CLIENT_ERROR_WORDS.search(template) is not None


def is_exception(line: LogCount) -> bool:
    """Check whether an error line reports an exception. Its template may keep only the known cause."""
    return line.level in ERROR_LEVELS and (bool(line.cause) or names_exception(line.template))


def find_error_spike(window: SlidingWindow, service: ServiceName, now_ms: int) -> LogCount | None:
    """Return the error line that ``service`` has newly begun to log repeatedly, or None.

    The cause may lie in ``service`` or in one of its dependencies.
    """
    if now_ms - window.logged_ms(service) > LOOKBACK_MS:
        return None
    witnesses: dict[int, int] = {}
    new: list[LogCount] = []
    for line in window.logs(service, now_ms - LOOKBACK_MS, now_ms):
        stretch = _new_burst_bins(window, service, line, now_ms)
        for bin_index in stretch:
            witnesses[bin_index] = max(
                witnesses.get(bin_index, 0), LEVEL_WEIGHTS.get(line.level, 1)
            )
        if stretch:
            new.append(line)
    if sum(witnesses.values()) < MIN_SPIKE_BINS or len(witnesses) < 2:
        return None
    return max(new, key=lambda it: (bool(it.cause), names_exception(it.template)), default=None)


def own_error_spike(window: SlidingWindow, service: ServiceName, now_ms: int) -> LogCount | None:
    """Return the log line of an error spike that originates in ``service``, or None.

    Return None if the service has request metrics or if a dependency explains the spike.
    """
    into = [link for link in window.links if link[1] == service and not window.is_probe_link(link)]
    if any(window.is_link_current(link, now_ms) for link in into):
        return None  # Request metrics already show the impact. The agent's probe does not, as it covers one URL only.
    log_count = find_error_spike(window, service, now_ms)
    if log_count is None:
        return None
    below = [it.callee for it in window.manifest.call if it.caller == service]
    is_passed_on = any(
        window.dead_for(it, now_ms)[0] or find_error_spike(window, ServiceName(it), now_ms)
        for it in below
    )
    return None if is_passed_on else log_count


def last_new_exception(window: SlidingWindow, service: ServiceName, now_ms: int) -> str:
    """Return a new exception that a service logged just before it went down, or an empty string.

    Other lines are ignored because they may contain text from a client.
    """
    gone, for_ms = window.dead_for(service, now_ms, RECENT_MS)
    if not gone:
        return ""
    since_ms = now_ms - for_ms - RECENT_MS
    before = {it.template for it in window.logs(service, 0, since_ms - 1)}
    templates = (
        it.template for it in window.logs(service, since_ms, now_ms) if it.level in ERROR_LEVELS
    )
    return next((it for it in templates if names_exception(it) and it not in before), "")


def _new_burst_bins(
    window: SlidingWindow, service: ServiceName, line: LogCount, now_ms: int
) -> tuple[int, ...]:
    """Return the time bins of a line's current burst, or none unless it is a new error of ``service``."""
    if line.level not in ERROR_LEVELS or line.cause in ACCESS_DENIED_CAUSES:
        return ()
    if is_clients_fault(line) and is_store(window, service):
        return ()
    # The code shows that the service's own call has failed, even if the class is AuthenticationError.
    is_coded = bool(line.cause) and CAUSES[line.cause].may_be_routine
    if not is_coded and is_client_error(line.template):
        return ()
    burst = burst_of(window, service, line, now_ms)
    if is_coded or line.level == "critical" or names_exception(line.template):
        return burst.bins if burst.history_s >= MIN_HISTORY_S and not burst.is_routine else ()
    # The other errors of files have known causes. A web server names the client that asked for the file.
    lacks_file = has_code(line.template, CodeKind.ERRNO, "ENOENT") and "client" not in line.template
    min_history_s = MIN_HISTORY_S if lacks_file else MIN_PLAIN_HISTORY_S
    is_new = burst.history_s >= min_history_s and not burst.earlier_bins
    is_long = len(burst.bins) >= MIN_PLAIN_BINS and burst.lines >= MIN_PLAIN_LINES
    is_lasting = lacks_file or is_long
    return (
        burst.bins
        if is_new and is_lasting and _is_plain_fault(window, service, line, now_ms)
        else ()
    )


def _is_plain_fault(
    window: SlidingWindow, service: ServiceName, line: LogCount, now_ms: int
) -> bool:
    """Check whether an error line without an exception can show an application's own fault."""
    # Proxies and data stores log the mistakes of their clients as errors.
    if is_store(window, service) or any(it.proxy == service for it in window.checks.sites.values()):
        return False
    if is_part_of_trace(line.template) or _HANDLED_WORDS.search(line.template):
        return False
    # The header of a trace has been judged with its exception.
    lately = window.logs(service, now_ms - LOOKBACK_MS, now_ms)
    thrown = sum(it.count for it in lately if names_exception(it.template))
    return line.count > 2 * thrown
