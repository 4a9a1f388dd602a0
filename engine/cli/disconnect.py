"""``main.py disconnect``: uninstalls what ``connect --keep`` installed."""

import argparse
from pathlib import Path

from engine.cli.connect import FILE

__all__ = ["add_arguments", "run"]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "file",
        nargs="?",
        type=Path,
        default=Path(FILE),
        metavar="FILE",
        help=f"the file that connect wrote (default: {FILE})",
    )


def run(args: argparse.Namespace) -> int:
    """Uninstall the service and print what remains."""
    from engine.cli.applied_permissions import tell_of_rights
    from engine.cli.install import disconnect

    ran_there = args.file.with_suffix(".kubernetes.yaml").exists()
    code = disconnect(args.file)
    if not ran_there:  # An in-cluster installation is removed together with its permissions.
        tell_of_rights(args.file)
    return code
