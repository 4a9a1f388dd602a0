"""Helpers that make objects older, change them later, or turn their warnings into normal events."""

from typing import Any

from tests.reported_clusters.objects import MADE, Thing, other

DAY_BEFORE = "2026-12-19T07:00:00Z"


def since(things: list[Thing], when: str) -> list[Thing]:
    """Make the objects exist and run since ``when``."""
    for thing in things:
        thing["metadata"]["creationTimestamp"] = when
        for made in thing.get("status", {}).get("containerStatuses", ()):
            made["state"] = {"running": {"startedAt": when}}
    return things


def renewed(things: list[Thing], manager: str, made: str, when: str) -> list[Thing]:
    """Make the first object older, with a later change by ``manager``."""
    by = {"manager": manager, "operation": "Update", "time": when}
    things[0]["metadata"] |= {"creationTimestamp": made, "managedFields": [by]}
    return things


def calmly(things: list[Thing], *reasons: str) -> list[Thing]:
    """Turn the events with these reasons into normal events."""
    for thing in things:
        if thing["kind"] == "Event" and thing["reason"] in reasons:
            thing["type"] = "Normal"
    return things


def marked(things: list[Thing], **metadata: Any) -> list[Thing]:
    """Add metadata to the first object."""
    things[0]["metadata"] |= metadata
    return things


def changed(kind: str, name: str, **fields: Any) -> list[Thing]:
    """Return a day-old object that was changed when the failure began."""
    by = {"manager": "kubectl", "operation": "Update", "time": MADE}
    return marked(other(kind, name, **fields), creationTimestamp=DAY_BEFORE, managedFields=[by])


def aged(things: list[Thing]) -> list[Thing]:
    """Make the objects one day old."""
    for thing in things:
        thing["metadata"] |= {"creationTimestamp": DAY_BEFORE}
    return things


def upgraded(things: list[Thing]) -> list[Thing]:
    """Make the first object older, with a change at the start of the failure."""
    by = {"manager": "helm", "operation": "Update", "time": MADE}
    return marked(things, creationTimestamp=DAY_BEFORE, managedFields=[by])


def filled(things: list[Thing], part: str, **fields: Any) -> list[Thing]:
    """Add fields to the ``spec`` or ``status`` of the first object."""
    things[0][part] = things[0].get(part, {}) | fields
    return things


def long_running(things: list[Thing]) -> list[Thing]:
    """Make the objects one day old, except for the pods and their events."""
    aged([it for it in things if it["kind"] not in {"Pod", "Event"}])
    return things


def no_warning(things: list[Thing]) -> list[Thing]:
    """Turn all events into normal events."""
    for thing in things:
        if thing["kind"] == "Event":
            thing["type"] = "Normal"
    return things
