"""``admin backup``: saves the data directory of a running or stopped instance to one file."""

import argparse
import shlex
import time
from pathlib import Path

from engine.cli import CommandError
from engine.cli.admin.transfer import TransferProgress
from engine.cli.common.component import add_optional_data_dir, find_instance
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.quantities import format_size
from engine.server.data_dir.backup import back_up


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_optional_data_dir(parser)
    parser.add_argument(
        "file",
        type=Path,
        metavar="FILE",
        help="write the backup to FILE; an existing file is replaced only after the new backup is verified",
    )


def run(args: argparse.Namespace) -> int:
    """Write the backup and print a summary of its contents."""
    paths = find_instance(args.data_dir)
    if not paths.genesis.is_file():
        raise CommandError(f"{paths.root} is not a data directory. Select one with --data-dir")
    try:
        with TransferProgress("saved") as progress:
            heading = back_up(paths, args.file, time.time_ns() // 1_000_000, progress)
    except Malformed as error:
        raise CommandError(str(error)) from None
    packed = format_size(args.file.stat().st_size)
    print(f"{args.file}: {heading.name}, {heading.agents} agents, {heading.files} files, {packed}")
    print(
        "the backup contains private keys: anyone who can read it can impersonate the agents "
        "and you"
    )
    print(f"to restore it, run: {COMMAND} admin restore {shlex.quote(str(args.file))} NEW_DIR")
    return 0
