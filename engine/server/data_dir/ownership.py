"""Divides a data directory between root and unprivileged users, and undoes that.

There are two layouts. With ``isolate``, only root can write to the top directory, and the engine,
each agent and the web server own subdirectories. With ``give_to_engine_user``, which containers
use, the engine and the agents have one user, which may add files to the top directory.

Every function here runs as root on files that other users may change meanwhile. It therefore
changes owners and modes only through descriptors, or in a directory that only root can write.
"""

import os
import shutil
import stat
from contextlib import suppress
from itertools import chain
from pathlib import Path

import structlog

from engine.core.io.bounded_files import STATE_BYTES
from engine.core.io.files import replace_file
from engine.core.io.shared_files import (
    INBOX,
    OUTBOX,
    SHARED_DIR_MODE,
    is_shared,
    read_regular_file,
)
from engine.core.paths import EPOCH_CONFIGS_FILE_NAME, DataPaths

log = structlog.get_logger()


def _trusted_files(paths: DataPaths) -> set[Path]:
    """Return the files in the top directory that decide what root runs, reads or writes."""
    return {
        *(paths.settings, paths.settings_origin, paths.manifest, paths.policy),
        *(paths.other_names, paths.runbooks),
    }


def require_no_linked_data(paths: DataPaths) -> None:
    """Check that no ledger or key was moved elsewhere, such as to a larger disk, and left as a link.

    Root would delete such a link, and the instance would start without that data. A link of
    another user to a file that this user does not own is no such data.

    Raises:
        OSError: There is such a link. The message says how to replace it.
    """
    if paths.is_isolated:
        return
    homes = (
        paths.engine,
        paths.agents,
        paths.secrets,
        paths.bus,
        paths.public_keys,
        paths.notifier_dir,
    )
    below = (it for home in homes for pattern in ("*", "*/*") for it in home.glob(pattern))
    for link in chain(homes, (paths.actuator, paths.llm_worker), below):
        if link.is_symlink() and link.exists() and link.lstat().st_uid in (0, link.stat().st_uid):
            raise OSError(
                f"{link} is a link to {link.resolve()}, and root follows no link in a data "
                "directory that it shares with other users. Stop the instance, replace the "
                "link with that data or with a bind mount of it, and try again"
            )


def close_to_other_users(paths: DataPaths) -> None:
    """Stop the engine's user from adding to the top directory, and delete what it planted there.

    Raises:
        OSError: See ``require_no_linked_data``. Nothing was changed.
    """
    if not paths.root.is_dir() or paths.is_isolated:
        return
    require_no_linked_data(paths)
    os.chown(paths.root, os.geteuid(), -1)
    paths.root.chmod(0o711)
    # The other trusted files have always existed, so nobody else could create them.
    optional = (paths.other_names, paths.exchanges)
    for path in paths.root.iterdir():
        if path.lstat().st_uid and (path.is_symlink() or path in optional):
            _remove(path)
    _take_directory(paths.fleet, 0o711)
    _link_operator_key(paths)


def give_to_engine_user(paths: DataPaths, user: int, group: int) -> None:
    """Make ``user`` the owner of the data directory's files, so that it can run the engine and agents.

    The actuator's files, the settings and the operator key keep their owner.
    """
    close_to_other_users(paths)
    _protect_trusted_files(paths, group)
    for path in set(paths.root.iterdir()) - _trusted_files(paths):
        if path not in (paths.actuator, paths.fleet, paths.genesis):
            _chown_tree(path, user, group)
    paths.root.chmod(SHARED_DIR_MODE)


def isolate(paths: DataPaths, user: int, group: int) -> None:
    """Give the engine's directories to ``user``, and let ``group`` read the settings.

    On a node, ``user`` is root. The function can be repeated while the instance runs.
    """
    close_to_other_users(paths)
    if not paths.is_isolated:
        _take_directory(paths.agents, 0o755)
        for path in paths.root.iterdir():
            _chown_tree(path, 0, 0, None if paths.actuator.stat().st_uid else paths.actuator)
    _protect_trusted_files(paths, group)
    paths.root.chmod(0o751)
    _make_directory(paths.exchanges, 0, 0, 0o755)
    _make_directory(paths.engine_exchange, user, group, 0o711)
    if not (link := paths.root / EPOCH_CONFIGS_FILE_NAME).is_symlink():
        with suppress(FileNotFoundError):
            link.chmod(0o644)
            link.replace(paths.epoch_configs)
        link.symlink_to(paths.epoch_configs.relative_to(paths.root))
    for directory in (
        *(paths.engine, paths.bus, paths.secrets, paths.public_keys),
        *(paths.notifier_dir, paths.llm_worker, paths.engine_exchange),
    ):
        directory.mkdir(mode=0o700, exist_ok=True)
        _chown_tree(directory, user, group)


