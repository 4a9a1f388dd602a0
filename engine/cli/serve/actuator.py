"""``serve actuator``: runs the process that executes the fixes the agents have agreed on."""

import argparse
import os

from engine.cli import CommandError
from engine.cli.common.component import (
    add_distributed_arguments,
    add_required_data_dir,
    address,
    paths_of,
    prioritize,
    run_component,
)
from engine.core.process.exit_record import recording_exit
from engine.server.actuator.actuator_process import RemoteActuatorAddresses, run_actuator
from engine.stream import local_instances


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_required_data_dir(parser)
    add_distributed_arguments(parser)
    parser.add_argument(
        "--freeze-at",
        type=address,
        metavar="HOST:PORT",
        help=(
            "listen for freeze and unfreeze commands at this address; needs --bus (default: "
            "a socket in the data directory)"
        ),
    )
    parser.add_argument(
        "--register",
        action="store_true",
        help=(
            "let the current OS user's commands find this Incident Commander instance, even "
            "if another user runs its engine"
        ),
    )


def run(args: argparse.Namespace) -> int:
    """Run the actuator until standard input closes."""
    paths = paths_of(args)
    if bool(args.bus) != (args.freeze_at is not None):
        raise CommandError(
            "--bus and --freeze-at must be used together; give both or neither", exit_code=2
        )
    prioritize(paths)
    registration = local_instances.register(paths, os.getpid()) if args.register else None
    remote = RemoteActuatorAddresses(args.bus, args.freeze_at) if args.bus else None
    try:
        with recording_exit(paths.notifier_dir, "actuator"):
            return run_component(run_actuator(paths, remote))
    finally:
        if registration is not None:
            registration.unlink(missing_ok=True)
