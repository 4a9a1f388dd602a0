"""Import of user-supplied CSV or JSON tables of releases, pages or incidents. No I/O.

Exports vary in letter case, separators, rows before the header, column names and time formats. Rows
without a time are skipped and counted.
"""

import csv
import io
import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import tzinfo
from typing import NamedTuple

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.core.io.bounded_files import unicode_text
from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.service_names import ServiceNames
from engine.reports.backtest.past_alerts import PastAlert
from engine.reports.backtest.timestamps import detect_date_order, parse_timestamp_s, zone_suffix

BEGAN = (
    "created_at", "created_on", "created", "started_at", "started_on", "start_time", "start", "began", "opened_at",
    "opened", "triggered_at", "triggered_on", "triggered", "deployed_at", "deployed_on", "deployed", "released_at",
    "released_on", "published_at", "merged_at", "committed_at", "finished_at", "release_date", "start_date",
    "timestamp", "time", "date_time", "datetime", "date", "at", "when", "t",
)  # fmt: skip
RELEASED = (
    "deployed_at", "deployed_on", "deployed", "released_at", "released_on", "published_at", "published_on",
    "published", "release_date", "started_at", "started_on", *BEGAN,
)  # fmt: skip
"""Column names for the time a release went live, in order of preference.

In GitHub's API, ``created_at`` is only the commit date.
"""
ENVIRONMENT = (
    "environment", "environment_name", "env", "deployment_environment", "stage", "target", "namespace", "cluster",
)  # fmt: skip
ENDED = (
    "resolved_at",
    "resolved_on",
    "resolved",
    "closed_at",
    "closed",
    "ended_at",
    "end_time",
    "end_date",
    "end",
)
SERVICE = (
    "service", "service_name", "service_summary", "component", "application", "app", "project", "deployment",
)  # fmt: skip
TITLE = ("title", "description", "summary", "name", "message", "incident", "alert")
RELEASE = (
    "release",
    "version",
    "tag",
    "tag_name",
    "ref",
    "revision",
    "commit",
    "sha",
    "image",
    "id",
)
KNOWN = frozenset({*RELEASED, *ENDED, *SERVICE, *TITLE, *RELEASE})
MAX_ROWS = 20_000
MAX_JSON_VALUES = 2_000_000
MAX_PREAMBLE_ROWS = 20
"""Maximum number of rows before the header, such as the export's name, author and date."""
MAX_CELL_LENGTH = 200
_NON_ALPHANUMERIC = re.compile(r"[^a-z0-9]+")
_CAMEL_CASE_BOUNDARY = re.compile(r"(?<=[a-z0-9])(?=[A-Z])")
_TITLE_WITH_ZONE = re.compile(
    r"(.+?)(?:\s*[(\[]([^()\[\]]+)[)\]]|[\s_]+((?:UTC|GMT)?[+-]\d\d?(?::?\d\d)?|[A-Z]{3,4}))",
    re.IGNORECASE,
)
"""Matches a column title that includes a time zone: ``Created On (UTC)``, ``Created At (CDT -5)``."""
_HAS_ZONE = re.compile(r"(?:Z|[+-]\d\d:?\d\d|[A-Z]{3,4})$")
_ABBREVIATION = re.compile(r"[A-Z]{2,4}T|\w+/[\w/+-]+")
_NOT_PRODUCTION = re.compile(
    r"(?:^|_)(?:stag(?:e|ing)|stg|dev|develop|development|test(?:ing)?|qa|uat|sandbox|preview|review"
    r"|integration|acceptance|(?:pre|non)_?prod(?:uction)?)\d*(?:_|$)"
)
_NEVER_DEPLOYED = frozenset({
    "skipped", "queued", "pending", "waiting", "blocked", "rejected", "canceled", "cancelled",
    "aborted", "declined", "scheduled", "not_built", "not_deployed", "not_started",
})  # fmt: skip
"""A failed deployment is not among these, because it may have reached some replicas."""
_CLOCK_ONLY = re.compile(
    r"\d\d?:\d\d(?::\d\d)?(?:\s*[ap]\.?m\.?)?(?: [a-z+-][\w/+:-]*)?", re.IGNORECASE
)
_ZONE_AFTER_OFFSET = re.compile(r"(Z|[+-]\d\d:\d\d)\[[\w/+-]+\]$")
"""Matches an RFC 9557 zone suffix as Java writes it: ``+02:00[Europe/Berlin]``."""
Row = Mapping[str, object]


class ImportedPages(NamedTuple):
    """The pages or incidents imported from a table."""

    found: list[PastAlert]
    notes: tuple[str, ...]
    """Notes on the rows that were skipped and the formats that were guessed."""


