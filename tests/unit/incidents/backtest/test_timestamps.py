from datetime import UTC, datetime, timedelta, timezone

import pytest

from engine.reports.backtest.timestamps import (
    DateFieldOrder,
    detect_date_order,
    parse_timestamp_s,
)

AT_S = datetime(2026, 5, 1, 14, 33, tzinfo=UTC).timestamp()
DAY, MONTH = DateFieldOrder(has_day_first=True), DateFieldOrder(has_day_first=False)


@pytest.mark.parametrize(
    ("written", "order"),
    [
        ("05/01/2026 2:33 PM", MONTH),
        ("5/1/26 2:33 pm", MONTH),
        ("01/05/2026 14:33", DAY),
        ("1-5-2026 14:33", DAY),
        ("1.5.26 14:33:00", DAY),
        ("01.05.2026, 14.33 Uhr", DAY),
        ("1. Mai 2026 14:33", DAY),
        ("Fri, 01 May 2026 14:33:00 GMT", MONTH),
        ("Fri May  1 14:33:00 2026", MONTH),
        ("Fri May 1 16:33:00 CEST 2026", MONTH),
        ("May 1st, 2026 at 10:33 AM EDT", MONTH),
        ("May 1, 2026 10:33 AM GMT-04:00", MONTH),
        ("2026-05-01 16:33:00 +0200", MONTH),
        ("2026-05-01 2:33:00 p.m.", MONTH),
        ("46143.60625", MONTH),
        ("46143,60625", DAY),
    ],
)
def test_a_time_is_read_as_people_write_it(written, order):
    assert parse_timestamp_s(written, order, UTC) == AT_S


@pytest.mark.parametrize(
    "written", ["", "soon", "12", "2026-05-01 25:33", "2026-05-01 14:33 XYZ", "13:33 PM"]
)
def test_an_invalid_time_or_unknown_zone_gives_none(written):
    assert parse_timestamp_s(written, MONTH, UTC) is None


def test_a_time_without_a_zone_uses_the_given_zone():
    assert parse_timestamp_s("2026-05-01 16:33", MONTH, timezone(timedelta(hours=2))) == AT_S


@pytest.mark.parametrize(
    ("cells", "order"),
    [
        (["03/04/2026", "13/04/2026"], (True, True)),
        (["03/04/2026", "03/14/2026"], (False, True)),
        (["03.04.2026"], (True, True)),
        (["03/04/2026 2:33 PM"], (False, False)),
        (["03/04/2026 14:33"], (True, False)),
        (["2026-04-03"], (False, True)),
    ],
)
def test_a_column_determines_whether_the_day_comes_first(cells, order):
    assert detect_date_order(cells) == order
