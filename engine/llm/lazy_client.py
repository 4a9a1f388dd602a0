"""Thread-safe lazy creation of a boto3 client."""

import threading
from collections.abc import Callable
from typing import Any

MakeClient = Callable[[], Any]
"""A function that creates a boto3 client. These clients have no static type."""


class LazyBotoClient:
    """A boto3 client that is created on first use and then reused."""

    def __init__(self, make: MakeClient) -> None:
        """Store ``make``, the function that creates the client."""
        self._make = make
        self._made: Any = None
        self._lock = threading.Lock()

    def made(self) -> Any:  # noqa: ANN401 - boto3 makes its classes at run time
        """Return the client, creating it on the first call.

        Raises:
            BotoCoreError: No region or no credentials are configured.
        """
        with self._lock:
            if self._made is None:
                self._made = self._make()
            return self._made
