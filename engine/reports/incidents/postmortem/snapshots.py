"""Adds the stored snapshots of evidence to a postmortem."""

from pathlib import Path

from msgspec.structs import replace

from engine.observe.checks.evidence.model import EvidenceSnapshot, SavedSnapshot, snapshot_digest
from engine.observe.checks.evidence.read.store import SnapshotStore
from engine.reports.incidents.postmortem.model import Postmortem

MAX_SNAPSHOTS = 16


def with_snapshots(postmortem: Postmortem, ledger: Path) -> Postmortem:
    """Return ``postmortem`` with its snapshots from the store next to ``ledger``, oldest first."""
    found = [
        SavedSnapshot(snapshot_digest(raw).hex(), snapshot)
        for raw, snapshot in SnapshotStore(ledger.parent).read()
        if _belongs(snapshot, postmortem)
    ]
    found.sort(key=lambda it: it.snapshot.at_ms)
    return replace(postmortem, snapshots=tuple(found[:MAX_SNAPSHOTS]))


def _belongs(snapshot: EvidenceSnapshot, postmortem: Postmortem) -> bool:
    if snapshot.incident:
        return snapshot.incident == postmortem.incident
    # A partitioned node knows no incidents, so its snapshots are assigned by time.
    return postmortem.began_ms <= snapshot.at_ms <= (postmortem.ended_ms or snapshot.at_ms)
