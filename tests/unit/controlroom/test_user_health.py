"""A user's own fleet has no SLO probe, so every UI shows the synthetic probe's results."""

from collections.abc import Iterable
from datetime import UTC

import pytest
from msgspec.structs import replace

from controlroom.console.draw.status import top_line
from controlroom.console.plain_text import describe_changes
from controlroom.shared.store import ScreenStore
from controlroom.shared.user_health import user_facing_health
from controlroom.window.cards import CardText, incident_card
from engine.core.types import AgentId, AgentProbeReport, ServiceName
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import USERS, LinkObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.telemetry.source_register import SourceRegister
from engine.reports.incidents.views import Projection
from engine.stream.connection import Connected, StateReceived
from engine.stream.state import Health, IncidentRow, ScreenState
from engine.stream.wire import StateSnapshot
from tests.cluster_harness import AGENTS, MANIFEST, ClusterHarness

NOW_MS = 1_800_000_000_000
GATEWAY = ServiceName("gateway")


def after(*answers: tuple[int, int], tried: Iterable[AgentProbeReport] = ()) -> ScreenState:
    """Return the state after one probe per minute, each given as errors and milliseconds.

    ``tried`` holds the agents' later probe results.
    """
    register = SourceRegister()
    register.add("promise to users")
    manifest = replace(MANIFEST, call=tuple(it for it in MANIFEST.call if MANIFEST.spec(it.caller)))
    window = SlidingWindow(manifest, cadence=UNDECLARED)
    projection = Projection(ClusterHarness().state_machine, window, register=register)
    state = projection.state(NOW_MS)
    errors = busy_ms = 0
    for number, (failed, took_ms) in enumerate(answers, 1):
        errors, busy_ms = errors + failed, busy_ms + took_ms
        at_ms = NOW_MS + 60_000 * number
        window.add(LinkObservation(at_ms, USERS, GATEWAY, number, errors, 0, busy_ms))
        state = projection.state(at_ms + 30_000)
    for it in tried:
        projection.tried(it)
        state = projection.state(it.at_ms + 1_000)
    return state


def shown(state: ScreenState) -> tuple[str, str, str]:
    """Return the status line, the plain output and the window text."""
    store = ScreenStore()
    store.take(Connected("ws://127.0.0.1:1"))
    store.take(StateReceived(StateSnapshot(1, 1, state), 0))
    card = " ".join(
        span.text
        for it in incident_card(state).rows
        if isinstance(it, CardText)
        for span in it.spans
    )
    plain = "\n".join(it for it in describe_changes(ScreenState(), state, UTC) if "  users " in it)
    return top_line(store, 0, 200, UTC).text, plain, card


@pytest.mark.parametrize(
    ("answers", "health", "expected"),
    [
        ([(0, 80)], "● ok", "healthy since 08:01:00"),
        ([(0, 80)] * 6, "● ok", "healthy since 08:01:00"),
        ([(0, 80), (0, 80), (1, 20)], "✖ broken", "failing since 08:02:59"),
        ([(0, 80), (0, 80), (1, 3_000), (1, 3_000)], "✖ broken", "hanging since 08:02:57"),
    ],
)
def test_every_screen_shows_what_users_get(
    answers: list[tuple[int, int]], health: str, expected: str
) -> None:
    """An outage counts from the first failed probe, because the minute before had no probe."""
    state = after(*answers)
    others = shown(state)

    assert f"{health[0]} users" in others[0]
    assert all(expected in it for it in others[:-1])
    assert expected.partition(" ")[0] in others[-1]


def probe_report(agent: AgentId, second: int, failing_since: int = 0) -> AgentProbeReport:
    """Return the probe report of ``agent`` at ``second`` seconds after the last success."""
    since_ms = NOW_MS + 60_000 + 1_000 * failing_since if failing_since else 0
    return AgentProbeReport(agent, GATEWAY, NOW_MS + 60_000 + 1_000 * second, since_ms, 20)


ONE, TWO, THREE = AGENTS[:3]


@pytest.mark.parametrize(
    ("tried", "expected"),
    [
        ([probe_report(ONE, 35, 34)], "healthy since 08:01:00"),  # A single agent may be Byzantine.
        ([probe_report(ONE, 35, 34), probe_report(TWO, 41, 40)], "failing since 08:01:34"),
        (
            [probe_report(ONE, 35, 34), probe_report(TWO, 41, 40), probe_report(ONE, 45)],
            "failing since 08:01:34",
        ),
        (
            [
                probe_report(ONE, 35, 34),
                probe_report(TWO, 41, 40),
                probe_report(ONE, 45),
                probe_report(THREE, 47),
            ],
            "08:01:45",
        ),
    ],
)
def test_later_probe_results_of_the_agents_are_shown_at_once(
    tried: list[AgentProbeReport], expected: str
) -> None:
    state = after((0, 80), tried=tried)

    assert all(expected in it for it in shown(state)[:-1])


