"""Support for renamed command-line flags and values, so that their old names keep working."""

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
    """Add ``flag`` to the parser. Its old names are accepted too, but are hidden from ``--help``."""
    action = parser.add_argument(flag, **options)
    # argparse has no public way to hide one spelling of a flag.
    vars(parser)["_option_string_actions"].update(dict.fromkeys(released_spellings(flag), action))


class RenamedChoice(argparse.Action):
    """An argparse action for an option whose allowed values have been renamed.

    Help shows the new names, and both old and new names are accepted. The stored value is the
    matching item of ``choices``.
    """

    def __init__(
        self,
        option_strings: list[str],
        dest: str,
        choices: Iterable[str],
        **options: Any,  # noqa: ANN401 -- passed on to argparse
    ) -> None:
        """Look up the new names of the option's ``choices`` in the table of renamed command-line values."""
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
        """Store the item of ``choices`` that matches the value that the user typed."""
        setattr(namespace, self.dest, self._stored.get(values))
