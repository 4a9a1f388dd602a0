"""Reads the files that show whether a database admits this process as its administrator."""

import posixpath
import re
import time
from collections.abc import Iterator
from functools import lru_cache

from engine.checks.datastores.admission import (
    Admission,
    mariadb_admission,
    mysql_admission,
    postgres_admission,
)
from engine.checks.datastores.read.processes import ServerProcess
from engine.checks.datastores.settings import StoreType
from engine.host import identity
from engine.host.processes import proc_text, read_blocks
from engine.host.readings import reading

BLOCK_BYTES = 1 << 20
"""A multiple of every page size, so that no row is split."""
MAX_BLOCKS = 32
"""The table of accounts is created with the server, so it is near the start of its file."""
REREAD_S = 60
_SETTING = r"(?m)^(?:--|-c)?\s*{}\s*=\s*'?([^'\n#]+)"


def admits_administrator(
    server: ServerProcess, user: str, database: str, *, if_unknown: bool = False
) -> bool:
    """Check, without a login, whether ``server`` would admit this process as ``user``."""
    if server.type is StoreType.MYSQL:
        admission, is_peer = _mysql(server.pid), identity.is_root()
    else:
        # PgBouncer always admits its own operating-system user to its console.
        admission, is_peer = Admission.PEER, identity.own_uid() in (0, server.uid)
        if server.type is StoreType.POSTGRES:
            admission = _postgres(server.pid, user, database)
    if admission is Admission.UNKNOWN:
        return if_unknown
    return admission is Admission.ANYBODY or (admission is Admission.PEER and is_peer)


@reading("postgres.admission")
def _postgres(pid: int, user: str, database: str) -> Admission:
    return postgres_admission(_hba_rules(pid), user, database)


@reading("mysql.admission")
def _mysql(pid: int) -> Admission:
    if table := b"".join(_blocks(pid, "mysql/global_priv.MAD")):
        return mariadb_admission(table)
    return _tablespace(pid, int(time.monotonic() // REREAD_S))


@lru_cache(maxsize=16)
def _tablespace(pid: int, _period: int) -> Admission:
    return mysql_admission(b"".join(it for it in _blocks(pid, "mysql.ibd") if b"root    " in it))


def _hba_rules(pid: int) -> str:
    def text(path: str) -> str:
        return next(_blocks(pid, path), b"").decode(errors="replace")

    def setting(name: str, lines: str) -> str:
        return "".join(re.findall(_SETTING.format(name), lines)[-1:]).strip()

    arguments = proc_text(pid, "cmdline").replace("\0", "\n")
    directory = "".join(re.findall(r"(?m)^-D\n?(/.*)", arguments)[-1:])
    main = setting("config[_-]file", arguments) or posixpath.join(directory, "postgresql.conf")
    named = setting("hba[_-]file", f"{text(main)}\n{text('postgresql.auto.conf')}\n{arguments}")
    return text(named or posixpath.join(directory, "pg_hba.conf"))


def _blocks(pid: int, path: str) -> Iterator[bytes]:
    return read_blocks(pid, path, BLOCK_BYTES, MAX_BLOCKS)
