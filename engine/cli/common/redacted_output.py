"""Redacts what a command prints."""

import re
import sys
from collections.abc import Generator, Iterable
from contextlib import ExitStack, contextmanager, redirect_stderr, redirect_stdout
from typing import TextIO, cast

from engine.core.redaction import redact_output

_EXEMPT_MODULES = frozenset(
    {
        # These commands exist to print a token, an invitation or a sign-in link.
        *(
            "engine.cli.access.add_device",
            "engine.cli.access.authorize_client",
            "engine.cli.node.command",
        ),
        *("engine.cli.access.command", "engine.cli.access.token", "engine.cli.web"),
        # The protocol's ids must stay exact. The results of tools are redacted.
        "engine.cli.admin.mcp",
    }
)


class _RedactingStream:
    def __init__(self, stream: TextIO) -> None:
        self._stream = stream
        self.revealed = set[str]()

    def write(self, text: str) -> int:
        kept = "|".join(map(re.escape, self.revealed))
        pieces = re.split(f"({kept})", text) if kept else [text]
        self._stream.write(
            "".join(it if it in self.revealed else redact_output(it) for it in pieces)
        )
        return len(text)

    def writelines(self, lines: Iterable[str]) -> None:
        self.write("".join(lines))

    def __getattr__(self, name: str) -> object:
        return getattr(self._stream, name)


def reveal(secret: str) -> str:
    """Let the running command print ``secret``, or a file that must stay exact, and return it."""
    output = cast("object", sys.stdout)
    if secret and isinstance(output, _RedactingStream):
        output.revealed.add(secret)
    return secret


@contextmanager
def redacted_output(module: str) -> Generator[None]:
    """Redact standard output and error while the command in ``module`` runs.

    The commands of other packages show the stream, which the engine redacts, or test systems.
    """
    with ExitStack() as stack:
        if module.startswith("engine.cli.") and module not in _EXEMPT_MODULES:
            stack.enter_context(redirect_stdout(cast("TextIO", _RedactingStream(sys.stdout))))
            stack.enter_context(redirect_stderr(cast("TextIO", _RedactingStream(sys.stderr))))
        yield
