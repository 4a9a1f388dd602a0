"""The catalogue of files in a data directory: purpose, size limit and whether backed up. No I/O.

The names match ``engine.core.paths``. ``tests/fleet/test_backup.py`` walks the data directory of a real
instance and fails for any file that is missing here.
"""

import re
from collections.abc import Iterable
from fnmatch import fnmatchcase
from typing import NamedTuple

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30
LOG_BYTES = 8 * MIB
"""Maximum size of a log. A longer log is rotated, which replaces the previous rotated file."""
ROTATED_SUFFIX = ".1"
"""The file name suffix of a rotated log."""

_SIDE = re.compile(r"-(wal|shm|journal)$")
"""Matches SQLite's auxiliary files, which count as part of their database."""
_SCRATCH = re.compile(r"\.[0-9a-f]{8}$")
"""Matches a temporary file that a killed process left while replacing a file (``engine.core.io.files``)."""


class DataFileKind(NamedTuple):
    """One kind of file in the data directory."""

    pattern: str
    """A path pattern relative to the data directory. A trailing ``**`` matches a whole directory."""
    holds: str
    limit: int | None
    """Maximum size in bytes of one such file or directory. None if it grows with the ledger."""
    bounded_by: str
    in_backup: bool = True
    """False for files that are recreated automatically, or are meaningless without their process."""
    is_log: bool = False
    """Whether the engine rotates it (``engine.server.data_dir.logs``)."""


def _log(pattern: str, holds: str) -> DataFileKind:
    return DataFileKind(
        pattern, holds, LOG_BYTES, "the engine, which cuts it off", False, is_log=True
    )


KINDS = (
    DataFileKind("genesis.json", "the cluster's keys and rules", MIB, "written once"),
    DataFileKind("charters.json", "later keys and rules", 16 * MIB, "one for each order of an operator"),
    DataFileKind("fleet.toml", "the fleet", MIB, "you"),
    DataFileKind("policy.toml", "the founding policy", MIB, "you"),
    DataFileKind("settings.toml", "how the fleet is watched", MIB, "you"),
    DataFileKind("settings.path", "where your own copy lies", 4 * KIB, "written anew"),
    DataFileKind("other-names.txt", "names that are no service of yours", 512 * KIB, "1,000 names"),
    DataFileKind("runbooks.path", "where your runbooks lie", 4 * KIB, "written anew"),
    DataFileKind("tell.toml", "who is told in a rehearsal", MIB, "you"),
    DataFileKind("models.toml", "who writes in a rehearsal", MIB, "you"),
    DataFileKind("keys/**", "public keys and claims", MIB, "64 successors of an agent"),
    DataFileKind("place.json", "of which swarm this machine is a place", 64 * KIB, "written once"),
    DataFileKind("outside.json", "what a place watches from outside", 64 * KIB, "written once"),
    DataFileKind("outside/**", "whom it told of that", 64 * MIB, "2,000 messages"),
    DataFileKind("bus.key", "a key to the bus", KIB, "written once"),
    DataFileKind("secrets/undo.jsonl", "how a drill's faults are undone", MIB, "the drill", False),
    DataFileKind("secrets/drill.json", "that a drill runs", KIB, "the drill", False),
    DataFileKind("secrets/**", "operators' keys and tokens", MIB, "you: main.py token revoke NAME"),
    DataFileKind("agents/*/ledger.sqlite", "an agent's ledger", None, "the log"),
    DataFileKind("agents/*/ledger.archive/**", "an agent's older entries", 512 * MIB, "the agent: 512 files"),
    DataFileKind("agents/*/ledger.snapshot", "what the log led to", 64 * MIB, "written anew"),
    DataFileKind("agents/*/votes", "what an agent signed", 128 * MIB, "each checkpoint"),
    DataFileKind("agents/*/spoken", "what an agent said", 4 * MIB, "the agent: its newest 512 words"),
    DataFileKind("agents/*/answered", "which addresses an agent has had answers from", MIB, "2,000 addresses"),
    DataFileKind("engine/answered", "the same of the engine", MIB, "2,000 addresses"),
    DataFileKind("agents/*/key", "an agent's private key", KIB, "written once"),
    _log("agents/*.err", "an agent's log"),
    DataFileKind("actuator/journal.sqlite", "actions", 128 * MIB, "the actuator: its newest 10,000"),
    DataFileKind("actuator/hands.sqlite", "services' runs", 64 * MIB, "the actuator: 10,000 actions"),
    DataFileKind("actuator/compose/**", "which images Compose keeps", MIB, "one file a service"),
    DataFileKind("actuator/alone.json", "what a place did while it was cut off", MIB, "its newest 1,000 actions"),
    DataFileKind("actuator/repair.token", "a token", KIB, "written once"),
    DataFileKind("actuator/key", "the actuator's private key", KIB, "written once"),
    _log("actuator/actuator.err", "the actuator's log"),
    DataFileKind("teller/journal.sqlite", "who was told what", 64 * MIB, "the teller: 2,000 messages"),
    DataFileKind("teller/orders.json", "who is told by which way", MIB, "written anew"),
    DataFileKind("teller/key", "the teller's private key", KIB, "written once"),
    DataFileKind("teller/links.key", "what signs links to pages", KIB, "written once"),
    _log("teller/teller.err", "the teller's log"),
    DataFileKind("scribe/accounts.sqlite", "what models cost", 256 * MIB, "the scribe: 400 days"),
    DataFileKind("scribe/orders.json", "which models write", MIB, "written anew"),
    _log("scribe/scribe.err", "the scribe's log"),
    DataFileKind("engine/ledger.sqlite", "the engine's ledger", None, "the log"),
    DataFileKind("engine/ledger.archive/**", "older entries", None, "the log"),
    DataFileKind("engine/ledger.snapshot", "what the log led to", 64 * MIB, "written anew"),
    DataFileKind("engine/tape.sqlite", "telemetry", 4 * GIB, "the engine: two hours"),
    DataFileKind("engine/trace.sqlite", "the agents' messages", 64 * MIB, "the engine: 200,000"),
    DataFileKind("engine/sightings.sqlite", "what screens showed", 512 * MIB, "the engine: two hours, incidents longer"),
    DataFileKind("engine/log-examples.sqlite", "redacted log lines of incidents", 64 * MIB, "the engine: 1,000 lines"),
    DataFileKind("engine/handover.jsonl", "who was told what", MIB, "an earlier release; only read"),
    DataFileKind("engine/events.cursor", "which events were sent", KIB, "written anew"),
    DataFileKind("engine/evidence/**", "proofs against agents", 64 * MIB, "one for each agent"),
    DataFileKind("engine/processes.json", "which processes run", MIB, "written anew", False),
    DataFileKind("engine/stream.url", "where screens connect", KIB, "written anew", False),
    DataFileKind("engine/listen", "where other machines are let in", 4 * KIB, "written anew"),
    DataFileKind("engine/eyes.key", "what signs what the engine sees", KIB, "written once"),
    DataFileKind("engine/awaited/**", "machines that are awaited as places", MIB, "an hour"),
    DataFileKind("engine/outside.json", "the same, as it is now", 4 * KIB, "written anew", False),
    _log("engine/*.err", "the engine's and drills' logs"),
    _log("*.err", "logs of the shop and of who started it"),
    _log("bus/*.err", "the bus's log"),
    DataFileKind("bus/**", "the bus's users", MIB, "written anew", False),
    _log("fleet/logs/*.out", "logs of the shop"),
    DataFileKind("fleet/**", "the demonstration shop", 4 * GIB, "main.py up, for as long as it runs", False),
    DataFileKind("**/lock", "that a process lives", 0, "always empty", False),
    DataFileKind("**/*.lock", "that a process lives", 0, "always empty", False),
)  # fmt: skip


