"""Installs and uninstalls the engine or a node as a systemd service."""

import grp
import os
import pwd
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from engine.cli import CommandError
from engine.cli.common.apply_settings import apply_fleet_if_changed
from engine.cli.common.installed_units import (
    ACTUATOR_SUFFIX,
    InstalledUnits,
    notifier_unit_path,
)
from engine.cli.common.instance_config import data_dir_for
from engine.cli.common.prompts import TerminalPrompter
from engine.cli.common.redacted_output import reveal
from engine.cli.common.unit_files import (
    ENVIRONMENT,
    EXPENDABLE,
    GROUPS,
    USER,
    actuator_text,
    engine_text,
    mounts_for,
    notifier_text,
    unit_text,
    with_external_notifier,
)
from engine.cli.common.unit_paths import SYSTEM, engine_unit_path, node_unit_path, user_unit_dir
from engine.cli.doctor.isolation import replaceable_files
from engine.cli.install.launch import PROGRESS_INTERVAL_S, starting_line, still_starting_line
from engine.config.loader import read_settings
from engine.core.installation import COMMAND, PACKAGE
from engine.core.io.files import PRIVATE, replace_file
from engine.core.paths import DataPaths
from engine.migrations.units import with_isolation, with_oom_directives
from engine.observe.platforms.registry import ORCHESTRATORS, binding_types
from engine.outputs.web.address import read_web_address
from engine.remediation.resources.bindings import on_this_machine
from engine.server.agent.agent_replacement import MAIN
from engine.server.data_dir.ownership import reclaim_ownership, require_no_linked_data
from engine.server.isolation.accounts import remove_process_users, user_name
from engine.stream import local_instances

BOOTED = Path("/run/systemd/system")
"""This directory exists if the machine was booted with systemd. See sd_booted(3)."""
INHERITED_VARIABLES = ("XDG_STATE_HOME", "KUBECONFIG", "DOCKER_HOST", "DOCKER_CONTEXT")
"""Environment variables that are copied into the unit, since a service does not inherit them."""
SEARCH = ("/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin")
TOOLS = ("kubectl", "docker", "systemctl")
TIMEOUT_S = 60
ACTUATOR = ACTUATOR_SUFFIX


class Unit(NamedTuple):
    """The path and the text of a unit file."""

    file: Path
    text: str


def install_units(config: Path, questions: TerminalPrompter) -> int:
    """Install and start the engine's systemd units, after showing them to the user for confirmation.

    Raises:
        CommandError: ``systemctl`` fails, or the engine does not start.
    """
    is_root = os.geteuid() == 0
    paths = DataPaths(data_dir_for(config))
    if is_root:
        require_no_linked_data(paths)
    units = _system_units(config, paths) if is_root else _user_units(config, paths)
    for unit in units:
        print(f"\n{unit.file}:\n\n{reveal(unit.text)}", flush=True)
    new_user = is_root and not _has_user()
    more = f"unprivileged system users ({USER}, {user_name(paths, '*')}) and " if is_root else ""
    for finding in replaceable_files([MAIN, Path(sys.executable), config]) if is_root else ():
        print(f"warning: {finding.detail}; {finding.fix}")
    if not questions.agreed(
        f"Create {more}this service, and start it now and at every boot?", default=True
    ):
        print("nothing was installed")
        return 0
    mode = () if is_root else ("--user",)
    main = units[0].file
    if main.exists():
        _systemctl(*mode, "stop", *(it.file.name for it in units if it.file.exists()))
    if any(
        Path(instance.root) == paths.root.resolve() for instance in local_instances.live_instances()
    ):
        raise CommandError("an engine is already running in another terminal. Stop it first")
    if new_user:
        _run(
            "useradd",
            "--system",
            "--user-group",
            "--no-create-home",
            "--shell=/usr/sbin/nologin",
            USER,
        )
    if is_root:
        paths.make()  # A directory must exist before it can be bind-mounted into the unit.
    paths.stream_address.unlink(missing_ok=True)
    for unit in units:
        unit.file.parent.mkdir(parents=True, exist_ok=True)
        replace_file(unit.file, unit.text, mode=0o644)
    _copy_environment(main)
    _systemctl(*mode, "daemon-reload")
    _systemctl(*mode, "enable", "--quiet", main.name)
    print(starting_line(config), flush=True)
    # This waits for the actuator's ExecStartPre, which is slow on an overloaded host.
    _run("systemctl", "--no-ask-password", *mode, "start", main.name, timeout_s=None)
    _wait_until_up(paths, main.name, mode)
    _wait_for_web_server(paths)
    apply_fleet_if_changed(config, paths)
    user = pwd.getpwuid(os.geteuid()).pw_name
    if not is_root and not _enable_linger(user):
        print(
            "the service stops when you log out, unless you run: sudo loginctl enable-linger "
            f"{user}"
        )
    print(
        f"monitoring has started and resumes at every boot. Console: {COMMAND} console; "
        f"browser: {COMMAND} web; to uninstall: {COMMAND} admin uninstall {config}"
    )
    return 0


