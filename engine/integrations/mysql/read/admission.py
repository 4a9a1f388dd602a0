"""Reads the table of accounts from the files of a MySQL or MariaDB server."""

import time
from collections.abc import Iterator
from functools import lru_cache

from engine.integrations.mysql.admission import mariadb_admission, mysql_admission
from engine.observe.checks.datastores.profile import Admission
from engine.observe.host.processes import read_blocks
from engine.observe.host.readings import reading

BLOCK_BYTES = 1 << 20
"""A multiple of every page size, so that no row is split."""
MAX_BLOCKS = 32
"""The table of accounts is created with the server, so it is near the start of its file."""
REREAD_S = 60


@reading("mysql.admission")
def root_admission(pid: int) -> Admission:
    """Return who may log in as root. This is one reading, because the table has the passwords' hashes."""
    if table := b"".join(_blocks(pid, "mysql/global_priv.MAD")):
        return mariadb_admission(table)
    return _tablespace(pid, int(time.monotonic() // REREAD_S))


@lru_cache(maxsize=16)
def _tablespace(pid: int, _period: int) -> Admission:
    return mysql_admission(b"".join(it for it in _blocks(pid, "mysql.ibd") if b"root    " in it))


def _blocks(pid: int, path: str) -> Iterator[bytes]:
    return read_blocks(pid, path, BLOCK_BYTES, MAX_BLOCKS)
