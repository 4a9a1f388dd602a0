"""Checks that only root and the current user can modify a configured command."""

import os
import stat
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from engine.observe.host.command_inputs import InputKind, command_inputs

MAX_LINKS = 40
MAX_SHEBANG_BYTES = 256


class UnsafeCommandError(PermissionError):
    """A configured command may not run. ``fix`` is the shell command that changes that, if one does."""

    def __init__(self, problem: str, fix: str = "") -> None:
        super().__init__(f"{problem}; run: {fix}" if fix else problem)
        self.problem, self.fix = problem, fix


def objection_to(argv: Sequence[str], *, is_plugin: bool = False) -> str:
    """Return why ``argv`` is unsafe to run and how to fix that, or an empty string if it is safe."""
    return str(safety_error(argv, is_plugin=is_plugin) or "")


def safety_error(argv: Sequence[str], *, is_plugin: bool = False) -> UnsafeCommandError | None:
    """Return the error to raise if ``argv`` is unsafe to run.

    A plugin never has root's rights and often checks a file, so an argument that is no program counts as data.
    """
    program = argv[0]
    if not program.startswith("/"):
        return UnsafeCommandError(f"{program!r} is not an absolute path; use the full path")
    objection = _objection_to_file(Path(program), to_run=True)
    if objection:
        return objection
    try:
        inputs = (it for it in command_inputs(argv) if not (is_plugin and _is_data(*it)))
        return next(filter(None, (_objection_to_input(*it) for it in inputs)), None)
    except ValueError as error:
        return UnsafeCommandError(f"{error}; move the command into a script")


def first_line(path: str) -> bytes:
    """Return the start of a regular file, up to its first line feed, or nothing if it cannot be read."""
    with suppress(OSError):
        if Path(path).is_file():
            with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as file:  # noqa: PTH123
                return file.readline(MAX_SHEBANG_BYTES)
    return b""


def _is_data(kind: InputKind, word: str) -> bool:
    return kind is InputKind.ARGUMENT and not first_line(word).startswith((b"#!", b"\x7fELF"))


def _objection_to_input(kind: InputKind, word: str) -> UnsafeCommandError | None:
    path = Path(word)
    if kind is InputKind.SCRIPT:
        if not path.is_absolute():
            return UnsafeCommandError(
                f"the script {word!r} is not an absolute path; use the full path"
            )
        return _objection_to_file(path, to_run=False)
    if not path.is_absolute() or not os.access(path, os.F_OK):
        return None
    if path.is_file() and (kind is InputKind.CODE or os.access(path, os.X_OK)):
        return _objection_to_file(path, to_run=False)
    is_code_directory = kind is InputKind.CODE and path.is_dir()
    paths = _paths_to_check(path) if is_code_directory else iter(())
    return next(filter(None, map(_objection_to_path, paths)), None)


def _objection_to_file(path: Path, *, to_run: bool) -> UnsafeCommandError | None:
    try:
        found = path.stat()
        if not stat.S_ISREG(found.st_mode):
            return UnsafeCommandError(f"{path} is not a regular file; use the path of the program")
        if to_run and not os.access(path, os.X_OK):
            return UnsafeCommandError(f"{path} is not executable by this user", f"chmod +x {path}")
        for checked_path in _paths_to_check(path):
            objection = _objection_to_path(checked_path)
            if objection:
                return objection
    except OSError as error:
        return UnsafeCommandError(
            f"{path}: {(error.strerror or str(error)).lower()}; correct the path"
        )
    return None


def _paths_to_check(path: Path) -> Iterator[Path]:
    """Yield the file and all directories above it and above each symlink that leads to it."""
    for _ in range(MAX_LINKS):
        yield from path.parents
        if not path.is_symlink():
            break
        path = path.parent / path.readlink()
    resolved = path.resolve(strict=True)
    yield resolved
    yield from resolved.parents


def _objection_to_path(path: Path) -> UnsafeCommandError | None:
    found = path.stat()
    # Check the owner of a symlink too, who could point it elsewhere.
    for owner in (path.lstat().st_uid, found.st_uid):
        if owner not in {0, os.geteuid()}:
            whose = f"{path} is owned by {_name_of(owner)}, not by root or this user"
            return UnsafeCommandError(whose, f"chown -h root {path}")
    # In a sticky directory, other users can add files but cannot replace existing ones.
    sticky = stat.S_ISDIR(found.st_mode) and found.st_mode & stat.S_ISVTX
    if found.st_mode & 0o022 and not sticky:
        return UnsafeCommandError(f"other users can write to {path}", f"chmod go-w {path}")
    return None


def _name_of(user: int) -> str:
    import pwd  # Imported here because settings are also read on systems that have no ``pwd`` module.

    try:
        return pwd.getpwuid(user).pw_name
    except KeyError:
        return f"user {user}"
