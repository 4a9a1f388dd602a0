"""A program in the sandbox works as it would outside, and leaves the test's files and servers alone."""

import os
import select
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from engine.observe.host.sandbox import ExecutionContext, SandboxUnavailableError, run_in_sandbox
from engine.observe.host.units import execution_context
from tests.programs import MACHINE_PATH

needs_sandbox = pytest.mark.skipif(
    subprocess.run(
        "unshare -mnpf true",
        shell=True,
        capture_output=True,
        check=False,
        env={"PATH": MACHINE_PATH},
    ).returncode
    > 0,
    reason="a sandbox needs the permission to create namespaces",
)
pytestmark = needs_sandbox


@pytest.fixture
def directory():
    with tempfile.TemporaryDirectory(dir="/tmp") as name:
        Path(name).chmod(0o755)
        yield Path(name)


def run(script, directory, timeout_s=60):
    context = ExecutionContext(directory=str(directory))
    return run_in_sandbox(["/bin/sh", "-ec", script], context, timeout_s)


def test_writes_succeed_and_are_discarded(directory):
    (directory / "kept").write_text("old")
    result = run("echo new >kept; touch added; chown 7 .; cat kept", directory)
    assert (result.returncode, result.output) == (0, "new\n")
    assert [(it.name, it.read_text()) for it in directory.iterdir()] == [("kept", "old")]
    assert directory.stat().st_uid == 0


@pytest.mark.parametrize("kind", ["tcp", "file", "abstract"])
def test_no_server_outside_is_reached(directory, kind):
    address = {"tcp": ("127.0.0.1", 0), "file": f"{directory}/s", "abstract": f"\0{directory}"}[
        kind
    ]
    family = socket.AF_INET if kind == "tcp" else socket.AF_UNIX
    with socket.create_server(address, family=family) as server:
        (directory / "client.py").write_text(
            f"import socket; socket.socket({family:d}).connect({server.getsockname()!r})"
        )
        assert "ConnectionRefusedError" in run(f"{sys.executable} -S client.py", directory).output
        assert not select.select([server], [], [], 0)[0]


def test_no_fifo_and_no_process_outside_is_reached(directory):
    os.mkfifo(directory / "fifo")
    with (directory / "fifo").open("r+b", 0) as fifo, subprocess.Popen(["sleep", "600"]) as other:
        try:
            assert "No such process" in run(f"echo x 1<>fifo; kill {other.pid}", directory).output
            assert not select.select([fifo], [], [], 0)[0]
        finally:
            other.kill()


def test_root_has_only_the_units_capabilities_and_paths(directory):
    (directory / "key").touch()
    unit = {"CapabilityBoundingSet": "cap_chown cap_sys_admin", "InaccessiblePaths": str(directory)}
    script = (
        f"grep CapEff /proc/self/status; test -e {directory}/key || test -w /proc/sys/vm/swappiness"
    )
    result = run_in_sandbox(["/bin/sh", "-c", script], execution_context(unit), 60)
    assert (int(result.output.split()[1], 16), result.returncode) == (1, 1)


def test_the_program_has_the_units_variables_groups_and_directory(directory):
    (directory / "env").write_text('# A=no\nA="from \\"file\\""\nC = one\\\ntwo \n')
    unit = {
        "User": "nobody",
        "Group": "41",
        "SupplementaryGroups": "42",
        "Environment": 'A=unit "B=b c"',
        "EnvironmentFiles": f"{directory}/env (ignore_errors=no)\n/absent (ignore_errors=yes)",
        "WorkingDirectory": str(directory),
    }
    argv = ["/bin/sh", "-c", 'echo "$A|$B|$C|$(id -un) $(id -G)|$PWD" >/dev/stderr']
    output = run_in_sandbox(argv, execution_context(unit), 60).output
    assert output == f'from "file"|b c|onetwo|nobody 41 42|{directory}\n'


def test_a_program_that_hangs_has_no_result(directory):
    with pytest.raises(TimeoutError):
        run("sleep 600", directory, timeout_s=0.5)


def test_nothing_runs_without_a_sandbox(directory, monkeypatch):
    monkeypatch.setattr(os, "geteuid", lambda: 1_000)
    with pytest.raises(SandboxUnavailableError):
        run("true", directory)


@pytest.mark.programs("nginx")
def test_nginx_passes_with_a_large_log_a_public_address_and_a_remote_upstream(directory):
    (log := directory / "visits").write_bytes(b"x" * (70 << 20))
    (directory / "nginx.conf").write_text(
        f"events {{}} http {{ access_log {log}; server {{ listen 198.51.100.7:443;"
        "location / { proxy_pass http://api.partner.test; } } }"
    )
    result = run(f"nginx -t -c {directory}/nginx.conf", directory)
    assert (result.returncode, log.stat().st_size) == (0, 70 << 20), result.output
