"""SQLite full-text index of runbooks, past incidents and patterns.

The cost of a full-text search depends on how common the search terms are, not on the number of
results. Common terms are therefore dropped once rarer ones match enough entries. A small index is
searched for all terms.
"""

import re
import sqlite3
from collections.abc import Collection, Iterable, Sequence
from hashlib import blake2b
from pathlib import Path
from typing import NamedTuple

import msgspec

from engine.core.io.sqlite_files import open_or_recreate_database
from engine.reports.incidents.runbooks.entry import (
    RunbookQuery,
    SearchEntry,
    SearchEntrySource,
    SearchMatch,
)
from engine.reports.incidents.runbooks.terms import search_terms, synonyms_of

MAX_MATCHES = 12_000
"""Maximum number of entries that a search scores.

The rarest term is always searched, even if it matches more.
"""
SYNONYM_WEIGHT = 0.7
"""Weight of a synonym match relative to a match of the query's own words."""
SHORT_QUERY_WORDS = 5
"""Synonyms get less weight in queries longer than this, which are specific enough already."""
MAX_RESCORED = 200
"""Maximum number of entries whose keyword and synonym scores are combined."""
_HEADING = re.compile(r"(?:^|(?<=\s))#{1,6}\s+")
_SCHEMA = """
CREATE TABLE IF NOT EXISTS entries (
    id INTEGER PRIMARY KEY, source TEXT NOT NULL, key TEXT NOT NULL, mark TEXT NOT NULL, services TEXT NOT NULL,
    kind TEXT NOT NULL, at_ms INTEGER NOT NULL, UNIQUE (source, key)
) STRICT;
CREATE VIRTUAL TABLE IF NOT EXISTS texts USING fts5 (title, body, also, tokenize = 'porter unicode61');
CREATE VIRTUAL TABLE IF NOT EXISTS vocabulary USING fts5vocab (texts, row);
CREATE TABLE IF NOT EXISTS vectors (id INTEGER PRIMARY KEY, model TEXT NOT NULL, vector BLOB NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS frequencies (term TEXT PRIMARY KEY, entries INTEGER NOT NULL) STRICT, WITHOUT ROWID;
"""
_SELECT_UNEMBEDDED = """
SELECT entries.id, title, body FROM entries JOIN texts ON texts.rowid = entries.id
LEFT JOIN vectors ON vectors.id = entries.id AND model = :model
WHERE source = 'runbook' AND model IS NULL ORDER BY entries.id LIMIT :most
"""
_VECTORS = """
SELECT key, vector FROM vectors JOIN entries USING (id)
WHERE model = :model AND (:service = '' OR services = '' OR instr(services, :service))
    AND (:kind = '' OR kind IN ('', :kind)) LIMIT :most
"""
_FIND = """
SELECT id, at_ms, bm25(texts, 4.0, 1.0, 2.0) * CASE WHEN :service != '' AND services != '' THEN 1.5 ELSE 1.0 END AS score
FROM texts JOIN entries ON id = texts.rowid
WHERE texts MATCH :match AND (:service = '' OR services = '' OR instr(services, :service))
    AND (:kind = '' OR kind IN ('', :kind)) AND (:source = '' OR source = :source)
ORDER BY score, at_ms DESC, id LIMIT :most
"""
"""The search query.

A match in the title counts four times as much as one in the body, and an entry for the requested
service gets 1.5 times the score.
"""
_READ = """
SELECT source, key, title, body, services, kind, at_ms, also, snippet(texts, 1, '', '', '…', 24)
FROM texts JOIN entries ON id = texts.rowid WHERE texts MATCH ? AND texts.rowid = ?
"""
_READ_ONE = """
SELECT source, key, title, body, services, kind, at_ms, also
FROM entries JOIN texts ON id = texts.rowid WHERE source = ? AND key = ?
"""
_QUERY_TERM_TABLES = """
CREATE VIRTUAL TABLE temp.asked USING fts5 (word, tokenize = 'porter unicode61');
CREATE VIRTUAL TABLE temp.stems USING fts5vocab (temp, asked, instance);
"""


class VersionedEntry(NamedTuple):
    """A search entry with a version string that changes when the entry changes."""

    entry: SearchEntry
    mark: str


