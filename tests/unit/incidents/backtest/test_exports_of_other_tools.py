"""Tables of releases and pages as deployment and paging tools export them."""

import json
from datetime import UTC, datetime

import pytest

from engine.core.codec import Malformed
from engine.observe.telemetry.service_names import ServiceNames
from engine.reports.backtest.tables import changes_in, pages_in

NAMES = ServiceNames(["billing"])
NOON_S = datetime(2026, 7, 1, 12, tzinfo=UTC).timestamp()


@pytest.mark.parametrize(
    "other", ["staging", "Stage", "eu-staging", "preprod", "review/fix-1", "qa2"]
)
@pytest.mark.parametrize("production", ["production", "prod-eu", "live", "latest", ""])
def test_releases_to_other_environments_are_left_out_and_counted(other, production):
    table = (
        "time,service,version,Environment\n"
        f"2026-07-01 11:50,billing,v2,{other}\n2026-07-01 12:00,billing,v2,{production}\n"
    )

    releases = changes_in(table, NAMES, UTC)

    assert [it.at_s for it in releases.found] == [NOON_S]
    assert "1 of 2 rows" in releases.notes[0]


def test_a_table_of_staging_alone_is_used_whole():
    releases = changes_in("time,version,env\n2026-07-01 12:00,v2,staging\n", NAMES, UTC)

    assert len(releases.found) == len(releases.notes) == 1


def test_a_release_counts_from_its_publication_and_a_draft_not_at_all():
    rows = [
        {
            "tag_name": "v2",
            "created_at": "2026-06-20T08:00:00Z",
            "published_at": "2026-07-01T12:00:00Z",
        },
        {
            "tag_name": "v3",
            "created_at": "2026-07-01T11:00:00Z",
            "published_at": None,
            "draft": True,
        },
    ]

    found = changes_in(json.dumps(rows), NAMES, UTC).found

    assert [(it.ref, it.at_s) for it in found] == [("v2", NOON_S)]


@pytest.mark.parametrize(
    ("zone", "clock"),
    [
        ("(CDT -5)", "07:00:00.000"),
        ("(CEST +2)", "14:00"),
        ("(IST +5.5)", "17:30"),
        ("(GMT+5:30)", "17:30"),
        ("[UTC-03:00]", "09:00"),
        ("(America/New_York)", "08:00:00"),
        ("(CEST)", "14:00"),
        ("UTC", "12:00"),
    ],
)
def test_the_zone_in_a_column_title_dates_its_rows(zone, clock):
    table = f"Created At {zone},Summary\n2026-07-01 {clock},Billing fails\n"

    assert [it.from_s for it in pages_in(table, NAMES, None).found] == [NOON_S]


def test_an_ambiguous_zone_is_named_in_the_error():
    with pytest.raises(Malformed, match=r"\(IST\).*offset"):
        pages_in("Created At (IST),Summary\n2026-07-01 12:00,x\n", NAMES, UTC)


@pytest.mark.parametrize(
    "table",
    [
        "time,namespace\n2026-07-01 11:00,shop-staging\n2026-07-01 12:00,shop",
        "time,target\n2026-07-01 11:00,preview\n2026-07-01 12:00,production",
        "publishedAt,isDraft\n0001-01-01T00:00:00Z,true\n2026-07-01T12:00:00Z,false",
        "time,Time Zone\n2026-07-01 14:00,Europe/Berlin",
        "time,timezone\n2026-07-01T12:00:00Z,Europe/Berlin",
        "Date,Time (UTC+2)\n2026-07-01,14:00",
        "time\n2026-07-01T14:00:00+02:00[Europe/Berlin]",
    ],
)
def test_only_the_production_release_is_read_and_at_its_true_time(table):
    assert [it.at_s for it in changes_in(table, NAMES, UTC).found] == [NOON_S]
