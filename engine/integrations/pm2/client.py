"""Requests to a PM2 daemon's socket. The ``pm2`` command would start Node.js, and a missing daemon.

A message (AMP version 1) is a byte with the version and the number of parts, and then each part
with its length. The first part is the call or its result, and the second is the request's ID.
"""

import asyncio
import os
import socket
import struct

import msgspec

from engine.integrations.pm2.binding import pm2_line
from engine.integrations.pm2.state import Pm2Instance
from engine.observe.host import files
from engine.observe.host.processes import proc_path
from engine.observe.host.readings import reading
from engine.observe.platforms.accounts import account_of, may_report
from engine.observe.platforms.observed_state import StateUnavailableError

TIMEOUT_S = 5.0
MAX_REPLY_BYTES = 16 << 20
"""An instance takes about 10 KB."""
_TWO_PARTS = 0x12


class DaemonDownError(StateUnavailableError):
    """The daemon is not running."""


class _Reply(msgspec.Struct):
    args: tuple[msgspec.Raw, ...] | None = None
    """Missing after an error, whose text may quote the application's settings."""


def daemon_started_ns(home: str) -> int:
    """Return when the daemon created its socket, which identifies the daemon, or 0 without one."""
    try:
        return files.status(f"{home}/rpc.sock", follow=False).st_mtime_ns
    except OSError:
        return 0


async def list_applications(user: str, home: str) -> dict[str, list[Pm2Instance]]:
    """Return the instances of each application of a daemon.

    Raises:
        StateUnavailableError: The daemon is not running or does not respond.
    """
    instances = await _list_instances(user, home)
    uid, found = account_of(user).pw_uid, dict[str, list[Pm2Instance]]()
    for it in instances:
        is_foreign = it.is_running and not may_report(uid, it.pid or 0)
        checked = msgspec.structs.replace(it, pid=0) if is_foreign else it
        found.setdefault(str(it.env.name), []).append(checked)
    # The outgoing process of a reload would look like one more instance.
    return {
        name: [it for it in rows if isinstance(it.pm_id, int)] or rows
        for name, rows in found.items()
    }


# Only the decoded fields are returned, because the reply has the environment of each application.
@reading("pm2.instances", classes=(DaemonDownError, StateUnavailableError))
async def _list_instances(user: str, home: str) -> list[Pm2Instance]:
    reply = await call_pm2(user, home, "getMonitorData", {})
    try:
        return msgspec.json.decode(reply, type=list[Pm2Instance], strict=False)
    except ValueError:
        raise StateUnavailableError("PM2 returned an invalid list of applications") from None


async def call_pm2(
    user: str, home: str, method: str, argument: object, timeout_s: float = TIMEOUT_S
) -> bytes:
    """Call a method of the daemon, and return its result as JSON.

    Raises:
        StateUnavailableError: The daemon is not running, does not respond or rejects the call.
    """
    call = msgspec.json.encode({"type": "call", "method": method, "args": [argument]})
    parts = b"".join(struct.pack("!I", len(it)) + it for it in (b"j:" + call, b"s:1"))
    try:
        async with asyncio.timeout(timeout_s):
            body = await _exchange(account_of(user).pw_uid, home, bytes([_TWO_PARTS]) + parts)
        if results := msgspec.json.decode(body.removeprefix(b"j:"), type=_Reply).args:
            return bytes(results[0])
        problem = f"rejected the request {method}"
    except FileNotFoundError, ConnectionRefusedError:
        why = f"the PM2 daemon of {user} is not running"
        raise DaemonDownError(why, pm2_line(user, home, "resurrect")) from None
    except TimeoutError:
        problem = f"did not respond within {timeout_s:g} s"
    except OSError as error:
        raise StateUnavailableError(
            f"the PM2 daemon of {user} cannot be reached: {(error.strerror or str(error)).lower()}",
            pm2_line(user, home, "list"),
            is_denied=isinstance(error, PermissionError),
        ) from None
    except EOFError, ValueError, RecursionError:
        problem = "sent an invalid response"
    raise StateUnavailableError(f"the PM2 daemon of {user} {problem}", pm2_line(user, home, "list"))


async def _exchange(uid: int, home: str, request: bytes) -> bytes:
    # The user controls this path, so the socket is pinned and checked before root connects.
    pinned = os.open(f"{home}/rpc.sock", os.O_PATH)
    try:
        if uid not in (0, os.fstat(pinned).st_uid):
            raise PermissionError("its socket belongs to another user")
        reader, writer = await asyncio.open_unix_connection(proc_path("self", f"fd/{pinned}"))
    finally:
        os.close(pinned)
    try:
        peer = writer.get_extra_info("socket").getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
        if struct.unpack("iII", peer)[1] != uid:
            raise PermissionError("another user listens on its socket")
        writer.write(request)
        header, length = struct.unpack("!BI", await reader.readexactly(5))
        if header != _TWO_PARTS or length > MAX_REPLY_BYTES:
            raise ValueError("not a reply")
        return await reader.readexactly(length)
    finally:
        writer.transport.abort()
