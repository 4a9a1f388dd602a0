"""Base class for screens that must close only once, even if several key presses are queued."""

from textual.await_complete import AwaitComplete
from textual.screen import Screen


class ClosesOnce[Result](Screen[Result]):
    """A screen whose ``dismiss`` never closes another screen.

    Textual's ``dismiss`` closes whichever screen is on top. A second key press that was queued when
    the first one closed the screen would therefore also close the screen below, and answer a dialog
    twice.
    """

    def dismiss(self, result: Result | None = None) -> AwaitComplete:
        """Close the screen with ``result``. Does nothing if the screen is no longer on top."""
        if self.app.screen is not self:
            return AwaitComplete()
        return super().dismiss(result)
