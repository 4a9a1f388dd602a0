"""Generates systemd unit files for the engine. The only I/O is checking directory permissions.

An installation by root has three units. The engine, the agents and the notifier run as
unprivileged users, and only the actuator has the permissions to apply fixes.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

import msgspec

from engine.core.process.priority import CPU_WEIGHT, NICE, OOM_SCORE_ADJUST
from engine.core.process.privileges import closed_parent
from engine.server.isolation.accounts import ENGINE_USER, LOG_GROUPS

USER = ENGINE_USER
GROUPS = LOG_GROUPS
PRIORITY = (f"Nice={NICE}",)
"""Directives for system units. A user's systemd instance is not permitted to apply them."""
EXPENDABLE = (f"OOMScoreAdjust={OOM_SCORE_ADJUST}", "OOMPolicy=continue")
"""The score must apply during the imports too. By default, one OOM kill would stop the whole unit."""
NO_START_LIMIT = "StartLimitIntervalSec=0"
"""If systemd gave up on the engine, it would also stop the notifier."""
WATCHDOG = ("WatchdogSec=60", "WatchdogSignal=SIGKILL")
"""Replaces a hung notifier even if the engine cannot. SIGABRT would leave the secrets in a core dump."""
ENVIRONMENT = ("Environment=", "EnvironmentFile=")
_SHARED_WITH_NOTIFIER = (
    *(*ENVIRONMENT, "SupplementaryGroups=", "NoNewPrivileges=", "Nice=", "CPUWeight="),
    *("TemporaryFileSystem=", "BindReadOnlyPaths=", "BindPaths="),
)


class UnitMounts(msgspec.Struct, frozen=True):
    """The systemd mounts that let the engine's user reach paths below private directories such as /root."""

    closed: tuple[str, ...] = ()
    """Directories that are replaced by an empty tmpfs. ``read`` and ``write`` are mounted into them."""
    read: tuple[str, ...] = ()
    write: tuple[str, ...] = ()

    @property
    def lines(self) -> Iterable[str]:
        """The mount directives for the unit file."""
        yield from (f"TemporaryFileSystem={systemd_quote(it)}:ro" for it in self.closed)
        yield from (f"BindReadOnlyPaths={systemd_quote(f'-{it}')}" for it in self.read)
        yield from (f"BindPaths={systemd_quote(it)}" for it in self.write)


def mounts_for(read: Iterable[Path], write: Iterable[Path]) -> UnitMounts:
    """Return the systemd mounts that give another user read or write access to the given paths."""
    closed: set[Path] = set()
    shown: tuple[set[Path], set[Path]] = set(), set()
    for wanted, found in zip((read, write), shown, strict=True):
        for path in wanted:
            if (first := closed_parent(path)) is not None:
                closed.add(first)
                found.add(path)
    return UnitMounts(*(tuple(sorted(map(str, it))) for it in (closed, *shown)))


def unit_text(argv: Sequence[str], user: str, environment: Mapping[str, str]) -> str:
    """Return the text of a systemd unit that runs ``argv`` with the given environment variables.

    It is a system unit that runs as ``user``, or a user unit if ``user`` is empty. Stopping the
    unit kills only the main process, because services that this process restarted are in the same
    control group.
    """
    owner = (f"User={user}", *PRIORITY) if user else ()
    return _text(
        "monitors services and runs permitted fixes",
        # A user's systemd instance has no network targets.
        ("After=network-online.target", "Wants=network-online.target") if user else (),
        (
            f"ExecStart={_line(argv)}",
            *_environment(environment),
            *owner,
            *EXPENDABLE,
            "KillMode=process",
        ),
        f"{'multi-user' if user else 'default'}.target",
    )


def engine_text(
    argv: Sequence[str],
    actuator: str,
    groups: Iterable[str],
    seen: UnitMounts,
    environment: Mapping[str, str],
) -> str:
    """Return the text of the systemd unit that runs the engine and agents as an unprivileged user."""
    needs = f"network-online.target {actuator}"
    return _text(
        "monitors services",
        (f"After={needs}", f"Wants={needs}"),
        (
            f"ExecStart={_line(argv)}",
            *_environment(environment),
            # With --isolate, the engine changes its user itself, after it has started the launcher.
            *(() if "--isolate" in argv else (f"User={USER}",)),
            f"SupplementaryGroups={' '.join(groups)}",
            "NoNewPrivileges=yes",
            *PRIORITY,
            *EXPENDABLE,
            # Only for this unit: a service that a fix command starts stays in the actuator's cgroup.
            f"CPUWeight={CPU_WEIGHT}",
            *seen.lines,
        ),
        "multi-user.target",
    )


def actuator_text(
    prepare: Sequence[str], argv: Sequence[str], engine: str, environment: Mapping[str, str]
) -> str:
    """Return the text of the actuator's systemd unit, which starts and stops with the engine's unit.

    The unit first runs the given setup command to prepare the data directory for both units,
    because the settings may be readable only by root.
    """
    return _text(
        "executes the fixes that the agents agree on",
        (f"PartOf={engine}",),
        (
            f"ExecStartPre={_line(prepare)}",
            f"ExecStart={_line(argv)}",
            *_environment(environment),
            "KillMode=process",
            "TimeoutStartSec=infinity",
            *PRIORITY,
            *EXPENDABLE,
        ),
        "",
    )


def notifier_text(argv: Sequence[str], engine: str, actuator: str = "") -> str:
    """Return the text of the notifier's unit, with the environment and mounts of the unit text ``engine``.

    The unit runs as long as the engine's does or is being restarted. ``PartOf`` would also restart
    it after each crash of the engine. ``actuator`` names that unit of an installation by root,
    which prepares the data directory.
    """
    shared = [line for line in engine.splitlines() if line.startswith(_SHARED_WITH_NOTIFIER)]
    return _text(
        "sends notifications, also about a failed engine",
        ("StopWhenUnneeded=yes", *((f"After={actuator}",) if actuator else ())),
        (f"ExecStart={_line(argv)}", *((f"User={USER}",) if actuator else ()), *WATCHDOG, *shared),
        "",
    )


def with_external_notifier(engine: str, notifier: str) -> str:
    """Return the unit text ``engine``, changed to start the unit ``notifier`` instead of a child."""
    if notifier in engine:
        return engine
    engine = re.sub(r"(?m)^ExecStart=.*", r"\g<0> --external notifier", engine)
    return engine.replace("[Unit]\n", f"[Unit]\nWants={notifier}\n")


def _text(does: str, dependencies: Iterable[str], service: Iterable[str], target: str) -> str:
    lines = ["[Unit]", f"Description=Incident Commander: {does}", *dependencies, NO_START_LIMIT]
    lines += ["", "[Service]"]
    lines += [*service, "Restart=always", "RestartSec=5"]
    if target:
        lines += ["", "[Install]", f"WantedBy={target}"]
    return "\n".join([*lines, ""])


def _environment(environment: Mapping[str, str]) -> Iterable[str]:
    return (
        f"Environment={systemd_quote(f'{name}={value}')}" for name, value in environment.items()
    )


def _line(argv: Sequence[str]) -> str:
    return " ".join(map(systemd_quote, argv))


def systemd_quote(word: str) -> str:
    """Quote ``word`` for a unit file, escaping systemd's specifiers and variables."""
    escaped = word.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%").replace("$", "$$")
    return f'"{escaped}"' if set(escaped) & set(" \t;'\"\\") else escaped
