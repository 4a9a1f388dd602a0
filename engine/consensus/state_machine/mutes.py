"""State transitions for mutes, which include known problems and the symptoms of false alarms."""

from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.state import Mute
from engine.core.types import (
    MuteEnded,
    MuteKind,
    MuteOrigin,
    MuteOutlived,
    MuteStarted,
    MuteSuggested,
)
from engine.observe.fleet.finding_refs import is_valid_time

MAX_MUTES = 128
"""Maximum number of mutes of each origin, so that known problems leave room for operators."""
MAX_SUGGESTIONS = 2 * MAX_MUTES
"""An agent that suggests more mutes evicts only its own oldest suggestion."""


def start_mute(state: MachineState, command: MuteStarted) -> None:
    """Start an operator's mute. It replaces any earlier mute of the same target."""
    _require_target(state, command.target, MuteOrigin.OPERATOR)
    if not is_valid_time(command.until_ms):
        raise OperationIgnored("the end of the mute is not a valid time")
    state.mutes[command.target] = Mute(
        MuteOrigin.OPERATOR, state.sequence_number, state.author, command.until_ms, command.reason
    )


def end_mute(state: MachineState, command: MuteEnded) -> None:
    """End a mute on an operator's command."""
    if state.mutes.pop(command.target, None) is None:
        raise OperationIgnored("the target is not muted")


def is_settled(state: MachineState, report: MuteSuggested) -> bool:
    """Check whether ``report`` can have no further effect, so that an ended mute does not return."""
    if report.origin is MuteOrigin.KNOWN_PROBLEM and report.occasion <= state.connected_ms:
        return True
    return state.includes_honest_agent(
        it for it, own in state.mute_suggestions.items() if report in own
    )


def apply_suggestion(state: MachineState, report: MuteSuggested) -> None:
    """Count an agent's suggestion. With f+1 of them, the target is muted until it recovers."""
    if report.origin is MuteOrigin.OPERATOR:
        raise OperationIgnored("an agent cannot mute in the name of an operator")
    if report.target or report.origin is not MuteOrigin.KNOWN_PROBLEM:
        _require_target(state, report.target, report.origin)
    own = state.mute_suggestions.get(state.author, [])
    if report in own or is_settled(state, report):
        raise OperationIgnored("this is already recorded")
    state.mute_suggestions[state.author] = [*own, report][-MAX_SUGGESTIONS:]
    if not is_settled(state, report):
        return
    if report.target:
        state.mutes.setdefault(report.target, Mute(report.origin, state.sequence_number))
    else:
        state.connected_ms = report.occasion


def apply_outlived_report(state: MachineState, report: MuteOutlived) -> None:
    """Count an agent's report that a mute is over. f+1 reports end it."""
    mute = state.mutes.get(report.target)
    if mute is None or mute.entry != report.entry:
        raise OperationIgnored("no such mute")
    if state.author in mute.over:
        raise OperationIgnored("this agent has already reported this")
    mute.over.add(state.author)
    if state.includes_honest_agent(mute.over):
        del state.mutes[report.target]
        why = "the mute has expired" if mute.until_ms else "the problem has ended"
        state.emit("unmuted", note=f"{report.target}: {why}")


def _require_target(state: MachineState, target: str, origin: MuteOrigin) -> None:
    kind, _, name = target.partition(":")
    if kind not in tuple(MuteKind) or not name or not name.isprintable():
        raise OperationIgnored("the target is not a site, a service or a warning")
    if kind == MuteKind.SERVICE and state.manifest.spec(name) is None:
        raise OperationIgnored(f"not a monitored service: {name}")
    if sum(it.origin is origin for key, it in state.mutes.items() if key != target) >= MAX_MUTES:
        raise OperationIgnored(f"at most {MAX_MUTES} targets can be muted at once")
