"""Conversion of the unsigned rows in which earlier releases stored a value only as a sentence.

No other module parses these sentences. The patterns match released wording, and must not follow a
rewording. The conversions work on stored names instead of current types, and leave a current row
as it is.

A file's writer calls ``migrate`` when it opens the file. A reader may come first or may lack write
access, so it calls ``read_as_migrated``, which changes nothing on disk.
"""

import re
import sqlite3
import zlib
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import msgspec

from engine.core.io.sqlite_files import is_disk_error

VERSION = 1
"""SQLite's ``user_version`` of a file whose rows are converted."""
MAX_RECORD_BYTES = 1 << 20
"""The uncompressed size of the largest record that any release has stored."""
_DAMAGE = (ValueError, TypeError, LookupError, AttributeError, RecursionError, zlib.error)
_RECENT_PERIOD = re.compile(r"\bin the last (?:(?=\d)|(?P<one>(?=minute|hour)))")
_UNKNOWN_SERVICE_PHRASES = ("is not a monitored service", "is no service of the manifest")
_ACCESS_LOG_CHECK = "check access log of "
_NOT_CHECKED = "Not checked: "
_FAILED_TEST = "✗ "

type Record = dict[str, Any]
type Conversion = Callable[[Any], None]
"""Adds the missing fields to a decoded value, in place."""


# --- Findings and changes -------------------------------------------------------------------------


def _limitation(text: str) -> Record:
    problem, _, remedy = text.rstrip(".").partition(". ")
    return {"problem": problem, "remedy": remedy}


def _convert_finding(finding: Record) -> None:
    if not finding.get("past_summary"):
        summary = finding["summary"]
        past = _RECENT_PERIOD.sub(
            lambda found: "within " if found["one"] is None else "within one ", summary
        )
        if finding["check"] == "site.down":
            past = past.replace(" is down", " was down", 1)
        if past != summary:
            finding["past_summary"] = past
    if finding.get("chain") and not finding.get("walk"):
        finding["walk"] = _walk(finding["chain"], finding["object"])


def _walk(chain: Sequence[str], checked_object: Record) -> Record:
    """Return a printed walk as data. Its cause has no id, because the text has none."""
    walk: Record = {"hops": []}
    for line in chain:
        label, _, text = line.partition(": ")
        if label in ("Cause (confirmed)", "Cause (suspected)"):
            is_confirmed = label == "Cause (confirmed)"
            cause = {"object": checked_object, "is_confirmed": is_confirmed, "statement": text}
            walk["cause"] = {"check": "", **cause}
        elif label == "Next" and "cause" in walk:
            walk["cause"]["next_command"] = text
        elif label != "Cause":
            walk["hops"].append(line)
            if line.lstrip().startswith(_FAILED_TEST):
                walk["failing_hop"] = line.lstrip().removeprefix(_FAILED_TEST)
    return walk


def _convert_stored_finding(stored: Record) -> None:
    _convert_finding(stored["first"])
    _convert_finding(stored["worst"])


def _convert_change(change: Record) -> None:
    if change.get("is_version_change") is None and (version := change.get("new_version")):
        summary = change.get("summary", "").removesuffix(".")
        change["is_version_change"] = summary.endswith(f" to {version}")


def _convert_incident_changes(changes: Record) -> None:
    for change in (*changes.get("blamed", ()), *changes.get("others", ())):
        _convert_change(change)


def _convert_check_report(observation: Record) -> None:
    report = observation["report"]
    for finding in report.get("findings", ()):
        had_walk = bool(finding.get("walk"))
        _convert_finding(finding)
        if not had_walk and finding.get("walk"):
            # The agents would use a cause, and so decide differently than they did then.
            finding["walk"].pop("cause", None)
    for status in report.get("collectors", ()):
        if status.get("error") and not status.get("limitation"):
            status["limitation"] = _limitation(status["error"])


def _convert_change_report(observation: Record) -> None:
    report = observation["report"]
    for change in report.get("changes", ()):
        _convert_change(change)
    if report.get("unreadable") and not report.get("limitations"):
        report["limitations"] = [_limitation(text) for text in report["unreadable"]]


