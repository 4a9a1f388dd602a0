"""``lab bench runbook-search --task FILE``: how often a free-text question finds the alert it is about.

The alerts are the Prometheus rules that Ceph's package installs. The questions are in this repository.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from time import process_time
from typing import NamedTuple

from engine.core.codec import Malformed
from engine.reports.incidents.runbooks.embedding_search import EmbeddingFinder
from engine.reports.incidents.runbooks.encoder import open_encoder
from engine.reports.incidents.runbooks.entry import RunbookQuery, SearchEntrySource, SearchMatch
from engine.reports.incidents.runbooks.keyword_search import RunbookSearch
from engine.reports.incidents.runbooks.markdown import parse_runbook
from engine.reports.incidents.runbooks.search_index import SearchIndex, VersionedEntry
from lab.bench.figure import Figure

QUESTIONS = Path(__file__).resolve().parents[2] / "assets" / "runbook-questions.txt"
MODEL = "Xenova/all-MiniLM-L6-v2"
TOP_K = 5
KEYWORD_TARGET, SEMANTIC_TARGET = 0.6, 0.7
"""Target fractions of questions answered, for keyword search and for semantic search."""
_PLACEHOLDER = re.compile(r"\{\{.*?\}\}|https?://\S+", re.DOTALL)


class LabeledQuestion(NamedTuple):
    """A search question and the names of the alerts that are correct answers."""

    text: str
    right: frozenset[str]


def questions() -> list[LabeledQuestion]:
    """Load the benchmark questions from the repository's assets."""
    lines = QUESTIONS.read_text(encoding="utf-8").splitlines()
    rows = (it.split(" | ") for it in lines if not it.startswith("#"))
    return [LabeledQuestion(text, frozenset(names.split())) for text, names in rows]


def alerts(rules: Path) -> Iterator[tuple[str, str]]:
    """Yield the name and text of each alert in a Prometheus rules file.

    Raises:
        Malformed: The file is not a valid alert rules file.
    """
    import yaml

    try:
        groups = yaml.safe_load(rules.read_text(encoding="utf-8"))["groups"]
        for rule in (rule for group in groups for rule in group["rules"] if "alert" in rule):
            annotations = rule["annotations"]
            text = f"# {rule['alert']}\n\n{annotations.get('summary', '')}\n\n{annotations['description']}\n"
            yield rule["alert"], _PLACEHOLDER.sub(" ", text)
    except (yaml.YAMLError, KeyError, TypeError) as error:
        raise Malformed(
            f"{rules}: not a Prometheus alert rules file ({type(error).__name__})"
        ) from None


def bench(rules: Path, on_progress: Callable[[str], None]) -> list[Figure]:
    """Count the test questions for which the runbook search finds the right Prometheus alert.

    Keyword search is always measured, and semantic search if it is installed.

    Raises:
        Malformed: The alert rules file has none of the alerts that the questions refer to.
    """
    shelf = SearchIndex()
    try:
        texts = dict(alerts(rules))
        labeled_questions = [it for it in questions() if not it.right.isdisjoint(texts)]
        if not labeled_questions:
            raise Malformed(
                f"{rules}: contains none of Ceph's alerts; on Debian, install "
                "ceph-prometheus-alerts"
            )
        shelf.change(
            SearchEntrySource.RUNBOOK,
            (VersionedEntry(parse_runbook(f"{it}.md", text), "") for it, text in texts.items()),
        )
        near = RunbookSearch(shelf)
        figures = [_figure("by keyword search", labeled_questions, near.find, KEYWORD_TARGET)]
        try:
            encoder = open_encoder(MODEL)
        except Malformed as error:
            on_progress(f"semantic search was not measured: {error}")
        else:
            finder = EmbeddingFinder(near, MODEL, lambda: encoder)
            finder.find(RunbookQuery("disk"))  # Warm-up, which embeds all entries.
            figures.append(
                _figure("by semantic search", labeled_questions, finder.find, SEMANTIC_TARGET)
            )
        return figures
    finally:
        shelf.close()


def _figure(
    how: str,
    labeled_questions: Sequence[LabeledQuestion],
    find: Callable[[RunbookQuery, int], list[SearchMatch]],
    aim: float,
) -> Figure:
    began = process_time()
    found = [
        [it.entry.title for it in find(RunbookQuery(text), TOP_K)] for text, _ in labeled_questions
    ]
    each_ms = 1_000 * (process_time() - began) / len(labeled_questions)
    pairs = list(zip(labeled_questions, found, strict=True))
    among = sum(not it.right.isdisjoint(names) for it, names in pairs)
    first = sum(not it.right.isdisjoint(names[:1]) for it, names in pairs)
    beside = {"the first": float(first), "ms each": round(each_ms, 1)}
    name = f"of {len(labeled_questions)} questions, answered among the first {TOP_K} {how}"
    return Figure(
        name,
        among,
        "",
        round(aim * len(labeled_questions)),
        "higher",
        among >= aim * len(labeled_questions),
        beside,
    )