def test_without_a_probe_the_setting_that_adds_one_is_shown() -> None:
    state = after()
    unset = replace(state, links={}, sources={"logs": state.sources["promise to users"]})

    others = shown(unset)

    assert "○ users" in others[0]
    assert all("no [probe] is set" in it for it in others)
    assert 'url = "http://…/"' in others[1]


def test_the_reason_why_a_probe_never_succeeded_is_shown() -> None:
    state = after()
    source = replace(state.sources["promise to users"], why="it was never kept since we ask: 404")
    never = replace(state, sources={source.name: source})

    assert "never kept since we ask: 404" in shown(never)[1]


LONG = "a new release of members fails its requests: Deployment members has an image that cannot be pulled (image registry.example/library/members:9)"


@pytest.mark.parametrize("width", [80, 120, 170])
def test_what_is_broken_is_never_cut_away_for_other_words(width: int) -> None:
    state = after((0, 80), (1, 20))
    row = IncidentRow(
        *("fleet/members#2", LONG, "certified", 5, 1, NOW_MS, 0, (), "", "", "", (), 0, False),
        *(0, 0, 0, ""),
    )
    store = ScreenStore()
    store.take(Connected("ws://127.0.0.1:1"))
    open_ones = {"fleet/job#1": replace(row, key="fleet/job#1")}
    store.take(
        StateReceived(StateSnapshot(1, 1, replace(state, incident=row, beside=open_ones)), 0)
    )

    top = top_line(store, 0, width, UTC).text

    assert "✖ #2" in top
    assert "+1 open" in top
    assert "● live" in top
    assert "a new release of members fails its requests" in top
    assert len(top) <= width
    assert width < 120 or "users: failing since" in top


def test_new_user_impact_takes_priority_over_the_earlier_selection() -> None:
    state = after((0, 80), (1, 20))
    row = IncidentRow(
        *("fleet/job#1", "a job failed", "handed over", 5, 1, NOW_MS, 0, (), "", "", "", (), 0),
        *(False, 0, 0, 0, ""),
    )
    other = replace(row, key="fleet/loans#2")
    store = ScreenStore()
    store.take(Connected("ws://127.0.0.1:1"))
    store.take(
        StateReceived(StateSnapshot(1, 1, replace(state, incident=other, beside={row.key: row})), 0)
    )
    store.select_incident(row.key)
    assert store.shown.incident == row

    news = replace(row, key="fleet/members#3", opened_ms=state.at_ms + 1_000, hurts_users=True)
    later = replace(state, at_ms=state.at_ms + 2_000, incident=news, beside={row.key: row})
    store.take(StateReceived(StateSnapshot(1, 2, later), 0))
    assert store.shown.incident == news

    store.select_incident(row.key)
    assert store.shown.incident == row, "whoever wants to see it still can"


def test_a_success_from_minutes_ago_is_shown_as_no_data() -> None:
    window = SlidingWindow(replace(MANIFEST, call=()), cadence=UNDECLARED)
    window.add(LinkObservation(NOW_MS - 6_000, USERS, GATEWAY, 1, 0, 0, 80))
    window.add(LinkObservation(NOW_MS, USERS, GATEWAY, 2, 0, 0, 160))
    projection = Projection(ClusterHarness().state_machine, window)

    fresh, stale = (user_facing_health(projection.state(NOW_MS + it)) for it in (1_000, 180_000))

    assert fresh is not None
    assert stale is not None
    assert (fresh.health, stale.health, stale.word) == (Health.OK, Health.UNKNOWN, "no data")


def test_an_outage_soon_after_another_begins_with_its_own_first_failure() -> None:
    # The agents count both outages as one run of intermittent failures, from second 10 on.
    first = [probe_report(ONE, 11, 10), probe_report(TWO, 12, 11)]
    healthy = [probe_report(ONE, 20), probe_report(TWO, 22)]
    second = [probe_report(ONE, 36, 10), probe_report(TWO, 37, 11)]

    state = after((0, 80), tried=[*first, *healthy, *second])

    assert state.links["users>gateway"].since_ms == second[0].at_ms - second[0].took_ms


def test_users_are_not_healthy_while_their_requests_fail_during_an_incident() -> None:
    state = after((0, 80))
    harness = ClusterHarness()
    harness.open()
    incident = Projection(harness.state_machine, SlidingWindow(MANIFEST)).state(NOW_MS).incident
    services = {**state.services, GATEWAY: replace(state.services[GATEWAY], rate=3, errors=0.13)}

    assert "users: healthy" in shown(replace(state, incident=incident))[0]
    top, plain, _ = shown(replace(state, incident=incident, services=services))
    assert "users: some requests fail" in top
    assert "some requests fail" in plain