def kind_of(path: str) -> DataFileKind | None:
    """Return the kind of the file at the relative ``path``, or None if no component creates such a file."""
    name = main_file_name(path)
    return next((kind for kind in KINDS if _fits(name, kind.pattern)), None)


def main_file_name(path: str) -> str:
    """Return ``path`` without any SQLite (``-wal``), temporary-file or log-rotation (``.1``) suffix."""
    name = _SCRATCH.sub("", _SIDE.sub("", path))
    older = name.removesuffix(ROTATED_SUFFIX)
    return older if older.endswith((".err", ".out")) else name


def is_temporary(path: str) -> bool:
    """Check whether ``path`` is a temporary file or an SQLite side file such as ``-wal``."""
    return bool(_SIDE.search(path) or _SCRATCH.search(path))


def _fits(name: str, pattern: str) -> bool:
    parts, wanted = name.split("/"), pattern.split("/")
    if wanted[-1] == "**":
        return len(parts) >= len(wanted) and all(map(fnmatchcase, parts, wanted[:-1]))
    if wanted[0] == "**":
        return fnmatchcase(parts[-1], wanted[-1])
    return len(parts) == len(wanted) and all(map(fnmatchcase, parts, wanted))


class FileUsage(NamedTuple):
    """The disk usage of one file, or of one directory that is counted as a whole."""

    name: str
    kind: DataFileKind | None
    size: int

    @property
    def is_over(self) -> bool:
        """Whether the file exceeds its size limit. A log gets double, since its rotated copy is included."""
        if self.kind is None or self.kind.limit is None:
            return False
        return self.size > self.kind.limit * (2 if self.kind.is_log else 1) + MIB


class FileKindUsage(NamedTuple):
    """The total disk usage of all files of one kind."""

    name: str
    files: int
    size: int
    kind: DataFileKind | None
    is_over: bool
    """Whether any of the files exceeds its limit."""


def usage_by_kind(found: Iterable[FileUsage]) -> list[FileKindUsage]:
    """Sum the per-file disk usage ``found`` by kind of file, largest first.

    A file of unknown kind is listed on its own.
    """
    alike: dict[str, list[FileUsage]] = {}
    for use in found:
        alike.setdefault(use.name if use.kind is None else use.kind.pattern, []).append(use)
    kinds = (
        FileKindUsage(
            name if len(them) > 1 else them[0].name,
            len(them),
            sum(it.size for it in them),
            them[0].kind,
            any(it.is_over for it in them),
        )
        for name, them in alike.items()
    )
    return sorted(kinds, key=lambda it: -it.size)


def usage_by_file(sizes: Iterable[tuple[str, int]]) -> list[FileUsage]:
    """Return the disk usage of each file in the data directory, largest first.

    ``sizes`` holds pairs of relative path and size. Side files count towards their main file, and
    some directories are counted as a whole.
    """
    found: dict[str, int] = {}
    kinds: dict[str, DataFileKind | None] = {}
    for path, size in sizes:
        kind, name = kind_of(path), main_file_name(path)
        if kind is not None and kind.pattern.endswith("/**"):
            name = kind.pattern.removesuffix("**")
        kinds[name] = kind
        found[name] = found.get(name, 0) + size
    return sorted(
        (FileUsage(it, kinds[it], size) for it, size in found.items()), key=lambda it: -it.size
    )
