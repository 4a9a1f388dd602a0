"""The catalogue of files in a data directory: purpose, size limit and whether backed up. No I/O.

The names match ``engine.core.paths``. ``tests/fleet/test_backup.py`` walks the data directory of a real
instance and fails for any file that is missing here.
"""

import re
from collections.abc import Iterable
from fnmatch import fnmatchcase
from typing import NamedTuple

from engine.core.installation import COMMAND

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30
LOG_BYTES = 8 * MIB
"""Maximum size of a log. A longer log is rotated, which replaces the previous rotated file."""
ROTATED_SUFFIX = ".1"
"""The file name suffix of a rotated log."""
LEDGER_LENGTH = "the ledger's length"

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
    """Maximum size in bytes of one such file or directory. None if ``bounded_by`` is no fixed size."""
    bounded_by: str
    in_backup: bool = True
    """False for files that are recreated automatically, or are meaningless without their process."""
    is_log: bool = False
    """Whether the engine rotates it (``engine.server.data_dir.logs``)."""


def _log(pattern: str, holds: str) -> DataFileKind:
    return DataFileKind(
        pattern, holds, LOG_BYTES, "the engine, which rotates it", False, is_log=True
    )


KINDS = (
    DataFileKind("genesis.json", "the cluster's keys and rules", MIB, "written once"),
    DataFileKind("charters.json", "keys and rules of later epochs", 16 * MIB, "from format 5.2 on, the newest 65 epochs and two for each change by an operator"),
    DataFileKind("fleet.toml", "the fleet", MIB, "you"),
    DataFileKind("policy.toml", "the initial policy", MIB, "you"),
    DataFileKind("settings.toml", "the monitoring settings", MIB, "you"),
    DataFileKind("settings.path", "the path of your settings file", 4 * KIB, "overwritten"),
    DataFileKind("other-names.txt", "ignored service names", 512 * KIB, "1,000 names"),
    DataFileKind("runbooks.path", "the path of your runbooks", 4 * KIB, "overwritten"),
    DataFileKind("tell.toml", "the demo's notification settings", MIB, "you"),
    DataFileKind("models.toml", "the demo's LLM settings", MIB, "you"),
    DataFileKind("keys/**", "public keys and claims", MIB, "64 replacements per agent"),
    DataFileKind("isolated-processes/**", "copies for processes with users of their own", None, "overwritten", False),
    DataFileKind("place.json", "this node's swarm membership", 64 * KIB, "written once"),
    DataFileKind("outside.json", "the external monitor's settings", 64 * KIB, "written once"),
    DataFileKind("outside/**", "the external monitor's notifications", 64 * MIB, "2,000 messages"),
    DataFileKind("bus.key", "a message bus key", KIB, "written once"),
    DataFileKind("secrets/undo.jsonl", "undo steps for a drill's faults", MIB, "the drill", False),
    DataFileKind("secrets/drill.json", "the marker of a running drill", KIB, "the drill", False),
    DataFileKind("secrets/**", "operators' keys and tokens", MIB, f"you: {COMMAND} access token revoke NAME"),
    DataFileKind("agents/*/ledger.sqlite", "an agent's ledger", None, LEDGER_LENGTH),
    DataFileKind("agents/*/ledger.archive/**", "an agent's older entries", 512 * MIB, "the agent: 512 files"),
    DataFileKind("agents/*/ledger.snapshot", "a snapshot of the replicated state", 64 * MIB, "overwritten"),
    DataFileKind("agents/*/votes", "an agent's signed votes", 128 * MIB, "each checkpoint"),
    DataFileKind("agents/*/spoken", "an agent's recent submissions", 4 * MIB, "the agent: its newest 512 submissions"),
    DataFileKind("agents/*/inputs/**", "the telemetry that an agent received around incidents", 72 * MIB, "the agent, which deletes its oldest files", False),
    DataFileKind("agents/*/answered", "URLs that an agent has seen healthy", MIB, "2,000 addresses"),
    DataFileKind("engine/incident-commander/runs/*.json", "the registration of an installed engine", 4 * KIB, "overwritten", False),
    DataFileKind("engine/answered", "URLs that the engine has seen healthy", MIB, "2,000 addresses"),
    DataFileKind("agents/*/key", "an agent's private key", KIB, "written once"),
    _log("agents/*.err", "an agent's log"),
    DataFileKind("actuator/journal.sqlite", "actions", 128 * MIB, "the actuator: its newest 10,000"),
    DataFileKind("actuator/journal.freeze", "space for a freeze on a full disk", 8 * KIB, "overwritten"),
    DataFileKind("actuator/hands.sqlite", "services' runs", 64 * MIB, "the actuator: 10,000 actions"),
    DataFileKind("actuator/compose/**", "the images kept for Compose", MIB, "one file per service"),
    DataFileKind("actuator/alone.json", "a node's actions while disconnected", MIB, "its newest 1,000 actions"),
    DataFileKind("actuator/synthetic/**", "the map, and the results of probes and heartbeats", 32 * MIB, "the numbers of sites, services and jobs"),
    DataFileKind("actuator/discovery.json", "the last ports and definitions of services", 4 * MIB, "one entry per service"),
    DataFileKind("actuator/repair.token", "a token", KIB, "written once"),
    DataFileKind("actuator/credentials/**", "the passwords of monitoring accounts", MIB, "two files per data store"),
    DataFileKind("actuator/incident-evidence/**", "snapshots that the engine has not stored yet", 32 * MIB, "the actuator: 500 snapshots", False),
    DataFileKind("actuator/saved-states/**", "unmasked copies of configuration and executables, for an undo", None, "[changes] max_size_mb and max_programs_mb", False),
    DataFileKind("actuator/upgrade-backups/**", "the backups from before upgrades", None, "one for each upgrade; you may delete them", False),
    DataFileKind("actuator/replaced/**", "the files that an undo replaced", None, "the number of undos that the actuator keeps", False),
    DataFileKind("actuator/*.jsonl", "actions that have a limit, and deleted files", 16 * MIB, "renamed at 8 MiB"),
    DataFileKind("actuator/*.jsonl.old", "older actions that have a limit", 16 * MIB, "overwritten"),
    DataFileKind("actuator/operator.key", "the operator's key in an installation by root", KIB, "written once"),
    DataFileKind("actuator/genesis.json", "root's copy of the genesis", MIB, "written once"),
    DataFileKind("actuator/key", "the actuator's private key", KIB, "written once"),
    _log("actuator/actuator.err", "the actuator's log"),
    DataFileKind("teller/journal.sqlite", "sent notifications", 64 * MIB, "the notifier: 2,000 messages"),
    DataFileKind("teller/orders.json", "the notifier's settings", MIB, "overwritten"),
    DataFileKind("teller/addresses.json", "the channels' last addresses", MIB, "one entry per host name"),
    DataFileKind("teller/exits-*.json", "a process's last exits", 64 * KIB, "six exits", False),
    DataFileKind("teller/key", "the notifier's private key", KIB, "written once"),
    DataFileKind("teller/links.key", "the signing key for incident page links", KIB, "written once"),
    DataFileKind("web/address.json", "the address of the web interface", 8 * KIB, "overwritten", False),
    DataFileKind("web/sessions/*", "the web interface's sessions", KIB, "the web server: 256 files", False),
    DataFileKind("web/logins/*", "unused login links", KIB, "the command web: 256 files", False),
    _log("teller/teller.err", "the notifier's log"),
    DataFileKind("scribe/accounts.sqlite", "LLM costs", 256 * MIB, "the LLM worker: 400 days"),
    DataFileKind("scribe/orders.json", "the LLM worker's settings", MIB, "overwritten"),
    _log("scribe/scribe.err", "the LLM worker's log"),
    DataFileKind("engine/ledger.sqlite", "the engine's ledger", None, LEDGER_LENGTH),
    DataFileKind("engine/ledger.archive/**", "older entries", None, LEDGER_LENGTH),
    DataFileKind("engine/ledger.snapshot", "a snapshot of the replicated state", 64 * MIB, "overwritten"),
    DataFileKind("engine/tape.sqlite", "telemetry", 4 * GIB, "the engine: two hours"),
    DataFileKind("engine/trace.sqlite", "the agents' messages", 64 * MIB, "the engine: 200,000"),
    DataFileKind("engine/sightings.sqlite", "the state history", 512 * MIB, "the engine: two hours, incidents longer"),
    DataFileKind("engine/log-examples.sqlite", "redacted log lines of incidents", 64 * MIB, "the engine: 1,000 lines"),
    DataFileKind("engine/finding-texts.sqlite", "the texts of incidents' findings", 128 * MIB, "the engine: 2,000 findings"),
    DataFileKind("engine/proposal-texts.sqlite", "the texts of API clients' proposals", 16 * MIB, "the engine: 1,000 texts"),
    DataFileKind("engine/incident-evidence/**", "incidents' snapshots of processes and stacks", 32 * MIB, "the engine: 500 snapshots"),
    DataFileKind("engine/changes.sqlite", "the change log, with masked secrets", None, "[changes] max_size_mb"),
    DataFileKind("engine/handover.jsonl", "sent notifications", MIB, "an earlier release; only read"),
    DataFileKind("engine/host-outages.json", "the outages of the engine's host", 2 * MIB, "the engine: 500 outages"),
    DataFileKind("engine/events.cursor", "the position of the last event sent", KIB, "overwritten"),
    DataFileKind("engine/investigations/**", "models' investigations of incidents", 50 * MIB, "200 investigations"),
    DataFileKind("engine/evidence/**", "evidence against Byzantine agents", 64 * MIB, "one for each agent"),
    DataFileKind("engine/processes.json", "the list of running processes", MIB, "overwritten", False),
    DataFileKind("engine/stream.url", "the address for UI clients", KIB, "overwritten", False),
    DataFileKind("engine/listen", "the listen address for remote clients", 4 * KIB, "overwritten"),
    DataFileKind("engine/eyes.key", "the signing key for the engine's telemetry", KIB, "written once"),
    DataFileKind("engine/awaited/**", "invitations of nodes that have not joined yet", MIB, "an hour"),
    DataFileKind("engine/outside.json", "the remote listener's current status", 4 * KIB, "overwritten", False),
    _log("engine/*.err", "the engine's and drills' logs"),
    _log("*.err", "logs of the demo shop and its launcher"),
    _log("bus/*.err", "the bus's log"),
    DataFileKind("bus/**", "the bus's users", MIB, "overwritten", False),
    _log("fleet/logs/*.out", "logs of the demo shop"),
    DataFileKind("fleet/**", "the demo shop", 4 * GIB, f"{COMMAND} demo, for as long as it runs", False),
    DataFileKind("**/*.damaged", "a damaged SQLite file that was moved aside", None, "one for each file; keep a ledger until admin verify passes", False),
    DataFileKind("**/lock", "a process lock", 0, "always empty", False),
    DataFileKind("**/*.lock", "a process lock", 0, "always empty", False),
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
        return len(parts) >= len(wanted) and all(map(fnmatchcase, parts, wanted[:-1], strict=False))
    if wanted[0] == "**":
        return fnmatchcase(parts[-1], wanted[-1])
    return len(parts) == len(wanted) and all(map(fnmatchcase, parts, wanted, strict=False))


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
