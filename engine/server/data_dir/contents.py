"""Lists every file of a data directory, with its content, size limit and backup status. No I/O.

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
OLDER = ".1"
"""The file name suffix of a rotated log."""

_SIDE = re.compile(r"-(wal|shm|journal)$")
"""Matches SQLite's auxiliary files, which count as part of their database."""
_SCRATCH = re.compile(r"\.[0-9a-f]{8}$")
"""Matches a temporary file that a killed process left while replacing a file (``engine.core.io.files``)."""


class Kind(NamedTuple):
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


def _log(pattern: str, holds: str) -> Kind:
    return Kind(pattern, holds, LOG_BYTES, "the engine, which cuts it off", False, is_log=True)


KINDS = (
    Kind("genesis.json", "the cluster's keys and rules", MIB, "written once"),
    Kind("charters.json", "later keys and rules", 16 * MIB, "one for each order of an operator"),
    Kind("fleet.toml", "the fleet", MIB, "you"),
    Kind("policy.toml", "the founding policy", MIB, "you"),
    Kind("settings.toml", "how the fleet is watched", MIB, "you"),
    Kind("settings.path", "where your own copy lies", 4 * KIB, "written anew"),
    Kind("other-names.txt", "names that are no service of yours", 512 * KIB, "1,000 names"),
    Kind("runbooks.path", "where your runbooks lie", 4 * KIB, "written anew"),
    Kind("tell.toml", "who is told in a rehearsal", MIB, "you"),
    Kind("models.toml", "who writes in a rehearsal", MIB, "you"),
    Kind("keys/**", "public keys and claims", MIB, "64 successors of an agent"),
    Kind("place.json", "of which swarm this machine is a place", 64 * KIB, "written once"),
    Kind("outside.json", "what a place watches from outside", 64 * KIB, "written once"),
    Kind("outside/**", "whom it told of that", 64 * MIB, "2,000 messages"),
    Kind("bus.key", "a key to the bus", KIB, "written once"),
    Kind("secrets/undo.jsonl", "how a drill's faults are undone", MIB, "the drill", False),
    Kind("secrets/drill.json", "that a drill runs", KIB, "the drill", False),
    Kind("secrets/**", "operators' keys and tokens", MIB, "you: main.py token revoke NAME"),
    Kind("agents/*/ledger.sqlite", "an agent's ledger", None, "the log"),
    Kind("agents/*/ledger.archive/**", "an agent's older entries", 512 * MIB, "the agent: 512 files"),
    Kind("agents/*/ledger.snapshot", "what the log led to", 64 * MIB, "written anew"),
    Kind("agents/*/votes", "what an agent signed", 128 * MIB, "each checkpoint"),
    Kind("agents/*/spoken", "what an agent said", 4 * MIB, "the agent: its newest 512 words"),
    Kind("agents/*/answered", "which addresses an agent has had answers from", MIB, "2,000 addresses"),
    Kind("engine/answered", "the same of the engine", MIB, "2,000 addresses"),
    Kind("agents/*/key", "an agent's private key", KIB, "written once"),
    _log("agents/*.err", "an agent's log"),
    Kind("actuator/journal.sqlite", "actions", 128 * MIB, "the actuator: its newest 10,000"),
    Kind("actuator/hands.sqlite", "services' runs", 64 * MIB, "the actuator: 10,000 actions"),
    Kind("actuator/compose/**", "which images Compose keeps", MIB, "one file a service"),
    Kind("actuator/alone.json", "what a place did while it was cut off", MIB, "its newest 1,000 actions"),
    Kind("actuator/repair.token", "a token", KIB, "written once"),
    Kind("actuator/key", "the actuator's private key", KIB, "written once"),
    _log("actuator/actuator.err", "the actuator's log"),
    Kind("teller/journal.sqlite", "who was told what", 64 * MIB, "the teller: 2,000 messages"),
    Kind("teller/orders.json", "who is told by which way", MIB, "written anew"),
    Kind("teller/key", "the teller's private key", KIB, "written once"),
    Kind("teller/links.key", "what signs links to pages", KIB, "written once"),
    _log("teller/teller.err", "the teller's log"),
    Kind("scribe/accounts.sqlite", "what models cost", 256 * MIB, "the scribe: 400 days"),
    Kind("scribe/orders.json", "which models write", MIB, "written anew"),
    _log("scribe/scribe.err", "the scribe's log"),
    Kind("engine/ledger.sqlite", "the engine's ledger", None, "the log"),
    Kind("engine/ledger.archive/**", "older entries", None, "the log"),
    Kind("engine/ledger.snapshot", "what the log led to", 64 * MIB, "written anew"),
    Kind("engine/tape.sqlite", "telemetry", 4 * GIB, "the engine: two hours"),
    Kind("engine/trace.sqlite", "the agents' messages", 64 * MIB, "the engine: 200,000"),
    Kind("engine/sightings.sqlite", "what screens showed", 512 * MIB, "the engine: two hours, incidents longer"),
    Kind("engine/log-examples.sqlite", "redacted log lines of incidents", 64 * MIB, "the engine: 1,000 lines"),
    Kind("engine/handover.jsonl", "who was told what", MIB, "an earlier release; only read"),
    Kind("engine/events.cursor", "which events were sent", KIB, "written anew"),
    Kind("engine/evidence/**", "proofs against agents", 64 * MIB, "one for each agent"),
    Kind("engine/processes.json", "which processes run", MIB, "written anew", False),
    Kind("engine/stream.url", "where screens connect", KIB, "written anew", False),
    Kind("engine/listen", "where other machines are let in", 4 * KIB, "written anew"),
    Kind("engine/eyes.key", "what signs what the engine sees", KIB, "written once"),
    Kind("engine/awaited/**", "machines that are awaited as places", MIB, "an hour"),
    Kind("engine/outside.json", "the same, as it is now", 4 * KIB, "written anew", False),
    _log("engine/*.err", "the engine's and drills' logs"),
    _log("*.err", "logs of the shop and of who started it"),
    _log("bus/*.err", "the bus's log"),
    Kind("bus/**", "the bus's users", MIB, "written anew", False),
    _log("fleet/logs/*.out", "logs of the shop"),
    Kind("fleet/**", "the demonstration shop", 4 * GIB, "main.py up, for as long as it runs", False),
    Kind("**/lock", "that a process lives", 0, "always empty", False),
    Kind("**/*.lock", "that a process lives", 0, "always empty", False),
)  # fmt: skip


