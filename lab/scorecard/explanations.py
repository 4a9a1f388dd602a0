"""Scores the text of a scenario's notifications, as the person on call reads it. No I/O."""

import re
from collections.abc import Iterable, Sequence

from engine.agents.diagnosis.waits import SYMPTOM_ONLY_KINDS
from lab.harness.fleets import FaultScene
from lab.scorecard.recording import NotificationRecord

CAUSE_FIELDS = ("Why", "Suspected")
"""The keys of a webhook's ``facts`` that state the cause."""
IGNORED_FIELDS = ("Changed before",)
"""A list of all recent changes names the right one by chance, and explains nothing."""
STATED = ("suspected", "confirmed")


def is_explained(scenario: FaultScene, notifications: Sequence[NotificationRecord]) -> bool:
    """Check whether the notifications name every object that a person must touch to end the fault."""
    texts = [_text_of(it) for it in notifications]
    return bool(scenario.explained_by) and all(
        any(_contains(text, pattern) for text in texts) for pattern in scenario.explained_by
    )


def explained_at(scenario: FaultScene, notifications: Sequence[NotificationRecord]) -> float | None:
    """Return the time of the notification that completed the explanation, or None."""
    ordered = sorted(notifications, key=lambda it: it.at)
    return next(
        (it.at for count, it in enumerate(ordered, 1) if is_explained(scenario, ordered[:count])),
        None,
    )


def is_misleading(scenario: FaultScene, notification: NotificationRecord) -> bool:
    """Check whether a notification sends its reader in a wrong direction.

    It does if it gives advice that the fault declares as wrong, blames a change for a fault that no
    change caused, or states a cause that omits the fault's object and has the wrong service or kind.
    """
    if any(_contains(_text_of(notification), pattern) for pattern in scenario.misled_by):
        return True
    if notification.blames_change and scenario.change is None:
        return not is_explained(scenario, [notification])
    if notification.cause_status not in STATED:
        return False
    cause = " ".join(notification.fields.get(key, "") for key in CAUSE_FIELDS)
    if not notification.blames_change and _has_wrong_kind(scenario, notification):
        return not all(_contains(cause, pattern) for pattern in scenario.explained_by)
    patterns = (*scenario.explained_by, *_service_patterns(scenario.services))
    return not any(_contains(cause, pattern) for pattern in patterns)


def _has_wrong_kind(scenario: FaultScene, notification: NotificationRecord) -> bool:
    """Check whether a notification states more than a symptom, and none of the fault's causes."""
    stated = set(notification.causes)
    return bool(stated.difference(SYMPTOM_ONLY_KINDS)) and stated.isdisjoint(scenario.causes)


def _text_of(notification: NotificationRecord) -> str:
    fields = (text for key, text in notification.fields.items() if key not in IGNORED_FIELDS)
    return "\n".join((notification.headline, *fields))


def _contains(text: str, pattern: str) -> bool:
    return re.search(pattern, text, re.IGNORECASE) is not None


def _service_patterns(services: Iterable[str]) -> list[str]:
    """Convert glob patterns of service names to regular expressions that match whole names.

    People read the instance ``shop-app2`` as "shop on app2".
    """
    escaped = (re.escape(it).replace(r"\-", "(?:-| on )") for it in services)
    names = (it.replace(r"\*", r"[\w@-]*") for it in escaped)
    return [rf"(?<![\w-]){it}(?![\w-])" for it in names]