def restart_units(units: InstalledUnits, paths: DataPaths) -> None:
    """Restart all units, after converting those that an earlier release wrote.

    Raises:
        CommandError: ``systemctl`` fails, or the engine does not start.
    """
    require_no_linked_data(paths)  # The units would not start again.
    files = (units.engine, units.actuator)
    engine, actuator = (
        Unit(it, with_oom_directives(with_isolation(it.read_text()), EXPENDABLE)) for it in files
    )
    mode = units.engine.stat().st_mode & 0o777
    # The engine's unit is last, because it depends on the notifier's.
    for unit in reversed(_with_notifier(engine, actuator, units.program, paths)):
        if unit.file != units.notifier or not unit.file.exists():
            replace_file(unit.file, unit.text, mode=mode)
    _copy_environment(units.engine)
    _systemctl("daemon-reload")
    paths.stream_address.unlink(missing_ok=True)
    # One job, which systemd completes even if this command is interrupted.
    names = units.engine.name, units.actuator.name, units.notifier.name
    _run("systemctl", "--no-ask-password", "restart", *names, timeout_s=None)
    _wait_until_up(paths, units.engine.name, ())


def install_node(directory: Path, questions: TerminalPrompter) -> int:
    """Install and start a systemd unit for the node with the given data directory.

    The unit file is first shown to the user for confirmation.

    Raises:
        CommandError: The machine does not use systemd, or ``systemctl`` fails.
    """
    if not BOOTED.is_dir():
        raise CommandError(
            "this machine does not use systemd. Configure your service manager to run "
            f"'{COMMAND} node join' at boot"
        )
    is_root = os.geteuid() == 0
    unit = node_unit_path(directory, SYSTEM if is_root else user_unit_dir())
    argv = (sys.executable, str(MAIN), "node", "join")
    # The unit's home directory may differ from this command's, as after ``sudo -E``.
    variables = dict(_unit_environment()) | {"XDG_STATE_HOME": str(directory.parent.parent.parent)}
    text = unit_text(argv, "root" if is_root else "", variables)
    print(f"\n{unit}:\n\n{reveal(text)}", flush=True)
    if not questions.agreed(
        "Create this service, and start it now and at every boot?", default=True
    ):
        print("nothing was installed")
        return 0
    mode = () if is_root else ("--user",)
    unit.parent.mkdir(parents=True, exist_ok=True)
    replace_file(unit, text, mode=0o644)
    _systemctl(*mode, "daemon-reload")
    _systemctl(*mode, "enable", "--quiet", unit.name)
    _systemctl(*mode, "restart", unit.name)
    print(f"monitoring has started and resumes at every boot. To uninstall: {COMMAND} node leave")
    return 0


def uninstall_node(directory: Path) -> bool:
    """Stop and remove the systemd unit of the node with the given data directory.

    Return whether there was such a unit.

    Raises:
        CommandError: ``systemctl`` fails.
    """
    units = [
        (node_unit_path(directory, SYSTEM), ()),
        (node_unit_path(directory, user_unit_dir()), ("--user",)),
    ]
    there = [(unit, mode) for unit, mode in units if unit.exists()]
    for unit, mode in there:
        _systemctl(*mode, "disable", "--quiet", "--now", unit.name)
        unit.unlink()
        _systemctl(*mode, "daemon-reload")
        print(f"stopped and removed {unit}")
        if not mode:
            _remove_users(DataPaths(directory))
    return bool(there)


