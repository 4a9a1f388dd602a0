"""``main.py scribe``: runs the LLM worker, the only process that holds the LLM API key."""

import argparse

from engine.cli.component import add_private_dir, add_run_dir, run_part
from engine.core.paths import RunPaths
from engine.llm.process import run_scribe

__all__ = ["add_arguments", "run"]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_run_dir(parser)
    add_private_dir(parser, "the engine")


def run(args: argparse.Namespace) -> int:
    """Run the LLM worker until standard input closes."""
    return run_part(run_scribe(RunPaths(args.run_dir, args.private_dir)))
