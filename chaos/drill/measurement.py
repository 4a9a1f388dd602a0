"""The measurements of a drill: timestamps from several observers in one record. No I/O.

All timestamps are CLOCK_MONOTONIC nanoseconds on one machine. Impact and recovery times come from
the SLO probe and the injection time from the fault runner. All times in between are the receive
times that the engine stores alongside the ledger. No component times its own performance.
"""

from collections.abc import Sequence

import msgspec

from chaos.fleet.slo_evaluation import SECOND_NS, SloProbeSecond
from engine.stream.state import DrillTimes, FinishedDrill

GREEN_SECONDS = 10
"""Number of consecutive healthy seconds that count as recovery, dated from the first of them."""
MAX_GAP_NS = 1_500_000_000
"""Probe samples further apart than this do not count as consecutive."""


class ActionTaken(msgspec.Struct, frozen=True):
    """One remediation action that the agents or a repair script executed during a drill."""

    action: str
    service: str
    outcome: str
    at_s: float | None


class RunRecord(msgspec.Struct, frozen=True):
    """The result of one run of an experiment.

    Times are seconds since the injection, or None if the event did not occur.
    """

    experiment: str
    policy: str
    against_swarm: str | None
    seed: int
    target: str | None
    took_effect: bool
    impact_s: float | None
    detect_s: float | None
    diagnose_s: float | None
    decide_s: float | None
    act_s: float | None
    recover_s: float | None
    recovered: bool
    fault_present_at_recovery: bool | None
    diagnosis_right: bool | None
    actions: tuple[ActionTaken, ...]
    undone: bool
    certificate_verified: bool | None
    orders_acknowledged: int
    orders_lost: int
    needless_actions: int
    escalated: bool = msgspec.field(name="handed_over")
    ledger: str | None
    quarantined: tuple[str, ...] = msgspec.field(name="convicted", default=())
    """Agents that the ledger proves to be Byzantine."""
    killed: tuple[str, ...] = ()
    """Agents whose processes the drill killed, including the primary."""
    noticed_s: float | None = None
    """Time from the kill until f+1 agents were in a later view."""
    back_s: float | None = None
    """Time from the kill until all killed agents were healthy again as new processes."""
    replaced: tuple[str, ...] = ()
    """Agents that were replaced with a new key at the end of the run."""
    replace_s: float | None = None
    """Time from the operator's replace command until the new agent was healthy in the new epoch."""
    fault_budget: int | None = None
    """Number of further Byzantine or missing agents that the swarm could tolerate at the end."""
    prevented: bool | None = None
    """Whether the fault was fixed before any probe request failed.

    None if it is not foreseeable.
    """
    warned_s: float | None = None
    """When an agent first recorded a forecast that a resource would run out."""
    failure: str = ""
    """Why the run failed. Empty if it passed."""
    origin_ms: int = 0
    """The time from which the other times are measured, in Unix milliseconds.

    0 if never reached.
    """
    to_hand_over: bool = False
    """Whether no permitted action fixes the fault.

    The correct response is to escalate with the cause.
    """
    carried_out: bool = True
    """Whether the drill itself completed. If not, the record does not reflect on the responder."""


def aborted_run_record(
    experiment: str, policy: str, seed: int, target: str | None, why: str
) -> RunRecord:
    """Return the record of a drill run that could not be carried out. It holds only the reason."""
    return RunRecord(
        experiment=experiment,
        policy=policy,
        against_swarm=None,
        seed=seed,
        target=target,
        took_effect=False,
        impact_s=None,
        detect_s=None,
        diagnose_s=None,
        decide_s=None,
        act_s=None,
        recover_s=None,
        recovered=False,
        fault_present_at_recovery=None,
        diagnosis_right=None,
        actions=(),
        undone=False,
        certificate_verified=None,
        orders_acknowledged=0,
        orders_lost=0,
        needless_actions=0,
        escalated=False,
        ledger=None,
        failure=why,
        carried_out=False,
    )


def times_of(record: RunRecord) -> DrillTimes:
    """Return the times in ``record`` in the form that UI clients display."""

    def ms(seconds: float | None) -> int | None:
        return None if seconds is None else round(1000 * seconds)

    return DrillTimes(
        record.origin_ms,
        impact=ms(record.impact_s),
        detection=ms(record.detect_s),
        diagnosis=ms(record.diagnose_s),
        decision=ms(record.decide_s),
        action=ms(record.act_s),
        recovery=ms(record.recover_s),
    )


def finished_drill_of(record: RunRecord) -> FinishedDrill:
    """Return the result in ``record`` in the form that UI clients display."""
    return FinishedDrill(
        record.experiment,
        times_of(record),
        record.failure,
        bool(record.prevented),
        record.quarantined,
    )


class DrillReport(msgspec.Struct, frozen=True):
    """The drill report that ``--json`` writes."""

    machine: dict[str, str | int | float]
    runs: tuple[RunRecord, ...]


def impact_ns(seconds: Sequence[SloProbeSecond], injected_ns: int) -> int | None:
    """Return the time of the first failed probe request after the injection."""
    for second in seconds:
        if second.first_bad_ns is not None and second.first_bad_ns >= injected_ns:
            return second.first_bad_ns
    return None


def recovery_ns(seconds: Sequence[SloProbeSecond], impact: int) -> int | None:
    """Return when the demo shop recovered after its first failed request, or None if it did not.

    Recovery is the start of the first ten consecutive seconds in which the SLO probe was healthy.
    """
    run: list[SloProbeSecond] = []
    for second in seconds:
        if second.monotonic_ns + SECOND_NS <= impact:
            continue
        neighbour = not run or second.monotonic_ns - run[-1].monotonic_ns <= MAX_GAP_NS
        if not second.green:
            run = []
        elif neighbour:
            run.append(second)
        else:
            run = [second]
        if len(run) >= GREEN_SECONDS:
            return run[0].monotonic_ns
    return None


def seconds_since(stamp_ns: int | None, origin_ns: int) -> float | None:
    """Return the seconds from ``origin_ns`` to ``stamp_ns``, rounded to the millisecond."""
    return None if stamp_ns is None else round((stamp_ns - origin_ns) / SECOND_NS, 3)
