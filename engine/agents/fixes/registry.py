"""The list of all remedies. No I/O."""

from engine.agents.fixes.certificates import CertificateRemedy
from engine.agents.fixes.changes import RevertRemedy
from engine.agents.fixes.commands import CommandRemedy
from engine.agents.fixes.databases import DatabaseRemedy
from engine.agents.fixes.disks import DiskRemedy
from engine.agents.fixes.drains import DrainRemedy
from engine.agents.fixes.exhaustion import ExhaustionRemedy
from engine.agents.fixes.floods import FloodRemedy
from engine.agents.fixes.remedy import Remedy
from engine.agents.fixes.replicas import ReplicaRemedy
from engine.agents.fixes.stopped import StartRemedy
from engine.agents.fixes.workers import WorkerRemedy

REMEDIES: tuple[Remedy, ...] = (
    CommandRemedy(),
    DatabaseRemedy(),
    CertificateRemedy(),
    RevertRemedy(),
    DiskRemedy(),
    FloodRemedy(),
    StartRemedy(),
    ReplicaRemedy(),
    WorkerRemedy(),
)
"""The guarded remedies in the order in which they are tried: the user's own, then the least destructive.

``PROCESS_REMEDIES`` in ``engine.agents.fixes.processes`` come after them.
"""
LAST_REMEDIES: tuple[Remedy, ...] = (ExhaustionRemedy(), DrainRemedy())
"""The guarded remedies that are tried only if the incident would otherwise be escalated."""
