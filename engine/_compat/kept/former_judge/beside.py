"""What complains beside pods that work, and whose fault that is by its own words (pure)."""

import re
from collections.abc import Iterator

from engine.consensus.cluster.findings import OrchestratorFindingKind
from engine._compat.kept.former_judge.around import Around
from engine._compat.kept.former_judge.messages import not_made_in
from engine._compat.kept.former_judge.mounts import Found
from engine._compat.kept.former_judge.others import Others
from engine._compat.kept.former_judge.pods import ONCE

_NO_REQUEST = "missing request for"
"""Without it an autoscaler does not know how busy a container is."""
_USED_UP = re.compile(r"no available IPs|No more IPs available")
_POOLS = re.compile(r"(?:IP)?AddressPool|[A-Za-z]*LoadBalancerIPPool")
"""Kinds from which Services get their addresses."""


def at_fault(found: Found, around: Around, others: Others) -> Found:
    """The same complaint with the object that it names; empty for the workload whose pods they are."""
    kind, thing, _ = found
    if kind is not OrchestratorFindingKind.AILS_BESIDE:
        return found
    for text in _said_of(thing, around, others):
        if _NO_REQUEST in text:
            return kind, "", "says not how much it needs"
        if _USED_UP.search(text):
            pools = [it.title for it in others if _POOLS.fullmatch(it.kind)]
            if len(pools) == 1:
                return kind, pools[0], "has no address left"
        named = not_made_in(text)[1]
        if named:
            return kind, named, ""
    return found


def passes(found: Found) -> bool:
    """Whether that may be over by itself, so that anything else in trouble comes first."""
    kind, thing, detail = found
    return kind is OrchestratorFindingKind.AILS_BESIDE and (detail == ONCE or thing.startswith("Node "))


def _said_of(thing: str, around: Around, others: Others) -> Iterator[str]:
    kind, _, name = thing.partition(" ")
    yield from (it.text for it in around.about(kind, name) if around.is_late(it.last_ms))
    for it in others.titled(thing):
        yield from it.reasons
