"""The ``doctor`` checks of an installation by root: are its users separate, and is root's code safe?"""

import grp
import os
import pwd
import stat
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from engine.cli.common.finding import DoctorFinding, DoctorStatus
from engine.cli.common.installed_units import installed_units
from engine.config.loader import settings_of
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.observe.checks.traffic.read.worker import LOG_PARSER
from engine.observe.host.confined import WorkerError
from engine.observe.telemetry.log_rotation import current_file
from engine.remediation.resources.bindings import on_this_machine
from engine.server.isolation.accounts import LOG_GROUPS, WEB, user_name


def isolation_findings(paths: DataPaths) -> Iterator[DoctorFinding]:
    """Yield the findings about an installation by root, and none for any other instance."""
    if (units := installed_units(paths)) is None:
        return
    if paths.is_isolated:
        detail = "the engine, the web server and each agent have separate users"
        yield DoctorFinding("isolation", DoctorStatus.OK, detail)
        with suppress(OSError, KeyError, Malformed):  # Only root can try another user's access.
            yield from _logs_hidden_from_agents(paths)
    else:
        detail = "the agents and the web server share one user, which can read every agent's key"
        yield DoctorFinding("isolation", DoctorStatus.WARN, detail, f"sudo {COMMAND} admin upgrade")
    if not units.notifier.exists():
        detail = "the notifier has no unit of its own, so a failed engine pages nobody"
        yield DoctorFinding("units", DoctorStatus.WARN, detail, f"sudo {COMMAND} admin upgrade")
    trusted = [units.code / "engine", Path(sys.executable), paths.root.parent]
    with suppress(OSError):
        trusted.append(Path(paths.settings_origin.read_text().strip()))
    yield from replaceable_files(trusted)


def log_parser_findings() -> Iterator[DoctorFinding]:
    """Report whether root can confine the parser of access logs here. Yield nothing for other users."""
    if os.geteuid() != 0:
        return
    try:
        obstacle = LOG_PARSER.obstacle()
    except WorkerError as error:
        detail = f"access logs cannot be checked, because {error.strerror}"
        yield DoctorFinding("log parser", DoctorStatus.WARN, detail)
        return
    finally:
        LOG_PARSER.close()
    if obstacle:
        detail = f"root parses access logs itself, because no worker can be confined ({obstacle})"
        fix = "on x86-64 or ARM64, allow seccomp, the uid 65534, CAP_SETUID, CAP_SETGID and CAP_SETPCAP"
        yield DoctorFinding("log parser", DoctorStatus.WARN, detail, fix)
    else:
        detail = "access logs are parsed in a worker without privileges"
        yield DoctorFinding("log parser", DoctorStatus.OK, detail)


def _logs_hidden_from_agents(paths: DataPaths) -> Iterator[DoctorFinding]:
    """Report the logs that the engine reads, and so shows as healthy sources, but the agents cannot."""
    settings, engine = settings_of(paths), pwd.getpwuid(paths.engine.stat().st_uid)
    if settings and on_this_machine(settings.resources):
        return  # The actuator reads such logs for the agents.
    groups = os.getgrouplist(engine.pw_name, engine.pw_gid)
    groups += [it.gr_gid for it in grp.getgrall() if it.gr_name in LOG_GROUPS]
    agent = pwd.getpwnam(user_name(paths, WEB))  # With these groups, any other user stands for one.

    def can_read(user: pwd.struct_passwd, file: Path) -> bool:
        argv = ["test", "-r", str(file)]
        return not subprocess.call(argv, user=user.pw_uid, group=user.pw_gid, extra_groups=groups)

    for file in (current_file(it.path) for it in (settings.log if settings else ()) if it.path):
        if can_read(engine, file) and not can_read(agent, file):
            detail = f"the engine can read {file}, but the agents cannot"
            fix = f"give the group {engine.pw_name} the access that the user {engine.pw_name} has"
            yield DoctorFinding("isolation", DoctorStatus.MISSING, detail, fix)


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
