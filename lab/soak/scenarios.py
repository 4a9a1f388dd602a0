"""Soak test scenarios: custom ones from a file and built-in ones for every fleet. No I/O."""

import re
from collections.abc import Sequence
from enum import StrEnum
from typing import Annotated

import msgspec

from engine.config.loader import EngineSettings
from engine.core.codec import Malformed
from engine.core.io.toml_files import parse_toml
from engine.core.types import RuntimeParameterKind
from engine.migrations.settings import AliasedToml
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.adapters.synthetic_probe import entry_service
from engine.remediation.resources.bindings import on_this_machine

_NAME = r"^[a-z0-9][a-z0-9_-]{0,39}\Z"
Name = Annotated[str, msgspec.Meta(pattern=_NAME)]
Seconds = Annotated[float, msgspec.Meta(gt=0, le=3_600)]
Line = Annotated[str, msgspec.Meta(max_length=4_000)]
LASTS_S = 120.0
AFTER_S = 20.0
"""Default wait for late reports after a scenario. Health checks run every few seconds."""
PEOPLE, ITSELF, RESTART = "people", "itself", "restart"
REPAIRS = frozenset(
    {"restart-service", "roll-back", "end-session", "flush-cache", *map(str, RuntimeParameterKind)}
)
"""Repair names as in the action catalog. A file may shorten ``restart-service`` to ``restart``."""


class SoakScenario(msgspec.Struct, frozen=True, kw_only=True):
    """A soak test scenario and the response that is expected from the swarm."""

    name: str
    about: str = ""
    """A short description for display."""
    quiet: bool = False
    """Whether the scenario has no fault, so that any incident is a false alarm."""
    planned: bool = False
    """Whether it is fault-free work in a maintenance window. Incidents are allowed; actions are not."""
    blame: str | tuple[str, ...] = ()
    """The services that count as a correct root cause."""
    fixes: str | tuple[str, ...] = msgspec.field(name="mends", default=())
    """The remedies that count as correct, written as ``fixes`` in a file.

    Each is ``restart`` or another repair of a blamed service, ``people`` (escalation) or ``itself``
    (self-recovery).
    """
    lasts_s: Seconds = LASTS_S
    """Maximum duration. A fault is removed earlier once the outcome is clear."""

    @property
    def blamed(self) -> tuple[str, ...]:
        """The services that count as a correct root cause, as a tuple."""
        return (self.blame,) if isinstance(self.blame, str) else self.blame

    @property
    def remedies(self) -> tuple[str, ...]:
        """The remedies that count as correct, such as a restart or an escalation, as a tuple."""
        return (self.fixes,) if isinstance(self.fixes, str) else self.fixes

    def is_fixed_by(self, action: str, service: str) -> bool:
        """Check whether the catalog action ``action`` on ``service`` is an acceptable remedy."""
        named = {"restart-service" if it == RESTART else it for it in self.remedies}
        return action in named and service in self.blamed


