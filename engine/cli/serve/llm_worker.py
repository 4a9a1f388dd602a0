"""``serve llm``: runs the LLM worker, the only process that holds the LLM API key."""

import argparse

from engine.cli.common.component import add_private_dir, add_required_data_dir, run_component
from engine.core.paths import DataPaths
from engine.llm.process import run_llm_worker


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_required_data_dir(parser)
    add_private_dir(parser, "the engine")


def run(args: argparse.Namespace) -> int:
    """Run the LLM worker until standard input closes."""
    return run_component(run_llm_worker(DataPaths(args.data_dir, args.private_dir)))
