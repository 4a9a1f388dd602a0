"""Puts back the saved copy of an executable or a JAR file that a release has replaced."""

import json
import os
import secrets
from contextlib import suppress
from pathlib import Path

from engine.changes.observer import Part
from engine.changes.store.program_copies import copy_program, open_program
from engine.remediation.orchestrators.restorer import PartChange
from engine.remediation.orchestrators.tools import ActionRefusedError
from engine.remediation.restore.files import edited_error, open_directory, set_access


class ProgramRestore:
    """The replacement of one program by its earlier version."""

    def __init__(self, change: PartChange) -> None:
        if change.current is None or change.saved is None:
            raise ActionRefusedError(f"the program {change.part.name} was added or removed")
        self._current, self._saved = change.current, change.saved
        self._path = Path(self._saved.restore["program"])
        self._has_replaced = False

    def dry_run(self) -> str:
        """Check that both versions still have a copy, and say what would happen."""
        for part in (self._saved, self._current):
            if not Path(part.restore["copy"]).is_file():
                raise ActionRefusedError(
                    f"version {part.version} of {self._path} is no longer kept: deploy the "
                    "earlier release again"
                )
        if not os.access(self._path.parent, os.W_OK):
            raise ActionRefusedError(f"the actuator's user may not change {self._path}")
        return f"restore version {self._saved.version} of {self._path}"

    def apply(self, copies: Path) -> None:
        """Restore the saved version. The replaced version already has a copy of its own."""
        self.dry_run()
        self._has_replaced = self._install(self._saved, self._current)

    def reverse(self) -> None:
        """Put back the version that ``apply`` replaced."""
        if self._has_replaced:
            self._install(self._current, self._saved)

    def _install(self, wanted: Part, expected: Part) -> bool:
        """Replace ``expected`` by ``wanted`` atomically. Return False if ``wanted`` is there already."""
        name, temporary = self._path.name, f".{secrets.token_hex(8)}~"
        with open_directory(self._path.parent) as directory:
            with open_program(name, directory) as file:
                found = copy_program(file, None)
            if found == _digest(wanted) != _digest(expected):
                return False
            if found != _digest(expected):
                raise edited_error(self._path)
            try:
                _write(directory, temporary, wanted)
                os.replace(temporary, name, src_dir_fd=directory, dst_dir_fd=directory)
            finally:
                with suppress(FileNotFoundError):
                    os.unlink(temporary, dir_fd=directory)
        return True


def _write(directory: int, name: str, part: Part) -> None:
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW
    with (
        open_program(part.restore["copy"]) as source,
        os.fdopen(os.open(name, flags, 0o600, dir_fd=directory), "wb") as target,
    ):
        if copy_program(source, target) != _digest(part):
            raise ActionRefusedError(f"the saved copy of {part.name} is damaged")
        set_access(target.fileno(), part)
        # A change of owner removes capabilities, so the attributes come last.
        for attribute, value in json.loads(part.restore["attributes"]).items():
            os.setxattr(target.fileno(), attribute, bytes.fromhex(value))


def _digest(part: Part) -> str:
    return Path(part.restore["copy"]).name
