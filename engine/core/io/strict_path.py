"""A path that does not take a file which cannot be examined for one that is absent."""

import errno
import stat
from pathlib import Path

_ABSENT = frozenset({errno.ENOENT, errno.ENOTDIR, errno.ELOOP})


class StrictPath(Path):
    """A path whose tests raise ``OSError``, as after a denied access or a disk error.

    Those of ``Path`` return False then. A path that is derived from this one is strict too.
    """

    __slots__ = ()

    def exists(self, *, follow_symlinks: bool = True) -> bool:
        return self._mode(follow_symlinks=follow_symlinks) is not None

    def is_dir(self, *, follow_symlinks: bool = True) -> bool:
        return stat.S_ISDIR(self._mode(follow_symlinks=follow_symlinks) or 0)

    def is_file(self, *, follow_symlinks: bool = True) -> bool:
        return stat.S_ISREG(self._mode(follow_symlinks=follow_symlinks) or 0)

    def _mode(self, *, follow_symlinks: bool) -> int | None:
        try:
            return self.stat(follow_symlinks=follow_symlinks).st_mode
        except OSError as error:
            if error.errno in _ABSENT:
                return None
            raise
