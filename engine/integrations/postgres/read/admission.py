"""Reads the authentication rules of a PostgreSQL server."""

import posixpath
import re

from engine.integrations.postgres.admission import postgres_admission
from engine.observe.checks.datastores.profile import Admission
from engine.observe.host.processes import proc_text, read_blocks
from engine.observe.host.readings import reading

MAX_FILE_BYTES = 1 << 20
_SETTING = r"(?m)^(?:--|-c)?\s*{}\s*=\s*'?([^'\n#]+)"


@reading("postgres.admission")
def local_admission(pid: int, user: str, database: str) -> Admission:
    """Return who may log in as ``user``. This is one reading, because the files can hold passwords."""
    return postgres_admission(_hba_rules(pid), user, database)


def _hba_rules(pid: int) -> str:
    def text(path: str) -> str:
        return next(read_blocks(pid, path, MAX_FILE_BYTES, 1), b"").decode(errors="replace")

    def setting(name: str, lines: str) -> str:
        return "".join(re.findall(_SETTING.format(name), lines)[-1:]).strip()

    arguments = proc_text(pid, "cmdline").replace("\0", "\n")
    directory = "".join(re.findall(r"(?m)^-D\n?(/.*)", arguments)[-1:])
    main = setting("config[_-]file", arguments) or posixpath.join(directory, "postgresql.conf")
    named = setting("hba[_-]file", f"{text(main)}\n{text('postgresql.auto.conf')}\n{arguments}")
    return text(named or posixpath.join(directory, "pg_hba.conf"))
