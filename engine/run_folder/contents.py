"""Every file of a run's folder: what it holds, who keeps it small, and whether a backup has it (pure).

The names are those of ``engine.paths``; ``tests/fleet/test_backup.py`` walks the folder of a real run and fails
for a file that is missing here.
"""

import re
from collections.abc import Iterable
from fnmatch import fnmatchcase
from typing import NamedTuple

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30
LOG_BYTES = 8 * MIB
"""Of one log; when it is longer, it becomes the older one beside it, which it replaces."""
OLDER = ".1"
"""Ends the name of that one."""

_SIDE = re.compile(r"-(wal|shm|journal)$")
"""What SQLite has beside a file belongs to it."""
_SCRATCH = re.compile(r"\.[0-9a-f]{8}$")
"""So does what a killed process left of a file that it was replacing (``engine.files``)."""


class Kind(NamedTuple):
    """One kind of file."""

    pattern: str
    """Its path in the run's folder; ``**`` at the end stands for a whole folder."""
    holds: str
    limit: int | None
    """The most bytes that one such file, or the folder, may have; None where it grows with the log."""
    bounded_by: str
    in_backup: bool = True
    """False for what is remade by itself, or says nothing once its process is gone."""
    is_log: bool = False
    """Whether the engine cuts it off (``engine.run_folder.logs``)."""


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
    """The kind of the file at ``path`` in a run's folder; None for one that no part of a run makes."""
    name = own_name(path)
    return next((kind for kind in KINDS if _fits(name, kind.pattern)), None)


def own_name(path: str) -> str:
    """The file to which that at ``path`` belongs: most belong to themselves."""
    name = _SCRATCH.sub("", _SIDE.sub("", path))
    older = name.removesuffix(OLDER)
    return older if older.endswith((".err", ".out")) else name


def is_temporary(path: str) -> bool:
    """Whether it is a part of another file that says nothing on its own."""
    return bool(_SIDE.search(path) or _SCRATCH.search(path))


def _fits(name: str, pattern: str) -> bool:
    parts, wanted = name.split("/"), pattern.split("/")
    if wanted[-1] == "**":
        return len(parts) >= len(wanted) and all(map(fnmatchcase, parts, wanted[:-1]))
    if wanted[0] == "**":
        return fnmatchcase(parts[-1], wanted[-1])
    return len(parts) == len(wanted) and all(map(fnmatchcase, parts, wanted))


class Use(NamedTuple):
    """How much one file, or one folder that counts as a whole, takes."""

    name: str
    kind: Kind | None
    size: int

    @property
    def is_over(self) -> bool:
        """Whether it has more than it may; a log has an older one beside it."""
        if self.kind is None or self.kind.limit is None:
            return False
        return self.size > self.kind.limit * (2 if self.kind.is_log else 1) + MIB


class Share(NamedTuple):
    """How much all files of one kind take."""

    name: str
    files: int
    size: int
    kind: Kind | None
    is_over: bool
    """Whether one of them has more than it may."""


def shares(found: Iterable[Use]) -> list[Share]:
    """``found`` by kind, the largest first; what no part of a run makes stands for itself."""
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
    """What takes how much of a run's folder, the largest first, from the sizes of its files."""
    found: dict[str, int] = {}
    kinds: dict[str, Kind | None] = {}
    for path, size in sizes:
        kind, name = kind_of(path), own_name(path)
        if kind is not None and kind.pattern.endswith("/**"):
            name = kind.pattern.removesuffix("**")
        kinds[name] = kind
        found[name] = found.get(name, 0) + size
    return sorted((Use(it, kinds[it], size) for it, size in found.items()), key=lambda it: -it.size)
