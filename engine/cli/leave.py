"""``main.py leave``: removes this node from its swarm."""

import argparse

from engine.cli import CommandError
from engine.cli import install_systemd as keep_by_systemd
from engine.core.codec import Malformed
from engine.core.paths import RunPaths
from engine.core.process.instance_lock import holder_of, is_taken
from engine.server.nodes.directories import places_here
from engine.server.nodes.membership import Papers

__all__ = ["add_arguments", "run"]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "swarm", nargs="?", help="which one, where this machine is a place of several"
    )


def run(args: argparse.Namespace) -> int:
    """Remove this node's keys and print the remaining steps.

    Raises:
        CommandError: This machine is not a node, or the node process is still running.
    """
    found = [it for it in places_here() if args.swarm in (None, it.name)]
    if len(found) != 1:
        names = ", ".join(it.name for it in places_here())
        raise CommandError(
            f"leave which swarm? this machine is a place of {names}"
            if names
            else "this machine is no place of a swarm",
            exit_code=2,
        )
    papers = Papers(RunPaths(found[0]))
    keep_by_systemd.remove_place(found[0])
    if is_taken(papers.paths.actuator):
        pid = holder_of(papers.paths.actuator)
        raise CommandError(f"it still runs here: end it first{f', with kill {pid}' if pid else ''}")
    try:
        name = papers.known.person
    except Malformed as error:
        raise CommandError(str(error)) from None
    papers.forget()
    print(
        f"the keys of {name} are removed; what ran here is still in the fleet until somebody says there:"
    )
    print(f"\n  main.py place remove {name}\n")
    print(f"left, with its journal: {papers.paths.root}")
    return 0
