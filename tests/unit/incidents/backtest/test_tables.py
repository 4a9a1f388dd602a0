import io
import json
import zipfile
from datetime import UTC, datetime

import pytest

from engine.core.codec import Malformed
from engine.observe.telemetry.service_names import ServiceNames
from engine.reports.backtest.tables import changes_in, pages_in, text_of

NAMES = ServiceNames(("orders", "payments"))
AT_S = datetime(2026, 5, 1, 10, 33, tzinfo=UTC).timestamp()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_spreadsheet_is_read_in_any_encoding_with_rows_above_its_titles(encoding):
    table = "Vorfälle im Mai;;\n;;\nCreated On;Service Name;Title\n2026-05-01 10:33;Payments;Zahlung gestört\n"
    pages, notes = pages_in(text_of(table.encode(encoding)), NAMES, UTC)
    assert [(it.from_s, it.service, it.name) for it in pages] == [
        (AT_S, "payments", "Zahlung gestört")
    ]
    assert not notes


@pytest.mark.parametrize(
    "written",
    [
        "2026-05-01T10:33:00Z",
        "2026-05-01T12:33:00+02:00",
        "2026-05-01 10:33:00 UTC",
        "2026-05-01 12:33:00 +0200",
        "2026/05/01 10:33",
        "May 1, 2026 10:33 AM",
        "May 1, 2026 at 10:33 AM",
        str(int(AT_S)),
        str(int(1_000 * AT_S)),
    ],
)
def test_times_are_read_as_exports_write_them(written):
    pages, _ = pages_in(json.dumps([{"created_at": written}]), NAMES, UTC)
    assert pages[0].from_s == AT_S


def test_incidents_of_an_api_have_a_service_within_them_and_an_end():
    incident = {
        "incident_number": 7,
        "title": "checkout is down",
        "created_at": "2026-05-01T10:33:00Z",
        "resolved_at": "2026-05-01T10:43:00Z",
        "service": {"id": "PABC", "summary": "Orders"},
    }
    text = json.dumps({"limit": 25, "incidents": [incident]})
    (page,), _ = pages_in(text, NAMES, UTC)
    assert (page.service, page.to_s - page.from_s, page.is_page) == ("orders", 600, True)


def test_a_row_without_a_time_is_counted():
    text = "time,service,version\n2026-05-01T10:33:00Z,orders,v7\nsoon,orders,v8\n,,\n"
    changes, notes = changes_in(text, NAMES, UTC)
    assert [(it.at_s, it.service, it.ref) for it in changes] == [(AT_S, "orders", "v7")]
    assert notes == ("1 of 2 rows have no readable time.",)


@pytest.mark.parametrize("text", ["", "a,b\n1,2\n", "[]", "{", '[{"title": "x"}]', "time\nsoon\n"])
def test_an_unusable_table_is_reported(text):
    with pytest.raises(Malformed):
        pages_in(text, NAMES, UTC)


@pytest.mark.parametrize(
    ("titles", "cells"),
    [
        ("Date,Time,Service", "05/13/2026,10:33 AM,orders"),
        ("Datum;Created On (UTC);Service", ";2026-05-13 10:33;orders"),
        ("created_at_utc\tservice", "2026-05-13 10:33\torders"),
        ("Created On (GMT-04:00),Service", "13/05/2026 06:33,orders"),
        ("Description;Time;Service", "slow, very slow, and odd;13.05.2026 10:33;orders"),
        ("createdAt|service", "2026-05-13T10:33:00Z|orders"),
    ],
)
def test_columns_are_recognised_by_their_titles(titles, cells):
    (page,), notes = pages_in(f"{titles}\n{cells}\n", NAMES, UTC)
    assert datetime.fromtimestamp(page.from_s, UTC) == datetime(2026, 5, 13, 10, 33, tzinfo=UTC)
    assert page.service == "orders"
    assert not notes


def test_a_description_of_several_lines_is_one_row():
    text = 'created_at,description,service\n2026-05-01 10:33,"slow\n2026,\nodd",orders\n'
    (page,), _ = pages_in(text, NAMES, UTC)
    assert page.name == "slow 2026, odd"


def test_ambiguous_dates_are_reported():
    _, notes = pages_in("time,service\n03/04/2026 14:33,orders\n", NAMES, UTC)
    assert notes == ("03/04/2026 14:33 is read with the day first.",)


def test_a_table_in_a_legacy_code_page_is_refused_with_its_line():
    table = "Created On;Service Name;Title\n2026-05-01 10:33;Payments;gestört\n"
    with pytest.raises(Malformed, match=r"line 2 is not valid UTF-8\. Save the file as UTF-8"):
        text_of(table.encode("cp1252"))


def test_a_workbook_is_reported_as_such():
    workbook = io.BytesIO()
    with zipfile.ZipFile(workbook, "w", zipfile.ZIP_DEFLATED) as file:
        file.writestr("xl/workbook.xml", "".join(map(str, range(1_000))))
    with pytest.raises(Malformed, match="save the sheet as CSV"):
        pages_in(text_of(workbook.getvalue()), NAMES, UTC)


def test_a_deployment_that_was_cancelled_is_no_release():
    rows = [f"2026-05-01 10:33,orders,{it},completed,{it}" for it in ("success", "Cancelled")]
    table = "\n".join(["time,service,version,status,conclusion", *rows])
    assert len(changes_in(table, NAMES, UTC).found) == 1
