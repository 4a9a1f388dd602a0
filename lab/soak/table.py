"""The results table and summary of a soak test. No I/O."""

from collections.abc import Iterator, Sequence
from statistics import median

import msgspec

from engine.incidents.postmortem.wording import listed, span_in_words
from engine.remediation.orchestrators.discovered import counted
from lab.soak.scoring import Answer, Judged

HEAD = ("", "scene", "noticed", "blamed", "done", "what came of it")
GAP = "  "
NOTHING = "–"
_GLYPHS = {True: "✓", False: "✖", None: "○"}


class Cost(msgspec.Struct, frozen=True):
    """The swarm's CPU time and request count while scenarios ran."""

    span_s: float = 0.0
    processor_s: float = 0.0
    counted_s: float = 0.0
    """The part of ``span_s`` during which the swarm's requests to the fleet were counted."""
    requests: int = 0

    def __add__(self, other: "Cost") -> "Cost":
        """Return the sum of both costs."""
        return Cost(
            self.span_s + other.span_s,
            self.processor_s + other.processor_s,
            self.counted_s + other.counted_s,
            self.requests + other.requests,
        )


def table_lines(results: Sequence[Judged]) -> Iterator[str]:
    """Yield a header line and one line per scenario."""
    rows = [HEAD, *map(_row, results)]
    widths = [max(len(row[at]) for row in rows) for at in range(len(HEAD))]
    for row in rows:
        yield GAP.join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()


def _row(it: Judged) -> tuple[str, ...]:
    blamed = [f"{name} ✖" if name in it.wrongly else name for name in it.blamed]
    return (
        _GLYPHS[it.right],
        it.scene,
        NOTHING if it.noticed_s is None else span_in_words(round(1_000 * it.noticed_s)),
        ", ".join(blamed) or (NOTHING if it.noticed_s is None else "nobody"),
        ", ".join(it.done) or NOTHING,
        ending_of(it),
    )


def ending_of(it: Judged) -> str:
    """Return a short description of a scenario's outcome."""
    words = [str(it.answer)]
    if it.quiet and it.answer is Answer.VAIN:
        words = [counted(it.in_vain, "alarm") + " in vain"] if it.in_vain else []
    elif it.in_vain:
        words.append(f"{counted(it.in_vain, 'alarm')} in vain afterwards")
    if it.mended_s is not None:
        words[0] += f" after {span_in_words(round(1_000 * it.mended_s))}"
    if it.needless:
        words.append(counted(it.needless, "needless action"))
    if it.why:
        words[0] += f": {it.why}"
    return ", ".join(words)


def summary_lines(results: Sequence[Judged], cost: Cost) -> Iterator[str]:
    """Yield a summary of the soak test, with the failures first."""

    def count(*answers: Answer) -> int:
        return sum(it.answer in answers for it in results)

    wrong = [
        f"{counted(sum(it.in_vain for it in results), 'alarm')} in vain",
        counted(sum(it.needless for it in results), "needless action"),
        f"{count(Answer.MISSED)} missed",
        f"{sum(bool(it.wrongly) for it in results)} wrongly blamed",
        f"{count(Answer.NOT_MENDED)} not mended",
    ]
    good = [f"{count(Answer.MENDED)} mended", f"{count(Answer.HANDED_OVER)} handed over"]
    for answer in (Answer.ASKED, Answer.OBSERVED, Answer.OVER):
        good += [f"{count(answer)} {answer}"] if count(answer) else []
    quiet = sum(it.quiet for it in results)
    yield (
        f"{counted(len(results) - quiet, 'fault')}, {counted(quiet, 'quiet scene')}: {', '.join(wrong)}; "
        f"{listed(good)}; {count(Answer.NOT_KNOWN)} not known"
    )
    noticed = [1_000 * it.noticed_s for it in results if it.noticed_s is not None]
    if noticed:
        usual, most = span_in_words(round(median(noticed))), span_in_words(round(max(noticed)))
        yield f"noticed after {usual} (median), {most} at most"
    yield f"watching costs {_costs(cost)}"


def _costs(cost: Cost) -> str:
    asked = "requests are not counted (`requests` in the file says how)"
    if cost.counted_s:
        asked = f"{60 * cost.requests / cost.counted_s:.0f} requests a minute at the watched side"
    if not cost.processor_s:
        return f"{asked}; its processor time is not known"
    return f"{100 * cost.processor_s / cost.span_s:.0f} % of one core; {asked}"
