"""The Incident view, the Overview and the incident commands, with a real hub and signatures."""

import random

import pytest
from msgspec.structs import replace
from textual.filter import Monochrome

from controlroom.console.app import ConsoleApp
from controlroom.console.modals import ChoiceDialog, Details
from controlroom.console.panel import Panel
from controlroom.shared.command_rules import can_undo
from controlroom.shared.incidents import incidents_of
from engine.core.codec import encode
from engine.core.types import (
    IncidentAcknowledged,
    IncidentClosedManually,
    IncidentDeclared,
    ManualResolution,
    PlanApproved,
    PlanRejected,
    PlanRequested,
    SeveritySet,
)
from engine.stream.briefs import IF_REJECTED, IF_UNANSWERED, FixStep, IncidentNote
from engine.stream.hub import open_hub
from engine.stream.queries import OfferedAction
from engine.stream.state import Health, IncidentRow, ScreenState
from tests.cluster_harness import restart
from tests.console.briefed_states import BRIEF, COMMAND, other, quiet, waiting
from tests.console.shop_queries import ShopQueries
from tests.console.test_console import Stage, press, stage, strike, text_of, whole_screen
from tests.until import until

__all__ = ["stage"]
SMALL = (80, 24)


def words(app: ConsoleApp) -> str:
    """Return the text of the screen, or only of its dialog, as one line without the wrapping."""
    text = whole_screen(app)
    for box in app.screen.query(".box"):
        left, top, right, bottom = box.region.corners
        strips = app.screen._compositor.render_strips()[top:bottom]
        text = "\n".join(strip.crop(left, right).text for strip in strips)
    return " ".join(text.replace("│", " ").split())


def view_of(app: ConsoleApp) -> str:
    assert app.main is not None
    return app.main.view.NAME


def toasts(app: ConsoleApp) -> str:
    return "\n".join(note.message for note in app._notifications)


def with_incidents(first: IncidentRow, *others: IncidentRow) -> ScreenState:
    return replace(waiting(), incident=first, beside={it.key: it for it in others})


def with_brief(**fields: object) -> ScreenState:
    row = waiting().incident
    assert row is not None
    return with_incidents(replace(row, brief=replace(BRIEF, **fields)))


# --- the Incident view ----------------------------------------------------------------------------


async def test_the_first_small_screen_shows_what_is_broken_why_and_what_to_press(
    stage: Stage,
) -> None:
    state = replace(waiting(), beside={other(2).key: other(2)}, notices=("a page failed",))
    async with stage.both(state, SMALL) as (_, app, _):
        await until(lambda: "Press a to approve" in words(app) and COMMAND in words(app))

        expected_order = (
            BRIEF.headline,
            BRIEF.impact,
            BRIEF.cause,
            "(on db1)",
            COMMAND,
            BRIEF.risk,
        )
        positions = [words(app).index(it) for it in expected_order]
        assert positions == sorted(positions)
        assert BRIEF.warnings[0] in words(app)
        await until(lambda: "SEV1 #1" in text_of(app, "top"))


async def test_enter_shows_the_evidence_that_did_not_fit(stage: Stage) -> None:
    async with stage.both(waiting(), SMALL) as (_, app, pilot):
        await until(lambda: "Observation 1" in words(app))
        assert "Observation 6" not in words(app)

        await press(pilot, "enter")
        await until(lambda: isinstance(app.screen, Details) and "Observation 6" in words(app))


async def test_a_long_command_can_be_read_to_its_end_before_it_is_approved(stage: Stage) -> None:
    fix = (FixStep("Run it", "run " + "argument " * 250 + "THE-END"),)
    async with stage.both(with_brief(fix=fix), SMALL) as (_, app, pilot):
        await press(pilot, "a")
        await until(lambda: "y yes" in words(app) and "↓ scroll" in words(app))
        await press(pilot, "pagedown", "pagedown", "pagedown")

        await until(lambda: "THE-END" in words(app))


async def test_the_prompt_names_the_keys_that_the_user_has_chosen(stage: Stage) -> None:
    app = ConsoleApp(stage.locator, keymap={"approve": "A", "history.leave": "Z"})
    async with stage.engine(waiting()), app.run_test(size=SMALL) as pilot:
        await until(lambda: "Press A to approve" in words(app))
        await press(pilot, "7", "Z")

        assert view_of(app) == "incident"


