"""``main.py teller``: runs the notifier, the only process that holds the notification tokens."""

import argparse

from engine.cli.component import add_private_dir, add_run_dir, run_part
from engine.core.paths import RunPaths
from engine.notify.process import run_teller, until_replaced

__all__ = ["add_arguments", "run"]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_run_dir(parser)
    add_private_dir(parser, "the engine")


def run(args: argparse.Namespace) -> int:
    """Run the notifier until it is asked to stop or a new engine starts its own notifier."""
    paths = RunPaths(args.run_dir, args.private_dir)
    return run_part(run_teller(paths), outlast=lambda: until_replaced(paths))
