"""The real confined worker can only compute, and is replaced after a failure."""

import errno
import os
import signal
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from engine.observe.host import confined
from engine.observe.host.confined import MAX_REPLY_BYTES, ConfinedWorker, WorkerError
from engine.observe.host.confined_init import MAX_MEMORY_BYTES, NOBODY
from tests.programs import MACHINE_PATH, installed
from tests.unit.host.confined_functions import ACTIONS, can_allocate, error_of, mistyped, zeros
from tests.until import until

REPOSITORY = Path(__file__).resolve().parents[3]
PATIENT_S = 120
# An independent test of the rights, so that a broken worker fails these tests and does not skip them.
needs_confinement = pytest.mark.skipif(
    os.uname().machine not in ("x86_64", "aarch64")
    or subprocess.run(
        f"setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups --bounding-set -all true",
        shell=True,
        capture_output=True,
        check=False,
        env={"PATH": MACHINE_PATH},
    ).returncode
    > 0,
    reason="a confined worker needs root with the right to change its user, on x86-64 or ARM64",
)
pytestmark = needs_confinement


@pytest.fixture
def worker(monkeypatch):
    monkeypatch.setattr(confined, "RESTART_DELAY_S", 0)
    monkeypatch.setattr(confined, "START_TIMEOUT_S", PATIENT_S)
    worker = ConfinedWorker("worker", (error_of, zeros, can_allocate, mistyped))
    worker.timeout_s = PATIENT_S
    yield worker
    worker.close()


def has_ended(pid):
    try:
        return "\nState:\tZ" in Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return True


@pytest.mark.parametrize("action", ACTIONS)
def test_the_worker_is_denied_what_its_user_may_do(worker, action):
    assert worker.obstacle() == ""
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        Path(directory).chmod(0o777)
        (file := Path(directory, "public")).touch()
        file.chmod(0o644)
        target = str(worker.pid if action == "signal" else file)
        assert worker.call(error_of, (action, target)) == errno.EPERM


def test_the_worker_has_no_privilege_variable_or_descriptor_of_its_parent(worker, monkeypatch):
    monkeypatch.setenv("API_KEY", "secret")
    with tempfile.TemporaryFile() as key:
        os.set_inheritable(key.fileno(), True)
        assert worker.obstacle() == ""
    process = Path(f"/proc/{worker.pid}")
    lines = (it.partition(":") for it in (process / "status").read_text().splitlines())
    status = {name: set(values.split()) for name, _, values in lines}
    assert status["Uid"] == status["Gid"] == {str(NOBODY)}
    assert (status["Groups"], status["NoNewPrivs"], status["Seccomp"]) == (set(), {"1"}, {"2"})
    assert {int(*it, 16) for name, it in status.items() if name.startswith("Cap")} == {0}
    try:
        assert (process / "environ").read_bytes() == b"LC_ALL=C\0"
    except PermissionError:
        pytest.skip("the worker's environment can be read only with CAP_SYS_PTRACE")
    assert sorted(it.name for it in (process / "fd").iterdir()) == ["0", "1", "2"]


def test_the_memory_is_limited(worker):
    assert worker.call(can_allocate, 1 << 20)
    assert not worker.call(can_allocate, MAX_MEMORY_BYTES)


@pytest.mark.parametrize(
    ("function", "argument", "reason"),
    [(zeros, MAX_REPLY_BYTES, "invalid"), (mistyped, "1", "invalid"), (zeros, -1, "exited")],
)
def test_a_worker_without_a_valid_result_is_replaced(worker, function, argument, reason):
    with pytest.raises(WorkerError, match=reason):
        worker.call(function, argument)
    assert worker.call(zeros, 1 << 20) == bytes(1 << 20)


async def test_a_killed_worker_is_replaced(worker):
    assert worker.pid is None
    worker.call(zeros, 1)
    os.kill(first := worker.pid, signal.SIGKILL)
    await until(lambda: worker.pid is None)
    assert worker.call(zeros, 1) == b"\0"
    assert worker.pid not in (None, first)


@pytest.mark.parametrize("request_bytes", [1, 1 << 20], ids=["no reply", "full pipe"])
async def test_a_hung_worker_is_killed_and_replaced(worker, request_bytes):
    worker.call(zeros, 1)
    os.kill(first := worker.pid, signal.SIGSTOP)
    worker.timeout_s = 0.05
    with pytest.raises(WorkerError, match="did not respond"):
        worker.call(mistyped, "x" * request_bytes)
    await until(lambda: has_ended(first))
    worker.timeout_s = PATIENT_S
    assert worker.call(zeros, 1) == b"\0"


def test_no_worker_starts_just_after_a_failure(worker, monkeypatch):
    monkeypatch.setattr(confined, "RESTART_DELAY_S", 3_600)
    for count in (-1, 1):
        with pytest.raises(WorkerError, match="exited"):
            worker.call(zeros, count)
    assert worker.pid is None


def test_the_worker_outlives_the_thread_that_first_called_it(worker):
    with ThreadPoolExecutor() as threads:
        first = threads.submit(lambda: worker.obstacle() or worker.pid).result()
    worker.call(zeros, 1)
    assert worker.pid == first


def test_the_first_worker_alone_decides_whether_calls_may_run_in_the_parent(worker, monkeypatch):
    worker.call(zeros, 1)
    worker.close()
    monkeypatch.setattr(sys, "executable", installed("false"))
    with pytest.raises(WorkerError, match="did not start"):
        worker.call(zeros, 1)
    assert ConfinedWorker("other", (zeros,)).call(zeros, 1) == b"\0"


def run_parent(code, *prefix):
    start = (
        "import os; from engine.observe.host.confined import ConfinedWorker\n"
        "from tests.unit.host.confined_functions import zeros\n"
        "worker = ConfinedWorker('worker', (zeros,))\n"
    )
    argv = [*prefix, sys.executable, "-c", start + code]
    done = subprocess.run(argv, cwd=REPOSITORY, capture_output=True, text=True, check=True)
    return done.stdout.splitlines()[-1]


async def test_a_hung_worker_ends_with_its_parent():
    code = "worker.obstacle(); print(worker.pid, flush=True); os.kill(worker.pid, 19); os._exit(0)"
    pid = int(run_parent(code))
    await until(lambda: has_ended(pid))


@pytest.mark.programs("setpriv")
def test_root_without_the_rights_runs_the_function_itself_and_doctor_warns():
    code = (
        "from engine.cli.doctor.isolation import log_parser_findings as findings\n"
        "print(worker.call(zeros, 1), worker.pid, *(it.status.word for it in findings()))"
    )
    assert run_parent(code, "setpriv", "--bounding-set", "-setuid") == r"b'\x00' None warn"
