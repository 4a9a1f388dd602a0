"""The schema of a service's SQLite file is a part, so that a migration makes an undo wait for approval."""

import sqlite3
import subprocess
import sys
from contextlib import closing, suppress
from random import Random

import pytest

from engine.core.types import ChangeKind
from engine.observe.changes.host.sqlite_format import describe_schema
from tests.unit.changes.test_host_observer import Machine

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="The observer reads /proc.")
COLUMNS = ", ".join(f"column_{it}" for it in range(150))
SCHEMA = "pragma page_size=512; pragma synchronous=off;" + "".join(
    f"create table t{it} ({COLUMNS});" for it in range(30)
)
CLIENT = """import os, sqlite3, sys
database = sqlite3.connect(sys.argv[1])
database.executescript(sys.argv[2])
os._exit(0)  # The write-ahead log stays, as it does while an application runs.
"""


@pytest.mark.parametrize(
    ("journal", "name"), [("wal", "app/db/shop.sqlite3"), ("delete", "state/shop.db")]
)
def test_only_a_committed_migration_is_a_change(tmp_path, journal, name):
    machine = Machine(tmp_path)
    machine.unit(
        "ExecStart=/bin/shop",
        "WorkingDirectory=ROOT/app",
        "Environment=DB=sqlite:///ROOT/state/shop.db",
    )
    path = machine.write(name, "")

    def changes_after(sql):
        subprocess.run([sys.executable, "-Sc", CLIENT, path, sql], check=True)
        return [it for it in machine.read().values() if it.kind is ChangeKind.SCHEMA]

    (first,) = changes_after(f"{SCHEMA} pragma journal_mode={journal};")
    assert len(first.content.splitlines()) == 30
    assert not changes_after("insert into t1 (column_1) values (1); analyze; vacuum;")
    (second,) = changes_after("alter table t7 add column price;")
    (line,) = set(second.content.splitlines()) - set(first.content.splitlines())
    assert line.startswith(b"table t7 ")
    assert not changes_after(
        "pragma wal_checkpoint(restart); delete from t1; begin; drop table t2;"
    )


def test_a_damaged_file_raises_only_value_errors():
    with closing(sqlite3.connect(":memory:")) as database:
        database.executescript(SCHEMA)
        valid = database.serialize()
    for random in map(Random, range(200)):
        data = bytearray(valid)
        for _ in range(60):
            data[random.randrange(len(data))] = random.randrange(256)
        with suppress(ValueError):
            describe_schema(lambda it, data=data: bytes(data[(it - 1) * 512 : it * 512]))
