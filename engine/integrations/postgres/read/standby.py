"""Reads the state of a PostgreSQL replica, and tests whether its primary accepts connections."""

import re
import socket
import struct
from collections.abc import Callable
from typing import Any
from urllib.parse import parse_qsl, unquote, urlencode, urlsplit

from engine.integrations.postgres.standby import Standby
from engine.observe.checks.datastores.read.access import StoreAccess
from engine.observe.host.effects import ConnectionTest
from engine.observe.host.local import HOST, Endpoint
from engine.observe.host.processes import network_of
from engine.observe.host.readings import reading

SILENT_MS = 5_000
"""A stream from a dead host stays open for a minute, so a stream that is this silent is tested."""
PROBE_TIMEOUT_S = 2.0
RECEIVER = """
SELECT current_setting('primary_conninfo'), r.pid IS NOT NULL, r.sender_host, r.sender_port,
  (extract(epoch FROM now() - r.last_msg_receipt_time) * 1000)::bigint, pg_is_wal_replay_paused(),
  pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn(),
  (extract(epoch FROM now() - pg_last_xact_replay_timestamp()
    - current_setting('recovery_min_apply_delay')::interval) * 1000)::bigint,
  (extract(epoch FROM pg_last_xact_replay_timestamp()) * 1000)::bigint
FROM (SELECT) one LEFT JOIN pg_stat_wal_receiver r ON r.status = 'streaming'
WHERE pg_is_in_recovery()"""
_REFUSALS = """
SELECT * FROM (SELECT rolname, CASE WHEN NOT rolcanlogin THEN 'which is not permitted to log in (NOLOGIN)'
  WHEN NOT (rolreplication OR rolsuper) THEN 'which lacks the attribute REPLICATION'
  WHEN rolvaliduntil < now() THEN 'whose password has expired' END FROM pg_roles) t (name, refusal)
WHERE refusal IS NOT NULL LIMIT 1000"""
_OPTION = re.compile(r"(\w+)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|((?:[^\s\\]|\\.)*))")
_PROTOCOL = 3 << 16
_NOT_READY = b"C57P03\0"


def read_standby(query: Callable[[str], list[list[Any]]], access: StoreAccess) -> Standby | None:
    """Return the state of a replica, or None if the server does not show it."""
    rows = query(RECEIVER)
    if not rows:
        return None
    conninfo, is_streaming, sender, sender_port, silent_ms, is_paused, has_backlog = rows[0][:7]
    lag_ms, replayed_ms = rows[0][7:]
    host, port, user = primary_address(conninfo)
    if is_streaming and sender:
        host, port = sender, str(sender_port)
    is_stopped = bool(conninfo) and not is_streaming
    # Only the replica's own network shows what the replica can reach.
    is_local = access.server is not None and network_of(access.server.pid) == network_of("self")
    is_up = None
    if is_local and (is_stopped or (silent_ms or 0) >= SILENT_MS):
        is_up = _accepts(host, port, user if is_stopped else "")
    refusals = query(_REFUSALS) if is_stopped else ()
    return Standby(
        upstream=f"{host or 'localhost'}:{port}" if conninfo else "",
        user=user,
        is_streaming=not is_stopped,
        is_primary_up=is_up,
        refusal=next((text for name, text in refusals if name == user), ""),
        is_paused=is_paused,
        has_backlog=bool(has_backlog),
        lag_ms=max(0, lag_ms or 0) if has_backlog else 0,
        replayed_ms=max(0, replayed_ms or 0),
    )


def primary_address(conninfo: str) -> tuple[str, str, str]:
    """Return the host, port and user of a libpq connection string. Its password is never used."""
    options = {key: quoted or plain for key, quoted, plain in _OPTION.findall(conninfo)}
    if conninfo.startswith(("postgres://", "postgresql://")):
        try:
            url = urlsplit(conninfo)
            options = {"host": url.hostname or "", "port": str(url.port or "")}
            options |= {"user": unquote(url.username or ""), **dict(parse_qsl(url.query))}
        except ValueError:
            options = {}
    host = options.get("hostaddr") or options.get("host", "")
    return host, options.get("port") or "5432", options.get("user") or "postgres"


def without_password(row: list[Any]) -> list[Any]:
    """Return a row of ``RECEIVER`` whose connection string has only the host, the port and the user."""
    host, port, user = primary_address(row[0])
    options = {"host": host, "port": port, "user": user}
    return [row[0] and f"postgres://?{urlencode(options)}", *row[1:]]


@reading("postgres.readiness")
def _accepts(host: str, port: str, user: str) -> bool | None:
    """Check whether a server accepts connections. Return None if the address cannot be tested.

    With ``user``, this begins a login as ``pg_isready`` does, to recognise a server that hangs or
    is still starting. It sends no password.
    """
    if not re.fullmatch(r"[\w.:-]+", host) or not port.isdecimal():
        return None
    endpoint = Endpoint(host=host, port=int(port))
    try:
        with HOST.connect(ConnectionTest.READINESS, endpoint, PROBE_TIMEOUT_S) as opened:
            if not user:
                return True
            options = f"user\0{user}\0replication\0true\0\0".encode()
            opened.sendall(struct.pack("!II", 8 + len(options), _PROTOCOL) + options)
            response = opened.recv(1_024)
    except socket.gaierror, UnicodeError, OverflowError:
        return None
    except OSError:
        return False
    return bool(response) and _NOT_READY not in response
