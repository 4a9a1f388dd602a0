"""Finds the changes of a path's owner or mode whose undo would end an incident. No I/O."""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from msgspec.structs import replace

from engine.agents.diagnosis.scope import initial_services
from engine.agents.planning.fixes.remedy import IncidentView
from engine.agents.symptoms.change_suspects import suspected
from engine.core.types import ChangeInitiator, ChangeObserved, RevertChange, ServiceName
from engine.observe.changes.machine.permissions import (
    PathAccess,
    PathUse,
    access_digest,
    restore_obstacle,
)
from engine.observe.changes.model import Change
from engine.observe.changes.undo_risks import PATH_PERMISSIONS, STORE_SNAPSHOT
from engine.observe.changes.verdicts.blame import BlameStatus
from engine.observe.checks.sites.catalogue import DENIED_PATH
from engine.observe.fleet.finding_refs import object_name
from engine.observe.telemetry.sliding_window import SlidingWindow

ONSET_MS = 300_000
"""Without a test of the path, the failure must begin within this time after the change."""
DATING_ERROR_MS = 15_000
"""A change may be dated this long after the first failure that it caused."""
_CANNOT_SAVE = "data-not-saved"


class _Restorable(NamedTuple):
    """A change of permissions whose earlier state can be restored."""

    change: Change
    use: PathUse
    current: PathAccess
    earlier: PathAccess
    has_lasted: bool
    """Whether no later state of the path has granted more than this change left."""

    def action(self, service: str) -> RevertChange:
        path = self.use.path
        expected, restored = (access_digest(path, it) for it in (self.current, self.earlier))
        return RevertChange(
            ServiceName(service), self.change.id, expected, restored, risks=(PATH_PERMISSIONS,)
        )

    @property
    def services(self) -> tuple[str, ...]:
        return (*self.use.services, *self.use.locked_out)


def permission_restores(view: IncidentView) -> list[RevertChange]:
    """Return the justified restores, with those that a test has confirmed first.

    Timing is never enough: a test must name the path, or a failing service must have lost access.
    """
    window, manifest = view.window, view.state_machine.manifest
    if not (restorable := list(_restorable(window, view.now_ms))):
        return []
    decision = view.diagnosis()
    leading = next(iter(decision.causes), decision.symptom)
    failing = {*initial_services(view.incident, manifest), *([leading.service] if leading else [])}
    by_path: dict[tuple[str, str], list[_Restorable]] = {}
    for it in restorable:
        by_path.setdefault((it.change.node, it.use.path), []).append(it)
    confirmed, suspects = list[RevertChange](), list[RevertChange]()
    for changes in by_path.values():
        # The last healthy state is the one before the first change that explains the failure.
        first = next((it for it in changes if _precedes_failure(it, view)), None)
        it = first or changes[-1]
        if _is_no_wider(it.earlier, it.current):
            continue  # Only access was granted, perhaps by a person who is fixing the failure.
        if any(_is_nested_lockout(it, other) for other in restorable):
            continue  # After a recursive change, the restore of one path leaves the fault in place.
        known = [name for name in it.services if manifest.spec(name) is not None]
        tested_for = _tested_for(it, window, view.now_ms)
        if not known or failing.isdisjoint((*known, *tested_for)):
            continue
        action = it.action(next((name for name in known if name in failing), known[0]))
        if _needs_snapshot(action, window, view.now_ms):
            action = replace(action, risks=(PATH_PERMISSIONS, STORE_SNAPSHOT))
        if tested_for:
            confirmed.append(action)
        elif first and not _has_rival(it, view):
            suspects.append(action)
    return [*confirmed, *suspects]