async def test_a_past_incident_opens_through_a_query_and_takes_no_commands(stage: Stage) -> None:
    async with open_hub(stage.paths, epoch=1, on_command=stage.take, queries=ShopQueries()) as hub:
        hub.publish(with_incidents(other(7)))
        async with stage.console(SMALL) as (app, pilot):
            await until(lambda: "stock7 hangs" in words(app))
            assert app.main is not None
            app.main.show_view("incident", "shop/payments#2")
            await until(lambda: "Cause of 2" in words(app))
            await press(pilot, "w", "R")

            assert app.screen is app.main
            await until(lambda: "stock7 hangs" in text_of(app, "top"))
            await press(pilot, "2")
            await until(lambda: "stock7 hangs" in text_of(app, "brief"))
            assert stage.commands == []


async def test_untrusted_text_stays_text_in_views_dialogs_and_toasts(stage: Stage) -> None:
    evil = "[b]x[/] [/no] \x1b[2J"
    state = with_brief(headline=evil, state=evil, cause=evil, fix=(FixStep(evil, evil, evil),))
    async with stage.both(state) as (_, app, pilot):
        for keys in ((), ("a",), ("escape", "enter"), ("escape", "S"), ("escape", "1")):
            await press(pilot, *keys)
            await until(lambda: "[b]x[/] [/no] ·[2J" in words(app))
            assert "\x1b" not in whole_screen(app)


# --- new incidents --------------------------------------------------------------------------------


async def test_an_untouched_console_follows_a_new_incident(stage: Stage) -> None:
    async with stage.both(quiet()) as (hub, app, _):
        await until(lambda: "payments" in text_of(app, "services"))
        hub.publish(waiting())

        await until(lambda: BRIEF.headline in text_of(app, "brief"))


async def test_a_new_incident_is_announced_while_the_user_keeps_typing(stage: Stage) -> None:
    async with stage.both(quiet()) as (hub, app, pilot):
        await until(lambda: "payments" in text_of(app, "services"))
        await press(pilot, "slash", "p")
        hub.publish(waiting())
        await until(lambda: "New incident SEV1 #1" in toasts(app))
        await press(pilot, "a", "y")

        await until(lambda: "postgres" not in text_of(app, "services"))
        assert (view_of(app), app.screen, stage.commands) == ("overview", app.main, [])
        await press(pilot, "escape")
        await until(lambda: "postgres" in text_of(app, "services"))


async def test_a_new_incident_does_not_replace_the_one_that_is_being_read(stage: Stage) -> None:
    async with stage.both(with_incidents(other(2))) as (hub, app, pilot):
        await press(pilot, "down")
        hub.publish(with_incidents(replace(other(3, 1), hurts_users=True), other(2)))
        await until(lambda: "New incident SEV1 #3" in toasts(app))
        await press(pilot, "w")

        await until(lambda: stage.commands)
        assert isinstance(stage.commands[0], IncidentAcknowledged)
        assert stage.commands[0].incident == other(2).key


