"""The window's keyboard actions and their default keys. No I/O.

Actions that the console also has use the same name and the same key. The exception is the
deployment panel, because ``D`` opens the details panel. Keys use Qt's notation (``Space``,
``Ctrl+S``, ``[``), and spaces separate alternative keys.
"""

from typing import NamedTuple


class Action(NamedTuple):
    """A keyboard action with its default keys, its help text and its group."""

    id: str
    keys: str
    words: str
    group: str


COMMANDS, TIME, CAMERA, SCREEN = "commands", "playback", "camera", "display"

ACTIONS = (
    Action("approve", "A", "Approve the plan", COMMANDS),
    Action("refuse", "R", "Reject the plan", COMMANDS),
    Action("freeze", "Space", "Freeze or unfreeze all automation", COMMANDS),
    Action("take-over", "T", "Take over the incident", COMMANDS),
    Action("undo", "U", "Undo the fix", COMMANDS),
    Action("acknowledge", "W", "Acknowledge: stop paging others", COMMANDS),
    Action("note", "N", "Add a note to the incident", COMMANDS),
    Action("drill", "B", "Start a drill: inject a real fault", COMMANDS),
    Action("deploy", "Shift+D", "Show or hide the deploy panel", COMMANDS),
    Action("pause", "P", "Pause or resume", TIME),
    Action("earlier", "[", "Previous event", TIME),
    Action("later", "]", "Next event", TIME),
    Action("much-earlier", "{", "10 s back", TIME),
    Action("much-later", "}", "10 s forward", TIME),
    Action("slower", ",", "Slower", TIME),
    Action("faster", ".", "Faster", TIME),
    Action("live", "L", "Go to live, or to the end of a replay", TIME),
    Action("skip-quiet", "S", "Skip or play idle periods", TIME),
    Action("overview", "O Home", "Show the whole scene", CAMERA),
    Action("next-agent", "V Tab", "Go to the next agent", CAMERA),
    Action("previous-agent", "Shift+V Shift+Tab", "Go to the previous agent", CAMERA),
    Action("incident", "I", "Go to the failing service", CAMERA),
    Action("search", "/ Ctrl+F", "Find by name", CAMERA),
    Action("clear", "Esc", "Clear the selection", CAMERA),
    Action("nearer", "+ =", "Zoom in", CAMERA),
    Action("farther", "-", "Zoom out", CAMERA),
    Action("turn-left", "Left", "Rotate", CAMERA),
    Action("turn-right", "Right", "Rotate", CAMERA),
    Action("turn-up", "Up", "Tilt", CAMERA),
    Action("turn-down", "Down", "Tilt", CAMERA),
    Action("drawer", "D", "Show or hide the details panel", SCREEN),
    Action("legend", "G", "Show or hide the legend", SCREEN),
    Action("presentation", "M", "Presentation mode with captions", SCREEN),
    Action("reduced-motion", "E", "Reduced motion on or off", SCREEN),
    Action("full-screen", "F F11", "Full screen", SCREEN),
    Action("screenshot", "F12 Ctrl+S", "Save a screenshot", SCREEN),
    Action("copy", "Y", "Copy the selection", SCREEN),
    Action("keys", "?", "Show this help", SCREEN),
    Action("quit", "Q Ctrl+Q", "Close the window", SCREEN),
)
GROUPS = (COMMANDS, TIME, CAMERA, SCREEN)


def action_ids() -> set[str]:
    """Return the action IDs that the ``[window]`` table of a keymap file may override."""
    return {action.id for action in ACTIONS}
