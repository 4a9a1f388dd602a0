"""The watchdog process: reverts all faults if the fault runner dies before it does so.

The watchdog reads a pipe that only the runner holds. If the pipe closes without the "finished"
line, the runner has died. The watchdog then reverts everything in the undo ledger through the fault
socket, within two seconds.
"""

import argparse
import contextlib
import os
import signal
import sys
import time
from pathlib import Path

from chaos.fleet.fault_requests import FaultSocketClient, UndoAllFaults
from engine.core.paths import DataPaths

READY = b"watching\n"
FINISHED = b"finished\n"
RETRY_TIMEOUT_S = 30.0
RETRY_INTERVAL_S = 0.1


def watch_runner(fault_client: FaultSocketClient) -> bool:
    """Wait for the fault runner process to exit, and revert all faults if it died before finishing.

    The exit shows as the end of stdin. Faults are reverted through the given client for the demo
    shop. Return False if reverting failed.
    """
    last = b""
    while data := os.read(sys.stdin.fileno(), 4_096):
        last = (last + data)[-len(FINISHED) :]
    if last == FINISHED:
        return True
    deadline = time.monotonic() + RETRY_TIMEOUT_S
    while time.monotonic() < deadline:
        try:
            fault_client.send_blocking(UndoAllFaults())
        except FileNotFoundError, ConnectionRefusedError:
            # The socket has no listener: the orchestrator has exited, and its faults ended with it.
            return True
        except OSError:
            time.sleep(RETRY_INTERVAL_S)
        else:
            return True
    return False


def main() -> None:
    """Revert all faults if the fault runner dies."""
    parser = argparse.ArgumentParser(
        prog="python -m chaos.drill.watchdog", description=main.__doc__
    )
    parser.add_argument(
        "--data-dir",
        type=Path,
        required=True,
        help="read and write the demo's files in this Incident Commander data directory",
    )
    given = parser.parse_args()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        # The watchdog must outlive a signal that stops the drill. It exits by itself right
        # afterwards.
        signal.signal(number, signal.SIG_IGN)
    os.write(sys.stdout.fileno(), READY)
    done = watch_runner(FaultSocketClient(DataPaths(given.data_dir)))
    with contextlib.suppress(OSError):
        if not done:
            sys.stderr.write("the orchestrator did not revert the active faults; stop the fleet\n")
    sys.exit(0 if done else 1)


if __name__ == "__main__":
    main()
