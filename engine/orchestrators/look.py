"""What one look at a service tells, whoever runs it; or why it tells nothing (values)."""

import msgspec

from engine.cluster.complaints import Complaint
from engine.cluster.dials import Dial
from engine.cluster.fleet_manifest import ReleaseChange
from engine.life import Hold, Phase, Who

__all__ = ["Look", "Unreadable"]


class Unreadable(Exception):
    """The state of a service cannot be told now; says why, and the command that mends it."""

    def __init__(self, why: str, mend: str = "") -> None:
        super().__init__(why)
        self.mend = mend


class Look(msgspec.Struct, frozen=True):
    """What one look at a service told."""

    alive: bool
    run: str = ""
    """Names the run, the same at each look; empty where it is gone and nothing names it."""
    pid: int = 0
    """Its process; 0 where none is told."""
    started_ms: int = 0
    """Unix milliseconds; 0 where it is not told."""
    release: str = ""
    exit: str = ""
    """How the last run ended; empty while it runs."""
    on_purpose: bool = False
    """Whether somebody had it stopped: that is no fault."""
    restarts: int = 0
    """How often its orchestrator has started it again by itself."""
    last_exit: str = ""
    """How the run before this one ended, where it was started again by itself."""
    complaints: tuple[Complaint, ...] = ()
    """What keeps its runs from working, where the orchestrator says so."""
    past: tuple[ReleaseChange, ...] = ()
    """Earlier releases, the oldest first, where the orchestrator remembers them."""
    dials: tuple[Dial, ...] = ()
    """What of it the orchestrator itself can turn while it runs."""
    phase: Phase = Phase.NONE
    """What its orchestrator has under way with it."""
    ended_ms: int = 0
    """When the last run ended, in Unix milliseconds; 0 where it is not told."""
    replaced_by: Who | None = None
    """Who had the run before this one end, its orchestrator where it ended by itself; None where the count of
    restarts tells."""
    replicas: int = 0
    """Of how many runs the service shall consist; 0 where it is one."""
    made: str = ""
    """Names what was made for it, a container for instance: another one has other settings."""
    may_take_ms: int = 0
    """How long its orchestrator lets this start take; 0 where it does not say."""
    speaks: str = ""
    """Which of its runs has most to say, where each has a log of its own; empty where any will do."""
    coming: ReleaseChange | None = None
    """Another release that has runs beside the live one, and since when; it does not serve yet."""
    hold: Hold = Hold.NONE
    """Work of the orchestrator that forbids actions on the service now."""
