"""Becomes Netdata on a host of a reference fleet: ``python -m lab.bench.netdata_process PEERS``."""

import os
import sys
import tempfile
from pathlib import Path

from lab.bench.peer_fleet import netdata_command

PROGRAM = "usr/sbin/netdata"

if __name__ == "__main__":
    argv, variables = netdata_command(Path(tempfile.mkdtemp()), Path(sys.argv[1]))
    os.execve(argv[0], argv, os.environ | variables)  # noqa: S606 - The program needs no shell.
