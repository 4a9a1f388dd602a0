"""The command-line commands, one module each.

In each module, ``add_arguments(parser)`` declares the options and ``run(args)`` runs the command.
"""

__all__ = ["CommandError"]


class CommandError(Exception):
    """A command failed. The one-line message includes the fix."""

    def __init__(self, message: str, *, exit_code: int = 1) -> None:
        super().__init__(message)
        self.exit_code = exit_code
        """The process exit code: 1 for a failure, 2 for a usage error."""
