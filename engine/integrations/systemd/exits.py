"""Decides whether a unit that has ended without a failure should still be running. No I/O."""

from collections.abc import Mapping

from msgspec.structs import replace

from engine.core.lifecycle import CLEAN_EXIT, UNEXPECTED_EXIT, OrchestratorPhase
from engine.observe.platforms.observed_state import ObservedState

PURPOSE = ("Id", "Restart", "ConditionResult", "WantedBy", "FragmentPath", "SourcePath")
"""The properties that are read only for an inactive unit."""
KEPT_RUN_MS, LONG_RUN_MS = 10_000, 120_000
"""A shorter run, with and without ``Restart=``, is that of a boot script that lacks ``Type=oneshot``."""


def with_purpose(
    seen: ObservedState, unit: Mapping[str, str], longest_ms: int, *, is_packaged: bool
) -> ObservedState:
    """Return the state of an inactive unit that nobody has stopped, given its longest known run."""
    never_ran = not seen.started_ms and unit.get("Type") not in ("forking", "oneshot")
    is_skipped = unit.get("Result") == "exec-condition" or (
        never_ran and unit.get("Result") == "success"
    )
    if is_skipped or unit.get("ConditionResult") == "no":
        return replace(seen, on_purpose=seen.phase is not OrchestratorPhase.ENDED)
    state = unit.get("UnitFileState", "")
    is_enabled = state.startswith("enabled") or (state == "static" and unit.get("WantedBy"))
    if seen.exit != CLEAN_EXIT or not is_enabled or unit.get("Type") == "oneshot":
        return seen
    is_kept = unit.get("Restart", "no") != "no"
    if is_packaged:
        must_run = is_kept and longest_ms >= LONG_RUN_MS
    else:
        must_run = longest_ms >= (KEPT_RUN_MS if is_kept else LONG_RUN_MS)
    return replace(seen, exit=UNEXPECTED_EXIT, phase=OrchestratorPhase.NONE) if must_run else seen
