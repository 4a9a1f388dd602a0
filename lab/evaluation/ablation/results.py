"""Storage and formatting of ablation results. Each is saved as a line, so trials can resume."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from lab.evaluation.ablation.parts import AblationKind, AblationPart
from lab.evaluation.ablation.trials import BaselineScores, ScoreChange
from lab.harness.table import format_table

MAX_LINE_BYTES = 64 << 20
"""Size limit of a line, enough for a baseline of a few thousand cases with their called functions."""


class AblationResult(msgspec.Struct, frozen=True, tag="part"):
    """The effect on the test cases of removing one function, table row or condition."""

    of: str
    """Digest of the rule sources and test cases for which this result is valid."""
    part: AblationPart
    changes: Mapping[str, ScoreChange]
    """The change for each collection of cases that exercises the part."""

    @property
    def is_needed(self) -> bool:
        """Whether any test case gets worse or fails to run when this piece of code is removed."""
        return any(it.worse or it.breaks for it in self.changes.values())


class AblationBaseline(msgspec.Struct, frozen=True, tag="collection"):
    """The scores of one collection of test cases on the unchanged code."""

    of: str
    name: str
    usual: BaselineScores


_DECODER = msgspec.json.Decoder(AblationResult | AblationBaseline)


def read_saved_results(path: Path, of: str) -> Iterator[AblationResult | AblationBaseline]:
    """Yield the saved ablation results that were computed for the given hash of the source code.

    Truncated lines are skipped.

    Raises:
        OSError: The file cannot be read.
    """
    if path.exists():
        with path.open("rb") as file:
            for line in iter(lambda: file.readline(MAX_LINE_BYTES), b""):
                with suppress(msgspec.DecodeError):
                    found = _DECODER.decode(line)
                    if found.of == of:
                        yield found


def table(found: Iterable[AblationResult]) -> str:
    """Return a Markdown table of the cases that get worse or better without each function."""
    rows = [("without", "lines", "worse", "better")]
    rows += [
        (f"`{it.part.name}`", str(it.part.lines), _worse(it), _better(it))
        for it in found
        if it.changes and it.part.kind is AblationKind.RULE
    ]
    return "\n".join(format_table(rows, markdown=True))


def describe_unneeded_parts(found: Iterable[AblationResult]) -> str:
    """Return a sentence that lists the table rows and conditions that no test case needs."""
    names = [
        f"`{it.part.name}`"
        for it in found
        if it.changes and not it.is_needed and it.part.kind is not AblationKind.RULE
    ]
    return (
        f"No case gets worse without these table rows and conditions either: {', '.join(names)}.\n"
        if names
        else ""
    )


def _worse(found: AblationResult) -> str:
    """Describe how many test cases get worse in each collection, such as ``3 log lines``.

    ``all`` in place of the number means that the collection's cases can no longer run.
    """
    regressions = {
        name: "all" if it.breaks else f"{it.worse:g}" for name, it in found.changes.items()
    }
    return (
        ", ".join(f"{much} {name}" for name, much in regressions.items() if much != "0")
        or "nothing"
    )


def _better(found: AblationResult) -> str:
    return ", ".join(f"{it.better:g} {name}" for name, it in found.changes.items() if it.better)


def summary(found: Sequence[AblationResult]) -> str:
    """Summarize how many pieces of code can be removed without making any test case worse."""
    tried = [it for it in found if it.changes]
    idle = [it for it in tried if not it.is_needed]
    lines = sum(it.part.lines for it in idle if it.part.kind is AblationKind.RULE)
    return (
        f"{len(idle)} of {len(tried)} tested rules can be removed without making any case "
        f"worse; the functions among them have {lines} lines. No case uses the other "
        f"{len(found) - len(tried)}, so they were not tested."
    )
