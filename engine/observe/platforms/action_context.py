"""The context that is passed to an orchestrator together with an action."""

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

from engine.core.integrations import ExtensionPoint


class PastInstance(msgspec.Struct, frozen=True):
    """An earlier or current process of a service: its PID and when it was last seen running."""

    pid: int
    seen_ms: int
    """When it was last seen running."""


class ActionContext(NamedTuple):
    """What an orchestrator needs to execute an action: its ID, a directory and progress callbacks."""

    action_id: str
    """A permanent ID of the action, for orchestrators that can store one."""
    directory: Path
    """A directory for files that must outlive the action."""
    begin: Callable[[], None]
    """Call this just before the first change, to record that the action has started."""
    begun: Callable[[int], None]
    """Call this with the PID of the process that executes the action, so that a restarted actuator can wait for it."""
    runs: Sequence[PastInstance] = ()
    """The service's recent process instances that had a PID, with the live one last."""
    remind: Callable[[str], None] = lambda _: None
    """Call this with a sentence on what an undo leaves for the operator to do. It is no failure."""


class LeftoverSearch(NamedTuple):
    """Finds the children of a service's earlier processes, for an orchestrator that leaves them running."""

    has_leftovers: Callable[[Sequence[PastInstance]], bool]
    prune_instances: Callable[[Sequence[PastInstance], int], list[PastInstance]]
    """Trims a history to a maximum length, and keeps the processes whose children still run."""


LEFTOVER_SEARCHES = ExtensionPoint[LeftoverSearch]("leftovers")
