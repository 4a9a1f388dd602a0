"""Rows that earlier releases stored only as sentences get their fields, on disk or when read."""

import sqlite3
import tarfile
import zlib
from contextlib import closing
from pathlib import Path

import msgspec
import pytest

from engine.agents.recording.file import read_recording
from engine.core.codec import Malformed
from engine.core.types import ChangeKind, ChangeObserved, Digest, ServiceName
from engine.migrations import stored_rows
from engine.observe.changes.model import Change
from engine.observe.changes.store.change_log import ChangeLog, read_changes
from engine.observe.changes.tracker import object_ref
from engine.observe.telemetry.samples import ChangesObservation, ChecksObservation
from engine.reports.incidents import finding_store
from engine.reports.incidents.recorded_details import DetailKind, read_briefs, read_details
from engine.reports.incidents.state_history import StateHistory, read_state_history
from engine.stream.findings import FindingObject, ShownFinding
from engine.stream.state import DrillRow, GapRow, Health, MapLine, MapRow, ScreenState, SourceRow
from tests.incident_states import calm

TESTS = Path(__file__).parents[2]
FIRST_DRILL = ("kill-payments", "the payments service is killed (SIGKILL)")


def stored_history(number: int, directory: Path) -> Path:
    """Unpack the state history of a drill that the release of a ledger format has stored."""
    name = f"format-{number}/drill/sightings.sqlite"
    with tarfile.open(TESTS / "formats" / f"format-{number}.tar.xz") as archive:
        archive.extract(name, directory, filter="data")
    return directory / name


def states_in(path: Path) -> list[ScreenState]:
    return [state for _, state in read_state_history(path)]


def version_and_blobs(path: Path) -> tuple[int, list[bytes]]:
    with closing(sqlite3.connect(path)) as database:
        (version,) = database.execute("PRAGMA user_version").fetchone()
        return version, [blob for (blob,) in database.execute("SELECT state FROM sightings")]


def mark_as_old(path: Path) -> None:
    with closing(sqlite3.connect(path)) as database:
        database.execute("PRAGMA user_version = 0")


@pytest.mark.parametrize("number", [1, 2, 3, 4, 5])
def test_a_reader_gets_what_the_writer_later_stores(number: int, tmp_path: Path) -> None:
    path = stored_history(number, tmp_path)
    original = path.read_bytes()
    path.chmod(0o400)

    before = states_in(path), read_briefs(path)

    assert path.read_bytes() == original
    assert {state.drill.choices[0] for state in before[0]} == {FIRST_DRILL}
    assert {row.quarantined for state in before[0] for row in state.agents.values()} == {False}

    path.chmod(0o600)
    StateHistory(path).close()

    version, blobs = version_and_blobs(path)
    on_disk = [msgspec.msgpack.decode(zlib.decompress(it), type=ScreenState) for it in blobs]
    assert version == stored_rows.VERSION
    assert (on_disk, read_briefs(path)) == before


def test_a_stored_brief_gets_its_problem(tmp_path: Path) -> None:
    (recorded,) = read_briefs(stored_history(5, tmp_path)).values()

    assert recorded[0].brief.problem == ""
    assert recorded[-1].brief.cause == f"Confirmed: {recorded[-1].brief.problem}"


def test_a_converted_file_is_not_parsed_again(tmp_path: Path, monkeypatch) -> None:
    path = stored_history(4, tmp_path)
    StateHistory(path).close()
    monkeypatch.setattr(stored_rows.StoredColumn, "converted", lambda *_: pytest.fail("parsed"))

    StateHistory(path).close()

    assert states_in(path)[0].drill.choices[0] == FIRST_DRILL


def test_an_interrupted_conversion_changes_nothing_and_is_repeated(tmp_path: Path) -> None:
    path = stored_history(5, tmp_path)
    original = version_and_blobs(path)

    def interrupt(*_: object) -> None:
        raise RuntimeError

    states, details, _ = stored_rows.STATE_HISTORY
    with (
        closing(sqlite3.connect(path, isolation_level=None)) as database,
        pytest.raises(sqlite3.OperationalError),
    ):
        stored_rows.migrate(database, (states, details._replace(encoding=interrupt)))

    assert version_and_blobs(path) == original
    StateHistory(path).close()
    assert version_and_blobs(path)[0] == stored_rows.VERSION


def test_a_file_that_cannot_be_written_stays_readable(tmp_path: Path) -> None:
    path = stored_history(5, tmp_path)

    with closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True, isolation_level=None)) as reader:
        stored_rows.migrate(reader, stored_rows.STATE_HISTORY)

    assert version_and_blobs(path)[0] == 0
    assert states_in(path)[0].drill.choices[0] == FIRST_DRILL


def test_a_damaged_row_is_kept_and_reported_by_its_reader(tmp_path: Path) -> None:
    path = stored_history(3, tmp_path)
    with closing(sqlite3.connect(path, isolation_level=None)) as database:
        database.execute("UPDATE sightings SET state = x'00ff' WHERE id = 2")

    StateHistory(path).close()

    version, blobs = version_and_blobs(path)
    assert (version, blobs[1]) == (stored_rows.VERSION, b"\x00\xff")
    with pytest.raises(Malformed, match="not a valid state history"):
        states_in(path)


