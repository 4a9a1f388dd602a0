"""A second test fleet, unrelated to the demo shop: a post office under supervisord.

``counter`` (Python) accepts parcels, ``rates`` (Node.js) prices them using an external bank,
``sorter`` (a shell script) takes them away, and ``scale`` emits no telemetry. ``closing`` is a job
that exits. Each logs in its language's usual format, and none is adapted to the product.
"""

import http.server
import os
import shutil
import signal
import sqlite3
import subprocess
import sys
import threading
import urllib.error
import urllib.request
from pathlib import Path

from engine.core.process.parent_watch import die_with_parent_hook
from tests.fleet.commands import by_hand, command, environment
from tests.fleet.own_fleet import CONTROL, free_ports
from tests.programs import NODE
from tests.until import StallTolerantTimeout

HERE = Path(__file__).parent
MEMORY_KB = 1_500_000
"""Address space limit of ``counter``, so that a leak does not exhaust the machine's memory."""


def _listed(variables: dict[str, str]) -> str:
    """Format environment variables for supervisord."""
    return ",".join(f'{name}="{value}"' for name, value in variables.items())


class Bank:
    """An external service that returns a rate, or a response set here or in the file ``told``."""

    def __init__(self, response_file: Path) -> None:
        self.answer = (200, "100")
        bank = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def log_message(self, *_):
                pass

            def do_GET(self):
                code, response_text = bank.answer
                if response_file.exists():
                    code, response_text = response_file.read_text().strip().split(" ", 1)
                self.send_response(int(code))
                self.end_headers()
                self.wfile.write(response_text.encode())

        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, daemon=True).start()

    def set_response(self, code: int, text: str) -> None:
        """Set the response to all further requests."""
        self.answer = code, text

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()