# --- The state history ----------------------------------------------------------------------------


def _convert_state(state: Record) -> None:
    for name, agent in state.get("agents", {}).items():
        if agent.get("convicted") is None:
            agent["convicted"] = f"{name} is convicted" in state.get("notices", ())
    for source in state.get("sources", {}).values():
        _convert_source(source)
    if state.get("drill"):
        _convert_drill(state["drill"], list(state.get("services", ())))


def _convert_source(source: Record) -> None:
    name, why = source["name"], source["why"]
    if source.get("uncounted") is None and name.startswith(_ACCESS_LOG_CHECK):
        service = name.removeprefix(_ACCESS_LOG_CHECK).partition(" on ")[0]
        source["uncounted"] = [service, _limitation(why.removeprefix("cannot run: "))["problem"]]
    if source.get("drop_reason") is None and any(it in why for it in _UNKNOWN_SERVICE_PHRASES):
        source["drop_reason"] = "unknown-service"


def _convert_drill(drill: Record, services: Sequence[str]) -> None:
    if drill.get("passed") is None and drill.get("last"):
        drill["passed"] = "✖" not in drill["last"]
    if drill.get("choices") is None and drill.get("offers"):
        offers = (offer.partition(" ") for offer in drill["offers"])
        drill["choices"] = [[name, description] for name, _, description in offers]
    if drill.get("target") is None and drill["running"]:
        words = drill.get("text", "").replace("-", " ").split()
        drill["target"] = next((name for name in services if name in words), "")


def _convert_brief(recorded: Record) -> None:
    brief = recorded["brief"]
    if "problem" not in brief:
        brief["problem"] = brief["cause"].partition(": ")[2]
    evidence = brief["evidence"]
    for line in [line for line in evidence if line.startswith("Diff: ")]:
        evidence.remove(line)
        brief["diff"] = line.removeprefix("Diff: ").split(" | ")


def _convert_gaps(gaps: Record) -> None:
    for gap in gaps.values():
        if not gap.get("unchecked") and gap["summary"].startswith(_NOT_CHECKED):
            gap["unchecked"] = gap["summary"].removeprefix(_NOT_CHECKED)


def _convert_map(system_map: Record) -> None:
    for line in system_map["lines"]:
        if line["kind"] == "service" and line.get("detail_without_node") is None:
            facts = [fact for fact in line["detail"].split("; ") if not fact.startswith("on node ")]
            line["detail_without_node"] = "; ".join(facts)


# --- Encodings ------------------------------------------------------------------------------------


def _in_json(convert: Conversion, stored: bytes | str) -> bytes | str:
    """Return a JSON value after ``convert``. A damaged one is left for its reader to report."""
    try:
        value = msgspec.json.decode(stored)
        convert(value)
        data = msgspec.json.encode(value)
    except _DAMAGE:
        return stored
    return data.decode() if isinstance(stored, str) else data


def _in_compressed_msgpack(convert: Conversion, stored: bytes) -> bytes:
    """Return a compressed value after ``convert``. A damaged one is left for its reader to report."""
    try:
        decompressor = zlib.decompressobj()
        data = decompressor.decompress(stored, MAX_RECORD_BYTES)
        value = msgspec.msgpack.decode(data)
        convert(value)
        converted = msgspec.msgpack.encode(value)
    except _DAMAGE:
        return stored
    return zlib.compress(converted, 1) if decompressor.eof and converted != data else stored


# --- Files ----------------------------------------------------------------------------------------


class StoredColumn(NamedTuple):
    """A column whose values may need a conversion."""

    table: str
    name: str
    encoding: Callable[[Conversion, Any], bytes | str]
    conversions: dict[str, Conversion]
    """The conversion for each value of ``kind``."""
    kind: str = "''"
    """The SQL expression for a row's kind, if the table has several."""

    @property
    def converted_sql(self) -> str:
        """The SQL expression for the converted value."""
        return f"convert_{self.table}({self.kind}, {self.name})"

    def converted(self, kind: str, stored: bytes | str) -> bytes | str:
        """Return one stored value in its current form."""
        convert = self.conversions.get(kind)
        return stored if convert is None else self.encoding(convert, stored)


