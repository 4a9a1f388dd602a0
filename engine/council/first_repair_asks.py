"""Where trust is earned, the first repair of each kind at each service asks a person (pure)."""

from collections.abc import Mapping

from engine.cluster.action_catalogue import tag_of
from engine.council.state import Record, record_key
from engine.vocabulary import Plan


def has_earned_trust(plan: Plan, records: Mapping[str, Record]) -> bool:
    """Whether each of its repairs has helped at that very service before."""
    found = (records.get(record_key(it.service, tag_of(it))) for it in plan.actions)
    return all(it is not None and it.helped for it in found)
