"""``serve notifier``: runs the notifier, the only process with the channels' credentials."""

import argparse
import os

from engine.cli.common.component import (
    add_private_dir,
    add_required_data_dir,
    prioritize,
    run_component,
)
from engine.core.paths import DataPaths
from engine.server.notifier.notifier_process import run_notifier, until_replaced


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_required_data_dir(parser)
    add_private_dir(parser, "the engine")


def run(args: argparse.Namespace) -> int:
    """Run the notifier until it is asked to stop or a new engine starts its own notifier."""
    paths = DataPaths(args.data_dir, args.private_dir)
    prioritize(paths, is_expendable=False)
    engine_pid = os.getppid()
    return run_component(run_notifier(paths), outlast=lambda: until_replaced(paths, engine_pid))
