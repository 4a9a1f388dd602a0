"""Remembers which passwords a store has rejected, across collectors, restarts and runs of ``inspect``.

The record is a file, and deleting the file allows another attempt.
"""

import hashlib
import threading
from collections import defaultdict
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import msgspec
import platformdirs

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import replace_file
from engine.observe.checks.datastores.read.credentials import MAX_FILE_BYTES, account_file

RETRY_DENIED_MS = 900_000
"""Time until a rejected login is repeated. Each attempt writes an error to the store's log."""
MAX_RETRY_DENIED_MS = 86_400_000
"""The pause after a rejected password doubles up to this limit."""
MAX_COUNTED_FAILURES = 2
"""The limit in a store that counts consecutive failures. Its lowest common threshold is three."""
MAX_RECORDS = 8
MAX_REASON_CHARS = 200
_LOCKS: defaultdict[Path, threading.RLock] = defaultdict(threading.RLock)
_UNSAVED: dict[Path, list[Rejection]] = {}
"""The records that no directory could take, as in a read-only container."""


class Attempt(NamedTuple):
    """What identifies a login. MySQL may have one account for its socket and another for TCP."""

    account: str
    is_socket: bool

    @classmethod
    def of(cls, address: str, user: str, password: str, *, is_socket: bool) -> Attempt:
        # The digest shows a new password, but is too short to reveal one.
        digest = hashlib.sha256(password.encode(errors="replace")).hexdigest()[:4]
        return cls(f"{user}@{address}#{digest}", is_socket)


class Rejection(msgspec.Struct, frozen=True):
    """A series of rejections of one login."""

    attempt: Attempt
    server_pid: int
    count: int
    at_ms: int
    reason: str


class RejectedLogins:
    """The rejected logins of one store."""

    def __init__(
        self, directory: Path | None, service: str, server_pid: int, *, locks_accounts: bool
    ) -> None:
        """``server_pid`` is 0 if it is unknown. Without a writable ``directory``, the user's is used."""
        shared = platformdirs.user_state_path("incident-commander") / "logins"
        self._files = [account_file(it, service, "rejected") for it in (directory, shared) if it]
        self._server_pid = server_pid
        self._locks_accounts = locks_accounts
        self.lock = _LOCKS[self._files[0]]
        """Held during a login, so that two collectors do not both try a wrong password."""

    def files(self) -> list[Path]:
        """Return the files that hold records about this server."""
        return [it for it in self._files if self._current(_stored_in(it))]

    def forbidding(self, attempt: Attempt, now_ms: int) -> Rejection | None:
        """Return the rejection because of which ``attempt`` must not be made now, if there is one."""
        records = [it for it in self._read() if it.attempt.account == attempt.account]
        if (own := next((it for it in records if it.attempt == attempt), None)) is None:
            return None
        is_spent = self._locks_accounts and sum(it.count for it in records) >= MAX_COUNTED_FAILURES
        wait_ms = min(RETRY_DENIED_MS * 2 ** min(own.count - 1, 8), MAX_RETRY_DENIED_MS)
        # ``now_ms`` is the start of a reader's run, which may precede another reader's rejection.
        return own if is_spent or abs(now_ms - own.at_ms) < wait_ms else None

    def add(self, attempt: Attempt, now_ms: int, reason: str) -> None:
        """Record that the store has rejected ``attempt``."""
        records = self._read()
        count = 1 + max((it.count for it in records if it.attempt == attempt), default=0)
        new = Rejection(attempt, self._server_pid, count, now_ms, reason[:MAX_REASON_CHARS])
        self._write([*(it for it in records if it.attempt != attempt), new][-MAX_RECORDS:])

    def remove(self, attempt: Attempt | None = None) -> None:
        """Forget the rejections of a login that has worked, or by default those of all logins."""
        records = self._read()
        if (kept := [it for it in records if attempt not in (None, it.attempt)]) != records:
            self._write(kept)

    def _read(self) -> list[Rejection]:
        stored = (it for file in self._files for it in _stored_in(file))
        return self._current([*_UNSAVED.get(self._files[0], ()), *stored])

    def _current(self, records: list[Rejection]) -> list[Rejection]:
        # A restart resets the server's count of failures, and may have loaded the account.
        pid = self._server_pid
        current = (it for it in records if not pid or it.server_pid in (0, pid))
        return list({it.attempt: it for it in sorted(current, key=lambda it: it.at_ms)}.values())

    def _write(self, records: list[Rejection]) -> None:
        _UNSAVED[self._files[0]] = records
        for file in self._files:
            with suppress(OSError):
                if unsaved := _UNSAVED.get(self._files[0]):
                    # A missing data directory is not created.
                    file.parent.mkdir(0o700, parents=file == self._files[-1], exist_ok=True)
                    replace_file(file, msgspec.json.encode(unsaved), mode=0o600)
                    del _UNSAVED[self._files[0]]
                else:
                    file.unlink(missing_ok=True)


def _stored_in(file: Path) -> list[Rejection]:
    try:
        data = read_bounded_bytes(file, MAX_FILE_BYTES, "delete it")
        return msgspec.json.decode(data, type=list[Rejection])
    except OSError, Malformed, msgspec.DecodeError:
        return []
