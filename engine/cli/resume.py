"""``maintenance end``: ends a maintenance window early."""

import argparse

from engine.cli.engine_selection import add_engine_arguments
from engine.cli.node_selection import select_engine_or_node
from engine.cli.operator_client import OperatorClient, run_engine_request
from engine.cli.pause import resume
from engine.cli.service_argument import service_argument


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "service",
        type=service_argument,
        nargs="*",
        help="end the maintenance of these services (default: all services)",
    )
    add_engine_arguments(parser)


def run(args: argparse.Namespace) -> int:
    """End the maintenance windows of the given services, or of all services.

    Raises:
        CommandError: The engine does not respond, or the state machine rejects the command.
    """
    where = select_engine_or_node(args)
    run_engine_request(lambda: resume(OperatorClient(where), args.service))
    return 0
