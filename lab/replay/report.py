"""The results of replays as text. No I/O."""

from collections.abc import Iterator, Sequence

from engine.outputs.notify.message import to_plain_line
from lab.replay.outcome import Outcome
from lab.replay.suite import ReplayResult


def result_lines(result: ReplayResult, *, is_verbose: bool) -> Iterator[str]:
    """Yield one line for a replay, followed by what differs. If ``is_verbose``, add its notifications."""
    yield f"{result.name}: {_answer(result.replayed)}{_verdict(result)}"
    if is_verbose or result.recorded.answer != result.replayed.answer:
        yield f"  recorded run: {_answer(result.recorded)}"
    if result.replayed.divergence:
        yield f"  stopped early: {to_plain_line(result.replayed.divergence)}"
    if result.stable_runs < result.jitter_runs:
        yield f"  with jitter: {result.stable_runs} of {result.jitter_runs} runs gave this answer"
    yield from (f"  WORSE: {to_plain_line(it)}" for it in result.regressions)
    for it in result.replayed.notifications if is_verbose else ():
        yield f"  {it.at:5.0f} s  {to_plain_line(it.headline)}"


def total_lines(results: Sequence[ReplayResult]) -> Iterator[str]:
    """Yield the totals of several replays."""
    same = sum(it.recorded.answer == it.replayed.answer for it in results)
    yield f"{same} of {len(results)} replays give the causes and the first plan of the recorded run."
    if faults := [it.score for it in results if it.is_fault]:
        yield (
            f"Faults: {len(faults)} replayed, {sum(it.right_service for it in faults)} right service, "
            f"{sum(it.right_cause for it in faults)} right cause, "
            f"{sum(it.explained for it in faults)} explained, "
            f"{sum(bool(it.first_plan) for it in faults)} with a plan "
            f"({sum(it.is_plan_harmful for it in faults)} harmful), "
            f"misleading notifications {sum(it.misleading for it in faults)}."
        )
    if quiet := [it.score for it in results if it.is_fault is False]:
        alarms = sum(it.false_alarm for it in quiet)
        yield f"Quiet scenarios: {len(quiet)} replayed, {alarms} with a false alarm."
    if runs := sum(it.jitter_runs for it in results):
        yield f"With jitter, {sum(it.stable_runs for it in results)} of {runs} runs keep their answer."
    if worse := [it.name for it in results if it.regressions]:
        yield f"Worse than expected: {', '.join(worse)}."


def _answer(outcome: Outcome) -> str:
    if outcome.opened_s is None:
        return "no incident"
    parts = [f"incident at {outcome.opened_s:.0f} s", f"cause {' and '.join(outcome.causes)}"]
    if outcome.diagnosed_s is not None:
        parts[-1] += f" at {outcome.diagnosed_s:.0f} s"
    parts.append(
        f"plan {outcome.first_plan} at {outcome.planned_s:.0f} s"
        if outcome.first_plan
        else "no plan"
    )
    return to_plain_line(", ".join(parts))


def _verdict(result: ReplayResult) -> str:
    score = result.score
    if result.is_fault is None:
        return ""
    if not result.is_fault:
        return " [false alarm]" if score.false_alarm else ""
    words = [
        "right cause"
        if score.right_cause
        else "right service"
        if score.right_service
        else "missed",
        "explained" if score.explained else "not explained",
        *([f"{score.misleading} misleading"] if score.misleading else []),
        *(["harmful plan"] if score.is_plan_harmful else []),
    ]
    return f" [{', '.join(words)}]"
