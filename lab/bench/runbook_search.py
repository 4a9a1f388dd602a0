"""``lab bench runbook-search``: latency of a runbook search among 100,000 entries."""

import random
import tempfile
from collections.abc import Iterator
from itertools import accumulate
from pathlib import Path
from statistics import median
from time import process_time

from engine.reports.incidents.runbooks.entry import RunbookQuery, SearchEntry, SearchEntrySource
from engine.reports.incidents.runbooks.search_index import SearchIndex, VersionedEntry
from lab.bench.bench_session import BenchSession
from lab.bench.figure import Figure

ENTRIES = 100_000
TARGET_MS = 50.0
QUESTIONS, QUESTION_WORDS = 40, 15
TEXT_WORDS, TITLE_WORDS, SERVICES = 60, 5, 40
VOCABULARY = 30_000


def bench(rounds: int, sitting: BenchSession) -> list[Figure]:
    """Time realistic searches with and without a service filter. Report median and slowest."""
    with tempfile.TemporaryDirectory() as scratch:
        shelf = SearchIndex(Path(scratch) / "library.sqlite")
        sitting(f"writing {ENTRIES:,} entries")
        began = process_time()
        shelf.change(SearchEntrySource.RUNBOOK, _entries())
        took_s = process_time() - began
        sitting(f"writing took {took_s:.0f} s of CPU time")
        found = sitting.rounds(rounds, lambda number: _round(shelf, number))
        shelf.close()
    if not found:
        return []
    return [
        _figure(sitting, f"a search among {ENTRIES:,} entries", [it[0] for it in found]),
        _figure(sitting, "the same search, filtered by service", [it[1] for it in found]),
    ]


def _figure(sitting: BenchSession, name: str, rounds: list[list[float]]) -> Figure:
    value = median(median(it) for it in rounds)
    slowest = median(max(it) for it in rounds)
    beside = {"slowest of a round, ms": round(slowest, 1), "rounds": float(len(rounds))}
    figure = Figure(name, round(value, 1), "ms", TARGET_MS, "lower", value <= TARGET_MS, beside)
    return sitting.against(figure)


def _round(shelf: SearchIndex, seed: int) -> tuple[list[float], list[float]]:
    """Return the milliseconds of each search, without and with a service filter."""
    words = _Words(1_000 + seed)
    anywhere, at_one = [], []
    for _ in range(QUESTIONS):
        text = words.text(QUESTION_WORDS)
        anywhere.append(_search_ms(shelf, RunbookQuery(text)))
        at_one.append(_search_ms(shelf, RunbookQuery(text, words.service())))
    return anywhere, at_one


def _search_ms(shelf: SearchIndex, question: RunbookQuery) -> float:
    began = process_time()
    shelf.find(question)
    return 1_000 * (process_time() - began)


class _Words:
    """Generator of synthetic words with a Zipf distribution, as in natural language."""

    def __init__(self, seed: int) -> None:
        self._random = random.Random(seed)
        self._words = [f"w{number:x}q" for number in range(VOCABULARY)]
        self._shares = list(accumulate(1 / (rank + 1) for rank in range(VOCABULARY)))

    def text(self, count: int) -> str:
        return " ".join(self._random.choices(self._words, cum_weights=self._shares, k=count))

    def service(self) -> str:
        return f"service-{self._random.randrange(SERVICES)}"


def _entries() -> Iterator[VersionedEntry]:
    words = _Words(1)
    for number in range(ENTRIES):
        title, text = words.text(TITLE_WORDS), words.text(TEXT_WORDS)
        entry = SearchEntry(SearchEntrySource.RUNBOOK, str(number), title, text, (words.service(),))
        yield VersionedEntry(entry, "")
