"""Finds the releases that only an orchestrator's status shows, such as those on AWS. No I/O."""

from collections.abc import Iterator, Sequence
from itertools import pairwise

from engine.core.types import ChangeKind, ChangeObserved, ServiceName
from engine.observe.changes.diffs import MAX_VERSION_CHARS
from engine.observe.changes.history import NO_STATE
from engine.observe.changes.masking import Redactor, mask_label
from engine.observe.changes.model import Change
from engine.observe.changes.tracker import object_ref

NAME = "release"


def status_releases(
    service: str, releases: Sequence[tuple[str, int]], node: str, redact: Redactor
) -> Iterator[Change]:
    """Yield a change for each release but the first. Each is a name and the time at which it went live."""
    for (before, _), (after, at_ms) in pairwise(releases):
        if before == after or at_ms <= 0:
            continue
        old, new = (mask_label(it, redact, MAX_VERSION_CHARS) for it in (before, after))
        ref = object_ref(ChangeKind.RELEASE, NAME, node)
        yield Change(
            record=ChangeObserved(
                ServiceName(service), ChangeKind.RELEASE, ref, NO_STATE, NO_STATE, at_ms
            ),
            name=NAME,
            summary=f"The release changed from {old} to {new}",
            old_version=old,
            new_version=new,
            diff=f"--- {NAME}\n+++ {NAME}\n@@ -1,1 +1,1 @@\n-{old}\n+{new}",
            loaded_ms=at_ms,
            node=node,
            is_version_change=True,
        )
