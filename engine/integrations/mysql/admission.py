"""Finds in the files of MySQL or MariaDB whether root can log in without a password. No I/O."""

import json
import re
from typing import Any

from engine.observe.checks.datastores.profile import Admission

MAX_ROW_BYTES = 4_096
_MARIADB_ROOT = re.compile(rb"localhost.{0,2}root.{0,4}(?=\{\")", re.DOTALL)
_MYSQL_ROOT = re.compile(
    rb"localhost {51,246}root {28}.{13}[\1\2]{29}.{17,600}?([a-z][a-z\d_]{5,40}) {20,}(.)",
    re.DOTALL,
)
"""A row of mysql.user: its key, InnoDB's header, the privileges, the plugin and the hash's first byte."""
_PASSWORD_PLUGINS = ("mysql_native_password", "caching_sha2_password")


def mariadb_admission(table: bytes) -> Admission:
    """Return the admission of root, from the data file of ``mysql.global_priv``."""
    rows = (table[it.end() : it.end() + MAX_ROW_BYTES] for it in _MARIADB_ROOT.finditer(table))
    return _strictest([_mariadb_row(it.decode("latin-1")) for it in rows])


def _mariadb_row(text: str) -> Admission:
    try:
        row: dict[str, Any] = json.JSONDecoder().raw_decode(text)[0]
        plugins = [it.get("plugin") for it in (row, *row.get("auth_or", ()))]
    except ValueError, TypeError, AttributeError, RecursionError:
        return Admission.NOBODY
    if row.get("account_locked"):
        return Admission.NOBODY
    if plugins[0] in (None, *_PASSWORD_PLUGINS) and not row.get("authentication_string"):
        return Admission.ANYBODY
    return Admission.PEER if "unix_socket" in plugins else Admission.NOBODY


def mysql_admission(tablespace: bytes) -> Admission:
    """Return the admission of root, from pages of ``mysql.ibd``."""

    def admission(plugin: str, hash_start: bytes) -> Admission:
        if plugin in _PASSWORD_PLUGINS and hash_start == b"\1":  # This is already the next column.
            return Admission.ANYBODY
        return Admission.PEER if plugin == "auth_socket" else Admission.NOBODY

    return _strictest([admission(it[1].decode(), it[2]) for it in _MYSQL_ROOT.finditer(tablespace)])


def _strictest(rows: list[Admission]) -> Admission:
    """Return the strictest version of a row, because a file also holds the replaced ones."""
    return min(rows, key=lambda it: it.value, default=Admission.UNKNOWN)
