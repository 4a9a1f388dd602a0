"""Rules that separate a new incident or cause from a repeat of a known one. No I/O."""

from collections.abc import Collection, Iterable

import msgspec

from engine.teller.situation import Alarm, Trouble

MAX_RETURNS = 3
"""Notifications for one fault that alternates with others. After that the fault is flapping."""
MAX_CAUSES = 16
"""Causes remembered per subject and per incident. The oldest is dropped."""


def fault_of(trouble: Trouble) -> str:
    """Return the name that a fault has each time it occurs."""
    return trouble.fault or trouble.title


def _is_covered(cause: str, known: Iterable[str]) -> bool:
    """Check whether ``cause`` is a known cause, or a known cause with less detail."""
    return any(f"{it} ".startswith(f"{cause} ") for it in known)


class CauseHistory(msgspec.Struct, omit_defaults=True):
    """The causes that were reported for one subject. It is stored across restarts."""

    by_incident: dict[str, list[str]] = {}
    """The causes of each open incident, oldest first."""
    latest: str = ""
    latest_template: str = ""
    counts: dict[str, int] = {}
    """How many incidents were reported as new, by fault."""

    def observe(self, trouble: Trouble) -> bool:
        """Record ``trouble`` and return whether it needs a notification of its own."""
        fault = fault_of(trouble)
        causes = self.by_incident.get(trouble.key)
        if trouble.is_undiagnosed and (causes or not trouble.stage.is_urgent):
            return False  # Only the diagnosis will show whether this is a repeat.
        if causes is None:
            self.by_incident[trouble.key] = [fault]
            is_new = self._is_new_incident(trouble, fault)
        elif _is_covered(fault, causes):
            return False
        else:
            causes[:] = [*causes[1 - MAX_CAUSES :], fault]
            # A fault that flaps may pass through the same diagnoses each time.
            is_new = self._count(fault)
        self.latest, self.latest_template = fault, trouble.template
        return is_new

    def keep_only(self, keys: Collection[str]) -> None:
        """Drop the incidents that are not in ``keys``."""
        self.by_incident = {key: it for key, it in self.by_incident.items() if key in keys}

    def _is_new_incident(self, trouble: Trouble, fault: str) -> bool:
        if not self.latest:
            # The first incident opens the notification, so its first cause adds none.
            self._count(fault)
            return False
        templates = {trouble.template, self.latest_template}
        has_other_error = "" not in templates and len(templates) > 1
        return (fault != self.latest or has_other_error) and self._count(fault)

    def _count(self, fault: str) -> bool:
        """Count one report of ``fault``. Return False once the fault is flapping."""
        self.counts[fault] = self.counts.pop(fault, 0) + 1
        if len(self.counts) > MAX_CAUSES:
            del self.counts[next(iter(self.counts))]
        return self.counts[fault] <= MAX_RETURNS


class AlarmCauses(msgspec.Struct, omit_defaults=True):
    """The causes of each active alarm, for channels that receive an alarm id only once."""

    by_alarm: dict[str, list[str]] = {}

    def renamed(self, alarms: Iterable[Alarm], troubles: Iterable[Trouble]) -> list[Alarm]:
        """Return ``alarms``, with a new id for each alarm whose incident has a new cause."""
        diagnosed = {it.key: fault_of(it) for it in troubles if not it.is_undiagnosed}
        before, self.by_alarm = self.by_alarm, {}
        found = []
        for alarm in alarms:
            cause = diagnosed.get(alarm.incident, "")
            causes = before.get(alarm.id, [cause])
            if cause and len(causes) < MAX_CAUSES and not _is_covered(cause, causes):
                causes = [*causes, cause]
            self.by_alarm[alarm.id] = causes
            suffix = f" cause {len(causes)}" if len(causes) > 1 else ""
            found.append(msgspec.structs.replace(alarm, id=alarm.id + suffix))
        return found