def kind_of(path: str) -> Kind | None:
    """Return the kind of the file at the relative ``path``, or None if no component creates such a file."""
    name = own_name(path)
    return next((kind for kind in KINDS if _fits(name, kind.pattern)), None)


def own_name(path: str) -> str:
    """Return the main file's path for an auxiliary, temporary or rotated file, otherwise ``path``."""
    name = _SCRATCH.sub("", _SIDE.sub("", path))
    older = name.removesuffix(OLDER)
    return older if older.endswith((".err", ".out")) else name


def is_temporary(path: str) -> bool:
    """Check whether ``path`` is an auxiliary or temporary file that is useless by itself."""
    return bool(_SIDE.search(path) or _SCRATCH.search(path))


def _fits(name: str, pattern: str) -> bool:
    parts, wanted = name.split("/"), pattern.split("/")
    if wanted[-1] == "**":
        return len(parts) >= len(wanted) and all(map(fnmatchcase, parts, wanted[:-1]))
    if wanted[0] == "**":
        return fnmatchcase(parts[-1], wanted[-1])
    return len(parts) == len(wanted) and all(map(fnmatchcase, parts, wanted))


class Use(NamedTuple):
    """The disk usage of one file, or of one directory that is counted as a whole."""

    name: str
    kind: Kind | None
    size: int

    @property
    def is_over(self) -> bool:
        """Whether the size exceeds the limit. A log may use twice its limit, for the rotated file."""
        if self.kind is None or self.kind.limit is None:
            return False
        return self.size > self.kind.limit * (2 if self.kind.is_log else 1) + MIB


class Share(NamedTuple):
    """The total disk usage of all files of one kind."""

    name: str
    files: int
    size: int
    kind: Kind | None
    is_over: bool
    """Whether any of the files exceeds its limit."""


def shares(found: Iterable[Use]) -> list[Share]:
    """Group the usage in ``found`` by kind, largest first. Each unknown file is its own group."""
    alike: dict[str, list[Use]] = {}
    for use in found:
        alike.setdefault(use.name if use.kind is None else use.kind.pattern, []).append(use)
    kinds = (
        Share(
            name if len(them) > 1 else them[0].name,
            len(them),
            sum(it.size for it in them),
            them[0].kind,
            any(it.is_over for it in them),
        )
        for name, them in alike.items()
    )
    return sorted(kinds, key=lambda it: -it.size)


def uses(sizes: Iterable[tuple[str, int]]) -> list[Use]:
    """Compute the usage of each file or directory from pairs of path and size, largest first."""
    found: dict[str, int] = {}
    kinds: dict[str, Kind | None] = {}
    for path, size in sizes:
        kind, name = kind_of(path), own_name(path)
        if kind is not None and kind.pattern.endswith("/**"):
            name = kind.pattern.removesuffix("**")
        kinds[name] = kind
        found[name] = found.get(name, 0) + size
    return sorted((Use(it, kinds[it], size) for it, size in found.items()), key=lambda it: -it.size)
