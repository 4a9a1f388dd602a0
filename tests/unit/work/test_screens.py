"""Each screen shows the last success, the backlog and the next run."""

import pytest

from controlroom.console.draw.work import work_lines
from engine.observe.checks.model import CheckReport
from engine.observe.topology.health import Availability, WorkHealth, WorkKind
from engine.outputs.web.map_cards import work_card
from engine.reports.incidents.views.status_report import status_lines
from engine.reports.incidents.views.work import work_rows
from engine.stream.state import Health, ScreenState

NOW = 10**12
WORK = (
    WorkHealth(
        "<backup>",
        WorkKind.JOB,
        Availability.DOWN,
        succeeded_ms=NOW - 180_000,
        next_ms=NOW + 7_200_000,
    ),
    WorkHealth("mail", WorkKind.QUEUE, Availability.UP, backlog=1_234),
    WorkHealth("fstrim", WorkKind.JOB, is_packaged=True),
)


def state(current=("",)):
    rows = work_rows({"": CheckReport(at_ms=NOW, work=WORK)}, current)
    return ScreenState(at_ms=NOW, work={it.key: it for it in rows})


@pytest.mark.parametrize(
    "render", [lambda it: list(status_lines(it)), lambda it: work_lines(it, 78), work_card]
)
def test_a_screen_shows_the_figures_of_the_users_own_work(render):
    shown = str(render(state()))
    assert [it for it in ("failing", "3 min ago", "in 2 h", "1,234") if it not in shown] == []
    assert "fstrim" not in shown


def test_a_name_stays_text_in_the_page():
    assert "&lt;backup&gt;" in work_card(state())


def test_stale_results_are_unknown():
    assert {(it.health, it.backlog) for it in state(()).work.values()} == {(Health.UNKNOWN, None)}


@pytest.mark.parametrize(("other", "age_ms"), [(Availability.DOWN, 120_000), (Availability.UP, 0)])
def test_jobs_that_leave_a_queue_are_no_success_while_all_its_workers_fail(other, age_ms):
    work = (
        WorkHealth("mail", WorkKind.QUEUE, succeeded_ms=NOW, consumers=("a", "b")),
        WorkHealth(
            "a", WorkKind.WORKER, Availability.DOWN, service="a", succeeded_ms=NOW - 180_000
        ),
        WorkHealth("b", WorkKind.WORKER, other, service="b", succeeded_ms=NOW - 120_000),
    )
    queue, *_ = work_rows({"": CheckReport(at_ms=NOW, work=work)}, ("",))
    assert NOW - queue.succeeded_ms == age_ms
