"""``admin uninstall``: removes the service that ``connect --install`` installed."""

import argparse
from pathlib import Path

from engine.cli.connect.command import FILE


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "file",
        nargs="?",
        type=Path,
        default=Path(FILE),
        metavar="FILE",
        help=(
            "uninstall the Incident Commander instance that uses this settings file "
            f"(default: {FILE})"
        ),
    )


def run(args: argparse.Namespace) -> int:
    """Uninstall the engine's system service, and print which files and permissions are left over."""
    from engine.cli.admin.applied_permissions import print_permission_cleanup
    from engine.cli.install.service import uninstall_engine

    ran_there = args.file.with_suffix(".kubernetes.yaml").exists()
    code = uninstall_engine(args.file)
    if not ran_there:  # An in-cluster installation is removed together with its permissions.
        print_permission_cleanup(args.file)
    return code