class PostOffice:
    """The services, their customers and ``main.py connect``, in one directory."""

    inside: tuple[str, ...] = ()
    """Prefix for commands that must run in the services' namespaces."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.socket = directory / "supervisor.sock"
        self.bank = Bank(directory / "bank-says")
        self.served: list[bool] = []
        self._ports = free_ports(3)
        self._customers_leave = threading.Event()
        self._processes: list[subprocess.Popen[bytes]] = []
        for source in (
            "counter.py",
            "rates.js",
            "scale.py",
            "sorter.sh",
            "closing.sh",
            "day.toml",
            "break.sh",
        ):
            shutil.copy(HERE / source, directory)
        (directory / "address").write_text(f"http://127.0.0.1:{self._ports}")

    # --- start and stop ---------------------------------------------------------------------------

    def start(self, *words: str) -> None:
        """Start the services, then run ``connect`` with only ``words``, as their owner would."""
        discovery_args = self.open()
        threading.Thread(target=self._customers, daemon=True).start()
        by_hand(lambda: any(self.served), 20, "nobody is served")
        file = self.directory / "post.toml"
        connect = command("connect", str(file), "--yes", *words, *discovery_args)
        subprocess.run(
            [*self.inside, *connect, "--no-start"],
            env=environment(self.directory / "state"),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            check=True,
            timeout=60,
        )
        # Edit the settings so that untried fixes need no approval.
        kept = [it for it in file.read_text().splitlines(True) if "earns_trust" not in it]
        # Without a proxy, only a probe shows that the counter serves users and is no worker.
        probe = f'\n[probe]\nurl = "http://127.0.0.1:{self._ports}/health"\nservice = "counter"\n'
        file.write_text("".join(kept) + probe)
        self._run("connect", *connect)
        by_hand(
            lambda: "data directory " in self.read_output("connect"),
            60,
            self.read_output("connect"),
        )
        self._run("story", *command("console", "--plain", "--data-dir", str(self.data_dir)))
        self.wait_for(("ready",), 60)

    def open(self) -> list[str]:
        """Start the services, and return the arguments with which ``connect`` finds them."""
        self._run(
            "supervisord", sys.executable, "-m", "supervisor.supervisord", "-n", "-c", self._conf()
        )
        by_hand(
            lambda: self.control("status").count("RUNNING") == 4,
            20,
            self.read_output("supervisord"),
        )
        return ["--only", "supervisord", "--supervisord", str(self.socket)]

    @property
    def data_dir(self) -> Path:
        return self.directory / "state/incident-commander/post"

    def programs(self) -> dict[str, tuple[str, dict[str, str]]]:
        """Return each service's command and environment."""
        counter, rates, scale = range(self._ports, self._ports + 3)
        limited = f"sh -c 'ulimit -v {MEMORY_KB}; exec {sys.executable} counter.py {counter}'"
        urls = {"RATES_URL": f"http://127.0.0.1:{rates}", "SCALE_PORT": f"{scale}"}
        return {
            "counter": (limited, urls),
            "rates": (
                f"{NODE} rates.js {rates}",
                {"BANK_URL": self.bank.url, "BANK_KEY": "k-1"},
            ),
            "scale": (f"{sys.executable} scale.py {scale}", {}),
            "sorter": ("sh sorter.sh", {}),
        }

    def _conf(self) -> str:
        written = [
            f"[unix_http_server]\nfile={self.socket}",
            f"[supervisord]\nlogfile={self.directory}/d.log\npidfile={self.directory}/d.pid",
            "[rpcinterface:supervisor]\nsupervisor.rpcinterface_factory=supervisor.rpcinterface:make_main_rpcinterface",
            f"[supervisorctl]\nserverurl=unix://{self.socket}",
            *(
                f"[program:{name}]\ncommand={line}\ndirectory={self.directory}\nautorestart=false\n"
                f"environment={_listed(variables)}\n"
                "redirect_stderr=true\n"
                f"stdout_logfile={'NONE' if name == 'scale' else self.directory / f'{name}.log'}"
                for name, (line, variables) in self.programs().items()
            ),
            (
                f"[program:closing]\ncommand=sh closing.sh\ndirectory={self.directory}\nautorestart=false\nstartsecs=0\n"
                f"redirect_stderr=true\nstdout_logfile={self.directory}/closing.log"
            ),
        ]
        path = self.directory / "supervisord.conf"
        path.write_text("\n".join(written))
        return str(path)

    def _run(self, name: str, *words: str) -> None:
        with (self.directory / f"{name}.said").open("wb") as log_file:
            self._processes.append(
                subprocess.Popen(
                    [*self.inside, *words],
                    env=environment(self.directory / "state"),
                    stdin=subprocess.PIPE,
                    stdout=log_file,
                    stderr=log_file,
                    preexec_fn=die_with_parent_hook(os.getpid()),
                )
            )

    def stop(self) -> None:
        """Stop all processes, newest first."""
        self._customers_leave.set()
        for process in reversed(self._processes):
            assert process.stdin is not None
            process.stdin.close()
            process.terminate()
            process.wait(40)
        self.bank.close()

    # --- observations -----------------------------------------------------------------------------

    def _customers(self) -> None:
        """Send five parcels per second, regardless of the results."""
        while not self._customers_leave.wait(0.2):
            try:
                with urllib.request.urlopen(f"http://127.0.0.1:{self._ports}/parcel", timeout=2):
                    self.served.append(True)
            except urllib.error.HTTPError as error:
                error.close()
                self.served.append(False)
            except OSError:
                self.served.append(False)

    def read_output(self, name: str = "story") -> str:
        return (self.directory / f"{name}.said").read_text(errors="replace")

    def wait_for(self, words: tuple[str, ...], timeout_s: float, after: int = 0) -> str:
        """Wait for the first timeline line that contains all ``words``."""

        def found() -> str:
            lines = self.read_output()[after:].splitlines()
            return next((it for it in lines if all(word in it for word in words)), "")

        by_hand(
            found,
            timeout_s,
            f"{words} in {self.read_output()[after:]}\n{self.read_output('connect')[-2000:]}",
        )
        return found()

    def control(self, *words: str) -> str:
        result = subprocess.run(
            [*CONTROL, "-s", f"unix://{self.socket}", *words],
            capture_output=True,
            text=True,
            check=False,
        )
        return result.stdout

    def pids(self) -> dict[str, int]:
        """Return each service's current PID."""
        rows = [line.replace(",", "").split() for line in self.control("status").splitlines()]
        return {row[0]: int(row[3]) for row in rows if row[1:2] == ["RUNNING"]}

    def is_hurt(self) -> bool:
        """Check whether the last customer request failed or a service is down."""
        return not self.served[-1] or bool(self.programs().keys() - self.pids().keys())

    # --- faults -----------------------------------------------------------------------------------

    def restart(self, program: str) -> None:
        self.control("restart", program)

    def signal(self, program: str, number: signal.Signals) -> None:
        os.kill(int(self.control("pid", program)), number)

    def kill(self, program: str) -> None:
        self.signal(program, signal.SIGKILL)

    def hang(self, program: str) -> None:
        self.signal(program, signal.SIGSTOP)

    def release(self) -> None:
        """Deploy a broken release by hand: replace the file, then restart."""
        (self.directory / "release-2").touch()
        self.restart("counter")

    def withdraw_release(self) -> None:
        (self.directory / "release-2").unlink()
        self.restart("counter")

    def leak(self) -> None:
        """Keep every parcel in memory until the next restart."""
        (self.directory / "leak").touch()

    def fill_disk(self) -> None:
        """Make every write to the receipts fail as on a full disk."""
        (self.directory / "receipts.txt").unlink(missing_ok=True)
        (self.directory / "receipts.txt").symlink_to("/dev/full")

    def free_disk(self) -> None:
        (self.directory / "receipts.txt").unlink()

    def fail_job(self) -> None:
        """Start the job in conditions where it fails."""
        (self.directory / "till-open").touch()
        self.control("start", "closing")

    def do_job(self) -> None:
        (self.directory / "till-open").unlink()
        self.control("start", "closing")

    def lock_book(self) -> None:
        """Lock the parcel database, as a forgotten session would."""
        self._session = sqlite3.connect(self.directory / "book.sqlite", check_same_thread=False)
        self._session.execute("begin exclusive")

    def unlock_book(self) -> None:
        self._session.close()

    def verify(self) -> str:
        """Return the offline verifier's output for the instance's ledger."""
        timeout = StallTolerantTimeout(60)
        while True:
            proof = subprocess.run(
                command("admin", "verify", str(self.data_dir / "engine/ledger.sqlite")),
                env=environment(self.directory / "state"),
                capture_output=True,
                text=True,
                check=False,
            )
            # A running swarm seals its newest entries after a few seconds.
            if "run this command again" not in proof.stdout + proof.stderr or timeout.is_over():
                break
        assert proof.returncode == 0, proof.stdout + proof.stderr
        return proof.stdout
