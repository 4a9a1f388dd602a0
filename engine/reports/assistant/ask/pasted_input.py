"""Built-in analysis of a diff or a log line that the user supplies. No I/O."""

import re

from engine.agents.analysis.diagnosis.diffs import changed_lines
from engine.core.types import FaultKind
from engine.observe.telemetry.known_causes import CAUSES, cause_in
from engine.observe.telemetry.templates import mask_variables
from engine.reports.assistant.ask.answer import CitedAnswer, Part, Statement
from engine.reports.incidents.postmortem.model import Postmortem

MAX_SUSPECT_LINES = 3
MAX_LINE_CHARACTERS = 120
_WORD = re.compile(r"[a-z]{2,}")
_KEYWORDS_BY_FAULT = {
    FaultKind.CRASH: "memory heap limit signal exit panic image command entrypoint memlimit",
    FaultKind.HANG: "timeout lock wait thread threads pool workers queue deadline sleep",
    FaultKind.SLOW: "timeout cache ttl pool index retry retries batch limit workers threads sleep for query",
    FaultKind.LEAK: "cache close buffer pool append keep size limit max",
    FaultKind.LOCKED: "lock transaction commit isolation for update select timeout",
    FaultKind.USED_UP: "pool connections limit max files size quota nofile maxmemory disk",
    FaultKind.UNREACHABLE: "host port url address dns proxy network policy tls name listen bind",
    FaultKind.REFUSED: "password token secret key cert certificate user role credential tls expiry",
    FaultKind.OVERLOADED: "retry retries replicas limit rate cache workers concurrency batch",
    FaultKind.BACKLOG: "queue workers concurrency batch prefetch consumer rate limit",
    FaultKind.FAILED: "schedule cron command image entrypoint timeout deadline path",
}
_SETTINGS_KEYWORDS = (
    "host port url timeout limit pool user password key cert path size max enabled replicas"
)
"""Keywords for the most common mistakes in a release or its settings."""


def explain_diff(change: str, postmortem: Postmortem | None) -> CitedAnswer:
    """Return the added lines of a diff whose keywords best match the incident's cause.

    The result is a starting point for investigation, not proof.
    """
    suspect = postmortem.cause.suspect if postmortem is not None else None
    kind = FaultKind(suspect.kind) if suspect is not None else None
    words = set((_KEYWORDS_BY_FAULT.get(kind, "") if kind is not None else "").split()) | set(
        _SETTINGS_KEYWORDS.split()
    )
    if suspect is not None:
        words |= set(_WORD.findall(suspect.service))
    lines = [it for it in changed_lines(change) if it.text[0] == "+"]
    ranked = sorted(lines, key=lambda it: -len(words & set(_WORD.findall(it.text.lower()))))
    found = [it for it in ranked if words & set(_WORD.findall(it.text.lower()))]
    if not found:
        return CitedAnswer(
            (
                Statement(
                    f"None of the diff's {len(lines)} added lines has a keyword related to the "
                    "failure."
                ),
            )
        )
    about = f" {suspect.text}" if suspect is not None else " something broke"
    return CitedAnswer(
        (
            Statement(
                f"Judging by keywords only, these of the diff's {len(lines)} added lines "
                f"could be why{about}."
            ),
        ),
        (
            Part(
                "Look here first",
                tuple(
                    Statement(f"line {it.number}: {it.text[:MAX_LINE_CHARACTERS]}")
                    for it in found[:MAX_SUSPECT_LINES]
                ),
            ),
        ),
    )


def explain_log_line(line: str) -> CitedAnswer:
    """Explain a log line and suggest a fix if it matches a known cause."""
    template = mask_variables(line)
    cause = CAUSES.get(cause_in(line))
    if cause is None:
        return CitedAnswer((Statement(f"This log line matches no known cause: {template}"),))
    remedy = f"{cause.remedy[:1].upper()}{cause.remedy[1:]}."
    return CitedAnswer((Statement(f"This log line means that {cause.name}."), Statement(remedy)))
