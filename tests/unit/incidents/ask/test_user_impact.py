"""Questions about users, the site or the fleet by name are answered with the user impact."""

from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from engine.core.types import ServiceName
from engine.observe.fleet.manifest import CallSpec
from engine.reports.assistant.ask.builtin_answer import build_answer
from engine.reports.assistant.ask.lookup import EvidenceLookup
from engine.reports.assistant.ask.question import matching_incidents, parse_question
from engine.reports.assistant.ask.user_availability import (
    UserAvailability,
    availability_from_states,
    user_impacting_incidents,
)
from engine.stream.past_incidents import PastIncident
from engine.stream.state import LinkRow, ScreenState
from tests.cluster_harness import MANIFEST
from tests.incident_states import calm
from tests.unit.incidents.ask.shop_week import NOW, write_week

T0 = round(1_000 * NOW.timestamp()) - 3_600_000
FLEET = replace(
    MANIFEST,
    call=(
        CallSpec("customers", ServiceName("gateway")),
        CallSpec("gateway", ServiceName("payments")),
    ),
)


def row(number: int, service: str, began_s: int, ended_s: int, kind: str = "crash") -> PastIncident:
    return PastIncident(
        key=f"shop/{service}#{number}",
        title=f"{service} crashed",
        status="recovered" if ended_s else "diagnosed",
        opened_ms=T0 + 1_000 * began_s,
        closed_ms=T0 + 1_000 * ended_s if ended_s else 0,
        service=service,
        kind=kind,
        services=(service,),
    )


def seen(second: int, *, fails: bool) -> ScreenState:
    link = LinkRow("users", "gateway", 0.0, float(fails), 0.0)
    return replace(calm(T0 + 1_000 * second), slo=None, links={"users>gateway": link})


def test_state_history_shows_when_users_were_not_served() -> None:
    states = [seen(it, fails=60 <= it < 240) for it in range(0, 300, 2)]

    served = availability_from_states(states, T0 + 300_000)

    assert served.bad == ((T0 + 60_000, T0 + 238_000),)
    assert availability_from_states(states[:100], T0 + 200_000).bad == ((T0 + 60_000, 0),)
    # If the engine has stopped since, the rest of the period is unknown.
    assert availability_from_states(states[:100], T0 + 900_000).bad == (
        (T0 + 60_000, T0 + 198_000),
    )


def test_a_fault_that_hit_nobody_is_not_what_users_ask_about() -> None:
    hit, silent, aside = (
        row(1, "payments", 60, 240),
        row(2, "payments", 400, 450),
        row(3, "redis", 70, 200),
    )
    served = UserAvailability(((T0 + 60_000, T0 + 240_000),), ((T0, T0 + 900_000),))

    impacting = user_impacting_incidents([aside, silent, hit], served, FLEET, T0 + 900_000)

    assert impacting == {hit.key}
    question = parse_question("why did the site fail?", FLEET, NOW)
    assert matching_incidents(question, [aside, silent, hit], T0 + 900_000, impacting) == [hit]


def test_an_open_incident_in_a_dependency_explains_a_failing_service() -> None:
    old, now = row(1, "gateway", 0, 60, "errors"), row(2, "payments", 600, 0)

    present = parse_question("why does gateway fail?", FLEET, NOW)
    past = parse_question("did we restart gateway?", FLEET, NOW)

    assert matching_incidents(present, [now, old], T0 + 900_000)[0] == now
    assert matching_incidents(past, [now, old], T0 + 900_000) == [old]


def test_a_namespace_means_its_services_or_the_site_where_users_ask_one_of_them() -> None:
    groups = {"library": {"gateway", "payments"}, "backoffice": {"redis"}}

    site, inner = (
        parse_question(f"why is the {it} down?", FLEET, NOW, {"library"}, groups=groups)
        for it in groups
    )

    assert (site.is_of_users, site.services) == (True, ())
    assert (inner.is_of_users, inner.services) == (False, ("redis",))


@pytest.fixture(scope="module")
def of_week(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[..., str]]:
    directory = tmp_path_factory.mktemp("week")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_CACHE_HOME", str(directory / "cache"))
        with closing(EvidenceLookup(write_week(directory))) as evidence_lookup:

            def first(text: str, now: datetime = NOW) -> str:
                return (
                    build_answer(evidence_lookup.look_up(text, now, lambda _: None), UTC)
                    .lead[0]
                    .text
                )

            yield first


@pytest.mark.parametrize(
    ("text", "wanted"),
    [
        ("how long was the site down on monday?", "User requests failed for 23 min 58 s, on "),
        ("why is payments down?", "No incident about payments is open. On 2026-03-09 at 14:05: "),
        ("why did payments fail?", "On 2026-03-09 at 14:05: payments could not log in"),
        (
            "why did the site go down yesterday?",
            "2 incidents with user impact yesterday, all resolved",
        ),
        ("why does the front page fail?", "The disk of inventory is full"),
        ("how long was the shop down this week?", "4 incidents with user impact in the last seven"),
    ],
)
def test_the_first_words_state_which_incident_is_meant(
    of_week: Callable[..., str], text: str, wanted: str
) -> None:
    assert of_week(text).startswith(wanted)


def test_a_question_about_a_restart_selects_the_incident_with_that_restart() -> None:
    rows = [
        replace(row(1, "gateway", 0, 30), repair="restarted gateway", fixed_services=("gateway",)),
        replace(
            row(2, "payments", 60, 90),
            services=("gateway",),
            repair="restarted payments",
            fixed_services=("payments",),
        ),
        row(3, "gateway", 120, 150),
    ]

    def meant(text: str) -> str:
        found = matching_incidents(
            parse_question(text, FLEET, NOW), rows, T0 + 200_000, {it.key for it in rows}
        )
        return found[0].number

    assert meant("why was gateway restarted?") == "1"
    assert meant("why wasn't gateway restarted?") == "3"
    rows.append(row(4, "gateway", 180, 0))
    assert meant("why was gateway restarted?") == "4"