def _user_units(config: Path, paths: DataPaths) -> list[Unit]:
    ours = (sys.executable, str(MAIN))
    argv = (*ours, "serve", "engine", "--config", str(config.absolute()))
    text = unit_text(argv, "", dict(_unit_environment()))
    return _with_notifier(Unit(engine_unit_path(config, user_unit_dir()), text), None, ours, paths)


def _with_notifier(
    engine: Unit, actuator: Unit | None, program: Sequence[str], paths: DataPaths
) -> list[Unit]:
    """Return the units, the engine's first, with one for the notifier."""
    file = notifier_unit_path(engine.file)
    argv = (*program, "serve", "notifier", "--data-dir", str(paths.root))
    return [
        Unit(engine.file, with_external_notifier(engine.text, file.name)),
        *([actuator] if actuator else []),
        Unit(file, notifier_text(argv, engine.text, actuator.file.name if actuator else "")),
    ]


def _copy_environment(engine: Path) -> None:
    """Give the notifier the variables in the engine's drop-ins, such as a channel's token or a proxy."""
    lines: list[str] = []
    for file in sorted(Path(f"{engine}.d").glob("*.conf")):
        text = file.read_text().replace("\\\n", " ")
        lines += (it for it in text.splitlines() if it.lstrip().startswith(ENVIRONMENT))
    copy = _environment_copy(engine)
    copy.unlink(missing_ok=True)
    if lines:
        copy.parent.mkdir(exist_ok=True)
        replace_file(copy, "\n".join(["[Service]", *lines, ""]), mode=PRIVATE)


def _environment_copy(engine: Path) -> Path:
    return Path(f"{notifier_unit_path(engine)}.d", "00-from-engine.conf")


def _system_units(config: Path, paths: DataPaths) -> list[Unit]:
    """Return the system units. Only the actuator runs as root."""
    ours, run = (sys.executable, str(MAIN)), ("--data-dir", str(paths.root))
    engine = engine_unit_path(config, SYSTEM)
    actuator = engine.with_name(f"{engine.stem}{ACTUATOR}")
    settings, _, _ = read_settings(config)
    # Rotation replaces log files, so the engine needs access to their directories.
    logs = [Path(log.path).parent for log in settings.log if log.path]
    if on_this_machine(settings.resources):
        logs = []  # The actuator relays them. A mount would follow a link that a user has placed.
    needed = [Path(sys.prefix), Path(sys.base_prefix), MAIN.parent, *logs]
    groups = [it.gr_name for it in grp.getgrall() if it.gr_name in GROUPS]
    prepare = (
        *(*ours, "serve", "engine", "--config", str(config.absolute())),
        *(*run, "--owner", USER, "--isolate"),
    )
    # Register the instance in the state directory where commands look for it.
    environment = dict(_unit_environment()) | {"XDG_STATE_HOME": str(paths.root.parent.parent)}
    # Only the actuator gets the variables that point to credentials for fixes.
    engine_variables = {"PATH": environment["PATH"], "XDG_STATE_HOME": str(paths.engine)}
    watching = (*ours, "serve", "engine", *run, "--external", "actuator", "--isolate")
    seen = mounts_for(needed, [paths.root])
    actuator_argv = (*ours, "serve", "actuator", *run, "--register")
    return _with_notifier(
        Unit(engine, engine_text(watching, actuator.name, groups, seen, engine_variables)),
        Unit(actuator, actuator_text(prepare, actuator_argv, engine.name, environment)),
        *(ours, paths),
    )


def _wait_until_up(paths: DataPaths, unit: str, mode: Sequence[str]) -> None:
    """Wait until the engine accepts UI clients: for ``TIMEOUT_S``, and then while its process lives.

    Raises:
        CommandError: The engine has exited or was restarted.
    """
    began_s = reported_s = time.monotonic()
    known_pid = ""
    while not paths.stream_address.exists():
        time.sleep(0.1)
        if (now_s := time.monotonic()) - reported_s < PROGRESS_INTERVAL_S:
            continue
        pid = _run("systemctl", *mode, "show", "--property=MainPID", "--value", unit).strip()
        if now_s - began_s > TIMEOUT_S and (pid != known_pid or pid in {"", "0"}):
            journal = " ".join(["journalctl", *mode, "--unit", unit])
            raise CommandError(f"the service was installed but did not start. See: {journal}")
        known_pid, reported_s = pid, now_s
        print(still_starting_line(now_s - began_s), flush=True)