class CustomSoakScenario(SoakScenario, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A user-defined scenario with the shell commands that start and end it."""

    begin: Line
    end: Line = ""
    works: Line = ""
    """A command that exits with 0 while users are served. It overrides the file's ``works``."""

    def __post_init__(self) -> None:
        """Reject scenarios whose expectations are missing, contradictory or unknown."""
        if not re.match(_NAME, self.name):
            raise ValueError(
                f"the name {self.name[:60]!r} must have 1 to 40 lower-case letters, digits, hyphens "
                "or underscores, and start with a letter or a digit, as in nightly-dump"
            )
        if self.quiet or self.planned:
            if self.blamed or self.remedies:
                raise ValueError(
                    f"{self.name} is a quiet scenario, so it cannot have blame or fixes"
                )
            return
        if not self.blamed or not self.remedies:
            raise ValueError(f"{self.name}: set quiet = true, or set both blame and fixes")
        known = {PEOPLE, ITSELF, RESTART, *REPAIRS}
        wrong = next((it for it in self.remedies if it not in known), None)
        if wrong is not None:
            raise ValueError(
                f"{self.name}: fixes has {wrong!r}; choose from {', '.join(sorted(known))}"
            )


class BuiltinScenarioKind(StrEnum):
    """The kinds of built-in scenarios, which apply to any monitored fleet."""

    RESTART = "restart"
    """A service is restarted through its orchestrator."""
    WORK = "work"
    """A service is restarted during a maintenance window set by ``maintenance start``."""
    AGENT = "agent"
    """An agent is terminated and restarts."""
    ENGINE = "engine"
    """The engine restarts, together with all agents."""


class BuiltinSoakScenario(SoakScenario, frozen=True, kw_only=True):
    """A built-in scenario that needs no configuration."""

    usual: BuiltinScenarioKind
    service: str = ""


class SoakTestConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The contents of a soak test file."""

    scenario: tuple[CustomSoakScenario, ...] = msgspec.field(name="scene", default=())
    works: Line = ""
    """A command that exits with 0 while users are served. It detects the start and end of impact."""
    requests: Line = ""
    """A command that prints how many requests the fleet has received from the swarm so far."""
    without: tuple[str, ...] = ()
    """Names of the built-in scenarios to skip."""
    after_s: Seconds = AFTER_S
    """Minimum time to wait for late incident reports after each scenario."""


def read_soak_config(text: str) -> SoakTestConfig:
    """Parse the text of a soak test file.

    Raises:
        Malformed: The file is invalid. The message gives the location and the fix.
    """
    written = AliasedToml(parse_toml(text), "soak")
    try:
        return msgspec.convert(written.tables, SoakTestConfig)
    except msgspec.ValidationError as error:
        raise Malformed(
            f"{written.as_written(error)}; see docs/how-to/drills.md for the format"
        ) from None


def builtin_scenarios(manifest: Manifest, settings: EngineSettings) -> list[BuiltinSoakScenario]:
    """Return the built-in scenarios for a fleet with these ``settings``."""
    local = on_this_machine(settings.resources)
    names = [it.name for it in manifest.service if it.name in local]
    found = [
        BuiltinSoakScenario(
            name=f"restart-{name}", about=f"{name} is restarted manually", quiet=True,
            usual=BuiltinScenarioKind.RESTART, service=name,
        )
        for name in names
    ]  # fmt: skip
    # Do maintenance on the least critical service: avoid the entry service and stateful ones.
    spared: set[str] = {it.name for it in manifest.service if it.stateful}
    spared.add(settings.probe.service if settings.probe is not None else entry_service(manifest))
    by_cost = sorted(names, key=lambda it: (it in spared, len(manifest.callers_of(it))))
    for name in by_cost[:1]:
        about = f"{name} is restarted twice in a maintenance window"
        found.append(
            BuiltinSoakScenario(
                name="planned-work",
                about=about,
                planned=True,
                usual=BuiltinScenarioKind.WORK,
                service=name,
            )
        )
    return [
        *found,
        BuiltinSoakScenario(
            name="agent-restarts",
            about="an agent is terminated",
            quiet=True,
            usual=BuiltinScenarioKind.AGENT,
        ),
        BuiltinSoakScenario(
            name="engine-restarts",
            about="the engine and the agents restart",
            quiet=True,
            usual=BuiltinScenarioKind.ENGINE,
        ),
    ]


def soak_scenarios(
    day: SoakTestConfig, manifest: Manifest, settings: EngineSettings
) -> list[CustomSoakScenario | BuiltinSoakScenario]:
    """Return all scenarios of a soak test, with faults and fault-free scenarios interleaved.

    Raises:
        Malformed: Two scenarios have the same name, or a service is not in the fleet.
    """
    usual = builtin_scenarios(manifest, settings)
    _check(day, manifest, [it.name for it in usual])
    kept = [it for it in usual if it.name not in day.without]
    faults = [it for it in day.scenario if not (it.quiet or it.planned)]
    quiet: list[CustomSoakScenario | BuiltinSoakScenario] = [
        *kept,
        *(it for it in day.scenario if it.quiet or it.planned),
    ]
    return _interleave(quiet, faults)


def _interleave(
    quiet: Sequence[CustomSoakScenario | BuiltinSoakScenario], faults: Sequence[CustomSoakScenario]
) -> list[CustomSoakScenario | BuiltinSoakScenario]:
    """Interleave the fault-free scenarios evenly with the fault scenarios.

    Each list keeps its order. If two scenarios fall on the same position, the fault-free one comes first.
    """
    placed = [((at + 0.5) / len(quiet), 0, it) for at, it in enumerate(quiet)]
    placed += [((at + 0.5) / len(faults), 1, it) for at, it in enumerate(faults)]
    ordered = sorted(placed, key=lambda it: it[:2])
    return [it for _, _, it in ordered]


def _check(day: SoakTestConfig, manifest: Manifest, usual: Sequence[str]) -> None:
    names = [*usual, *(it.name for it in day.scenario)]
    twice = next((it for it in names if names.count(it) > 1), None)
    if twice is not None:
        raise Malformed(f"two scenarios are named {twice}; rename one")
    unknown = next((it for it in day.without if it not in usual), None)
    if unknown is not None:
        raise Malformed(f"without has {unknown!r}; choose from {', '.join(usual)}")
    for scenario in day.scenario:
        unknown_service = next((it for it in scenario.blamed if manifest.spec(it) is None), None)
        if unknown_service is not None:
            known = ", ".join(it.name for it in manifest.service)
            raise Malformed(
                f"{scenario.name} blames the unknown service {unknown_service!r}; the fleet has {known}"
            )