def test_the_sentences_of_a_state_become_columns(tmp_path: Path) -> None:
    path = tmp_path / "sightings.sqlite"
    log = SourceRow("check access log of web on db1", Health.WARN, 0, 0, 0, "cannot run: Gone. Fix")
    spans = SourceRow("spans", Health.WARN, 0, 0, 1, "x is no service of the manifest")
    state = msgspec.structs.replace(
        calm(),
        notices=("detection-1 is convicted",),
        sources={"log": log, "spans": spans},
        drill=DrillRow(True, "next: kill-payments", last="✖ FAILED"),
    )
    with closing(StateHistory(path)) as history:
        history.see(state, 10**12)
        history.keep_detail(DetailKind.GAPS, "", 1, {"a": GapRow("a", "", "Not checked: dns", "")})
        line = MapLine("", "service", "web", "declared; on node db1")
        history.keep_detail(DetailKind.MAP, "", 1, MapRow((line,)))
    mark_as_old(path)

    (found,) = states_in(path)
    ((_, _, gaps),) = read_details(path, DetailKind.GAPS, dict[str, GapRow])
    ((_, _, system_map),) = read_details(path, DetailKind.MAP, MapRow)

    assert [name for name, row in found.agents.items() if row.quarantined] == ["detection-1"]
    assert found.sources["log"].uncounted == ("web", "Gone")
    assert found.sources["spans"].drop_reason == "unknown-service"
    assert (found.drill.passed, found.drill.target) == (False, "payments")
    assert gaps["a"].unchecked == "dns"
    assert system_map.lines[0].detail_without_node == "declared"


def test_a_stored_finding_gets_its_past_tense_and_its_walk(tmp_path: Path) -> None:
    ledger = tmp_path / "ledger.sqlite"
    chain = (
        "shop is down",
        "  ✓ nginx",
        "  ✗ web: refused",
        "Cause (confirmed): Gone.",
        "Next: ls",
    )
    summary = "shop is down: 3 errors in the last 44 s"
    old = ShownFinding("1", "site.down", FindingObject("site", "shop"), summary, chain=chain)
    with closing(finding_store.FindingStore(ledger)) as store:
        store.save("a#1", finding_store.StoredFinding(old, old))
    mark_as_old(ledger.with_name(finding_store.FILE_NAME))

    (found,) = finding_store.read_worst_findings(ledger)["a#1"]

    assert found.past_summary == "shop was down: 3 errors within 44 s"
    assert (found.walk.hops, found.walk.failing_hop) == (chain[:3], "web: refused")
    cause = found.walk.cause
    assert (cause.is_confirmed, cause.statement, cause.next_command) == (True, "Gone.", "ls")
    with closing(finding_store.FindingStore(ledger)) as store:
        store.save("a#2", finding_store.StoredFinding(found, found))
    assert finding_store.read_worst_findings(ledger) == {"a#1": [found], "a#2": [found]}


@pytest.mark.parametrize(
    ("summary", "expected"), [("The image changed from 1 to 2.", True), ("A port changed", False)]
)
def test_a_stored_change_shows_whether_only_its_version_changed(
    tmp_path: Path, summary: str, expected: bool
) -> None:
    path, digest = tmp_path / "changes.sqlite", Digest(bytes(32))
    image = object_ref(ChangeKind.RELEASE, "image")
    record = ChangeObserved(ServiceName("web"), ChangeKind.RELEASE, image, digest, digest, 5)
    with closing(ChangeLog(path)) as log:
        log.add(Change(record=record, name="image", summary=summary, new_version="2"))
    mark_as_old(path)

    before = read_changes(path)
    ChangeLog(path).close()

    assert [it.change.is_version_change for it in before] == [expected]
    assert read_changes(path) == before


def test_the_reports_in_an_old_recording_get_their_fields() -> None:
    recording = read_recording(TESTS / "recordings" / "apps" / "api-hangs.json.xz")
    inputs = [value for _, _, value in recording.decoded_inputs()]
    checks = [it.report for it in inputs if isinstance(it, ChecksObservation)]
    changes = [it.report for it in inputs if isinstance(it, ChangesObservation)]

    assert any(it.past_summary for report in checks for it in report.findings)
    assert {bool(it.limitation) for r in checks for it in r.collectors if it.error} == {True}
    assert {len(it.limitations) - len(it.unreadable) for it in changes if it.unreadable} == {0}


@pytest.mark.parametrize(
    ("kind", "text", "fields"),
    [
        ("proposed", "restart web (pid 7); low risk", {"title": "restart web"}),
        ("diagnosed", "web crash, db slow", {"title": "web crash"}),
        ("remarked", "ana: on it", {"note": ("ana", "on it")}),
        ("opened", "web: down", {}),
    ],
)
def test_a_snapshots_timeline_entry_gets_its_fields(kind: str, text: str, fields: dict) -> None:
    assert stored_rows.missing_timeline_fields(kind, "notifier", text) == fields
