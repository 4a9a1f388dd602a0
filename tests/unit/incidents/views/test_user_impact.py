"""The header and the brief say only what the access logs show about the current incident."""

from msgspec.structs import replace

from controlroom.shared.user_health import user_facing_health
from engine.core.limitation import Limitation
from engine.observe.checks.model import CheckReport, CollectorStatus
from engine.reports.incidents.views import Projection
from engine.reports.incidents.views.brief_writer import BriefWriter
from engine.reports.incidents.views.coverage import unavailable_check_rows
from engine.reports.incidents.views.summaries import open_incident_summary
from engine.stream.state import Health, ScreenState, TrendRow
from tests.unit.agents.checked_site import DISK, PROXY, Site


class Screen(Site):
    """A site with the UI state of its engine."""

    def __init__(self) -> None:
        super().__init__()
        state_machine, window = self.state_machine, self.windows[0]
        self.projection = Projection(state_machine, window)
        self.writer = BriefWriter(
            state_machine,
            self.projection.timelines,
            lambda incident, _: open_incident_summary(incident, state_machine, window, {}, None),
            window,
        )

    def state(self, **changes: object) -> ScreenState:
        state = replace(self.projection.state(self.now_ms), **changes)
        return self.writer.in_state(state, {}, ())


def test_users_are_healthy_only_since_their_requests_stopped_failing():
    site = Screen()
    site.state()
    site.failing_per_s = 2
    site.run(4)
    site.state()
    site.heal()
    healed_ms = site.now_ms
    site.run(20, step_s=4)
    users = user_facing_health(site.state())
    assert (users.word, users.since_ms) == ("healthy", healed_ms)


def test_users_are_not_called_healthy_while_their_requests_cannot_be_counted():
    site = Screen()
    site.find(DISK, PROXY)
    site.run(6)
    why = Limitation("The access log /var/log/a.log is on a full filesystem", "Free space there.")
    status = CollectorStatus(name="requests", checks=("traffic.route_errors",), service=PROXY)
    status = status.because(why)
    state = site.state(sources=unavailable_check_rows([CheckReport(at_ms=1, collectors=(status,))]))
    assert user_facing_health(state).health is Health.UNKNOWN
    assert state.incident.brief.impact == (
        "Unknown: the access log /var/log/a.log is on a full filesystem"
    )


def test_the_failed_requests_of_a_closed_incident_are_not_the_impact_of_the_next():
    site = Screen()
    site.find(DISK, PROXY)
    site.run(6)
    row = site.state().incident
    closed = replace(row, key="site/proxy#0", closed_ms=site.now_ms - 20_000)
    site.state(beside={closed.key: closed})

    def impact(*errors: int) -> str:
        site.run(5)
        trend = TrendRow(PROXY, site.now_ms, 10_000, (600,) * 6, errors, (0,) * 6, False)
        return site.state(trends={PROXY: trend}).incident.brief.impact

    assert impact(700, 700, 700, 700, 0, 0) == "No failed user requests have been counted yet"
    assert impact(700, 700, 700, 0, 0, 300).startswith("Up to 30% ")
