"""``main.py resume``: ends a maintenance window early."""

import argparse

from engine.cli.engine_selection import add_which_engine, engine_named
from engine.cli.operator_client import Asking, run_errand
from engine.cli.pause import resume

__all__ = ["add_arguments", "run"]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("service", nargs="*", help="where the work is over (without: everywhere)")
    add_which_engine(parser)


def run(args: argparse.Namespace) -> int:
    """End the maintenance windows of the given services, or of all services.

    Raises:
        CommandError: The engine does not respond, or the state machine rejects the command.
    """
    where = engine_named(args)
    run_errand(lambda: resume(Asking(where), args.service))
    return 0