_DETAILS = {"brief": _convert_brief, "gaps": _convert_gaps, "map": _convert_map}
STATE_HISTORY = (
    StoredColumn("sightings", "state", _in_compressed_msgpack, {"": _convert_state}),
    StoredColumn("details", "value", _in_compressed_msgpack, _DETAILS, "kind"),
    StoredColumn("beside", "text", _in_json, {"changes": _convert_incident_changes}, "what"),
)
FINDING_TEXTS = (StoredColumn("findings", "texts", _in_json, {"": _convert_stored_finding}),)
CHANGE_LOG = (StoredColumn("changes", "change", _in_json, {"": _convert_change}),)


def migrate(database: sqlite3.Connection, columns: Sequence[StoredColumn]) -> None:
    """Convert the rows of a file that is open in autocommit mode, unless that was done before.

    The rows and the file's version change in one transaction. If the file is locked or its disk is
    full, it stays as it is, and the next writer tries again.

    Raises:
        sqlite3.Error: The file is damaged.
    """
    if _is_migrated(database):
        return
    try:
        with database:
            database.execute("BEGIN IMMEDIATE")
            for column in columns:
                _define_function(database, column)
                database.execute(
                    f"UPDATE OR REPLACE {column.table} SET {column.name} = {column.converted_sql}"  # noqa: S608 -- constant names
                )
            database.execute(f"PRAGMA user_version = {VERSION}")
    except sqlite3.OperationalError as error:
        if not (is_disk_error(error) or error.sqlite_errorcode == sqlite3.SQLITE_BUSY):
            raise


def read_as_migrated(database: sqlite3.Connection, columns: Sequence[StoredColumn]) -> None:
    """Make a read-only connection return converted rows, even if no writer has converted the file.

    A temporary view hides each table of such a file, and converts only the rows that are read.
    """
    if _is_migrated(database):
        return
    for column in columns:
        table = database.execute("SELECT name FROM pragma_table_info(?)", (column.table,))
        names = [name for (name,) in table]
        if column.name not in names:
            continue  # The release that wrote the file had no such table.
        others = [name for name in names if name != column.name and name.isidentifier()]
        selected = ", ".join(("rowid AS rowid", *(f'"{name}"' for name in others)))
        _define_function(database, column)
        database.execute(
            f"CREATE TEMP VIEW {column.table} AS "  # noqa: S608 -- only identifiers
            f"SELECT {selected}, {column.converted_sql} AS {column.name} FROM main.{column.table}"
        )


def _is_migrated(database: sqlite3.Connection) -> bool:
    (version,) = database.execute("PRAGMA user_version").fetchone()
    return bool(version >= VERSION)


def _define_function(database: sqlite3.Connection, column: StoredColumn) -> None:
    database.create_function(f"convert_{column.table}", 2, column.converted, deterministic=True)


# --- Recordings and snapshots, which are converted when they are loaded ---------------------------

_RECORDED_INPUTS = {"checks": _convert_check_report, "changes": _convert_change_report}


def migrated_input(kind: str, stored: msgspec.Raw) -> msgspec.Raw:
    """Return the JSON of an agent's recorded input in its current form."""
    convert = _RECORDED_INPUTS.get(kind)
    return stored if convert is None else msgspec.Raw(_in_json(convert, bytes(stored)))


def migrated_change(stored: msgspec.Raw) -> msgspec.Raw:
    """Return the JSON of a recorded entry of the change log in its current form."""
    return msgspec.Raw(_in_json(_convert_change, bytes(stored)))


def missing_timeline_fields(kind: str, who: str, text: str) -> Record:
    """Return the ``title`` or the ``note`` for a snapshot's timeline entry that has neither."""
    if kind in ("diagnosed", "proposed"):
        separator = "," if kind == "diagnosed" else ";"
        return {"title": text.partition(" (")[0].partition(separator)[0]}
    if kind == "remarked":
        author, has_author, note = text.partition(": ")
        return {"note": (author, note) if has_author else (who, text)}
    return {}
