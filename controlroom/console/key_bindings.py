"""Default key bindings of the console. Users can override them (``controlroom.shared.keymap``)."""

from textual.binding import Binding

KEYS = (
    Binding("w", "acknowledge", "Acknowledge", id="acknowledge"),
    Binding("a", "approve", "approve", id="approve"),
    Binding("r", "refuse", "refuse", id="refuse"),
    Binding("space", "freeze", "freeze", id="freeze"),
    Binding("space", "thaw", "thaw", id="thaw"),
    Binding("t", "take_over", "Take over", id="take-over"),
    Binding("u", "undo", "undo", show=False, id="undo"),
    Binding("n", "note", "note", id="note"),
    Binding("m", "next_incident", "Next incident", id="next-incident"),
    Binding("p", "pause", "pause", id="pause"),
    Binding("left_square_bracket", "step(-1)", "earlier", show=False, id="earlier"),
    Binding("right_square_bracket", "step(1)", "later", show=False, id="later"),
    Binding("left_curly_bracket", "step(-10)", "10 steps earlier", show=False, id="much-earlier"),
    Binding("right_curly_bracket", "step(10)", "10 steps later", show=False, id="much-later"),
    Binding("y", "copy", "copy", show=False, id="copy"),
    Binding("d", "deploy", "deploy", show=False, id="deploy"),
    Binding("h", "history", "history", id="history"),
    Binding("b", "drill", "Start a drill", show=False, id="drill"),
    Binding("e", "ask", "Ask a question", show=False, id="ask"),
    Binding("i", "is_that", "Accept the suggested alias", show=False, id="is-that"),
    Binding("x", "is_none", "Ignore the unknown name", show=False, id="is-none"),
    Binding("o", "is_another", "Alias to another service", show=False, id="is-another"),
    Binding("s", "sources", "Telemetry sources", show=False, id="sources"),
    Binding("question_mark", "keys", "keys", key_display="?", id="keys"),
    Binding("q", "leave", "quit", id="quit"),
    # Takes priority over the focused widget, because users expect Ctrl-C to quit any program.
    Binding("ctrl+c", "interrupt", "quit", show=False, system=True, priority=True),
)
