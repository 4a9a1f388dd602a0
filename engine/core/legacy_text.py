"""Recovers values from the sentences that earlier releases have stored or sent. No I/O.

Each value now has its own field, so call these functions only if that field is missing. Their
patterns match released wording and must not follow a rewording. ``engine.stream.legacy_rows`` does
the same for the rows of the UI state.
"""

import re
from collections.abc import Sequence

from engine.core.limitation import Limitation

_PERCENT_PREFIX = re.compile(r"^\d+% of (?=requests )")
_RECENT_PERIOD = re.compile(r"\bin the last (?:(?=\d)|(?P<one>(?=minute|hour)))")


def limitation_in(text: str) -> Limitation:
    """Split the error of a collector or an observer into its first sentence and the rest."""
    problem, _, remedy = text.rstrip(".").partition(". ")
    return Limitation(problem, remedy)


def has_confirmed_cause(chain: Sequence[str]) -> bool:
    """Check whether a walk that exists only as text ends in a confirmed cause."""
    return any(it.startswith("Cause (confirmed)") for it in chain)


def hops_in(chain: Sequence[str], *, is_confirmed: bool) -> list[str]:
    """Return the lines of a walk that exists only as text, without its verdict beside a confirmed cause."""
    omitted = ["Cause" if is_confirmed else "Cause: unknown"]
    if is_confirmed and not has_confirmed_cause(chain):
        omitted.append("Next: ")
    return [it for it in chain if not it.startswith(tuple(omitted))]


def strip_baseline(seen: str) -> str:
    """Remove the usual value from the description of an anomaly that exists only as text."""
    return seen.partition(" (usually ")[0]


def strip_measurements(seen: str) -> str:
    """Remove the percentages from the description of an anomaly that exists only as text.

    The result reads like ``requests from customers to gateway fail``.
    """
    return _PERCENT_PREFIX.sub("", strip_baseline(seen))


def is_version_summary(summary: str, new_version: str) -> bool:
    """Check whether a change's summary ends with its new version, and so is about nothing else."""
    return summary.removesuffix(".").endswith(f" to {new_version}")


def in_past_tense(summary: str, *, is_site_outage: bool) -> str:
    """Reword a finding that has no past form: ``in the last 44 s`` becomes ``within 44 s``."""
    text = _RECENT_PERIOD.sub(lambda it: "within " if it["one"] is None else "within one ", summary)
    return text.replace(" is down", " was down", 1) if is_site_outage else text