def _wait_for_web_server(paths: DataPaths) -> None:
    """Give a separate web server, which starts after the engine and the agents, time to listen."""
    deadline_s = time.monotonic() + TIMEOUT_S
    while paths.is_isolated and time.monotonic() < deadline_s:
        if (address := read_web_address(paths)).local or address.problem:
            return
        time.sleep(0.1)


def _has_user() -> bool:
    try:
        pwd.getpwnam(USER)
    except KeyError:
        return False
    return True


def _unit_environment() -> Iterator[tuple[str, str]]:
    others = (it.tool for one in ORCHESTRATORS for it in binding_types(one) if it.tool)
    found = (shutil.which(tool) for tool in (*TOOLS, *others))
    directories = [str(Path(it).parent) for it in found if it is not None]
    yield "PATH", ":".join(dict.fromkeys([*SEARCH, *directories]))
    for name in INHERITED_VARIABLES:
        value = os.environ.get(name, "")
        # Do not write a URL that contains a password to the unit file.
        if value and not re.search(r"//[^/@]*:[^/@]*@", value):
            yield name, value


def _enable_linger(user: str) -> bool:
    argv = ["loginctl", "enable-linger"]
    try:
        subprocess.run(argv, capture_output=True, timeout=TIMEOUT_S, check=True)
    except OSError, subprocess.SubprocessError:
        return Path("/var/lib/systemd/linger", user).exists()
    return True


def _systemctl(*words: str) -> None:
    _run("systemctl", "--no-ask-password", *words)


def _run(*argv: str, timeout_s: float | None = TIMEOUT_S) -> str:
    try:
        done = subprocess.run(argv, capture_output=True, text=True, timeout=timeout_s, check=False)
    except (OSError, subprocess.SubprocessError) as error:
        raise CommandError(f"{' '.join(argv)}: {error}") from None
    if done.returncode:
        why = done.stderr.strip().splitlines()
        raise CommandError(f"{' '.join(argv)}: {why[0] if why else f'code {done.returncode}'}")
    return done.stdout


def remove(config: Path) -> bool:
    """Stop and remove the engine's units. Return whether there were any.

    Raises:
        CommandError: ``systemctl`` fails.
    """
    units = [
        (engine_unit_path(config, SYSTEM), ()),
        (engine_unit_path(config, user_unit_dir()), ("--user",)),
    ]
    there = [(unit, mode) for unit, mode in units if unit.exists()]
    for unit, mode in there:
        if not os.access(unit.parent, os.W_OK):
            raise CommandError(
                f"{unit} belongs to root; run: sudo {COMMAND} admin uninstall {config}"
            )
        if not mode:
            require_no_linked_data(DataPaths(data_dir_for(config)))
        actuator = unit.with_name(f"{unit.stem}{ACTUATOR}")
        files = [it for it in (unit, actuator, notifier_unit_path(unit)) if it.exists()]
        # Name all: the others stop with the engine, but systemctl waits only for named units.
        _systemctl(*mode, "stop", *(it.name for it in files))
        _systemctl(*mode, "disable", "--quiet", unit.name)
        _environment_copy(unit).unlink(missing_ok=True)
        with suppress(OSError):
            _environment_copy(unit).parent.rmdir()
        for file in files:
            file.unlink()
            print(f"stopped and removed {file}")
        _systemctl(*mode, "daemon-reload")
        if not mode:
            _remove_users(DataPaths(data_dir_for(config)))
    return bool(there)


def _remove_users(paths: DataPaths) -> None:
    """Give an uninstalled instance's files back to root, and delete the users that nothing needs."""
    reclaim_ownership(paths)
    try:
        if names := remove_process_users(paths):
            print(f"removed the users {', '.join(names)}")
    except OSError as error:
        raise CommandError(str(error)) from None
    if os.geteuid() == 0 and _has_user() and not [*SYSTEM.glob(f"{PACKAGE}*.service")]:
        _run("userdel", USER)
        print(f"removed the user {USER}")
