"""The exercises in ``lab/fleets/exercises/exercises.toml``."""

import msgspec

from engine.core.io.toml_files import read_toml
from lab.harness.fleets import Fleet, Name, Words

FLEET = Fleet("exercises")


class Exercise(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One server, which ``servers/NAME.sh`` builds, checks, breaks and repairs."""

    name: Name
    summary: str
    source: str
    """The address of the public exercise whose fault this one follows."""
    explained_by: Words
    """One regular expression for each object that a person must touch. The report must match all."""


def load_exercises() -> tuple[Exercise, ...]:
    """Read all exercises."""
    tables = read_toml(FLEET.directory / "exercises.toml")["exercise"]
    return msgspec.convert(tables, tuple[Exercise, ...])
