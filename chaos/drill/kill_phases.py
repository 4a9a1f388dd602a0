"""Test cases of the kill matrix, which kills each process in each phase of an incident. No I/O."""

import random
from collections.abc import Sequence
from enum import IntEnum

import msgspec


class KillPhase(IntEnum):
    """The phase of an incident in which a process is killed, in chronological order."""

    CALM = 1
    """Steady state, before the fault is injected."""
    BROKEN = 2
    """The fault has taken effect."""
    OPEN = 3
    """f+1 agents have detected the failure, so the incident is open."""
    PROPOSED = 4
    """A plan has been proposed."""
    DECIDED = 5
    """The agents have accepted the plan."""
    CERTIFIED = 6
    """A quorum has signed the plan."""
    INTENDED = 7
    """The actuator has written its intent to disk and the action is in progress."""
    ACTED = 8
    """The action is complete and recorded on disk, but may not be in the ledger yet."""


PHASE_EVENTS = {
    KillPhase.OPEN: "open",
    KillPhase.PROPOSED: "proposed",
    KillPhase.DECIDED: "decided",
    KillPhase.CERTIFIED: "certificate",
}
"""The phases that appear in the ledger, each with the state machine event that marks it."""

RUNNER = "runner"
"""Name of the fault runner process as a kill target."""


class KillMatrixCell(msgspec.Struct, frozen=True):
    """One cell of the kill matrix: the process to kill and the phase in which to kill it."""

    victim: str
    moment: KillPhase


def all_cells(victims: Sequence[str]) -> list[KillMatrixCell]:
    """Return a test case for every combination of a process to kill and an incident phase."""
    return [KillMatrixCell(victim, moment) for victim in victims for moment in KillPhase]


def sample_cells(victims: Sequence[str], seed: int) -> list[KillMatrixCell]:
    """Return random test cases that kill every process once and cover every incident phase."""
    chance = random.Random(f"kill-matrix:{seed}")
    order = chance.sample(victims, len(victims))
    moments: list[KillPhase] = []
    while len(moments) < len(order):
        moments += chance.sample(list(KillPhase), len(KillPhase))
    return [KillMatrixCell(victim, moment) for victim, moment in zip(order, moments, strict=False)]


class CellRecord(msgspec.Struct, frozen=True):
    """The result of one crash test, in which one process was killed in one phase of an incident."""

    victim: str
    moment: str
    number: int
    """The number of the phase."""
    killed: bool
    """Whether the process was running in that phase and was killed."""
    calm_s: float | None
    """Time from the kill until the fleet was healthy and all processes were running again."""
    fault_gone_s: float | None
    """Time from the fault runner's death until its fault was reverted. Only set for the runner."""
    actions: int
    repeated: int
    orders_lost: int
    failure: str = ""


def count_repeated(intents: Sequence[str]) -> int:
    """Count the remediation actions that were started more than once, given the key of every start."""
    return len(intents) - len(set(intents))
