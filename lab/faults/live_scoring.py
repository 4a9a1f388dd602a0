"""The scores of what the operator receives during a generated fault. No I/O."""

import re
import statistics
from collections.abc import Iterator, Sequence

import msgspec

from lab.faults.scoring import Attempt, Monitoring, is_wrong, names_target, names_unit
from lab.scorecard.explanations import CAUSE_FIELDS

_CONFIRMED = re.compile(r"Cause \(confirmed\): (.+)|^Root cause +(.+) \(confirmed\)", re.MULTILINE)
_CAUSE = re.compile(r"(?:Cause(?: \(\w+\))?:|^(?:Suspected cause:|Suspected:|Why:|Root cause )).*")
_NO_STATEMENT = re.compile(
    r"[✓✗]|^\s*(?:[?$] |Recent changes|Changed before|Next|You can|Plan|Undo command)"
)
"""Steps, commands and the list of all recent changes can contain the object without blaming it."""
_LINE_WRAP = re.compile(r"(-)?(?<!\n)\n(?: {12,}(?![ ✓✗?]|Cause|Next)|(?<![.:]\n)(?=[a-z0-9/(]))")
"""``incident show`` wraps a long field or paragraph at a space or after a hyphen."""
_SUSPENDED = re.compile(r"suspended|halted|stop signal|SIGSTOP|hung|hangs|not respond")


class LiveScore(msgspec.Struct, frozen=True):
    """The result of live monitoring for one fault."""

    paged_after_s: float | None
    notified_after_s: float | None
    """The time until the first notification of an incident, whether or not it is a page."""
    is_object_named: bool
    """Whether a notification names the object."""
    is_object_in_report: bool
    """Whether the summary of ``incident show`` names the object."""
    wrong_causes: tuple[str, ...]
    wrong_actions: tuple[str, ...]
    """The services on which the product acted although the fault did not touch them."""
    is_fixed: bool


def score_live(attempt: Attempt, seen: Monitoring) -> LiveScore:
    """Score the notifications, the reports and the actions that a fault caused."""
    notifications = list(_notifications(seen))
    reports = [_summary(it) for it in seen.reports]
    # A title can be cut off before the object, so it is judged only if its body states no cause.
    confirmed = [
        cause
        for title, body in (*notifications, *reports)
        for cause in _confirmed(body) or _confirmed(title)
    ]
    pages = [it.at for it in seen.pushes if it.is_page]
    notified = [*pages, *(it.at for it in seen.webhooks if it.incidents)]
    touched = (*attempt.touched_units, *attempt.down_units)
    untouched = [
        it.service for it in seen.actions if not any(names_unit(it.service, to) for to in touched)
    ]
    return LiveScore(
        round(min(pages) - seen.injected_at, 1) if pages else None,
        round(min(notified) - seen.injected_at, 1) if notified else None,
        any(_names_object("\n".join(it), attempt) for it in notifications),
        any(_names_object("\n".join(it), attempt) for it in reports),
        tuple(dict.fromkeys(it for it in confirmed if is_wrong(it, "", attempt))),
        tuple(dict.fromkeys(untouched)),
        seen.is_fixed,
    )


def _notifications(seen: Monitoring) -> Iterator[tuple[str, str]]:
    """Yield the title and the body of each notification."""
    yield from ((it.title, it.message) for it in seen.pushes)
    for it in seen.webhooks:
        labels: dict[str, str] = {}
        if it.cause_status == "confirmed":
            labels = dict.fromkeys(CAUSE_FIELDS, "Cause (confirmed)")
        yield it.headline, "\n".join(f"{labels.get(k, k)}: {v}" for k, v in it.fields.items())


def _summary(report: str) -> tuple[str, str]:
    """Return the title of a report and its text above the timeline, with each field on one line."""
    text = _LINE_WRAP.sub(lambda it: it[1] or " ", report.partition("\nTIMELINE\n")[0])
    title, _, body = text.partition("\n")
    return title, body


def _confirmed(text: str) -> list[str]:
    return [it[1] or it[2] for it in _CONFIRMED.finditer(text)]


def _names_object(text: str, attempt: Attempt) -> bool:
    fault = attempt.fault
    for line in text.splitlines():
        cause = it[0] if (it := _CAUSE.search(line)) else ""
        if names_target(cause if _NO_STATEMENT.search(line) else line, fault):
            return True
        if fault.action == "hang" and names_unit(cause, fault.unit) and _SUSPENDED.search(cause):
            return True
    return False


def describe_live(score: LiveScore) -> str:
    """Return a score as one line. Capitals mark a wrong result."""
    if score.paged_after_s is not None:
        parts = [f"paged after {score.paged_after_s:.0f} s"]
    elif score.notified_after_s is not None:
        parts = [f"notified after {score.notified_after_s:.0f} s without a page"]
    else:
        parts = ["NOT NOTIFIED"]
    missed = "MISSED (named only by incident show)" if score.is_object_in_report else "MISSED"
    parts += ["named" if score.is_object_named else missed]
    parts += ["fixed"] if score.is_fixed else []
    parts += [f"WRONG CAUSE ({it})" for it in score.wrong_causes]
    parts += [f"WRONG ACTION (on {it})" for it in score.wrong_actions]
    return ", ".join(parts)


def live_totals(scores: Sequence[LiveScore]) -> dict[str, float]:
    """Return the totals of a run. Without a page, there is no median."""
    delays = [it.paged_after_s for it in scores if it.paged_after_s is not None]
    return {
        "live_faults": len(scores),
        "live_notified": sum(it.notified_after_s is not None for it in scores),
        "live_paged": len(delays),
        **({"live_median_page_s": round(statistics.median(delays), 1)} if delays else {}),
        "live_object_named": sum(it.is_object_named for it in scores),
        "live_object_in_report": sum(it.is_object_in_report for it in scores),
        "live_confirmed_cause_wrong": sum(bool(it.wrong_causes) for it in scores),
        "live_wrong_action": sum(bool(it.wrong_actions) for it in scores),
        "live_fixed": sum(it.is_fixed for it in scores),
    }