class ImportedReleases(NamedTuple):
    """The releases imported from a table, with notes on skipped rows."""

    found: list[ChangeEvent]
    notes: tuple[str, ...]


def text_of(data: bytes) -> str:
    """Decode a table.

    Raises:
        Malformed: The table is a workbook, or is not Unicode text.
    """
    if data.startswith(b"PK\x03\x04"):
        raise Malformed("this is a spreadsheet workbook; save the sheet as CSV")
    return unicode_text(data)


def pages_in(text: str, names: ServiceNames, zone: tzinfo | None) -> ImportedPages:
    """Parse a table of pages or incidents.

    ``zone`` applies to times without a time zone. None means local time.

    Raises:
        Malformed: No row is usable.
    """
    rows, left_out = _production_rows(list(_rows(text)))
    began, notes = _times(rows, BEGAN, zone)
    found = []
    for row, from_s, to_s in zip(rows, began, _times(rows, ENDED, zone)[0], strict=True):
        if from_s is not None:
            title = _cell_text(_first(row, TITLE)) or "an incident"
            service = names.match(_cell_text(_first(row, SERVICE))) or ""
            found.append(
                PastAlert(title, service, from_s, max(from_s, to_s or from_s), is_page=True)
            )
    return ImportedPages(sorted(found, key=lambda it: it.from_s), (*left_out, *notes))


def changes_in(text: str, names: ServiceNames, zone: tzinfo | None) -> ImportedReleases:
    """Parse a table of releases.

    ``zone`` applies to times without a time zone. None means local time.

    Raises:
        Malformed: No row is usable.
    """
    rows, left_out = _production_rows(list(_rows(text)))
    times, notes = _times(rows, RELEASED, zone)
    if unreleased := sum(map(_is_unreleased, rows)):
        notes += (f"{unreleased} of {len(rows)} rows are drafts or were never deployed.",)
    found = []
    for row, at_s in zip(rows, times, strict=True):
        if at_s is not None and not _is_unreleased(row):
            written = _cell_text(_first(row, SERVICE))
            ref = _cell_text(_first(row, RELEASE)) or "a release"
            summary = _cell_text(_first(row, TITLE))
            found.append(ChangeEvent(at_s, "deploy", ref, names.match(written) or written, summary))
    return ImportedReleases(sorted(found, key=lambda it: it.at_s), (*left_out, *notes))


def _production_rows(rows: list[Row]) -> tuple[list[Row], tuple[str, ...]]:
    """Drop the imported rows that belong to staging or test environments.

    Return the remaining rows, and a note on how many were dropped. A table that has only such rows
    is kept whole, because the user chose that environment.
    """
    kept = [
        it
        for it in rows
        if not _NOT_PRODUCTION.search(_normalize_name(_cell_text(_first(it, ENVIRONMENT))))
    ]
    if len(kept) == len(rows):
        return rows, ()
    if not kept:
        return rows, ("No row is from a production environment, so all rows are used.",)
    note = f"{len(rows) - len(kept)} of {len(rows)} rows are not from production and were left out."
    return kept, (note,)


def _is_unreleased(row: Row) -> bool:
    columns = ("status", "state", "result", "conclusion", "outcome", "deployment_status")
    return (
        any(_normalize_name(_cell_text(row.get(it, ""))) in _NEVER_DEPLOYED for it in columns)
        or _cell_text(_first(row, ("draft", "is_draft"))).lower() == "true"
    )


def _times(
    rows: Sequence[Row], keys: Sequence[str], zone: tzinfo | None
) -> tuple[list[float | None], tuple[str, ...]]:
    """Return the time of each row, and notes on unreadable or ambiguous times.

    Raises:
        Malformed: No row has a start time.
    """
    cells = [_time_cell(row, keys) for row in rows]
    date_order = detect_date_order(cells)
    times = [parse_timestamp_s(it, date_order, zone) if it else None for it in cells]
    missing = sum(it is None for it in times)
    if keys is not ENDED and missing == len(times):
        written = next(filter(None, cells), "")
        if written:
            raise Malformed(
                f"{written!r} is not a valid time; use a format such as 2026-05-01 14:33"
            )
        raise Malformed("no row has a time; name the columns time, service and title")
    notes = []
    if missing:
        notes.append(f"{missing} of {len(times)} rows have no readable time.")
    if not date_order.is_sure:
        first = next(it for it in cells if it)
        notes.append(
            f"{first} is read with the {'day' if date_order.has_day_first else 'month'} first."
        )
    return times, tuple(notes)


