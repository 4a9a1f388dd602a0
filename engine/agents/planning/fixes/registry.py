"""The list of all remedies. No I/O."""

from engine.agents.planning.fixes.certificates import CertificateRemedy
from engine.agents.planning.fixes.changes import RevertRemedy
from engine.agents.planning.fixes.commands import CommandRemedy
from engine.agents.planning.fixes.databases import DatabaseRemedy
from engine.agents.planning.fixes.disks import DiskRemedy
from engine.agents.planning.fixes.drains import DrainRemedy
from engine.agents.planning.fixes.exhaustion import ExhaustionRemedy
from engine.agents.planning.fixes.floods import FloodRemedy
from engine.agents.planning.fixes.remedy import Remedy
from engine.agents.planning.fixes.replicas import ReplicaRemedy
from engine.agents.planning.fixes.stopped import StartRemedy
from engine.agents.planning.fixes.workers import WorkerRemedy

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

``PROCESS_REMEDIES`` in ``engine.agents.planning.fixes.processes`` come after them.
"""
LAST_REMEDIES: tuple[Remedy, ...] = (ExhaustionRemedy(), DrainRemedy())
"""The guarded remedies that are tried only if the incident would otherwise be escalated."""
