"""What happens on an ordinary day, scene by scene: the owner's own from a file, and what every fleet has (pure)."""

from collections.abc import Sequence
from enum import StrEnum
from typing import Annotated

import msgspec

from engine.cluster.fleet_manifest import Manifest
from engine.codec import Malformed
from engine.resources.bindings import on_this_machine
from engine.settings import Settings
from engine.telemetry.adapters.promise import entry_of
from engine.toml_files import parsed
from engine.vocabulary import Knob

Name = Annotated[str, msgspec.Meta(pattern=r"^[a-z0-9][a-z0-9_-]{0,39}\Z")]
Seconds = Annotated[float, msgspec.Meta(gt=0, le=3_600)]
Line = Annotated[str, msgspec.Meta(max_length=4_000)]
LASTS_S = 120.0
AFTER_S = 20.0
"""What is noticed late is noticed by then: pages are asked every few seconds."""
PEOPLE, ITSELF, RESTART = "people", "itself", "restart"
REPAIRS = frozenset({"restart-service", "roll-back", "end-session", "flush-cache", *map(str, Knob)})
"""By their names in the catalogue; a file may write ``restart`` for the first."""


class Scene(msgspec.Struct, frozen=True, kw_only=True):
    """Something that happens, and what a good answer to it is."""

    name: Name
    about: str = ""
    """In a few words, for people."""
    quiet: bool = False
    """Whether nothing is broken: whoever raises an alarm, does so in vain."""
    planned: bool = False
    """Quiet, and announced as planned work: an alarm is no harm, an action is."""
    blame: str | tuple[str, ...] = ()
    """Services any of which is rightly blamed."""
    mends: str | tuple[str, ...] = ()
    """``restart`` or another repair of one of them, ``people``, or ``itself``; several where each is right."""
    lasts_s: Seconds = LASTS_S
    """How long it may last; a fault is taken out earlier once it is clear what came of it."""

    @property
    def blamed(self) -> tuple[str, ...]:
        """``blame`` as a list."""
        return (self.blame,) if isinstance(self.blame, str) else self.blame

    @property
    def remedies(self) -> tuple[str, ...]:
        """``mends`` as a list."""
        return (self.mends,) if isinstance(self.mends, str) else self.mends

    def mended_by(self, action: str, service: str) -> bool:
        """Whether this action of the catalogue's, on this service, is a remedy."""
        named = {"restart-service" if it == RESTART else it for it in self.remedies}
        return action in named and service in self.blamed


