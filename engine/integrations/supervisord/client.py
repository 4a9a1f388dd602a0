"""A supervisord client: XML-RPC over a Unix socket, with one request per connection."""

import asyncio
import shlex
from http import HTTPStatus
from pathlib import Path
from typing import Any
from xml.parsers.expat import ExpatError
from xmlrpc.client import Fault, dumps, loads

import aiohttp

from engine.core.io.http_body import read_up_to
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.host import files, identity
from engine.observe.host.readings import reading
from engine.observe.platforms.accounts import user_name
from engine.observe.platforms.observed_state import StateUnavailableError

REQUEST_TIMEOUT_S = 3.0
MAX_ANSWER_BYTES = 2 << 20
"""Enough for a thousand programs with all their settings."""


@reading(
    "supervisord.call",
    key=lambda binding, method, *of, **_: [binding.socket, method, *of],
    classes=(Fault, StateUnavailableError),
)
async def call_supervisord(
    binding: Supervisord, method: str, *of: str | bool | int, timeout_s: float = REQUEST_TIMEOUT_S
) -> Any:  # noqa: ANN401 -- as XML-RPC has it
    """Call a supervisord method and return its result.

    Raises:
        Fault: supervisord rejects the call.
        StateUnavailableError: supervisord does not respond.
    """
    body = dumps(of, f"supervisor.{method}")
    headers = {"Content-Type": "text/xml"}
    if binding.username:
        password = _password(Path(binding.password_file))
        headers["Authorization"] = aiohttp.encode_basic_auth(binding.username, password)
    try:
        async with (
            asyncio.timeout(timeout_s),
            aiohttp.ClientSession(connector=aiohttp.UnixConnector(binding.socket)) as session,
            session.post("http://supervisor/RPC2", data=body, headers=headers) as response,
        ):
            if response.status != HTTPStatus.OK:
                raise _refused(binding, response.status)
            answer = await read_up_to(MAX_ANSWER_BYTES + 1, response.content)
        return parse_rpc_response(answer)
    except TimeoutError:
        raise StateUnavailableError(f"supervisord did not respond within {timeout_s:g} s") from None
    except (aiohttp.ClientError, OSError) as error:
        raise _unreachable(binding, error) from None
    except (ExpatError, IndexError, ValueError) as error:
        raise StateUnavailableError(
            f"{binding.socket} returned an invalid supervisord response: {error}"
        ) from None


def parse_rpc_response(answer: bytes) -> Any:  # noqa: ANN401 -- as XML-RPC has it
    """Return the result in an XML-RPC response from supervisord.

    Raises:
        Fault: supervisord rejected the call.
        ExpatError, IndexError, ValueError: The response is invalid or too long.
    """
    if len(answer) > MAX_ANSWER_BYTES:
        raise ValueError(f"the response exceeds {MAX_ANSWER_BYTES >> 20} MiB")
    if b"<!DOCTYPE" in answer:
        raise ValueError(
            "the response contains a DOCTYPE, which is not allowed"
        )  # XML entities could expand to gigabytes.
    return loads(answer)[0][0]


def _refused(binding: Supervisord, status: int) -> StateUnavailableError:
    if status == HTTPStatus.UNAUTHORIZED:
        why = "supervisord rejected the username or password"
        return StateUnavailableError(
            why, "grep -A5 unix_http_server /etc/supervisor/supervisord.conf"
        )
    return StateUnavailableError(f"{binding.socket} returned HTTP status {status}")


def _unreachable(binding: Supervisord, error: Exception) -> StateUnavailableError:
    number = error.errno if isinstance(error, OSError) else None
    path = binding.socket
    if isinstance(error, PermissionError) or number in {1, 13}:
        who = user_name(identity.own_uid())
        why = (
            f"{path}: permission denied; supervisord recreates its socket at each start, so for a "
            f"permanent fix, set chmod=0770 and chown=OWNER:GROUP in [unix_http_server], with a group of {who}"
        )
        return StateUnavailableError(
            why, shlex.join(("sudo", "setfacl", "-m", f"u:{who}:rw", path)), is_denied=True
        )
    if not files.exists(path):
        return StateUnavailableError(f"{path}: no such socket", "sudo systemctl start supervisor")
    return StateUnavailableError(
        f"{path}: cannot connect: {error}", "sudo systemctl restart supervisor"
    )


def _password(path: Path) -> str:
    try:
        mode = files.status(path).st_mode & 0o777
        password = files.read_bytes(path).decode("utf-8-sig").strip("\r\n")
    except (OSError, UnicodeDecodeError) as error:
        raise StateUnavailableError(
            f"{path}: cannot read the password: {error}",
            f"ls -l {path}",
            is_denied=isinstance(error, PermissionError),
        ) from None
    if mode & 0o077:
        raise StateUnavailableError(
            f"{path}: other users can read this password", f"chmod 600 {path}"
        )
    return password
