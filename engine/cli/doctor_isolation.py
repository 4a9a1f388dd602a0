"""The ``doctor`` checks of an installation by root: are its users separate, and is root's code safe?"""

import stat
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from engine.cli.finding import DoctorFinding, DoctorStatus
from engine.cli.installed_units import installed_units
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths


def isolation_findings(paths: DataPaths) -> Iterator[DoctorFinding]:
    """Yield the findings about an installation by root, and none for any other instance."""
    if (units := installed_units(paths)) is None:
        return
    if paths.is_isolated:
        detail = "the engine, the web server and each agent have separate users"
        yield DoctorFinding("isolation", DoctorStatus.OK, detail)
    else:
        detail = "the agents and the web server share one user, which can read every agent's key"
        yield DoctorFinding("isolation", DoctorStatus.WARN, detail, f"sudo {COMMAND} admin upgrade")
    trusted = [units.code / "engine", Path(sys.executable), paths.root.parent]
    with suppress(OSError):
        trusted.append(Path(paths.settings_place.read_text().strip()))
    yield from replaceable_files(trusted)


def replaceable_files(trusted: Iterable[Path]) -> Iterator[DoctorFinding]:
    """Yield a warning for each directory or file through which another user can replace a trusted path."""
    for path in dict.fromkeys(filter(None, map(_first_writable, trusted))):
        yield DoctorFinding(
            "isolation",
            DoctorStatus.WARN,
            f"a user other than root can change {path}, and with it what the actuator runs as root",
            "keep the program, the settings and the data in root's directories, such as /opt and /etc",
        )


def _first_writable(path: Path) -> Path | None:
    for spelling in (path.absolute(), path.resolve()):
        for part in (*reversed(spelling.parents), spelling):
            with suppress(OSError):
                found = part.stat()
                writers = stat.S_IWOTH | (stat.S_IWGRP if found.st_gid else 0)
                if found.st_uid or (found.st_mode & writers and not found.st_mode & stat.S_ISVTX):
                    return part
    return None