class OwnScene(Scene, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """One that the fleet's owner wrote down, with the shell commands that begin and end it."""

    begin: Line
    end: Line = ""
    works: Line = ""
    """Exit code 0 while users are served; in place of the day's own."""

    def __post_init__(self) -> None:
        """Refuse what nobody could judge."""
        if self.quiet or self.planned:
            if self.blamed or self.remedies:
                raise ValueError(
                    f"{self.name} is quiet: it has nobody to blame, and nothing mends it"
                )
            return
        if not self.blamed or not self.remedies:
            raise ValueError(f"{self.name}: write quiet = true, or whom to blame and what mends it")
        known = {PEOPLE, ITSELF, RESTART, *REPAIRS}
        wrong = next((it for it in self.remedies if it not in known), None)
        if wrong is not None:
            raise ValueError(
                f"{self.name}: mends is {wrong!r}; it can be {', '.join(sorted(known))}"
            )


class Usual(StrEnum):
    """What every fleet that is watched can go through."""

    RESTART = "restart"
    """By whatever runs the service."""
    WORK = "work"
    """The same, announced by ``main.py pause``."""
    AGENT = "agent"
    """An agent of the swarm ends, and is started anew."""
    ENGINE = "engine"
    """The engine starts anew, and all agents with it."""


class UsualScene(Scene, frozen=True, kw_only=True):
    """One that needs no lines in a file."""

    usual: Usual
    service: str = ""


class Day(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The whole file."""

    scene: tuple[OwnScene, ...] = ()
    works: Line = ""
    """Exit code 0 while users are served: it shows that a fault took effect, and that it is over."""
    requests: Line = ""
    """Prints how many requests the watched side has had from the swarm so far."""
    without: tuple[str, ...] = ()
    """Of what every fleet has, what is left out here."""
    after_s: Seconds = AFTER_S
    """For how long after each scene late news of it is awaited, at the least."""


def read_day(text: str) -> Day:
    """The day that a file describes.

    Raises:
        Malformed: it is wrong; says where and what to do.
    """
    try:
        return msgspec.convert(parsed(text), Day)
    except msgspec.ValidationError as error:
        raise Malformed(f"{error}; see docs/drills.md for the form") from None


def usual_scenes(manifest: Manifest, settings: Settings) -> list[UsualScene]:
    """What a fleet with these ``settings`` goes through without a word in any file."""
    local = on_this_machine(settings.resources)
    names = [it.name for it in manifest.service if it.name in local]
    found = [
        UsualScene(
            name=f"restart-{name}", about=f"{name} is restarted by hand", quiet=True,
            usual=Usual.RESTART, service=name,
        )
        for name in names
    ]  # fmt: skip
    # Work is planned where it costs least: not where users ask first, nor where data is.
    spared: set[str] = {it.name for it in manifest.service if it.stateful}
    spared.add(settings.promise.service if settings.promise is not None else entry_of(manifest))
    by_cost = sorted(names, key=lambda it: (it in spared, len(manifest.callers_of(it))))
    for name in by_cost[:1]:
        about = f"{name} is paused, and restarted twice"
        found.append(
            UsualScene(
                name="planned-work", about=about, planned=True, usual=Usual.WORK, service=name
            )
        )
    return [
        *found,
        UsualScene(name="agent-restarts", about="an agent is ended", quiet=True, usual=Usual.AGENT),
        UsualScene(
            name="engine-restarts",
            about="engine and agents start anew",
            quiet=True,
            usual=Usual.ENGINE,
        ),
    ]


def scenes_of(day: Day, manifest: Manifest, settings: Settings) -> list[OwnScene | UsualScene]:
    """All scenes of a day: something breaks, then something ordinary happens, in turns.

    Raises:
        Malformed: two have one name, or a service is not of the fleet.
    """
    usual = usual_scenes(manifest, settings)
    _check(day, manifest, [it.name for it in usual])
    kept = [it for it in usual if it.name not in day.without]
    faults = [it for it in day.scene if not (it.quiet or it.planned)]
    quiet: list[OwnScene | UsualScene] = [
        *kept,
        *(it for it in day.scene if it.quiet or it.planned),
    ]
    return _in_turns(quiet, faults)


def _in_turns(
    quiet: Sequence[OwnScene | UsualScene], faults: Sequence[OwnScene]
) -> list[OwnScene | UsualScene]:
    """Both in their own order, spread evenly over the day; it begins with something quiet."""
    placed = [((at + 0.5) / len(quiet), 0, it) for at, it in enumerate(quiet)]
    placed += [((at + 0.5) / len(faults), 1, it) for at, it in enumerate(faults)]
    ordered = sorted(placed, key=lambda it: it[:2])
    return [it for _, _, it in ordered]


def _check(day: Day, manifest: Manifest, usual: Sequence[str]) -> None:
    names = [*usual, *(it.name for it in day.scene)]
    twice = next((it for it in names if names.count(it) > 1), None)
    if twice is not None:
        raise Malformed(f"two scenes are called {twice}; rename one")
    unknown = next((it for it in day.without if it not in usual), None)
    if unknown is not None:
        raise Malformed(f"without has {unknown!r}; it can have {', '.join(usual)}")
    for scene in day.scene:
        stranger = next((it for it in scene.blamed if manifest.spec(it) is None), None)
        if stranger is not None:
            known = ", ".join(it.name for it in manifest.service)
            raise Malformed(f"{scene.name} blames {stranger!r}; the fleet has {known}")
