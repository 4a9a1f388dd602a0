"""``maintenance end``: ends a maintenance window early."""

import argparse

from engine.cli.common.engine_selection import add_engine_arguments
from engine.cli.common.node_selection import select_engine_or_node
from engine.cli.common.operator_client import run_engine_request
from engine.cli.common.service_argument import service_argument
from engine.cli.maintenance.start import resume


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "service",
        type=service_argument,
        nargs="*",
        help="end the maintenance of these services or external dependencies (default: all)",
    )
    add_engine_arguments(parser)


def run(args: argparse.Namespace) -> int:
    """End the maintenance windows of the given services, or of all services.

    Raises:
        CommandError: The engine does not respond, or the state machine rejects the command.
    """
    where = select_engine_or_node(args)
    run_engine_request(lambda: resume(where, args.service))
    return 0
