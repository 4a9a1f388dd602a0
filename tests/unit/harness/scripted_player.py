"""A player that runs the steps on its command line, and fails after two of them."""

import os
import socket
import subprocess
import sys
import time

from lab.harness.player import (
    HarnessError,
    player_process,
    report,
    run_directory,
    send_result,
    start_loopback,
)

if __name__ == "__main__":
    with player_process():
        for number, step in enumerate(sys.argv[1:]):
            if step == "fail" or number == 2:
                raise HarnessError("the fleet is broken")
            report(f"running {step}")
            subprocess.run(("printf", "output of a child"), check=True)
            if step == "hang":
                time.sleep(600)
            if step == "interfaces":
                start_loopback()
                send_result(" ".join(name for _, name in socket.if_nameindex()))
            elif step == "variables":
                send_result(" ".join(os.environ))
            else:
                send_result(f"{step} in {run_directory().name}", step)
