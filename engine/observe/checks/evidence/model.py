"""The types of a snapshot of evidence, and its stored form. No I/O."""

import hashlib
from enum import StrEnum

import msgspec
from msgspec.structs import replace

from engine.core.types import Digest
from engine.observe.checks.host.processes import ProgramUsage
from engine.observe.checks.model import CheckFinding, CollectorStatus

MAX_SNAPSHOT_BYTES = 256 << 10
MAX_SERVICES = 8
"""Maximum number of services whose processes one snapshot describes."""
_YEAR_9999_MS = 253_370_764_800_000


class SnapshotTrigger(StrEnum):
    """Why a snapshot was taken."""

    INCIDENT_OPENED = "incident-opened"
    BEFORE_ACTION = "before-action"


class StackFrame(msgspec.Struct, frozen=True, omit_defaults=True):
    """One call in a stack, without arguments or local variables."""

    function: str
    file: str = ""
    line: int = 0
    is_library: bool = False
    """Whether the code belongs to the runtime or a dependency, and not to the application."""


class StackGroup(msgspec.Struct, frozen=True, kw_only=True):
    """The threads of one service that have the same stack."""

    tool: str
    """``py-spy``, ``jcmd`` or ``PHP-FPM slow log``."""
    frames: tuple[StackFrame, ...]
    """Innermost call first."""
    threads: int
    pids: tuple[int, ...]


class Peer(msgspec.Struct, frozen=True, omit_defaults=True):
    """A server to which a process has connected. The addresses of clients are never recorded."""

    address: str
    """An IP address with its port, or ``a Unix socket``."""
    service: str = ""
    """The monitored service that listens there, if it runs on the same machine."""


class SocketGroup(msgspec.Struct, frozen=True, omit_defaults=True):
    """The sockets of one process that have the same state and the same other end."""

    count: int
    state: str
    """A TCP state such as ``CLOSE_WAIT``, or the kind of a socket that is not a TCP connection."""
    server: Peer | None = None
    port: int = 0
    """The process's own port, if the sockets listen or were accepted there."""


class ProcessState(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One process of a service."""

    pid: int
    name: str
    """The program's name, without its arguments."""
    state: str
    """For example ``running``, ``sleeping`` or ``stopped``."""
    is_worker: bool = True
    """False for a process that supervises other processes."""
    threads: int = 1
    waits_in: str = ""
    """The kernel function in which the main thread sleeps, if the kernel shows it."""
    waits_for: tuple[Peer, ...] = ()
    """One entry for each thread that is blocked on a connection to a server."""
    connected_to: tuple[Peer, ...] = ()
    clients: int = 0
    """Number of TCP connections that the process has accepted."""
    descriptors: tuple[tuple[str, int], ...] = ()
    """Each type of open descriptor with its number, most frequent first. Empty if unreadable."""
    has_more_descriptors: bool = False
    """Whether the process has more descriptors than were examined."""
    sockets: tuple[SocketGroup, ...] = ()
    """The largest groups, largest first."""


class ServiceEvidence(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The processes and stacks of one service."""

    service: str
    processes: tuple[ProcessState, ...] = ()
    stacks: tuple[StackGroup, ...] = ()
    """The most informative group comes first."""
    gaps: tuple[str, ...] = ()
    """What could not be read, and why."""


class EvidenceSnapshot(msgspec.Struct, frozen=True, kw_only=True):
    """The state of one machine at one moment. Its texts are redacted, but they are untrusted."""

    at_ms: int
    """Unix milliseconds by the machine's own clock."""
    trigger: SnapshotTrigger
    incident: str = ""
    """Empty if a partitioned node took the snapshot, because such a node knows no incidents."""
    node: str = ""
    """Empty for the engine's own machine."""
    action: str = ""
    """The action that followed, such as ``restart-service web``."""
    findings: tuple[CheckFinding, ...] = ()
    unavailable: tuple[CollectorStatus, ...] = ()
    """The checks that could not run."""
    top: tuple[ProgramUsage, ...] = ()
    """The programs that use the most CPU, memory and disk I/O."""
    services: tuple[ServiceEvidence, ...] = ()
    """The most suspect service comes first."""
    gaps: tuple[str, ...] = ()
    """What is missing from the snapshot, and why."""

    def __post_init__(self) -> None:
        """Reject a time that cannot be shown as a date."""
        if not 0 <= self.at_ms < _YEAR_9999_MS:
            raise ValueError(f"at_ms is out of range: {self.at_ms}")


class SavedSnapshot(msgspec.Struct, frozen=True):
    """A stored snapshot with its digest."""

    digest: str
    """The SHA-256 hash of the snapshot's file in hexadecimal, which the ledger records."""
    snapshot: EvidenceSnapshot


def encode_snapshot(snapshot: EvidenceSnapshot) -> bytes:
    """Return ``snapshot`` as JSON, without its least important parts if it would be too large."""
    gaps = (*snapshot.gaps, "Some details were dropped because of the size limit.")
    while len(raw := msgspec.json.encode(snapshot)) > MAX_SNAPSHOT_BYTES:
        findings, services = snapshot.findings, snapshot.services
        if len(msgspec.json.encode(services)) > MAX_SNAPSHOT_BYTES // 2:
            *kept, last = services
            stacks = last.stacks[: len(last.stacks) // 2]
            shorter = [replace(last, stacks=stacks)] if last.stacks else []
            snapshot = replace(snapshot, services=(*kept, *shorter), gaps=gaps)
        elif findings or snapshot.unavailable:
            unavailable = snapshot.unavailable[: len(snapshot.unavailable) // 2]
            findings = findings[: len(findings) // 2]
            snapshot = replace(snapshot, findings=findings, unavailable=unavailable, gaps=gaps)
        else:
            raise ValueError(f"the snapshot cannot be shortened to {MAX_SNAPSHOT_BYTES} bytes")
    return raw


def decode_snapshot(raw: bytes) -> EvidenceSnapshot | None:
    """Return the snapshot in ``raw``, or None if ``raw`` is invalid or too large."""
    if len(raw) > MAX_SNAPSHOT_BYTES:
        return None
    try:
        return msgspec.json.decode(raw, type=EvidenceSnapshot)
    except msgspec.DecodeError, RecursionError, UnicodeDecodeError:
        return None


def snapshot_digest(raw: bytes) -> Digest:
    """Return the digest of an encoded snapshot, which ``sha256sum`` also prints for its file."""
    return Digest(hashlib.sha256(raw).digest())
