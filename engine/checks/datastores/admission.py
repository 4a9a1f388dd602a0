"""Tells from a database's own files whether it admits its administrator without a password. No I/O.

A failed login is counted and can lock the account, so a login is never tried just to find out.
"""

import json
import re
from enum import Enum
from typing import Any

MAX_ROW_BYTES = 4_096
_MARIADB_ROOT = re.compile(rb"localhost.{0,2}root.{0,4}(?=\{\")", re.DOTALL)
_MYSQL_ROOT = re.compile(
    rb"localhost {51,246}root {28}.{13}[\1\2]{29}.{17,600}?([a-z][a-z\d_]{5,40}) {20,}(.)",
    re.DOTALL,
)
"""A row of mysql.user: its key, InnoDB's header, the privileges, the plugin and the hash's first byte."""
_PASSWORD_PLUGINS = ("mysql_native_password", "caching_sha2_password")


class Admission(Enum):
    """Whom a server admits as its administrator on its Unix socket, strictest first."""

    NOBODY = 0
    """A password is needed."""
    UNKNOWN = 1
    PEER = 2
    """The operating-system user with the same name."""
    ANYBODY = 3


def mariadb_admission(table: bytes) -> Admission:
    """Return the admission of root, from the data file of ``mysql.global_priv``."""
    rows = (table[it.end() : it.end() + MAX_ROW_BYTES] for it in _MARIADB_ROOT.finditer(table))
    return _strictest([_mariadb_row(it.decode("latin-1")) for it in rows])


def _mariadb_row(text: str) -> Admission:
    try:
        row: dict[str, Any] = json.JSONDecoder().raw_decode(text)[0]
        plugins = [it.get("plugin") for it in (row, *row.get("auth_or", ()))]
    except (ValueError, TypeError, AttributeError, RecursionError):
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


def postgres_admission(rules: str, user: str, database: str) -> Admission:
    """Return the admission of ``user`` by the first rule of ``pg_hba.conf`` that names it or all users."""
    for line in rules.replace("\\\n", "").splitlines():
        match re.sub(r",\s+", ",", line.partition("#")[0].replace('"', "")).split():
            case ["local", databases, users, method, *_]:
                names = {"all", database, *(("sameuser",) if database == user else ())}
                if names & {*databases.split(",")} and {"all", user} & {*users.split(",")}:
                    methods = {"peer": Admission.PEER, "ident": Admission.PEER}
                    return (methods | {"trust": Admission.ANYBODY}).get(method, Admission.NOBODY)
            case _:
                pass
    return Admission.UNKNOWN
