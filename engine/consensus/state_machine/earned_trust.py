"""Earned autonomy: an action needs approval until it has fixed that service once. No I/O."""

from collections.abc import Mapping

from engine.consensus.cluster.action_catalogue import tag_of
from engine.consensus.state_machine.state import ActionTrackRecord, record_key
from engine.core.types import RemediationPlan


def has_earned_trust(plan: RemediationPlan, records: Mapping[str, ActionTrackRecord]) -> bool:
    """Check whether each action in ``plan`` has fixed its target service before."""
    found = (records.get(record_key(it.service, tag_of(it))) for it in plan.actions)
    return all(it is not None and it.helped for it in found)
