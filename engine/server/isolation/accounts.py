"""The system users of an installation by root."""

import hashlib
import pwd
import subprocess
from contextlib import suppress

from engine.consensus.cluster.agent_generations import MAX_KEY_VERSIONS
from engine.core.paths import DataPaths
from engine.core.types import AgentRole

ENGINE_USER = "incident-commander"
"""The engine's user. Its group, which the agents share, may read the settings."""
LOG_GROUPS = ("systemd-journal", "adm")
"""Groups that give read access to logs and nothing else."""
WEB, NODE_BUS = "web", "bus"
"""The isolated processes other than agents. An agent has the name of its directory."""
TIMEOUT_S = 60


def agent_processes(size: int) -> dict[str, tuple[str, int]]:
    """Return the agent and generation for each process name that a swarm of ``size`` can have."""
    agents = [f"{role}-{it + 1}" for role in AgentRole for it in range(size // len(AgentRole))]
    return {
        f"{agent}.{key_version}" if key_version else agent: (agent, key_version)
        for agent in agents
        for key_version in range(MAX_KEY_VERSIONS + 1)
    }


def user_name(paths: DataPaths, process: str) -> str:
    """Return the user of one process. No other instance and no replacement of an agent shares it."""
    instance = hashlib.sha256(bytes(paths.root.resolve())).hexdigest()[:6]
    return f"ic-{instance}-{process.replace('.', '-')}"


def ensure_user(name: str) -> pwd.struct_passwd:
    """Return a system user, after creating it with a group of its own if it is missing.

    Raises:
        OSError: The user cannot be created.
    """
    with suppress(KeyError):
        return pwd.getpwnam(name)
    options = ("--system", "--user-group", "--no-create-home", "--shell=/usr/sbin/nologin")
    _run("useradd", *options, name)
    return pwd.getpwnam(name)


def remove_process_users(paths: DataPaths) -> list[str]:
    """Delete the users of an instance's isolated processes, and return their names.

    Raises:
        OSError: A user cannot be deleted.
    """
    names = [it.pw_name for it in pwd.getpwall() if it.pw_name.startswith(user_name(paths, ""))]
    for name in names:
        _run("userdel", name)
    return names


def _run(*argv: str) -> None:
    try:
        done = subprocess.run(argv, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    except subprocess.TimeoutExpired as error:
        raise OSError(str(error)) from None
    if done.returncode:
        raise OSError(f"{' '.join(argv)}: {done.stderr.strip()}")
