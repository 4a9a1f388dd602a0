"""The engine's reply to an operator's request for the changes of a service. No I/O."""

import msgspec

from engine.reports.incidents.views.undo_progress import UndoProgress
from engine.stream.changes import ShownChange


class ChangeStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The recent changes of a service, or one change and the progress of its undo."""

    now_ms: int
    """The time on the engine's clock."""
    changes: tuple[ShownChange, ...]
    """Newest first, without diffs."""
    is_observed: bool
    """Whether a machine currently reports the service's changes."""
    undo: UndoProgress | None = None
    undo_obstacle: str = ""
    """Why the agents would not act on a request to undo the selected change, and what to do instead."""
