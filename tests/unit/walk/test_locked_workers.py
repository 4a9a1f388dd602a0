"""An inspection reports a service without a port that waits for the lock of an idle process."""

import os
import subprocess
import sys
import time
from contextlib import ExitStack

import pytest

from engine.observe.checks.model import CheckReport
from engine.observe.walk.model import WalkedService
from engine.observe.walk.read import holders
from engine.observe.walk.read.holders import awaited_lock
from engine.observe.work.read import waits
from engine.server.walks import inspected_walks

SCRIPT = """import fcntl, os, sys
fcntl.flock(file := open(sys.argv[0]), fcntl.LOCK_EX)
os.write(1, b"locked\\n")
while sys.argv[1] == "work":
    os.pread(file.fileno(), 1, 0)
assert sys.argv[1] == "ask"
input()
"""


@pytest.fixture
def walks(tmp_path, monkeypatch):
    (script := tmp_path / "tool.py").write_text(SCRIPT)
    monkeypatch.setattr(waits, "LOCK_WATCH_S", 0.3)
    monkeypatch.setattr(inspected_walks, "stopped_proxies", lambda *_: ())
    monkeypatch.setattr(inspected_walks, "run_walks", lambda *_, **__: ())

    def start(mode):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        command = [sys.executable, script, mode, "--key=Secret1"]
        child = stack.enter_context(subprocess.Popen(command, **pipes))
        stack.callback(child.kill)
        return child

    def run(mode, *, is_service=False):
        (holder := start(mode)).stdout.readline()
        waiter, deadline_s = start("ask"), time.monotonic() + 60
        while not awaited_lock([waiter.pid]) and time.monotonic() < deadline_s:
            time.sleep(0.02)
        pids = {"mailer": (waiter.pid,), "active": (holder.pid,) * is_service}
        services = {name: WalkedService(name=name, pids=it) for name, it in pids.items()}
        report = CheckReport(at_ms=0)
        return list(inspected_walks.InspectedWalks([], services, report, (), (), (), set()).run(""))

    with ExitStack() as stack:
        yield run


def test_an_idle_holder_is_named_with_its_script_and_without_its_options(walks):
    (walk,) = walks("ask")
    assert (walk.target, walk.state, walk.cause.is_confirmed) == ("mailer", "unknown", False)
    assert walk.cause.summary.endswith("/tool.py ask`) holds.")


def test_a_holder_at_work_is_no_fault(walks):
    assert walks("work") == []


def test_a_standby_may_wait_for_the_active_service(walks):
    assert walks("ask", is_service=True) == []


@pytest.mark.parametrize(("argument", "shown"), [("import", " import"), ("swordfish", "")])
def test_only_a_subcommand_of_a_holder_is_shown(tmp_path, argument, shown):
    (tmp_path / "tool.sh").write_text("case $1 in\n  import) ;;\nesac\necho; read -r _\n")
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(["sh", "./tool.sh", argument], cwd=tmp_path, **pipes) as holder:
        holder.stdout.readline()
        assert holders._script_of(holder.pid) == f"./tool.sh{shown}"


@pytest.mark.parametrize(
    ("command", "shown"),
    [
        ("mongosh -p Tr0ub4dor.3", ""),
        ("/usr/bin/cqlsh -p kX9/a2Lq", ""),
        ("/usr/bin/bash -e /opt/sync.sh", "/opt/sync.sh"),
        ("/srv/venv/bin/python3.13 -u run.py", "run.py"),
    ],
)
def test_only_an_interpreter_has_a_script(monkeypatch, command, shown):
    monkeypatch.setattr(holders, "arguments_of", lambda _: command.split())
    assert holders._script_of(os.getpid()) == shown


def test_a_script_of_empty_lines_does_not_stall_the_walk(tmp_path, monkeypatch):
    (script := tmp_path / "tool.sh").write_text("\n" * 50_000)
    monkeypatch.setattr(holders, "arguments_of", lambda _: ["sh", str(script), "import"])
    began_s = time.process_time()
    holders._script_of(os.getpid())
    assert time.process_time() - began_s < 1
