"""The console's deployment screen: environments, latest deployment, plan risks and health checks."""

from datetime import tzinfo
from typing import TYPE_CHECKING, ClassVar

from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Horizontal, Vertical
from textual.widgets import Footer

from controlroom.console.closing import ClosesOnce
from controlroom.console.draw.deploy import environment_lines, list_lines, run_lines, top_text
from controlroom.console.draw.text import StyledLine
from controlroom.console.modals import ChoiceDialog, DialogChoice, NameInput
from controlroom.console.panel import Panel
from controlroom.shared.deploys import (
    LOCAL,
    checks_placeholder,
    checks_summary,
    deploy_blocker,
    deploy_stale_reason,
    describe_deploy,
    effective_verb,
    environment_row,
    needs_confirmation,
    needs_typed_name,
)
from engine.stream.deploy_commands import DeployVerb
from engine.stream.state import DeployRow, ScreenState

if TYPE_CHECKING:
    from controlroom.console.command_sender import ConsoleCommandSender
    from controlroom.shared.store import ScreenStore

__all__ = ["DeployScreen"]

PANELS = ("environments", "run", "hazards", "checks", "runs")
_INSET = 2
COMPACT_BELOW_HEIGHT = 30
"""Terminal height below which the hazards and history panels are hidden."""
CONFIRM_CHOICES = (DialogChoice("y", "yes", "yes"),)
_ACTIONS = {
    "plan": DeployVerb.PLAN,
    "apply": DeployVerb.APPLY,
    "check": DeployVerb.HEALTH,
    "roll_back": DeployVerb.ROLLBACK,
    "destroy": DeployVerb.DESTROY,
}


class DeployScreen(ClosesOnce[None]):
    """Screen that shows the deployment status of each environment and accepts deployment commands."""

    AUTO_FOCUS = "#environments"
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("a", "order('apply')", "Apply or approve", id="deploy.apply"),
        Binding("p", "order('plan')", "Plan", id="deploy.plan"),
        Binding("h", "order('check')", "Check health", id="deploy.check"),
        Binding("b", "order('roll_back')", "Roll back", id="deploy.roll-back"),
        Binding("x", "order('destroy')", "Destroy", show=False, id="deploy.destroy"),
        Binding("escape,d", "leave", "Incident", id="deploy.leave"),
    ]

    def __init__(self, store: ScreenStore, hand: ConsoleCommandSender, zone: tzinfo | None) -> None:
        super().__init__()
        self._store = store
        self._hand = hand
        self._zone = zone
        self._painted: tuple[ScreenState, str] | None = None
        self._top = Panel(id="top", choosing=False)
        self._panels = {name: Panel(id=name, choosing=True) for name in PANELS}

    def compose(self) -> ComposeResult:
        """Lay out the panels in three rows.

        The environments are at the top, the latest deployment and its health checks in the middle,
        and the plan's risks and earlier deployments at the bottom.
        """
        panels = self._panels
        yield self._top
        with Vertical(id="deploy"):
            yield panels["environments"]
            with Horizontal(classes="row"):
                yield panels["run"]
                yield panels["checks"]
            with Horizontal(classes="row rest"):
                yield panels["hazards"]
                yield panels["runs"]
        yield Footer(compact=True)

    def on_mount(self) -> None:
        """Set the panel titles and select the local environment, which needs no cloud account."""
        titles = {"run": "latest run", "checks": "health", "hazards": "plan", "runs": "history"}
        for name, panel in self._panels.items():
            panel.border_title = titles.get(name, name)
        self._panels["environments"].chosen = LOCAL

    def on_resize(self) -> None:
        """Force a redraw, and switch to the compact layout if the terminal is short."""
        self._painted = None
        self.set_class(self.size.height < COMPACT_BELOW_HEIGHT, "short")

    def paint(self, store: ScreenStore, _now_ns: int) -> None:
        """Draw the current deployment status. Returns early if nothing has changed."""
        state, chosen = store.shown, self.chosen
        if self._painted is not None and self._painted == (state, chosen):
            return
        self._painted = (state, chosen)
        row = environment_row(state, chosen)
        self._top.show([StyledLine("", top_text(state, chosen))])
        head, lines = environment_lines(state, self._width("environments"))
        self._panels["environments"].show(lines, head)
        self._panels["run"].show(run_lines(row, self._width("run"), self._zone))
        self._panels["checks"].border_title = f"health{checks_summary(row)}"
        for name, entries, nothing in (
            ("checks", row.checks if row else (), checks_placeholder(row)),
            ("hazards", row.hazards if row else (), "no plan yet; press p to plan"),
            ("runs", row.history if row else (), "no run yet"),
        ):
            self._panels[name].show(list_lines(entries, self._width(name), nothing))

    @property
    def chosen(self) -> str:
        """The selected environment, to which commands apply."""
        return self._panels["environments"].chosen or LOCAL

    def chosen_text(self, _state: ScreenState) -> str:
        """Return the selected text of the focused panel, for the clipboard."""
        panel = self.focused
        return panel.chosen_text if isinstance(panel, Panel) else ""

    def _width(self, name: str) -> int:
        return max(20, self._panels[name].size.width or self.size.width - _INSET)

    # --- commands ---------------------------------------------------------------------------------

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Return True if ``action`` is available now, or None to grey out its key."""
        if action != "order":
            return True
        row = environment_row(self._store.live, self.chosen)
        return not deploy_blocker(row, effective_verb(row, _ACTIONS[str(parameters[0])])) or None

    def action_order(self, name: str) -> None:
        """Send a command for the selected environment. Risky commands need a confirmation first."""
        verb = effective_verb(environment_row(self._store.live, self.chosen), _ACTIONS[name])
        row = environment_row(self._store.shown, self.chosen)
        if (reason := deploy_blocker(row, verb)) or row is None:
            self.app.notify(f"{verb.value}: {reason}", severity="warning")
            return
        if needs_typed_name(row, verb):
            about = f"{verb.value.capitalize()} {row.environment}? Type its name."
            self.app.push_screen(
                NameInput(about, describe_deploy(row, verb)),
                lambda typed: self._named(row, verb, typed),
            )
        elif needs_confirmation(verb):
            question = ChoiceDialog(
                f"{verb.value.capitalize()} {row.environment}?",
                describe_deploy(row, verb),
                CONFIRM_CHOICES,
                "no",
                lambda live: deploy_stale_reason(row, verb, live),
            )
            self.app.push_screen(question, lambda answer: self._answered(row, verb, answer))
        else:
            self._leave(row, verb, "")

    def _named(self, row: DeployRow, verb: DeployVerb, typed: str | None) -> None:
        if typed and typed == row.environment:
            self._leave(row, verb, typed)
        elif typed:
            self.app.notify(
                f"{verb.value} not sent: {typed!r} is not the environment's name",
                severity="warning",
            )

    def _answered(self, row: DeployRow, verb: DeployVerb, answer: str | None) -> None:
        if answer == "yes":
            self._leave(row, verb, "")

    def _leave(self, row: DeployRow, verb: DeployVerb, typed: str) -> None:
        if reason := deploy_stale_reason(row, verb, self._store.live):
            self.app.notify(f"{verb.value} not sent: {reason}", severity="warning")
            return
        self._hand.deploy(
            f"deploy {verb.value} {row.environment}",
            lambda by, now_ms: by.deploy(verb, row.environment, now_ms, plan=row.plan, typed=typed),
        )

    def action_leave(self) -> None:
        """Return to the incident screen."""
        self.dismiss()