def _time_cell(row: Row, keys: Sequence[str]) -> str:
    written = _ZONE_AFTER_OFFSET.sub(r"\1", _cell_text(_first(row, keys)))
    zone = _cell_text(_first(row, ("timezone", "time_zone", "tz")))
    if zone and ":" in written and not _HAS_ZONE.search(written):
        # An unknown zone makes the time unreadable, which is better than one that is hours off.
        written = f"{written} {zone_suffix(zone) or zone}"
    if _CLOCK_ONLY.fullmatch(written):  # The date is in a separate column.
        return f"{_cell_text(_first(row, ('date', 'start_date', 'day')))} {written}"
    return written


def _first(row: Row, keys: Iterable[str]) -> object:
    return next((row[key] for key in keys if row.get(key) not in (None, "")), "")


def _cell_text(value: object) -> str:
    """Return a cell as text. For a JSON object, return its summary, name or id."""
    if isinstance(value, dict):
        value = _first(_normalize_columns(value), ("summary", "name", "id"))
    return " ".join(str(value).split())[:MAX_CELL_LENGTH]


# --- rows ------------------------------------------------------------------------------------------


def _rows(text: str) -> Iterator[Row]:
    """Yield the rows of a CSV or JSON table, with normalized column names."""
    found = _json_rows(text) if text.lstrip()[:1] in ("{", "[") else _csv_rows(text)
    for index, row in enumerate(found):
        if index == MAX_ROWS:
            raise Malformed(
                f"more than {MAX_ROWS:,} rows; remove the rows that are older than the "
                "backtest's time range"
            )
        yield _normalize_columns(row)


def _normalize_columns(row: Mapping[str, object]) -> Row:
    named = dict[str, object]()
    for title, value in row.items():
        key = _normalize_name(title)
        of_zone = None if key in KNOWN else _TITLE_WITH_ZONE.fullmatch(title.strip())
        if of_zone and _normalize_name(of_zone[1]) in (*RELEASED, *ENDED):
            zone = zone_suffix(of_zone[2] or of_zone[3])
            if zone is None and of_zone[2] and _ABBREVIATION.fullmatch(of_zone[2]):
                raise Malformed(
                    f"the time zone in the column {title.strip()!r} is unknown or ambiguous. "
                    "Write its offset or its name, as in (UTC+05:30) or (Asia/Kolkata)."
                )
            key = key if zone is None else _normalize_name(of_zone[1])
            if zone and value and not _HAS_ZONE.search(str(value).strip()):
                value = f"{value} {zone}"
        named.setdefault(key, value)
    return named


def _normalize_name(title: str) -> str:
    return _NON_ALPHANUMERIC.sub("_", _CAMEL_CASE_BOUNDARY.sub("_", title).casefold()).strip("_")


def _json_rows(text: str) -> list[dict[str, object]]:
    """Parse JSON rows: a list of objects, a wrapper like ``{"incidents": […]}``, or JSON Lines."""
    bounded_json.check(text.encode(errors="replace"), MAX_JSON_VALUES)
    try:
        found = json.loads(text)
    except ValueError:
        try:
            found = [json.loads(line) for line in text.splitlines() if line.strip()]
        except ValueError as error:
            raise Malformed(f"no JSON: {error}") from None
    if isinstance(found, dict):
        found = next((it for it in found.values() if isinstance(it, list)), [found])
    return [it for it in found if isinstance(it, dict)]


def _csv_rows(text: str) -> Iterator[dict[str, object]]:
    try:
        separator, header_index = _find_header(text)
        records = csv.reader(io.StringIO(text, newline=""), delimiter=separator)
        titles: Sequence[str] = ()
        for at, cells in enumerate(records):
            if at == header_index:
                titles = cells
            elif titles and any(map(str.strip, cells)):
                yield dict(zip(titles, cells, strict=False))
    except csv.Error as error:
        raise Malformed(f"no CSV: {error}") from None


def _find_header(text: str) -> tuple[str, int]:
    """Return the CSV separator and header row index that give the most known column names."""
    best, found = 0, None
    for separator in ",;\t|":
        records = csv.reader(io.StringIO(text, newline=""), delimiter=separator)
        for index, cells in zip(range(MAX_PREAMBLE_ROWS), records, strict=False):
            titles = _normalize_columns(dict.fromkeys(cells)).keys()
            if len(titles & KNOWN) > best and titles & set(RELEASED):
                best, found = len(titles & KNOWN), (separator, index)
    if found is None:
        raise Malformed(f"no header row with a time column, such as {', '.join(BEGAN[:3])} or time")
    return found
