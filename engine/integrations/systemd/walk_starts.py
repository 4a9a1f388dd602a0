"""Tests what a systemd unit needs for a start: the paths that it names, and a valid configuration."""

import os
import posixpath
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice

from engine.integrations.systemd.timers import quoted_warnings
from engine.integrations.systemd.unit_warnings import read_warnings
from engine.observe.changes.host.launch import expand_words
from engine.observe.changes.host.servers import check_arguments, server_of
from engine.observe.host.access import has_access
from engine.observe.host.as_user import SYSTEM_PATH
from engine.observe.host.effects import SandboxTest
from engine.observe.host.files import regular_text, status, which
from engine.observe.host.identity import own_pid
from engine.observe.host.local import HOST
from engine.observe.host.readings import reading
from engine.observe.host.units import (
    commands,
    environment_files,
    execution_context,
    listed,
    read_unit,
    unit_user,
)
from engine.observe.host.users import User
from engine.observe.walk.model import ConfigurationTest, PathProblem, PathTest, UnitPath
from engine.observe.walk.read.barriers import socket_unit
from engine.observe.walk.read.paths import examine_path
from engine.observe.walk.repairs import Repair

TEST_TIMEOUT_S, MAX_PATHS = 10.0, 32
_FAILURES = {
    "EnvironmentFile": r"Result=resources|Failed to load environment files",
    "Exec": r"status=203\b",
    "WorkingDirectory": r"status=200\b",
    "Root": r"status=(?:210|226)\b",
    "Standard": r"status=(?:208|209|222)\b",
    "LoadCredential": r"status=243\b",
    "Assert": r"AssertResult=no",
    "Condition": r"ConditionResult=no",
    "": r"status=226\b",
}
"""By the start of a setting's name, how systemd reports that it has failed (systemd.exec(5))."""
_NOT_SPAWNED = re.compile(r"status=(?:200|203|216|217)/|Result=resources")
"""systemd adds a slash and a name, as in ``200/CHDIR``. A request's ``status=200`` has none."""
_SCRIPT = re.compile(r"/[\w./@+-]+\.(?:py|[cm]?js|ts|rb|php|pl|sh|jar|dll)")
_MOUNTED = (
    "ReadWritePaths",
    "ReadOnlyPaths",
    "InaccessiblePaths",
    "BindPaths",
    "BindReadOnlyPaths",
)
_NOT_SHOWN = re.compile(
    r"(?m)^\s*(Standard\w+|LoadCredential\w*|(?:Assert|Condition)(?:Path(?:Exists|IsDirectory)|File\w+))"
    r"[ \t]*=[ \t]*(.*)"
)
"""The settings whose paths ``systemctl show`` does not print."""


def run_configuration_test(unit: Mapping[str, str]) -> ConfigurationTest | None:
    """Run the test of a known server in a sandbox. Return None if the unit's program has no test."""
    words = next((it for it, _ in commands(unit, "ExecStart")), [""])
    server = server_of(words[0])
    if server is None or not server.check:
        return None
    try:
        context = execution_context(unit)
        # systemd shows no quotation marks, so a value with spaces, such as that of -g, is lost.
        expanded = [it for it in expand_words(words, context.variables) if it != "-g"]
        arguments = check_arguments(server, expanded, context.directory)
        if server.name == "apache":  # A definition selects parts of the configuration.
            arguments += tuple(f"-D{it}" for it in re.findall(r" -D ?(\w+)", " ".join(expanded)))
        argv = (which(words[0], SYSTEM_PATH) or words[0], *arguments)
        result = HOST.run_sandboxed(SandboxTest.CONFIGURATION, argv, context, TEST_TIMEOUT_S)
    except OSError as error:
        return ConfigurationTest(obstacle=error.strerror or str(error))
    if not result.returncode:
        return ConfigurationTest()
    if not result.output.strip():
        return ConfigurationTest(obstacle=f"it ended with code {result.returncode} and no message")
    return ConfigurationTest(result.output.strip().splitlines())


def start_repair(name: str, unit: Mapping[str, str], socket: str) -> Repair:
    """Return how to start a unit or, with ``socket``, to make it create that file again."""
    if unit.get("LoadState") == "masked":
        return Repair(advice="Its unit is masked.")
    if unit.get("LoadState") == "bad-setting":
        reasons = quoted_warnings(name, read_warnings([unit]))
        return Repair(advice=f"systemd cannot load its unit{reasons}.")
    rivals = (it for key in ("Conflicts", "ConflictedBy") for it in listed(unit, key))
    for rival in islice((it for it in rivals if it.endswith(".service")), MAX_PATHS):
        if read_unit(rival).get("ActiveState") == "active":
            return Repair(advice=f"Its start would stop {rival}.")
    steps = [("restart" if socket else "start", name)]
    if socket and (creator := socket_unit(unit, socket)):
        steps = [("stop", name), ("restart", creator), ("start", name)]
    return Repair(" && ".join(shlex.join(("systemctl", *it)) for it in steps))


