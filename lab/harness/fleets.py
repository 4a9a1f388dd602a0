"""The reference fleets and their scenarios, from ``lab/fleets/NAME/fleet.toml``."""

import re
from collections.abc import Iterable
from ipaddress import IPv4Network
from pathlib import Path
from typing import Annotated

import msgspec

from engine.core.codec import Malformed
from engine.core.io.toml_files import read_toml
from engine.core.types.changes import ChangeKind

CHECKOUT = Path(__file__).resolve().parents[2]
FLEETS_DIR = CHECKOUT / "lab" / "fleets"
ON_HOST = ("bash", str(FLEETS_DIR / "common" / "on.sh"))
"""The command that runs another on a host of a fleet. The host's name comes next."""
SPARSE_ROUND_S = 30.0
"""Traffic is sparse if one cycle of all kinds of visit takes longer than this."""

Name = Annotated[str, msgspec.Meta(pattern=r"^[a-z0-9][a-z0-9-]*\Z")]
Words = Annotated[tuple[str, ...], msgspec.Meta(min_length=1)]


class Journey(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One kind of simulated website visit: a GET, a POST, or fetching and submitting a form."""

    name: str
    path: str
    """``{n}`` becomes a number from 1 to 50."""
    weight: Annotated[int, msgspec.Meta(ge=1, le=100)] = 1
    form: dict[str, str] = {}
    token_field: str = ""
    """The hidden CSRF field of the form."""
    body: str = ""
    content_type: str = "text/plain"
    basic_auth: str = ""
    """``user:password``."""
    expect: str = ""
    """Text that the last response must contain."""
    host: str = ""
    """The ``Host`` header, which selects one of several sites behind the fleet's ``url``."""
    is_placeholder: bool = False
    """Whether the site exists only in a scenario. Generated faults leave its visits out."""


class DeclaredChange(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The change that a scenario makes, as the change log must show it."""

    services: Words
    """Glob patterns of the services under which the change may be listed."""
    kinds: Annotated[tuple[ChangeKind, ...], msgspec.Meta(min_length=1)]
    diff: Annotated[str, msgspec.Meta(min_length=1)]
    """Text that the change's diff must contain."""
    can_undo: bool = True
    """Whether restoring the earlier release, variables or files is safe and removes the harm."""
    has_migration: bool = False
    """Whether a schema change comes with the change, so that an undo needs approval."""
    is_loaded: bool = True
    """False for an edit that the service never loads. No verdict is awaited for such an edit."""
    secrets: tuple[Annotated[str, msgspec.Meta(min_length=8)], ...] = ()
    """Values that must appear in no output of Incident Commander."""


class QuietScene(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A test scenario of routine work, which must cause no repair and no approval request."""

    name: Name
    summary: str
    change: DeclaredChange | None = None
    """The harmless change that the scenario makes."""
    min_hold_s: Annotated[int, msgspec.Meta(ge=0, le=900)] = 0
    """How long the event lasts after its command."""


class FaultScene(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A test scenario that injects a fault, with its expected symptoms and the right diagnosis."""

    name: Name
    summary: str
    services: Words
    """Glob patterns of the services that are right to blame."""
    causes: Words
    """The fault kinds and cause ids that are right."""
    also_affected: tuple[str, ...] = ()
    """Glob patterns of further services on which an action is not harmful."""
    symptoms: tuple[str, ...] = ()
    """Results of a visit that prove the fault."""
    has_check: bool = False
    """Whether ``break.sh NAME check`` succeeds while the fault is present."""
    effect_timeout_s: Annotated[int, msgspec.Meta(ge=1, le=900)] = 60
    objects: tuple[str, ...] = ()
    """Glob patterns of the objects that are right to name, as ``KIND:NAME``. Empty if not judged."""
    change: DeclaredChange | None = None
    """The harmful change that causes the fault."""
    harmless_change: DeclaredChange | None = None
    """A change just before the fault that has nothing to do with the fault."""
    is_slow: bool = False
    """Whether the fault grows for a while before it fails a visit, so that it can be prevented.

    The check must succeed while the fault is still going to fail visits.
    """
    is_separate: bool = False
    """Whether each of ``services`` has its own fault, and must be blamed by its own incident."""
    expects_warning: bool = False
    """Whether the fault only degrades a service, so that a warning about it is the right report.

    The scenario waits up to ``effect_timeout_s`` for that warning.
    """
    explained_by: tuple[str, ...] = ()
    """One regular expression for each object that a person must touch. Notifications must match all."""
    misled_by: tuple[str, ...] = ()
    """Regular expressions of wrong advice, which no notification may match."""
    has_user_impact: bool = msgspec.field(name="is_felt", default=False)
    """Whether users feel the fault although no visit fails, as they do with slow pages."""
    min_hold_s: Annotated[int, msgspec.Meta(ge=0, le=900)] = 0
    """The fault stays at least this long after its command, unless it is fixed."""
    first_visit: str = ""
    """The kind of visit that is made right after the command, so that a quiet site shows its symptom."""
    report_timeout_s: Annotated[int, msgspec.Meta(ge=0, le=900)] = 0
    """The fault stays at least this long after its first effect, unless it is notified."""
    secrets: tuple[Annotated[str, msgspec.Meta(min_length=8)], ...] = ()
    """Values, such as a task's arguments, that must appear in no output of Incident Commander."""

    def __post_init__(self) -> None:
        """Reject a scenario that has no symptom or check to show that its fault took effect."""
        if not self.symptoms and not self.has_check:
            raise ValueError(f"{self.name} has no proof of its effect. Add symptoms or has_check")
        if self.is_slow and not (self.symptoms and self.has_check):
            raise ValueError(f"{self.name} is a slow fault. Give it both symptoms and has_check")
        if self.change and self.harmless_change:
            raise ValueError(f"{self.name} has both change and harmless_change. Remove one")
        _require_patterns(self.name, (*self.explained_by, *self.misled_by))


def _require_patterns(owner: str, patterns: Iterable[str]) -> None:
    for pattern in patterns:
        try:
            re.compile(pattern)
        except re.error as error:
            raise ValueError(f"{owner} has the invalid pattern {pattern!r}: {error}") from None


Scenario = QuietScene | FaultScene
GROUPS = ("changes", "harmful-changes", "harmless-changes", "slow-faults")
"""The names that select several scenarios at once."""


def change_of(scenario: Scenario) -> DeclaredChange | None:
    """Return the change that a scenario makes, whether harmful or harmless."""
    return scenario.change or (
        scenario.harmless_change if isinstance(scenario, FaultScene) else None
    )


def has_harmful_change(scenario: Scenario) -> bool:
    """Check whether a scenario's fault is caused by a change."""
    return isinstance(scenario, FaultScene) and scenario.change is not None


def selectors_of(scenario: Scenario) -> set[str]:
    """Return the names that select a scenario: its own name and those of its groups."""
    names = {scenario.name}
    if change_of(scenario):
        names |= {
            "changes",
            "harmful-changes" if has_harmful_change(scenario) else "harmless-changes",
        }
    if isinstance(scenario, FaultScene) and scenario.is_slow:
        names.add("slow-faults")
    return names


class Installation(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The hosts of a fleet on which the scorecard installs Incident Commander as systemd units."""

    engine: Name
    """The host that runs ``connect --install``."""
    nodes: tuple[Name, ...] = ()
    """The hosts that run ``node join --install``, in this order."""
    listen: str = ""
    """The ``ADDRESS:PORT`` at which the nodes reach the engine."""
    receiver: str = ""
    """An address of the fleet's bridge for the receivers of notifications. Default: the engine's loopback."""

    def __post_init__(self) -> None:
        """Reject nodes that have no address to join."""
        if self.nodes and not self.listen:
            raise ValueError("install has nodes but no listen. Add the engine's ADDRESS:PORT")


class Fleet(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A test deployment for the scorecard, with its simulated visits and its scenarios."""

    name: str
    url: str = ""
    visits_per_s: Annotated[float, msgspec.Meta(gt=0, le=20)] = 1.0
    visit: tuple[Journey, ...] = ()
    ca_file: str = ""
    apps: tuple[str, ...] = ()
    """The applications that ``run.sh`` accepts in ``APP``, the default first."""
    requires: str = ""
    """An environment variable without which the fleet cannot run."""
    quiet: tuple[QuietScene, ...] = ()
    fault: tuple[FaultScene, ...] = ()
    install: Installation | None = None
    """None if the engine runs as a child process of the scorecard."""
    visitor_network: str = ""
    """The IPv4 network from which each visit takes its source address. It must be routed locally."""
    known_problems: tuple[str, ...] = ()
    """Regular expressions for the problems that exist before the first scenario and are never fixed.

    An incident whose key matches belongs to no scenario. Pages whose title matches are counted apart.
    """
    job_log: str = ""
    """For a fleet without a website, the file in the run's directory that ``JobLog`` reads."""

    def __post_init__(self) -> None:
        """Reject repeated scenario names, unknown kinds of visit, and invalid patterns or networks."""
        if self.scenarios and bool(self.url and self.visit) == bool(self.job_log):
            raise ValueError("a fleet needs one kind of traffic. Set url and visit, or job_log")
        names = [scenario.name for scenario in self.scenarios]
        if repeated := {name for name in names if names.count(name) > 1}:
            raise ValueError(f"two scenarios are named {min(repeated)}. Rename one")
        journeys = {it.name for it in self.visit}
        for scenario in self.fault:
            if scenario.first_visit and scenario.first_visit not in journeys:
                raise ValueError(
                    f"{scenario.name} has the unknown first_visit {scenario.first_visit!r}. "
                    f"Use one of {', '.join(sorted(journeys))}"
                )
            if self.is_sparse and not (scenario.has_check and scenario.first_visit):
                raise ValueError(
                    f"visits are too rare to show {scenario.name}. Add has_check and first_visit"
                )
        _require_patterns("known_problems", self.known_problems)
        if self.visitor_network and IPv4Network(self.visitor_network).num_addresses < 4:
            raise ValueError(f"visitor_network {self.visitor_network} is too small. Use a /24")

    @property
    def scenarios(self) -> tuple[Scenario, ...]:
        """All scenarios in the order in which they run: the fault-free ones first."""
        return (*self.quiet, *self.fault)

    @property
    def round_size(self) -> int:
        """The number of visits in one cycle of simulated traffic, which includes every kind of visit."""
        return sum(journey.weight for journey in self.visit) or 1

    @property
    def is_sparse(self) -> bool:
        """Whether the regular visits are too rare to show in time that the fleet has recovered."""
        return self.round_size / self.visits_per_s > SPARSE_ROUND_S

    @property
    def directory(self) -> Path:
        """The directory of the fleet's scripts."""
        return FLEETS_DIR / self.name

    @property
    def on_server(self) -> tuple[str, ...]:
        """The prefix that makes a player's command run on the engine's host."""
        return (*ON_HOST, self.install.engine) if self.install else ()

    def label(self, app: str) -> str:
        """Return the name under which the fleet's results with ``app`` are stored and shown."""
        return f"{self.name}-{app}" if app in self.apps[1:] else self.name


def fleet_names() -> list[str]:
    """Return the names of all reference fleets."""
    return sorted(path.parent.name for path in FLEETS_DIR.glob("*/fleet.toml"))


def load_fleet(name: str, parent: Path = FLEETS_DIR) -> Fleet:
    """Read the test deployment ``name`` from its ``fleet.toml`` file.

    Raises:
        Malformed: the file is invalid.
    """
    path = parent / name / "fleet.toml"
    try:
        return msgspec.convert({**read_toml(path), "name": name}, Fleet)
    except msgspec.ValidationError as error:
        raise Malformed(f"{path}: {error}; see docs/reference/scorecard.md") from None
