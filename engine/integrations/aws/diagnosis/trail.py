"""The result of following a failure through the resources."""

from typing import NamedTuple

from engine.integrations.aws.model import Key, Problem
from engine.observe.topology.health import Availability
from engine.observe.walk.model import Step


class Origin(NamedTuple):
    """A problem, and the resource that has it."""

    key: Key
    problem: Problem
    caller: Key | None = None
    """The resource whose failure has shown the problem, if that is another one."""
    is_past: bool = False
    """Whether only an earlier poll has seen it."""
    is_background: bool = False
    """Whether it may have been there all along, and no log shows an effect of it."""


class Trail(NamedTuple):
    """The way from a symptom to its origin."""

    steps: tuple[Step, ...] = ()
    keys: tuple[Key, ...] = ()
    """The resources on the way, the outermost first."""
    origin: Origin | None = None

    def behind(self, key: Key, *steps: Step) -> Trail:
        """Return this trail as it continues from the resource ``key``."""
        return Trail((*steps, *self.steps), tuple(dict.fromkeys((key, *self.keys))), self.origin)

    @property
    def rank(self) -> tuple[bool, bool]:
        """Orders trails by how well they explain a failure."""
        return bool(self.origin and self.origin.problem.is_confirmed), self.origin is not None


class Outcome(NamedTuple):
    """The state of one site or resource."""

    target: str | Key
    """A site's name, or a resource."""
    state: Availability
    detail: str
    trail: Trail = Trail()