class SearchIndex:
    """Full-text and vector index of search entries in one SQLite file."""

    def __init__(self, path: Path | None = None) -> None:
        """Open the index at ``path``, recreating it if damaged. Without a path, use memory."""
        if path is None:
            self._db = sqlite3.connect(":memory:", isolation_level=None)
            self._db.executescript(_SCHEMA)
        else:
            self._db = open_or_recreate_database(path, _SCHEMA)
        self._db.executescript(_QUERY_TERM_TABLES)

    def close(self) -> None:
        """Close the database."""
        self._db.close()

    def __len__(self) -> int:
        (count,) = self._db.execute("SELECT count(*) FROM entries").fetchone()
        return int(count)

    # --- indexing ---------------------------------------------------------------------------------

    def marks(self, source: SearchEntrySource) -> dict[str, str]:
        """Return the version string of each indexed document of the given type, by document key.

        A version string changes when its document changes.
        """
        return dict(
            self._db.execute("SELECT key, mark FROM entries WHERE source = ?", (source,)).fetchall()
        )

    def change(
        self,
        source: SearchEntrySource,
        put: Iterable[VersionedEntry],
        gone: Collection[str] = frozenset(),
    ) -> None:
        """Update the search index: add or replace the given documents, and delete those with the given keys."""
        with self._db:
            self._db.execute("BEGIN IMMEDIATE")
            for key in gone:
                self._take_out(source, key)
            for entry, mark in put:
                self._take_out(source, entry.key)
                services = "".join(f"\n{it}\n" for it in entry.services)
                row = (source, entry.key, mark, services, entry.kind, entry.at_ms)
                row_id = self._db.execute(
                    "INSERT INTO entries (source, key, mark, services, kind, at_ms) VALUES (?, ?, ?, ?, ?, ?)",
                    row,
                ).lastrowid
                self._db.execute(
                    "INSERT INTO texts (rowid, title, body, also) VALUES (?, ?, ?, ?)",
                    (row_id, entry.title, entry.text, entry.also),
                )
            self._db.execute("DELETE FROM frequencies")
            self._db.execute("INSERT INTO frequencies SELECT term, doc FROM vocabulary")

    def _take_out(self, source: SearchEntrySource, key: str) -> None:
        found = self._db.execute(
            "DELETE FROM entries WHERE source = ? AND key = ? RETURNING id", (source, key)
        ).fetchall()
        self._db.executemany("DELETE FROM texts WHERE rowid = ?", found)
        self._db.executemany("DELETE FROM vectors WHERE id = ?", found)

    # --- embeddings -------------------------------------------------------------------------------

    def unread(self, model: str, limit: int) -> list[tuple[int, str, str]]:
        """Return the row id, title and text of runbooks that ``model`` has not embedded yet."""
        return self._db.execute(_SELECT_UNEMBEDDED, {"model": model, "most": limit}).fetchall()

    def keep_vectors(self, model: str, vectors: Iterable[tuple[int, bytes]]) -> None:
        """Store embeddings from ``model``, given as pairs of row id and vector."""
        rows = [(row_id, model, vector) for row_id, vector in vectors]
        with self._db:
            self._db.execute("BEGIN IMMEDIATE")
            # Another process may have deleted a runbook in the meantime.
            self._db.executemany(
                "INSERT OR REPLACE INTO vectors SELECT id, ?2, ?3 FROM entries WHERE id = ?1", rows
            )

    def vectors(self, model: str, question: RunbookQuery, limit: int) -> list[tuple[str, bytes]]:
        """Return the key and embedding of each runbook that passes the filters of ``question``."""
        values = {
            "model": model,
            "service": f"\n{question.service}\n" if question.service else "",
            "kind": question.kind,
            "most": limit,
        }
        return self._db.execute(_VECTORS, values).fetchall()

    # --- searching --------------------------------------------------------------------------------

    def find(self, question: RunbookQuery, limit: int = 5) -> list[SearchMatch]:
        """Return the best matches for ``question``, best first."""
        terms = search_terms(question.text)
        others = synonyms_of(terms)
        if not others:
            matches = [self._matches(terms, question, limit)]
        else:
            weight = SYNONYM_WEIGHT * min(1.0, SHORT_QUERY_WORDS / len(terms))
            wide = max(limit, MAX_RESCORED)
            matches = [
                self._matches(terms, question, wide),
                self._matches(others, question, wide, weight),
            ]
        scores: dict[tuple[int, int], float] = {}
        for _, found in matches:
            for entry_key, score in found.items():
                scores[entry_key] = scores.get(entry_key, 0.0) + score
        best = sorted(scores, key=lambda it: (-scores[it], -it[1], it[0]))[:limit]
        match = " OR ".join(filter(None, (expression for expression, _ in matches)))
        return [self._found(match, it[0], scores[it]) for it in best]

    def _matches(
        self, words: Sequence[str], question: RunbookQuery, limit: int, weight: float = 1.0
    ) -> tuple[str, dict[tuple[int, int], float]]:
        """Run a full-text search for ``words``.

        Return the SQLite match expression used, and each result's score keyed by its row id and timestamp.
        """
        # Words contain only letters and digits, so they cannot escape the quotes.
        match = " OR ".join(f'"{word}"' for word in self._select_terms(words))
        if not match:
            return "", {}
        values = {
            "match": match,
            "service": f"\n{question.service}\n" if question.service else "",
            "kind": question.kind,
            "source": question.source or "",
            "most": limit,
        }
        rows = self._db.execute(_FIND, values).fetchall()
        return match, {(row_id, at_ms): -weight * score for row_id, at_ms, score in rows}

    def runbook(self, key: str) -> SearchEntry | None:
        """Return the runbook with the given key, or None."""
        row = self._db.execute(_READ_ONE, (SearchEntrySource.RUNBOOK, key)).fetchone()
        return _entry(*row) if row is not None else None

    def _found(self, match: str, row_id: int, score: float) -> SearchMatch:
        row = self._db.execute(_READ, (match, row_id)).fetchone()
        *of_entry, excerpt = row
        entry = _entry(*of_entry)
        return SearchMatch(entry, _tidy(excerpt, entry.title), score)

    def known_terms(self, words: Sequence[str]) -> set[str]:
        """Return those of ``words`` that occur in the index, in any form."""
        self._load_terms(words)
        rows = self._db.execute(
            "SELECT stems.doc FROM temp.stems JOIN frequencies ON frequencies.term = stems.term"
        )
        return {words[int(index)] for (index,) in rows}

    def _load_terms(self, words: Sequence[str]) -> None:
        self._db.execute("DELETE FROM temp.asked")
        self._db.executemany("INSERT INTO temp.asked (rowid, word) VALUES (?, ?)", enumerate(words))

    def _select_terms(self, words: Sequence[str]) -> list[str]:
        """Choose which of the query's words to search for: those that occur in the index, rarest first.

        More common words are dropped once the chosen ones would match more than ``MAX_MATCHES`` documents.
        """
        self._load_terms(words)
        known = self._db.execute(
            # Group by stem, so that three forms of one word count only once.
            "SELECT max(stems.doc) AS place, entries FROM temp.stems"
            " JOIN frequencies ON frequencies.term = stems.term GROUP BY stems.term ORDER BY entries, place"
        ).fetchall()
        chosen: list[str] = []
        matches = 0
        for index, entries in known:
            matches += entries
            if chosen and matches > MAX_MATCHES:
                break
            chosen.append(words[int(index)])
        return list(dict.fromkeys(chosen))


def _entry(
    source: str, key: str, title: str, body: str, services: str, kind: str, at_ms: int, also: str
) -> SearchEntry:
    about = tuple(filter(None, services.split("\n")))
    return SearchEntry(SearchEntrySource(source), key, title, body, about, kind, at_ms, also)


def _tidy(excerpt: str, title: str) -> str:
    """Format an excerpt as one line, without heading markers or the leading title."""
    text = " ".join(_HEADING.sub("", excerpt).split())
    return text.removeprefix(title).strip() or text


def content_hash_of(entry: SearchEntry) -> str:
    """Return a hash of an entry's content, for use as its version string."""
    return blake2b(msgspec.msgpack.encode(entry), digest_size=8).hexdigest()
