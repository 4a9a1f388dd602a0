"""The path of the failing requests in the scene and on the incident's card."""

from msgspec.structs import replace

from controlroom.window.cards import card_text, incident_card
from controlroom.window.scene.camera import overview
from controlroom.window.scene.failing_path import NO_PATH, failing_path
from controlroom.window.scene.incident_timing import compute_incident_timing
from controlroom.window.scene.labels import labels
from controlroom.window.scene.model import SceneModel
from controlroom.window.timeline import TimedState
from engine.stream.briefs import IncidentBrief
from engine.stream.findings import FindingObject, ShownFinding
from engine.stream.state import (
    ExternalRow,
    Health,
    IncidentRow,
    LinkRow,
    MapRow,
    ScreenState,
    ServiceRow,
    SiteRow,
)

INCIDENT = IncidentRow(
    "shop/db#1", "db is locked", "diagnosed", 1, 1, 1, 0, (), "", "", "", (), 0, False, 0, 0, 0, "",
    suspect="db", cause_status="confirmed",
)  # fmt: skip


def fleet(calls: str, failing: str) -> ScreenState:
    """Return a state with calls such as ``users>proxy proxy>db``, in which db is the cause."""
    links = {it: LinkRow(*it.split(">"), 1.0, 0.0, 0.0) for it in calls.split()}
    names = {name for it in calls.split() for name in it.split(">")} - {"users"}
    services = {
        it: ServiceRow(it, Health.BROKEN if it in failing.split() else Health.OK, "", 0, 0, 0, 0)
        for it in sorted(names)
    }
    return ScreenState(at_ms=2, incident=INCIDENT, services=services, links=links)


def hops(state: ScreenState) -> list[str]:
    return ["|".join(it.names) for it in failing_path(state).hops]


def with_site(state: ScreenState, backend: str) -> ScreenState:
    site = SiteRow("a.test", Health.BROKEN, incident=INCIDENT.key, proxy="proxy")
    other = SiteRow("b.test", Health.OK, proxy="proxy", backends=("blog",))
    return replace(state, sites={"a.test": replace(site, backends=(backend,)), "b.test": other})


SHOP = "users>proxy proxy>blog blog>db proxy>orders orders>pay pay>db orders>db"


def test_the_path_follows_the_failing_services_and_not_the_shortest_route() -> None:
    assert hops(fleet(SHOP, "proxy orders pay")) == ["users", "proxy", "orders", "pay", "db"]


def test_there_is_no_path_while_the_entry_point_shows_no_failure() -> None:
    assert failing_path(fleet(SHOP, "db")) == NO_PATH


def test_there_is_no_path_to_a_service_that_no_request_reaches() -> None:
    assert failing_path(fleet("users>proxy proxy>blog backup>db", "proxy db")) == NO_PATH


def test_there_is_no_path_before_a_diagnosis_or_after_the_incident() -> None:
    state = fleet(SHOP, "proxy orders")
    for row in (replace(INCIDENT, suspect=""), replace(INCIDENT, closed_ms=2), None):
        assert failing_path(replace(state, incident=row)) == NO_PATH


def test_the_failures_of_another_incident_make_no_path() -> None:
    other = replace(INCIDENT, key="shop/blog#2", suspect="blog", hurts_users=True)
    assert failing_path(replace(fleet(SHOP, "proxy blog"), beside={other.key: other})) == NO_PATH


def test_routes_that_fit_equally_well_are_listed_but_not_drawn() -> None:
    state = fleet(SHOP, "proxy")

    assert hops(state) == ["users", "proxy", "blog|orders", "db"]
    assert failing_path(state).links == {("users", "proxy")}
    assert "blog or orders" in card_text(incident_card(state))


def test_a_site_reaches_the_cause_only_through_its_own_backend() -> None:
    state = with_site(fleet(SHOP, "blog"), "orders")

    assert hops(state) == ["site:a.test", "proxy", "orders", "db"]


def test_the_path_ends_at_the_external_dependency_of_the_finding() -> None:
    finding = ShownFinding("", "external.unresponsive", FindingObject("external", "bank:443"), "")
    state = replace(
        fleet("users>proxy proxy>pay", "proxy pay"),
        incident=replace(INCIDENT, suspect="pay", finding=finding),
        externals={"bank:443": ExternalRow("bank:443", Health.BROKEN, "")},
        map=MapRow(connections=(("pay", "bank:443"),)),
    )

    assert hops(state) == ["users", "proxy", "pay", "external:bank:443"]


def test_a_fleet_with_too_many_routes_shows_no_path() -> None:
    mesh = " ".join(f"s{a}>s{b}" for a in range(12) for b in range(12) if a != b)
    assert failing_path(fleet(f"users>s0 {mesh} s11>db", "s0")) == NO_PATH


def test_the_card_and_the_scene_mark_the_cause_with_a_symbol_and_a_word() -> None:
    brief = IncidentBrief("db is locked", request_path=("✓ proxy", "✗ orders → db: timeout"))
    state = replace(fleet(SHOP, "proxy orders"), incident=replace(INCIDENT, brief=brief))
    eye = overview(1280, 720)
    frame = SceneModel().frame(1.0, TimedState(1.0, state), eye)

    for line in ("! orders  affected", "✖ db  cause", "✖ orders → db: timeout"):
        assert line in card_text(incident_card(state))
    assert "✖ db · cause" in [it.title for it in labels(frame, eye)]


def test_a_forecast_for_the_entry_service_makes_no_path() -> None:
    state = replace(fleet(SHOP, ""), incident=replace(INCIDENT, suspect="proxy"))
    assert failing_path(state) == NO_PATH


def test_before_a_diagnosis_the_beam_rises_from_the_service_that_is_down() -> None:
    state = fleet("users>app app>db", "app db")
    services = state.services | {"app": replace(state.services["app"], errors=0.4)}
    state = replace(state, incident=replace(INCIDENT, suspect=""), services=services)
    timing = compute_incident_timing(0.0, state)
    assert timing is not None
    assert timing.service == "db"


def test_the_card_states_the_cause_even_if_the_headline_does() -> None:
    brief = IncidentBrief("db is locked", cause="Confirmed: db is locked")
    state = ScreenState(incident=replace(INCIDENT, brief=brief))
    assert "Confirmed: db is locked" in card_text(incident_card(state))
