"""Real servers for the tests of the data store collectors."""

import os
import pwd
import signal
import socket
import subprocess
import tempfile
import time
from contextlib import closing, contextmanager
from pathlib import Path

from chaos.fleet.stores import accessible_binaries
from engine.core.process.server_binaries import postgres_bin_directory, redis_server
from engine.observe.checks.collector import CheckContext, CheckUnavailableError, ServiceTarget
from engine.observe.checks.datastores.collectors import datastore_collectors
from engine.observe.checks.model import FindingSeverity
from engine.observe.host.processes import arguments_of
from tests.replayed import record, replay

OWNER = pwd.getpwnam("nobody") if os.geteuid() == 0 else pwd.getpwuid(os.geteuid())
AS_OWNER = {"user": OWNER.pw_uid, "group": OWNER.pw_gid} if os.geteuid() == 0 else {}


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def until(read, timeout_s=60):
    deadline = time.monotonic() + timeout_s
    while not (value := read()):
        assert time.monotonic() < deadline, "the condition did not occur"
        time.sleep(0.15)  # InnoDB renews its list of transactions only after 0.1 s without a read.
    return value


def accepts(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextmanager
def running(command, stop=signal.SIGKILL, **options):
    process = subprocess.Popen(
        command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, **options
    )
    try:
        # Popen returns before the kernel has published the arguments of the new program.
        until(lambda: arguments_of(process.pid) or process.poll() is not None)
        yield process
    finally:
        process.send_signal(stop)
        process.wait()


@contextmanager
def postgres():
    """Yield the process and the port of a server with Debian's authentication rules."""
    with tempfile.TemporaryDirectory() as name:
        home, port = Path(name), free_port()
        os.chown(home, OWNER.pw_uid, OWNER.pw_gid)
        directory = postgres_bin_directory()
        assert directory is not None
        binaries = accessible_binaries(directory, home)
        data = home / "data"
        init = [binaries / "initdb", "-N", "-D", data, "-E", "UTF8", "--no-locale"]
        subprocess.run(init, check=True, capture_output=True, cwd=home, **AS_OWNER)
        (data / "pg_hba.conf").write_text(
            "local all all peer\n"
            f"host all {OWNER.pw_name},app 127.0.0.1/32 trust\n"
            "host all all 127.0.0.1/32 scram-sha-256\n"
        )
        command = [binaries / "postgres", "-D", data, "-p", str(port), "-k", home, "-F", "-N", "20"]
        command += ["-h", "127.0.0.1", "--dynamic_shared_memory_type=mmap"]
        with running(command, signal.SIGQUIT, cwd=home, **AS_OWNER) as process:
            status = data / "postmaster.pid"
            until(lambda: status.exists() and "ready" in status.read_text())
            yield process, port


@contextmanager
def redis(directory, *options):
    """Yield the process and the port of a Redis or Valkey server."""
    port = free_port()
    command = [redis_server(), "--port", str(port), "--bind", "127.0.0.1", "--dir", directory]
    with running([*command, "--save", "", *options]) as process:
        until(lambda: accepts(port))
        yield process, port


class Monitor:
    """The collectors of the service ``db``, with a clock that the test advances.

    The test's own process is the service ``web``.
    """

    def __init__(self, pid, settings=None, credentials_dir=None, state_dir=None):
        self.services = (
            ServiceTarget(name="db", pids=(pid,)),
            ServiceTarget(name="web", pids=(os.getpid(),)),
        )
        self.settings, self.credentials_dir = settings or {}, credentials_dir
        self.collectors = datastore_collectors(
            self.services[:1], self.settings, credentials_dir, state_dir
        )
        self.now_ms = 1_000_000
        self.unavailable, self.unsupported = [], []

    def run(self, after_s=5, **options):
        self.now_ms += int(after_s * 1000)
        context = CheckContext(now_ms=self.now_ms, services=self.services, **options)
        results = [it.collect(context) for it in self.collectors]
        statuses = [status for it in results for status in it.unavailable]
        self.unavailable = [status for status in statuses if not status.is_unsupported]
        self.unsupported = [status for status in statuses if status.is_unsupported]
        return [finding for it in results for finding in it.findings]

    def find(self, check, after_s=5, **options):
        return next((it for it in self.run(after_s, **options) if it.check == check), None)

    def alerts(self, after_s=5, **options):
        return [it for it in self.run(after_s, **options) if it.severity > FindingSeverity.INFO]

    def replayed(self, *secrets):
        """Return the findings of a single run, whose recording must replay and hold no secret."""

        def observe():
            context = CheckContext(now_ms=self.now_ms, services=self.services, deep=True, once=True)
            results, stores = [], [it for it in self.services if it.name != "web"]
            for it in datastore_collectors(stores, self.settings, self.credentials_dir):
                with closing(it):
                    try:
                        results += it.collect(context).findings
                    except CheckUnavailableError as error:
                        results.append(error.reason)
            return results

        results, recording = record(observe)
        assert replay(recording, observe) == (results, [])
        assert [it for it in secrets if it in str(recording)] == []
        return results

    def close(self):
        for it in self.collectors:
            it.close()
