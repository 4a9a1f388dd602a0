"""Names and reasons are shown as literal text, never as markup or terminal escape codes."""

from pathlib import Path

from msgspec.structs import replace
from textual.widgets import Static
from textual.widgets._toast import Toast

from controlroom.console.app import ConsoleApp
from controlroom.console.literal import literal
from controlroom.console.modals import ChoiceDialog, DialogChoice
from controlroom.console.panel import Panel
from engine.stream.state import DrillRow
from tests import incident_states
from tests.console.test_console import Stage
from tests.until import until

HOSTILE = "prod [/b] [red]x[/red] \x1b[2J\x9b2J"
SHOWN = "prod [/b] [red]x[/red] ·[2J·2J"


async def test_a_notice_shows_brackets_and_the_console_goes_on(tmp_path: Path):
    running = replace(
        incident_states.calm(), drill=DrillRow(running=True, text="against this fleet")
    )
    over = replace(incident_states.calm(), drill=DrillRow(running=False, last=HOSTILE))
    stage = Stage(tmp_path)
    app = ConsoleApp(stage.locator)
    async with stage.engine(running) as hub, app.run_test(notifications=True) as pilot:
        await until(lambda: app.store.live == running)
        hub.publish(over)
        await until(lambda: bool(app.screen.query(Toast)))
        await pilot.pause()

        assert SHOWN in app.screen.query_one(Toast).render().plain
        assert app.is_running


async def test_a_dialog_shows_its_subject_literally(tmp_path: Path):
    async with Stage(tmp_path).both(incident_states.calm()) as (_, app, pilot):
        question = ChoiceDialog(
            HOSTILE, [HOSTILE], [DialogChoice("y", "yes", "yes")], "no", lambda _: HOSTILE
        )
        app.push_screen(question)
        await until(lambda: bool(question.void_reason))
        await pilot.pause()

        shown = [str(it.render()) for it in question.query(Static)]

    assert sum(SHOWN in it for it in shown) == 3
    assert not any("\x1b" in it for it in shown)


async def test_a_panel_keeps_the_title_that_it_was_given(tmp_path: Path):
    async with Stage(tmp_path).both(incident_states.calm()) as (_, app, _):
        panel = app.screen.query_one("#banners", Panel)
        panel.border_title = HOSTILE  # Lasts until the next repaint.

        assert panel.title == SHOWN


def test_line_breaks_are_preserved():
    assert literal("one\n[two]\x07").plain == "one\n[two]·"
