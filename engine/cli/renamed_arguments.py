"""Flags and values that were renamed on the command line and still accept their released names."""

import argparse
from collections.abc import Iterable
from typing import Any

from engine._compat.command_aliases import released_spellings, renamed_values

__all__ = ["RenamedChoice", "add_renamed_flag"]


def add_renamed_flag(
    parser: argparse._ActionsContainer,
    flag: str,
    **options: Any,  # noqa: ANN401 -- passed on to argparse
) -> None:
    """Add ``flag``. The parser also accepts its released spellings, but does not show them."""
    action = parser.add_argument(flag, **options)
    # argparse has no public way to hide one spelling of a flag.
    vars(parser)["_option_string_actions"].update(dict.fromkeys(released_spellings(flag), action))


class RenamedChoice(argparse.Action):
    """Shows the current names of ``choices``, accepts both names, and stores the original choice."""

    def __init__(
        self,
        option_strings: list[str],
        dest: str,
        choices: Iterable[str],
        **options: Any,  # noqa: ANN401 -- passed on to argparse
    ) -> None:
        """Look up the current names of ``choices`` under ``dest`` in the table of aliases."""
        renamed = renamed_values(dest)

        def current(value: str) -> str:
            return renamed.get(value, value)

        self._stored: dict[object, str] = {current(choice): choice for choice in choices}
        names = [str(name) for name in self._stored]
        # argparse would convert a default that is a string, so only other words are converted.
        default = options.get("default")
        super().__init__(
            option_strings,
            dest,
            type=lambda value: value if value is default else current(value),
            choices=names,
            **options,
        )

    def __call__(
        self,
        parser: argparse.ArgumentParser,
        namespace: argparse.Namespace,
        values: object,
        option_string: str | None = None,
    ) -> None:
        """Store the choice that ``values`` names."""
        setattr(namespace, self.dest, self._stored.get(values))
