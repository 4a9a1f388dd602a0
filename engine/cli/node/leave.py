"""``node leave``: removes this node from its swarm."""

import argparse

from engine.cli import CommandError
from engine.cli.install import systemd as install_systemd
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.process.instance_lock import is_locked, lock_holder_pid
from engine.server.nodes.directories import local_node_dirs
from engine.server.nodes.membership import NodeCredentials


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "swarm",
        nargs="?",
        help=(
            "disconnect this machine from the Incident Commander installation with this name; "
            "needed only if the machine has joined several"
        ),
    )


def run(args: argparse.Namespace) -> int:
    """Remove this node's keys and print the remaining steps.

    Raises:
        CommandError: This machine is not a node, or the node process is still running.
    """
    found = [it for it in local_node_dirs() if args.swarm in (None, it.name)]
    if len(found) != 1:
        names = ", ".join(it.name for it in local_node_dirs())
        raise CommandError(
            f"name the swarm to leave. This machine is a node of: {names}"
            if names
            else "this machine is not a node of any swarm",
            exit_code=2,
        )
    credentials = NodeCredentials(DataPaths(found[0]))
    install_systemd.uninstall_node(found[0])
    if is_locked(credentials.paths.actuator):
        pid = lock_holder_pid(credentials.paths.actuator)
        raise CommandError(
            f"the node is still running. Stop it first{f': kill {pid}' if pid else ''}"
        )
    try:
        name = credentials.known.person
    except Malformed as error:
        raise CommandError(str(error)) from None
    credentials.forget()
    print(
        f"the keys of {name} were deleted. Its services stay in the fleet until you run "
        "this on the engine's host:"
    )
    print(f"\n  {COMMAND} node remove {name}\n")
    print(f"the node's data directory and journal were kept: {credentials.paths.root}")
    return 0
