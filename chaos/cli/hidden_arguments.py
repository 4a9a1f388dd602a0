"""Hides the drill's name from the command line, which any process could read.

The command re-executes itself in the same process with only a file descriptor as its argument. The
descriptor refers to an in-memory file that holds the original arguments.
"""

import argparse
import json
import os
import sys

from engine.core.process.descriptors import memfd_create

_OPTION = "--concealed"


def add_descriptor_option(parser: argparse.ArgumentParser) -> None:
    """Add the hidden option that passes the file descriptor."""
    parser.add_argument(_OPTION, type=int, default=None, help=argparse.SUPPRESS)


def hide_arguments(args: argparse.Namespace) -> argparse.Namespace:
    """Return the user's arguments, after re-executing to remove them from the command line."""
    # Skip the functions that main.py injects: it injects them again after the exec.
    given = {
        name: value
        for name, value in vars(args).items()
        if name != "concealed" and not callable(value)
    }
    if args.concealed is None:
        descriptor = memfd_create("request")
        os.set_inheritable(descriptor, True)
        os.write(descriptor, json.dumps(given).encode())
        os.lseek(descriptor, 0, os.SEEK_SET)
        sys.stdout.flush()
        program = [sys.executable, sys.argv[0], *args.command.split(), _OPTION, str(descriptor)]
        os.execv(sys.executable, program)  # noqa: S606 -- ourselves, with fewer words
    with os.fdopen(args.concealed, "rb") as file:
        return argparse.Namespace(**json.load(file))
