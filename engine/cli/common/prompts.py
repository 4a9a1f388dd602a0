"""Terminal prompts with defaults. Without a terminal, the default is used and printed."""

import sys
from collections.abc import Sequence


class TerminalPrompter:
    """Prompts the user, unless there is no terminal or ``take_defaults`` is set."""

    def __init__(self, *, take_defaults: bool) -> None:
        self._may_ask = not take_defaults and sys.stdin.isatty() and sys.stdout.isatty()

    def agreed(self, question: str, *, default: bool) -> bool:
        """Ask a yes/no question and return True for yes."""
        return self.choice(question, ("yes", "no"), "yes" if default else "no") == "yes"

    def choice(self, question: str, options: Sequence[str], default: str) -> str:
        """Ask the user to pick one of ``options``. Any unique prefix is accepted."""
        if not self._may_ask:
            print(f"{question} {default} (default, not prompted)", flush=True)
            return default
        shown = "/".join(it.upper() if it == default else it for it in options)
        while True:
            try:
                reply = input(f"{question} [{shown}] ").strip().lower()
            except EOFError:
                print()
                return default
            meant = [it for it in options if it.startswith(reply)] if reply else [default]
            if len(meant) == 1:
                return meant[0]
            print(f"  Type {' or '.join(options)}, or press Enter for {default}")