def unusable_paths(unit: Mapping[str, str], lines: Sequence[str]) -> Iterator[UnitPath]:
    """Yield the paths that a unit requires and cannot use. ``lines`` are those of its last start."""
    shown = [f"{it}={unit.get(it)}" for it in ("Result", "ExecStartPre", "ExecStart")]
    # Both results are also "no" before the first start.
    tried = (
        it for it in ("Assert", "Condition") if unit.get(f"{it}Timestamp", "n/a") not in ("", "n/a")
    )
    shown += (f"{it}Result={unit.get(f'{it}Result')}" for it in tried)
    outcome = "\n".join((*shown, f"status={unit.get('ExecMainStatus')}", *lines))
    for setting, path, user in islice(_required_paths(unit), MAX_PATHS):
        if path.startswith("/") and (test := _test(path, user, setting)) and test.problem:
            failure = next(it for name, it in _FAILURES.items() if setting.startswith(name))
            is_met = re.search(failure, outcome) is not None
            # systemd or an earlier command may create any other path during the start.
            if is_met or setting in ("EnvironmentFile", "ExecStart"):
                yield UnitPath(setting, path, test, is_met)


@reading("systemd.missing_settings", key=lambda unit, _: unit.get("Id"), is_optional=True)
def missing_settings(unit: Mapping[str, str], lines: Sequence[str], /) -> dict[str, str]:
    """Return each account and path that does not exist, if the start failed before the program ran."""
    outcome = (f"status={unit.get('ExecMainStatus')}/", f"Result={unit.get('Result')}", *lines)
    if not any(map(_NOT_SPAWNED.search, outcome)):
        return {}
    found: dict[str, str] = {}
    for key in ("User", "Group") if unit.get("DynamicUser") != "yes" else ():
        if unit.get(key) and unit_user({key: unit[key]}) is None:
            found[key] = unit[key]
    if unit.get("RootDirectory") or unit.get("RootImage"):
        return found
    paths = [("EnvironmentFile", it) for it, is_needed in environment_files(unit) if is_needed]
    # systemd or an earlier command may create the other paths during the start.
    if not any(unit.get(it) for it in ("ExecStartPre", "RuntimeDirectory", "StateDirectory")):
        paths.append(("WorkingDirectory", unit.get("WorkingDirectory", "")))
    for words, _ in commands(unit, "ExecStart"):
        scripts = filter(_SCRIPT.fullmatch, words[1:])
        paths += (("ExecStart", it) for it in (words[0], *islice(scripts, 1)))
    for key, path in paths:
        if path.startswith("/") and _is_missing(path):
            found[key] = f"{found.get(key, '')} {path}".lstrip()
    return found


def _is_missing(path: str) -> bool:
    """Check that a path does not exist. Without root, it may only be in a closed directory."""
    try:
        status(path)
    except OSError as error:
        return isinstance(error, FileNotFoundError | NotADirectoryError)
    return False


def manager_files(unit: Mapping[str, str]) -> list[str]:
    """Return the files of variables and the credentials that systemd reads as root for a unit."""
    credentials = (path for key, path in _paths_in_files(unit) if key.startswith("LoadCredential"))
    return [*(it for it, _ in environment_files(unit)), *credentials] if unit else []


def _required_paths(unit: Mapping[str, str]) -> Iterator[tuple[str, str, User | None]]:
    """Yield each setting with its path, and with the user who must enter or execute that path."""
    yield from (
        ("EnvironmentFile", it, None) for it, is_needed in environment_files(unit) if is_needed
    )
    yield from ((key, path, None) for key, path in _paths_in_files(unit))
    if own := [it for it in ("RootDirectory", "RootImage") if unit.get(it)]:
        yield own[0], unit[own[0]], None
        return
    yield from ((key, it.partition(":")[0], None) for key in _MOUNTED for it in listed(unit, key))
    user = unit_user(unit)
    yield "WorkingDirectory", unit.get("WorkingDirectory", ""), user
    for key in ("ExecStartPre", "ExecStart", "ExecStartPost"):
        is_privileged = re.search(r"flags=[^;]*(?:privileged|no-setuid)", unit.get(f"{key}Ex", ""))
        for program in (words[0] for words, is_needed in commands(unit, key) if is_needed):
            interpreter = re.findall(r"\A#! ?(/[\w./@+-]+)", regular_text(program) or "")
            yield from (
                (key, it, User(0, 0) if is_privileged else user) for it in (program, *interpreter)
            )


def _paths_in_files(unit: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    values: dict[str, list[str]] = {}
    for file in (unit.get("FragmentPath", ""), *listed(unit, "DropInPaths")):
        for key, value in _NOT_SHOWN.findall(regular_text(file) or ""):
            is_added = value and not key.startswith("Standard")
            values[key] = [*(values.get(key, ()) if is_added else ()), value.strip()]
    for key, value in ((key, it) for key, own in values.items() for it in own if "%" not in it):
        path = value.rpartition(":")[2]
        yield key, posixpath.dirname(path) if key in ("StandardOutput", "StandardError") else path


def _test(path: str, user: User | None, setting: str) -> PathTest | None:
    test = examine_path(own_pid(), [user or User(0, 0)], path, writes=False)
    if test is None or user is None or test.problem not in (None, PathProblem.NOT_READ):
        return test
    problem = PathProblem.NOT_EXECUTED if setting.startswith("Exec") else PathProblem.NOT_ENTERED
    with suppress(OSError):
        return None if has_access(user, str(path), os.X_OK) else test._replace(problem=problem)
    return None
