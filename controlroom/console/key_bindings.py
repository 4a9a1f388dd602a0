"""Default key bindings of the console. Users can override them (``controlroom.shared.keymap``)."""

from textual.binding import Binding

KEYS = (
    Binding("w", "acknowledge", "look after it", id="acknowledge"),
    Binding("a", "approve", "approve", id="approve"),
    Binding("r", "refuse", "refuse", id="refuse"),
    Binding("space", "freeze", "freeze", id="freeze"),
    Binding("space", "thaw", "thaw", id="thaw"),
    Binding("t", "take_over", "take over", id="take-over"),
    Binding("u", "undo", "undo", show=False, id="undo"),
    Binding("n", "note", "note", id="note"),
    Binding("m", "next_incident", "next incident", id="next-incident"),
    Binding("p", "pause", "pause", id="pause"),
    Binding("left_square_bracket", "step(-1)", "earlier", show=False, id="earlier"),
    Binding("right_square_bracket", "step(1)", "later", show=False, id="later"),
    Binding("left_curly_bracket", "step(-10)", "much earlier", show=False, id="much-earlier"),
    Binding("right_curly_bracket", "step(10)", "much later", show=False, id="much-later"),
    Binding("y", "copy", "copy", show=False, id="copy"),
    Binding("d", "deploy", "deploy", show=False, id="deploy"),
    Binding("h", "history", "history", id="history"),
    Binding("b", "drill", "break: a drill", show=False, id="drill"),
    Binding("e", "ask", "ask a question", show=False, id="ask"),
    Binding("i", "is_that", "it is that service", show=False, id="is-that"),
    Binding("x", "is_none", "no service of mine", show=False, id="is-none"),
    Binding("o", "is_another", "another service", show=False, id="is-another"),
    Binding("s", "sources", "sources of telemetry", show=False, id="sources"),
    Binding("question_mark", "keys", "keys", key_display="?", id="keys"),
    Binding("q", "leave", "quit", id="quit"),
    # Takes priority over the focused widget, because users expect Ctrl-C to quit any program.
    Binding("ctrl+c", "interrupt", "quit", show=False, system=True, priority=True),
)