async def test_an_acknowledgement_asks_first_if_the_incident_was_just_replaced(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("controlroom.console.main_screen.SETTLED_NS", 10**15)
    async with stage.both(with_incidents(other(2))) as (hub, app, pilot):
        hub.publish(with_incidents(other(3)))
        await until(lambda: "stock3 hangs" in text_of(app, "brief"))
        await press(pilot, "w")

        assert isinstance(app.screen, ChoiceDialog)
        assert stage.commands == []


async def test_a_note_from_another_responder_appears_at_once(stage: Stage) -> None:
    async with stage.both(waiting()) as (hub, app, _):
        hub.publish(with_brief(notes=(IncidentNote(0, "bob", "it is my migration"),)))

        await until(lambda: "note from bob: it is my migration" in toasts(app))
        await until(lambda: "bob: it is my migration" in text_of(app, "brief"))


# --- commands -------------------------------------------------------------------------------------


async def test_an_operator_declares_rates_and_closes_an_incident(stage: Stage) -> None:
    async with stage.both(waiting(), SMALL) as (_, _app, pilot):
        for count, keys in enumerate(("D r e d enter 2 o w enter", "S 3", "F y", "R y"), 1):
            for key in keys.split():
                await press(pilot, key)
            await until(lambda count=count: len(stage.commands) == count)  # type: ignore[misc]

    declared, rated, false_alarm, resolved = stage.commands
    assert isinstance(declared, IncidentDeclared)
    assert (declared.subject, declared.severity, declared.title) == ("redis", 2, "ow")
    assert isinstance(rated, SeveritySet)
    assert rated.severity == 3
    assert isinstance(false_alarm, IncidentClosedManually)
    assert isinstance(resolved, IncidentClosedManually)
    assert (false_alarm.how, resolved.how) == (
        ManualResolution.FALSE_ALARM,
        ManualResolution.FIXED,
    )


@pytest.mark.parametrize(("view", "panel"), [("1", "open-incidents"), ("2", "incidents")])
async def test_a_command_applies_to_the_incident_that_is_marked_in_a_list(
    stage: Stage, view: str, panel: str
) -> None:
    async with stage.both(with_incidents(other(2), other(3))) as (_, app, pilot):
        await until(lambda: "stock2 hangs" in text_of(app, "brief"))
        await press(pilot, view)
        await until(lambda: "stock3 hangs" in text_of(app, panel))
        app.screen.query_one(f"#{panel}", Panel).action_end(1)
        app.action_acknowledge()  # No frame is drawn between the two keys.
        await until(lambda: stage.commands)
        await until(lambda: "✖ SEV3 #3" in text_of(app, "top"))

    assert isinstance(stage.commands[0], IncidentAcknowledged)
    assert stage.commands[0].incident == other(3).key


async def test_an_undo_names_its_action_when_the_brief_shows_no_fix(stage: Stage) -> None:
    row = replace(
        other(2),
        plan="roll stock2 back",
        undo=(FixStep("roll stock2 back"),),
        certificate="ab" * 32,
        brief=replace(BRIEF, fix=(), risk="", warnings=()),
    )
    async with stage.both(with_incidents(row)) as (_, app, pilot):
        await until(lambda: BRIEF.headline in text_of(app, "brief"))
        await press(pilot, "u")

        await until(lambda: "Undo this action?" in words(app) and row.plan in words(app))


async def test_an_undo_shows_the_exact_command_of_the_undo(stage: Stage) -> None:
    undo = (FixStep("Reverse it", "flag on", "vm"),)
    row = replace(other(2), certificate="ab" * 32, brief=BRIEF, undo=undo)
    assert not can_undo(with_incidents(replace(row, undo=())))
    async with stage.both(with_incidents(row)) as (_, app, pilot):
        await until(lambda: BRIEF.headline in text_of(app, "brief"))
        await press(pilot, "u")

        await until(lambda: "Undo this action?" in words(app) and "flag on" in words(app))


@pytest.mark.parametrize(("key", "text"), [("a", IF_UNANSWERED), ("r", IF_REJECTED)])
async def test_a_question_about_a_fix_explains_what_happens_without_an_approval(
    stage: Stage, key: str, text: str
) -> None:
    async with stage.both(waiting()) as (_, app, pilot):
        await until(lambda: "Press a to approve" in words(app))
        await press(pilot, key)

        await until(lambda: text in words(app))


async def test_only_the_notice_that_the_prompt_repeats_is_hidden(stage: Stage) -> None:
    own, quoted = "stock2 needs you", "mail: approval required; the server refused it"
    state = with_incidents(replace(other(2), approval_notice=own))
    async with stage.both(replace(state, notices=(own, quoted))) as (_, app, _):
        await until(lambda: quoted in text_of(app, "banners"))

        assert own not in text_of(app, "banners")


async def test_a_requested_action_is_the_one_whose_command_was_displayed(stage: Stage) -> None:
    plans = [restart("cart", 1), restart("cart", 2)]
    actions = [
        OfferedAction(f"Restart {index}", f"restart-{index}", "web1", "Low risk.", encode(plan))
        for index, plan in enumerate(plans)
    ]
    async with stage.both(quiet(), SMALL) as (_, app, pilot):
        app.call_later(app.view_context.sender.request_action, "cart", actions)
        await until(lambda: "Restart 1" in words(app))
        actions.reverse()
        await press(pilot, "down", "enter")
        await until(lambda: "(on web1) → restart-1" in words(app))
        await press(pilot, "y")
        await until(lambda: stage.commands)

    assert isinstance(stage.commands[0], PlanRequested)
    assert stage.commands[0].plan == plans[1]


@pytest.mark.parametrize("seed", range(3))
async def test_a_command_names_what_was_displayed_however_the_list_moves(
    stage: Stage, seed: int
) -> None:
    chance = random.Random(seed)

    def shuffled(rows: list[IncidentRow]) -> ScreenState:
        rated = [
            replace(it, brief=other(int(it.key[-1]), chance.randint(1, 4)).brief) for it in rows
        ]
        return with_incidents(*chance.sample(rated, len(rated)))

    async with stage.both(with_incidents(other(1))) as (hub, app, pilot):

        async def publish(state: ScreenState) -> None:
            hub.publish(state)
            await until(lambda: app.store.live == state)

        for fate in chance.sample(["stays", "stays", "stays", "closes", "is replanned"], 5):
            await publish(shuffled([other(it) for it in range(1, 5)]))
            await press(pilot, *["m"] * chance.randint(1, 3))
            key, answer = chance.choice([("a", "y"), ("r", "y"), ("R", "y")])
            seen = next(
                it
                for it in map(other, range(1, 5))
                if f"stock{it.key[-1]} " in text_of(app, "brief")
            )
            await press(pilot, key)
            assert f"stock{seen.key[-1]} hangs" in words(app)

            rows = incidents_of(app.store.live) | {other(9).key: other(9)}
            if fate == "closes":
                del rows[seen.key]
            elif fate == "is replanned":
                rows[seen.key] = replace(seen, plan_digest="ee" * 32)
            await publish(shuffled(list(rows.values())))
            await press(pilot, answer)
            await press(pilot, "space", "y")  # Commands arrive in order, so this one is the last.
            await until(lambda: stage.commands and not hasattr(stage.commands[-1], "incident"))

            *sent, _ = stage.commands
            stage.commands.clear()
            assert len(sent) == (fate == "stays")
            for it in sent:
                assert isinstance(it, PlanApproved | PlanRejected | IncidentClosedManually)
                assert it.incident == seen.key
                assert isinstance(it, IncidentClosedManually) or it.plan.hex() == seen.plan_digest


async def test_the_logs_of_a_declared_incident_are_those_of_its_service(stage: Stage) -> None:
    charted, *_, subject = waiting().services
    brief = replace(BRIEF, impact_service=charted, declared_by="ana")
    row = replace(other(6), key=f"vm/{subject}#6", suspect="", target="", brief=brief)
    async with stage.both(with_incidents(row)) as (_, app, pilot):
        await until(lambda: BRIEF.headline in text_of(app, "brief"))
        await press(pilot, "l")

        await until(lambda: view_of(app) == "service" and f"{subject} log" in words(app))


async def test_every_enabled_key_is_in_the_palette_and_runs_from_there(stage: Stage) -> None:
    async with stage.both(waiting()) as (_, app, _):
        await until(lambda: BRIEF.headline in text_of(app, "brief"))
        commands = {it.title: it.callback for it in app.get_system_commands(app.screen)}

        assert {"Approve", "False alarm", "Declare an incident", "Agents view"} <= commands.keys()
        app.call_later(commands["Logs and charts"])
        await until(lambda: view_of(app) == "service")


# --- the Overview ---------------------------------------------------------------------------------


async def test_the_overview_fits_everything_into_a_small_terminal(stage: Stage) -> None:
    expected = ("✖ broken", "▁▆▆", "/var is full", "disk 88%", "pool_size", "redis is not read")
    async with stage.both(quiet(), SMALL) as (_, app, _):
        await until(lambda: all(it in words(app) for it in expected))


async def test_the_selection_stays_on_its_service_in_a_large_fleet(stage: Stage) -> None:
    cart = quiet().services["cart"]
    services = {f"s{it:03}": replace(cart, name=f"s{it:03}") for it in range(200)}
    async with stage.both(replace(quiet(), services=services), SMALL) as (hub, app, pilot):
        await until(lambda: "s000" in text_of(app, "services"))
        await press(pilot, "G")
        await until(lambda: "s199" in text_of(app, "services"))
        await press(pilot, "g", "j")
        broken = replace(services["s150"], health=Health.BROKEN)
        hub.publish(replace(quiet(), services=services | {"s150": broken}))
        await until(lambda: "s150" in text_of(app, "services"))

        assert app.screen.query_one("#services", Panel).chosen == "s001"


async def test_a_filter_that_is_typed_in_one_burst_loses_no_character(stage: Stage) -> None:
    async with stage.both(waiting(), SMALL) as (_, app, pilot):
        await press(pilot, "1")
        await until(lambda: "gateway" in text_of(app, "services"))
        for key in ("slash", *"eway"):
            strike(app, key)

        await until(lambda: app.screen.query_one("#services", Panel).filter == "eway")
        assert stage.commands == []


async def test_without_colour_the_tab_and_the_selection_are_still_marked(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("NO_COLOR", "1")
    async with stage.both(quiet(), SMALL) as (_, app, _):
        await until(lambda: "[1 Overview]" in words(app) and "orders" in words(app))

        assert any(isinstance(it, Monochrome) for it in app._filters)
        rows = [app.screen.query_one("#services", Panel).render_line(y) for y in (1, 2)]
        assert [any(it.style and it.style.reverse for it in row) for row in rows] == [True, False]


async def test_the_theme_follows_a_light_terminal_and_a_key(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLORFGBG", "0;15")
    async with stage.console() as (app, pilot):
        assert not app.current_theme.dark
        await press(pilot, "T")
        assert app.current_theme.dark
