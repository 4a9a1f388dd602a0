"""The launcher: a fork server of root that starts each agent and the web server as its own user.

It reads no key, so a child inherits none. It listens only on the socket pair of its parent, and a
request is only the name of a process: the launcher chooses the user and the command itself.
"""

import grp
import os
import pwd
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

from engine.consensus.cluster import genesis
from engine.core.io.shared_files import EXCHANGE_VARIABLE, granted
from engine.core.paths import DataPaths
from engine.core.process.fork_server import CODE_ROOT, ChildCommand, serve_forks
from engine.core.process.parent_watch import die_with_parent_hook
from engine.core.process.priority import raise_priority
from engine.core.process.privileges import become_user, expose_directories
from engine.core.process.server_binaries import nats_server
from engine.outputs.web.address import web_directory
from engine.server.data_dir.ownership import give_to_process
from engine.server.isolation.accounts import (
    LOG_GROUPS,
    NODE_BUS,
    WEB,
    agent_processes,
    ensure_user,
    user_name,
)


def command_of(paths: DataPaths, size: int, name: str) -> list[str]:
    """Return the interpreter's arguments for the process ``name``. The bus server has none.

    Raises:
        ValueError: A swarm of ``size`` agents has no such process.
    """
    if name in (WEB, NODE_BUS):
        return ["-m", "engine.server.isolation.web_process", str(paths.root)] if name == WEB else []
    if (found := agent_processes(size).get(name)) is None:
        raise ValueError(f"{name!r} is not a process of this instance")
    argv = [
        str(CODE_ROOT / "main.py"),
        "serve",
        "agent",
        "--data-dir",
        str(paths.root),
        "--id",
        found[0],
    ]
    return [*argv, "--generation", str(found[1])] if found[1] else argv


def _admit(paths: DataPaths, size: int, request: ChildCommand) -> Callable[[], ChildCommand]:
    """Create the user and the directories of the requested process, and return its first step."""
    (name,) = request[1]
    argv = command_of(paths, size, name)
    account = ensure_user(user_name(paths, name))
    home = {WEB: web_directory(paths), NODE_BUS: None}.get(name, paths.agents / name)
    give_to_process(paths, name, home, account.pw_uid, account.pw_gid)
    groups = [] if name in (WEB, NODE_BUS) else _agent_groups(paths)
    return partial(_enter, paths, name, account, groups, argv)


def _agent_groups(paths: DataPaths) -> list[int]:
    """Return the groups through which the engine reads the settings and the logs."""
    shared, engine = paths.root.stat().st_gid, paths.engine.stat().st_uid
    if engine:
        return [*os.getgroups(), *os.getgrouplist(pwd.getpwuid(engine).pw_name, shared)]
    return [shared, *(it.gr_gid for it in grp.getgrall() if it.gr_name in LOG_GROUPS)]


def _enter(
    paths: DataPaths, name: str, account: pwd.struct_passwd, groups: list[int], argv: list[str]
) -> ChildCommand:
    """Turn a forked child into the process ``name``, and return its command."""
    launcher, bus = os.getppid(), nats_server() if name == NODE_BUS else None
    code = [Path(sys.prefix), Path(sys.base_prefix), CODE_ROOT, *([bus.parent] if bus else [])]
    os.umask(0o022)
    expose_directories([*code, paths.root])
    os.chdir("/")
    become_user(account.pw_uid, account.pw_gid, groups)
    die_with_parent_hook(launcher)()
    os.environ[EXCHANGE_VARIABLE] = str(paths.exchanges / name)
    if not os.read(0, 1):  # The supervisor sends one byte when it has filled the inbox.
        sys.exit()
    if bus is not None:
        os.execv(bus, (bus, "--config", granted(paths.bus / "nats.conf")))  # noqa: S606
    return "/", argv


def main() -> None:
    """Serve requests for the data directory in the first argument. The others are modules to preload."""
    raise_priority()
    paths = DataPaths(Path(sys.argv[1]))
    serve_forks(sys.argv[2:], partial(_admit, paths, genesis.read(paths.genesis).n))


if __name__ == "__main__":
    main()