def is_restore_outdated(action: RevertChange, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the path has changed again, a deployment is the better suspect, or a step is missing."""
    if not window.changes.is_current(action.service, now_ms):
        return False
    if STORE_SNAPSHOT not in action.risks and _needs_snapshot(action, window, now_ms):
        return True
    restorable = list(_restorable(window, now_ms))
    restore = replace(action, risks=(PATH_PERMISSIONS,))
    found = next((it for it in restorable if it.action(action.service) == restore), None)
    if found is None or action.service not in found.services:
        return True
    if any(_is_nested_lockout(found, other) for other in restorable):
        return True
    is_blamed = any(
        it.blame_status is BlameStatus.BLAMED for it in suspected(window, found.services)
    )
    return is_blamed and not _tested_for(found, window, now_ms)


def _needs_snapshot(action: RevertChange, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the service rejects writes until its next snapshot, which can take an hour."""
    return any(
        it.service == action.service and it.check.cause == _CANNOT_SAVE
        for it in window.checks.critical(now_ms)
    )


def _restorable(window: SlidingWindow, now_ms: int) -> Iterator[_Restorable]:
    for report in window.changes.current_reports(now_ms):
        for index, change in enumerate(report.changes):
            record, permissions = change.record, change.permissions
            is_own = isinstance(record, ChangeObserved) and record.by is ChangeInitiator.SWARM
            current = permissions and report.paths.get(permissions.after.path)
            if is_own or not (permissions and current):
                continue
            earlier = current.with_permissions_of(permissions.before)
            if earlier != current and not restore_obstacle(current, earlier):
                use, later = permissions.after, (it.permissions for it in report.changes[index:])
                states = (it.after.access for it in later if it and it.after.path == use.path)
                has_lasted = all(_is_no_wider(it, use.access) for it in (*states, current))
                yield _Restorable(change, use, current, earlier, has_lasted)


def _is_nested_lockout(found: _Restorable, other: _Restorable) -> bool:
    """Check whether ``other`` locks one of the same services out of a path above or below."""
    upper, lower = sorted((found.use.path, other.use.path))
    return (
        found.change.node == other.change.node
        and lower.startswith(f"{upper}/")
        and other.has_lasted
        and abs(found.change.record.at_ms - other.change.record.at_ms) <= ONSET_MS
        and not set(found.use.locked_out).isdisjoint(other.use.locked_out)
    )


def _is_no_wider(state: PathAccess, other: PathAccess) -> bool:
    """Check whether ``state`` has the owner of ``other``, and grants nothing that ``other`` does not."""
    return (state.uid, state.gid) == (other.uid, other.gid) and not state.mode & ~other.mode


def _tested_for(found: _Restorable, window: SlidingWindow, now_ms: int) -> Collection[str]:
    """Return the services of the findings that confirm the changed path as a cause."""
    wanted = ("path", object_name("path", found.use.path), found.change.node)
    return [
        service
        for it in window.checks.critical(now_ms)
        if it.check.id == DENIED_PATH.id
        and ((named := it.recorded.object).kind, named.name, named.node) == wanted
        for service in (it.service, *it.affected)
    ]


def _precedes_failure(found: _Restorable, view: IncidentView) -> bool:
    """Check whether a service lost access just before the failure began, and has not regained it."""
    critical = view.window.checks.critical(view.now_ms)
    onset_ms = min(
        (it.onset_ms for it in critical if it.service in found.services), default=view.now_ms
    )
    is_timely = -DATING_ERROR_MS <= onset_ms - found.change.record.at_ms <= ONSET_MS
    return bool(found.use.locked_out) and found.has_lasted and is_timely


def _has_rival(found: _Restorable, view: IncidentView) -> bool:
    """Check whether a deployment, a confirmed finding or an ordinary crash may explain the failure."""
    window, services = view.window, found.services
    if suspected(window, services) or view.diagnosis().deployment:
        return True
    if (cause := view.cause) is not None and cause.is_confirmed:
        # A store that cannot save shows the effect of the lost access, and no other cause.
        return (
            cause.finding.check.cause != _CANNOT_SAVE or cause.service not in found.use.locked_out
        )
    # A restart needs no approval, and shows whether the service can still start.
    return len(view.incident.attempts) == 1 and any(
        window.dead_for(ServiceName(it), view.now_ms)[0] for it in services
    )
