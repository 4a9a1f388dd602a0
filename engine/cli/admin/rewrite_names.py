"""Rewrites the settings files and systemd units of an earlier release with current names."""

import itertools
import os
import stat
import subprocess
from pathlib import Path

from engine.cli.common.unit_files import systemd_quote
from engine.cli.common.unit_paths import SYSTEM, user_unit_dir
from engine.cli.doctor.isolation import replaceable_files
from engine.config.loader import read_settings
from engine.core.codec import Malformed
from engine.core.installation import PACKAGE
from engine.core.io.files import PRIVATE, replace_file
from engine.core.io.toml_files import replace_toml, toml_text
from engine.core.paths import DataPaths
from engine.migrations.settings import FileKind
from engine.migrations.settings_text import with_current_names
from engine.migrations.units import with_current_arguments
from engine.server.agent.agent_replacement import MAIN

RELOAD_TIMEOUT_S = 60


def rewrite_names(paths: DataPaths) -> None:
    """Rewrite the instance's settings and this program's units, where this user may write them.

    A file that cannot be rewritten keeps working with its former names.
    """
    try:
        file = Path(paths.settings_origin.read_text().strip())
        if file.exists():
            _rewrite_settings(file, paths.upgrade_backups)
    except FileNotFoundError:
        pass  # The instance has no settings file.
    except (OSError, Malformed) as error:
        print(f"the settings keep their former names, which still work: {error}")
    _rewrite_units(SYSTEM, "--system")
    _rewrite_units(user_unit_dir(), "--user")


def _rewrite_settings(file: Path, backups: Path) -> None:
    settings, _, _ = read_settings(file)
    names: dict[FileKind, str] = {
        "settings": file.name,
        "fleet": settings.fleet,
        "policy": settings.policy,
    }
    for kind, name in names.items():
        if not name:
            continue
        path = file.parent / name
        try:
            _rewrite_file(path, kind, backups)
        except (OSError, Malformed) as error:
            print(f"{path} keeps its former names, which still work: {error}")


def _rewrite_file(path: Path, kind: FileKind, backups: Path) -> None:
    former = toml_text(path)
    current = with_current_names(former, kind)
    if current == former:
        return
    if not _is_own_file(path):
        raise PermissionError("it is a link, is read-only, or another user controls it")
    backups.mkdir(mode=0o700, parents=True, exist_ok=True)
    original, numbers = backups / f"{kind}.toml", itertools.count(2)
    while original.exists():  # A rollback needs the first original.
        original = backups / f"{kind}-{next(numbers)}.toml"
    replace_file(original, former, mode=PRIVATE, durable=True)
    replace_toml(path, current)
    print(f"rewrote {path} with current names. The original is {original}")


def _is_own_file(path: Path) -> bool:
    """Check whether ``path`` is a writable file that no other user can replace with a link."""
    status = path.lstat()
    if not stat.S_ISREG(status.st_mode) or not status.st_mode & stat.S_IWUSR:
        return False
    if os.geteuid() == 0:
        return not any(replaceable_files([path]))
    return status.st_uid == os.geteuid()


def _rewrite_units(directory: Path, manager: str) -> None:
    if not os.access(directory, os.W_OK):
        return
    is_changed = False
    for unit in sorted(directory.glob(f"{PACKAGE}*.service")):
        former = unit.read_text()
        current = with_current_arguments(former)
        # A unit that runs another copy of the program may run a release without these names.
        if current != former and f" {systemd_quote(str(MAIN))} " in former:
            replace_file(unit, current, mode=unit.stat().st_mode & 0o777, durable=True)
            print(f"rewrote {unit} with the current names of its command")
            is_changed = True
    if is_changed:
        # If this fails, systemd starts the former line until its next boot, and that works too.
        argv = ["systemctl", "--no-ask-password", manager, "daemon-reload"]
        subprocess.run(argv, check=False, timeout=RELOAD_TIMEOUT_S)
