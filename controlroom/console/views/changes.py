"""The Changes view: the change log, with each change's verdict and diff, and undo."""

from typing import ClassVar

from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Container

from controlroom.console.draw.changes import (
    change_lines,
    describe_change,
    diff_lines,
    verdict_lines,
    verdict_span,
)
from controlroom.console.draw.paragraphs import outdated_lines, paragraph, pending_lines
from controlroom.console.draw.text import TextRole
from controlroom.console.panel import Panel
from controlroom.console.view import View, ViewContext
from controlroom.console.views.parts import SearchPanel, is_replay
from engine.core.types import Digest, RevertRequested
from engine.stream.queries import ChangeDetails, ChangeQuery, ChangesQuery
from engine.stream.state import ChangeRow, ScreenState

LIST_EVERY_S = 15.0
DETAILS_EVERY_S = 5.0
MIN_WIDTH_SIDE_BY_SIDE = 120
NO_CHANGES = (
    "No changes have been recorded. Deployments, edits of configuration files and package "
    "upgrades are listed here when they happen."
)


def _stale_reason(row: ChangeRow, known: ScreenState, live: ScreenState) -> str:
    """Return why an undo that was offered in the state ``known`` no longer applies, or ``""``."""
    if live.changes.get(row.id, row).reverted_ms:
        return "the change has already been undone"
    if any(
        it.service == row.service and it.id not in known.changes for it in live.changes.values()
    ):
        return f"{row.service} has changed again"
    return ""


class ChangesView(View):
    """The change log above the selected change's verdict and diff."""

    NAME = "changes"
    DEFAULT_CSS = """
    ChangesView Container { height: 1fr; }
    ChangesView.-wide Container { layout: horizontal; }
    ChangesView.-wide #verdict { width: 40%; }
    """
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("u", "undo_change", "Undo the change", id="changes.undo"),
        Binding("v", "service", "Its service", id="changes.service"),
    ]

    def __init__(self, context: ViewContext) -> None:
        super().__init__(context)
        self._list = SearchPanel(id="change-log", select_first=True, filterable=True)
        self._verdict = Panel(id="verdict")
        self._diff = Panel(id="diff", title="diff")
        self._below = Container(self._verdict, self._diff)
        self._log = self.poll(context.queries.changes, LIST_EVERY_S)
        self._details = self.poll(context.queries.change, DETAILS_EVERY_S)
        self._rows: dict[str, ChangeRow] = {}
        self._recent: dict[str, ChangeRow] = {}
        self._shown: ChangeDetails | None = None
        """The details that are on the screen. An undo applies only to them."""
        self._painted_details: object = None

    def compose(self) -> ComposeResult:
        """Lay out the change log above the verdict and the diff."""
        yield self._list
        yield self._below

    def enter(self, subject: str) -> None:
        """Select the change with the id ``subject``, if one is given."""
        if subject:
            self._list.set_filter("")
            self._list.select(subject)

    def paint(self, state: ScreenState) -> None:
        """Draw the change log and the selected change."""
        self.set_class(self.size.width >= MIN_WIDTH_SIDE_BY_SIDE, "-wide")
        if state.changes != self._recent:
            self._recent = state.changes
            self._log.refresh()  # A replay may have moved to a time before some listed changes.
        self._paint_list(state)
        row = self._rows.get(self._list.chosen)
        self._below.display = row is not None
        self._shown = self._details.get(ChangeQuery(row.id) if row else None)
        if row is not None:
            self._paint_details(row)

    def _paint_list(self, state: ScreenState) -> None:
        answer, error, width = self._log.get(ChangesQuery()), self._log.error, self._list.size.width
        # The state's rows are newer than the answer's.
        self._rows = {row.id: row for row in (answer.changes if answer else ())} | state.changes
        words = self._list.filter.casefold().split()
        found = [
            row
            for row in sorted(self._rows.values(), key=lambda row: -row.at_ms)
            if all(word in _searched_text(row) for word in words)
        ]
        head, lines = change_lines(found, width, self.context.zone)
        if error:
            lines += pending_lines(f"older changes may be missing: {error}", width)
        elif not lines:
            nothing = "no change matches the filter" if self._rows else NO_CHANGES
            lines = paragraph(nothing, width, TextRole.DIM) if answer else pending_lines("", width)
        count = f"{len(found)} of {len(self._rows)}" if words else len(self._rows)
        self._list.set_title(f"changes ({count})")
        self._list.show(lines, head if found else None)
        self._list.set_height(min(len(lines) + 2, max(5, self.size.height * 2 // 5)))

    def _paint_details(self, row: ChangeRow) -> None:
        details, error = self._shown, self._details.error
        width, room = self._verdict.size.width, self._below.size.height
        inputs = (row, details, error, width, room, self._diff.size.width)
        if inputs == self._painted_details:
            return
        if details is not None and details.change != row:
            self._details.refresh()
        self._painted_details = inputs
        lines = verdict_lines(details or ChangeDetails(row), width, self.context.zone)
        self._verdict.set_title(f"verdict: {verdict_span(row).text}")
        self._verdict.show(lines := (outdated_lines(error, width) if details else []) + lines)
        self._verdict.set_height(
            room if self.has_class("-wide") else min(len(lines) + 1, room // 2)
        )
        width = self._diff.size.width
        self._diff.show(diff_lines(details.diff, width) if details else pending_lines(error, width))

    def chosen_text(self) -> str:
        """Return the selected change with its verdict and its whole diff."""
        if self._shown is None:
            return super().chosen_text()
        row = self._shown.change
        about = (row.summary, describe_change(row, self.context.zone))
        return "\n".join((*about, *self._shown.verdict_lines, *self._shown.diff))

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Hide the undo in a replay."""
        return action != "undo_change" or not is_replay(self)

    def action_service(self) -> None:
        """Open the Service view for the selected change's service."""
        if row := self._rows.get(self._list.chosen):
            self.open_view("service", row.service)

    def action_undo_change(self) -> None:
        """Ask for confirmation, and then request the undo of the change that is on the screen."""
        details = self._shown
        if details is None or details.change.id != self._list.chosen:
            why = self._details.error or "select a change, and wait until its diff is shown"
            self.app.notify(why, severity="warning")
            return
        row, known = details.change, self.context.store.live
        if why := details.no_undo_reason or _stale_reason(row, known, known):
            self.app.notify(why, severity="warning")
            return
        digest = Digest(bytes.fromhex(details.digest))
        self.context.sender.confirm(
            f"Undo this change of {row.service}?",
            [
                row.summary,
                describe_change(row, self.context.zone),
                "The agents vote on the undo, and it is recorded like any other action.",
            ],
            f"undo of change {row.id[:8]}",
            lambda by, now_ms: by.sign_command(lambda it: RevertRequested(it, digest), now_ms),
            lambda live: _stale_reason(row, known, live),
        )


def _searched_text(row: ChangeRow) -> str:
    verdict = f"{row.verdict} {verdict_span(row).text}"
    return f"{row.id} {row.service} {row.kind} {row.summary} {row.author} {verdict}".casefold()
