"""Default key bindings of the console. Users can override them (``controlroom.shared.keymap``)."""

from collections.abc import Mapping

from textual.binding import Binding
from textual.keys import format_key

TABS = ("overview", "incident", "service", "changes", "agents", "drills", "history", "deploy")
"""The names of the views, in the order of the tab bar. Their keys are 1 to 8."""

VIEW_KEYS = tuple(
    Binding(str(number), f"view('{name}')", f"{name.title()} view", show=False, id=f"view.{name}")
    for number, name in enumerate(TABS, 1)
)

KEYS = (
    Binding("a", "approve", "Approve", id="approve"),
    Binding("r", "refuse", "Reject", id="refuse"),
    Binding("w", "acknowledge", "Acknowledge", id="acknowledge"),
    Binding("m", "next_incident", "Next incident", id="next-incident"),
    Binding("space", "freeze", "Freeze", id="freeze"),
    Binding("space", "unfreeze", "Unfreeze", id="thaw"),
    Binding("n", "note", "Note", id="note"),
    Binding("R", "resolve", "Resolve", id="resolve"),
    Binding("F", "false_alarm", "False alarm", id="false-alarm"),
    Binding("S", "severity", "Set severity", id="severity"),
    Binding("t", "take_over", "Take over", id="take-over"),
    Binding("D", "declare", "Declare an incident", id="declare"),
    Binding("M", "mute", "Mute or unmute", id="mute"),
    Binding("u", "undo", "Undo", show=False, id="undo"),
    Binding("p", "pause", "Pause", id="pause"),
    Binding("left_square_bracket", "step(-1)", "Earlier", show=False, id="earlier"),
    Binding("right_square_bracket", "step(1)", "Later", show=False, id="later"),
    Binding("left_curly_bracket", "step(-10)", "10 steps earlier", show=False, id="much-earlier"),
    Binding("right_curly_bracket", "step(10)", "10 steps later", show=False, id="much-later"),
    Binding("y", "copy", "Copy", show=False, id="copy"),
    Binding("d", "deploy", "Deploy", show=False, id="deploy"),
    Binding("h", "history", "History", show=False, id="history"),
    Binding("b", "drill", "Start a drill", show=False, id="drill"),
    Binding("e", "ask", "Ask a question", show=False, id="ask"),
    Binding("i", "is_that", "Accept the suggested alias", show=False, id="is-that"),
    Binding("x", "is_none", "Ignore the unknown name", show=False, id="is-none"),
    Binding("o", "is_another", "Alias to another service", show=False, id="is-another"),
    Binding("s", "sources", "Telemetry sources", show=False, id="sources"),
    Binding("N", "notices", "All notices", show=False, id="notices"),
    Binding("T", "switch_theme", "Light or dark theme", show=False, id="theme"),
    Binding("question_mark", "keys", "Keys", key_display="?", id="keys"),
    Binding("q", "leave", "Quit", id="quit"),
    # Takes priority over the focused widget, because users expect Ctrl-C to quit any program.
    Binding("ctrl+c", "interrupt", "Quit", show=False, system=True, priority=True),
)


def displayed_keys(keymap: Mapping[str, str]) -> dict[str, str]:
    """Return the first key of each of the console's bindings by id, with the user's custom keys."""
    return {
        it.id: format_key(keymap.get(it.id, it.key).split(",")[0].strip())
        for it in (*KEYS, *VIEW_KEYS)
        if it.id
    }


DEFAULT_KEYS = displayed_keys({})
