"""The ``[changes]`` section of the settings. No I/O."""

from fnmatch import fnmatchcase
from pathlib import Path
from typing import Annotated

import msgspec

MIN_SIZE_MB = 8
"""Enough for the newest states of a few services, whose files may have 1 MiB each."""


class ChangesConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Settings of the change log, which records changes to services without any set-up."""

    repository: str = ""
    """The path of a git checkout that shows what each release changed, relative to the settings file."""
    enabled: bool = True
    """Whether to record the changes to the services on this machine."""
    max_size_mb: int = 128
    """The size limit in MiB of the change log, and separately of the copies that are saved for an undo."""
    files: dict[str, tuple[str, ...]] = {}
    """Further configuration files of each service, as absolute paths with ``*`` wildcards, keyed by service name."""
    ignore: tuple[str, ...] = ()
    """Files whose changes are not recorded and that are never copied, as paths with ``*`` wildcards."""
    discover: bool = True
    """Whether to find the files, packages and schemas of the services that run without a container. If false, only ``files`` and each ``release_link`` are read."""
    max_programs_mb: Annotated[int, msgspec.Meta(ge=0)] = 1024
    """The size limit in MiB of the copies of executables and JAR files that are saved for an undo. With 0, none are copied."""

    def __post_init__(self) -> None:
        """Reject a size limit that is too small and a path that is not absolute."""
        if self.max_size_mb < MIN_SIZE_MB:
            raise ValueError(
                f"max_size_mb: {self.max_size_mb} is too small. Use at least {MIN_SIZE_MB}"
            )
        for service, patterns in self.files.items():
            for pattern in patterns:
                if not pattern.startswith("/"):
                    raise ValueError(
                        f"files.{service}: {pattern!r} is not an absolute path. Use one like /etc/shop/*.conf"
                    )

    @property
    def max_bytes(self) -> int:
        """The size limit of each store in bytes."""
        return self.max_size_mb << 20

    def beside(self, settings_file: Path) -> Path:
        """Return the absolute path of ``repository``, resolved against the original ``settings_file``."""
        return (settings_file.parent / Path(self.repository).expanduser()).absolute()

    def ignores(self, name: str) -> bool:
        """Check whether an entry of ``ignore`` matches the path or other name of a part."""
        return any(fnmatchcase(name, it) for it in self.ignore)