def give_to_process(paths: DataPaths, name: str, home: Path | None, user: int, group: int) -> None:
    """Give an isolated process its own directory, an inbox that it can only read, and an outbox."""
    engine, exchange = paths.engine.stat(), paths.exchanges / name
    _make_directory(exchange, 0, 0, 0o755)
    # With the setgid bit, each side's files get the group through which the other side reads them.
    _make_directory(exchange / INBOX, engine.st_uid, group, 0o2750)
    _make_directory(exchange / OUTBOX, user, engine.st_gid, 0o2750)
    if home is not None:
        home.mkdir(mode=0o700, exist_ok=True)
        _chown_tree(home, user, group)
        # The engine reads the web server's address.
        home.chmod(0o700 if home.parent == paths.agents else 0o711)


def reclaim_ownership(paths: DataPaths) -> None:
    """Make the current user the sole owner of the data directory again."""
    if not is_shared(paths.root):
        return
    close_to_other_users(paths)
    link, epoch_configs = paths.root / EPOCH_CONFIGS_FILE_NAME, paths.epoch_configs
    _chown_tree(paths.root.resolve(), os.geteuid(), os.getegid(), spared=paths.actuator)
    if paths.is_isolated:
        if epoch_configs.exists():
            epoch_configs.replace(link)
        elif link.is_symlink():
            link.unlink()
        shutil.rmtree(paths.exchanges)
    paths.make()
    paths.agents.chmod(0o700)


def _protect_trusted_files(paths: DataPaths, group: int) -> None:
    os.chown(paths.root, os.geteuid(), group)
    paths.other_names.touch()  # Another user could otherwise create it.
    for path in filter(Path.exists, _trusted_files(paths)):
        _chown_tree(path, os.geteuid(), group)
        if path.lstat().st_nlink == 1:
            path.chmod(0o640)
    _link_operator_key(paths)
    # The engine may have written the genesis. A new file also cuts off its open descriptors.
    for source in (paths.actuator / paths.genesis.name, paths.genesis):
        if source.exists():
            replace_file(paths.genesis, read_regular_file(source, STATE_BYTES), durable=True)
            paths.genesis.chmod(0o644)
            break


def _link_operator_key(paths: DataPaths) -> None:
    """Keep the operator key in the actuator's directory, with a hard link at its released path.

    The engine's user can rename that link, but ``_chown_tree`` never gives away a linked file.
    """
    released, own = (it / paths.operator_key.name for it in (paths.secrets, paths.actuator))
    with suppress(FileNotFoundError, FileExistsError):
        if not own.exists():
            os.link(released, own, follow_symlinks=False)
            if own.is_symlink():
                own.unlink()
        elif not os.path.samestat(own.stat(), released.lstat()):
            released.unlink()  # A restored backup has two copies.
            os.link(own, released)


def _take_directory(path: Path, mode: int) -> None:
    _chown_tree(path, 0, 0)
    _make_directory(path, 0, 0, mode)


def _make_directory(path: Path, user: int, group: int, mode: int) -> None:
    path.mkdir(mode=0o700, exist_ok=True)
    os.chown(path, user, group)
    path.chmod(mode)


def _remove(path: Path) -> None:
    target = str(path.readlink()) if path.is_symlink() else ""
    if path.suffix != ".sock":  # The engine itself links to the sockets of isolated agents.
        log.warning("foreign_file_removed", name=path.name, link_target=target)
    if stat.S_ISDIR(path.lstat().st_mode):
        shutil.rmtree(path)
    else:
        path.unlink()


def _chown_tree(path: Path, user: int, group: int, spared: Path | None = None) -> None:
    """Change the owner of ``path`` and everything below it, except ``spared`` and hard links.

    What passes from another user to root loses its symbolic links, and write access for others.
    """
    try:
        descriptor = os.open(path, os.O_PATH | os.O_NOFOLLOW)
    except FileNotFoundError:
        return  # An exiting process may remove its sockets meanwhile.
    try:
        found, pinned = os.fstat(descriptor), Path(f"/proc/self/fd/{descriptor}")
        is_directory, is_taken = stat.S_ISDIR(found.st_mode), user == 0 and found.st_uid != 0
        if spared is not None and os.path.samestat(found, spared.stat()):
            return
        if stat.S_ISLNK(found.st_mode):
            if is_taken:
                _remove(path)
        elif is_directory or found.st_nlink == 1:
            os.chown(pinned, user, group)
            if is_taken:
                pinned.chmod(found.st_mode & 0o755)
        for child in pinned.iterdir() if is_directory else ():
            _chown_tree(child, user, group, spared)
    finally:
        os.close(descriptor)
