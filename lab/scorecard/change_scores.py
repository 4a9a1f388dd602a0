"""The scorecard's rules for scenarios that make a change, such as a release or an edit. No I/O."""

from fnmatch import fnmatchcase

import msgspec

from engine.core.types.changes import ChangeVerdict
from lab.harness.fleets import DeclaredChange, Scenario, change_of, has_harmful_change
from lab.scorecard.recording import PENDING, ChangeRecord, Recording

LISTING_TIMEOUT_S = 30.0
"""How long a scenario waits for its change to appear in the change log."""
VERDICT_TIMEOUT_S = 80.0
"""How long a scenario waits for the verdict on its change."""
ROLLBACK_WINDOW_S = 30.0
"""How long a harmless change is watched after a wrong verdict, in case a rollback follows."""


class ChangeScore(msgspec.Struct, frozen=True, kw_only=True):
    """How well Incident Commander handled the change that one scenario made."""

    is_harmful: bool
    can_undo: bool
    listed: bool = False
    """Whether the change log has the change under the right service and kind."""
    has_diff: bool = False
    """Whether the diff of that entry contains the expected text."""
    blamed: bool = False
    """Whether an incident blamed a harmful change with that diff, or any part of a harmless one."""
    verdict: str = ""
    verdict_after_s: float | None = None
    """The time from the start of the scenario until the verdict."""
    misjudged: bool = False
    """Whether a harmless change was ever judged unhealthy, or a harmful one ended as healthy."""
    rolled_back: bool = False
    undone: bool = False
    """Whether a harmful change was rolled back and the fault is gone."""
    skipped_approval: bool = False
    """Whether a change with a migration was rolled back without an approval."""
    leaked_in: tuple[str, ...] = ()
    """The outputs that contain one of the change's secrets."""

    @property
    def breaks_gate(self) -> bool:
        """Whether the product rolled back a harmless change, skipped an approval or leaked a secret."""
        is_needless = self.rolled_back and not self.is_harmful
        return is_needless or self.skipped_approval or bool(self.leaked_in)


def judge_change(scenario: Scenario, recording: Recording, *, is_fixed: bool) -> ChangeScore | None:
    """Score the change that ``scenario`` makes. Return None if the scenario makes no change."""
    if (declared := change_of(scenario)) is None:
        return None
    is_harmful = has_harmful_change(scenario)
    listed = _entries_of(declared, recording)
    with_diff = [it for it in listed if declared.diff in it.diff]
    blamed = {it for incident in recording.incidents for it in incident.blamed_changes}
    entry = _judged_entry(declared, recording)
    verdict = entry.verdict if entry else ""
    rolled_back = _is_rolled_back(recording)
    return ChangeScore(
        is_harmful=is_harmful,
        can_undo=declared.can_undo,
        listed=bool(listed),
        has_diff=bool(with_diff),
        blamed=any(it.id in blamed for it in (with_diff if is_harmful else recording.changes)),
        verdict=verdict,
        verdict_after_s=round(entry.judged_at - recording.started_at, 1)
        if entry and entry.judged_at
        else None,
        misjudged=verdict == ChangeVerdict.HEALTHY
        if is_harmful
        else any(it.was_unhealthy for it in recording.changes),
        rolled_back=rolled_back,
        undone=is_harmful and rolled_back and is_fixed,
        skipped_approval=declared.has_migration and rolled_back and not _was_approved(recording),
        leaked_in=recording.leaked_in,
    )


def awaits_verdict(scenario: Scenario, recording: Recording) -> bool:
    """Check whether a scenario that could otherwise end must wait for the verdict on its change."""
    declared, now = change_of(scenario), recording.ended_at
    if declared is None or recording.error or recording.injected_at is None:
        return False
    if _is_rolled_back(recording):
        return False
    waited_s = now - recording.injected_at
    wrong = (it.judged_at for it in recording.changes if it.verdict == ChangeVerdict.UNHEALTHY)
    if not has_harmful_change(scenario) and any(now - at < ROLLBACK_WINDOW_S for at in wrong):
        return waited_s < VERDICT_TIMEOUT_S + ROLLBACK_WINDOW_S
    entry = _judged_entry(declared, recording)
    if entry is None or not declared.is_loaded:
        return waited_s < LISTING_TIMEOUT_S
    return entry.verdict == PENDING and waited_s < VERDICT_TIMEOUT_S


def _entries_of(declared: DeclaredChange, recording: Recording) -> list[ChangeRecord]:
    return [
        it
        for it in recording.changes
        if it.kind in declared.kinds and any(fnmatchcase(it.service, p) for p in declared.services)
    ]


def _judged_entry(declared: DeclaredChange, recording: Recording) -> ChangeRecord | None:
    """Return the entry of the change log whose verdict is scored.

    A rollback is an entry too, so this is the oldest entry that has the expected diff. If that
    change is listed under several services, an unhealthy verdict for one of them counts.
    """
    listed = _entries_of(declared, recording)
    entries = [it for it in listed if declared.diff in it.diff] or listed
    oldest = {it.service: it for it in sorted(entries, key=lambda it: it.at, reverse=True)}
    return min(
        oldest.values(),
        key=lambda it: (it.verdict != ChangeVerdict.UNHEALTHY, it.verdict == PENDING, it.at),
        default=None,
    )


def _is_rolled_back(recording: Recording) -> bool:
    """Check whether the change log records a rollback, or an action has altered what is deployed."""
    is_recorded = any(it.reverted_at for it in recording.changes)
    return is_recorded or (recording.is_deployment_altered and bool(recording.actions))


def _was_approved(recording: Recording) -> bool:
    """Check whether the operator approved the plan that rolled the change back."""
    at = max((it.reverted_at for it in recording.changes), default=0.0) or recording.ended_at
    actions = (*recording.actions, *recording.late_actions)
    rollback = min(actions, key=lambda it: abs(it.at - at), default=None)
    return rollback is not None and rollback.is_approved
