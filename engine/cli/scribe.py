"""``main.py scribe``: runs the LLM worker, the only process that holds the LLM API key."""

import argparse

from engine.cli.part import add_private_dir, add_run_dir, run_part
from engine.paths import RunPaths
from engine.scribe.process import run_scribe

__all__ = ["add_arguments", "run"]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_run_dir(parser)
    add_private_dir(parser, "the engine")


def run(args: argparse.Namespace) -> int:
    """Run the LLM worker until standard input closes."""
    return run_part(run_scribe(RunPaths(args.run_dir, args.private_dir)))
