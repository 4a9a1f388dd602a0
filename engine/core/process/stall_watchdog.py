"""Ends a process whose event loop hangs, so that its supervisor, systemd or ECS replaces it."""

import asyncio
import faulthandler
import os
import socket
from contextlib import suppress

STALL_TIMEOUT_S = 300.0
WATCHDOG_INTERVAL_S = 10.0


async def exit_if_stalled(*, spares_start: bool = False) -> None:
    """Print the stacks and exit if the loop is blocked for ``STALL_TIMEOUT_S``. Run until cancelled.

    With ``spares_start``, the process may first block for any time, as it does to replay a ledger.
    """
    if spares_start:
        await asyncio.sleep(STALL_TIMEOUT_S / 10)
    try:
        while True:
            with suppress(RuntimeError):  # The timer is a thread, which needs a free PID.
                faulthandler.dump_traceback_later(STALL_TIMEOUT_S, exit=True, file=2)
            await asyncio.sleep(STALL_TIMEOUT_S / 10)
    finally:
        faulthandler.cancel_dump_traceback_later()


async def feed_watchdog() -> None:
    """Send heartbeats until cancelled, if this process's unit has ``WatchdogSec=`` (sd_notify(3))."""
    address = os.environ.get("NOTIFY_SOCKET", "")
    if not address or os.environ.get("WATCHDOG_PID") != str(os.getpid()):
        return
    address = f"\0{address[1:]}" if address.startswith("@") else address
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        while True:
            with suppress(OSError):
                sender.sendto(b"WATCHDOG=1", socket.MSG_DONTWAIT, address)
            await asyncio.sleep(WATCHDOG_INTERVAL_S)
