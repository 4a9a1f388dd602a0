"""An ordinary fleet, unlike the demo shop: three services under supervisord, with customers.

``front`` and ``pricing`` are Python and trace their requests with the OpenTelemetry SDK. ``stock``
is JavaScript and sends no telemetry. None of them is adapted to the product.
"""

import asyncio
import itertools
import os
import signal
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from socket import create_server

import aiohttp

from engine.core.paths import DataPaths
from engine.core.process.parent_watch import die_with_parent_hook
from lab.evaluation.ground_truth import ReportedResult, read_lines
from tests.fleet.commands import by_hand, command, environment
from tests.programs import NODE

AGENTS = 5
CONTROL = (sys.executable, "-m", "supervisor.supervisorctl")
TRACING_SOURCE = """
import os, sys, http.server, urllib.request, urllib.error
from opentelemetry import trace, propagate
from opentelemetry.trace import SpanKind, Status, StatusCode
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter

provider = TracerProvider(resource=Resource({"service.name": sys.argv[1]}))
for door in os.environ["DOORS"].split():
    with open(os.environ["TOKEN"]) as file:
        shown = {"Authorization": "Bearer " + file.read().strip()}
    provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter(door + "/v1/traces", headers=shown)))
tracer = provider.get_tracer("tickets")

class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_): pass
    def do_GET(self):
        with tracer.start_as_current_span("GET " + self.path, propagate.extract(dict(self.headers)), SpanKind.SERVER) as span:
            code = self.answer()
            span.set_attribute("http.response.status_code", code)
            if code >= 500: span.set_status(Status(StatusCode.ERROR))
            self.send_response(code); self.end_headers()

def ask(port, path):
    with tracer.start_as_current_span("GET", kind=SpanKind.CLIENT) as span:
        span.set_attribute("server.address", "127.0.0.1"); span.set_attribute("server.port", port)
        headers = {}; propagate.inject(headers)
        try:
            with urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{port}{path}", headers=headers), timeout=1) as got:
                code = got.status
        except urllib.error.HTTPError as error: code = error.code
        except OSError as error:
            span.set_attribute("error.type", type(error).__name__); span.set_status(Status(StatusCode.ERROR)); return 503
        span.set_attribute("http.response.status_code", code)
        if code >= 400: span.set_status(Status(StatusCode.ERROR))
        return code

def serve(port):
    http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler).serve_forever()
"""
FRONT = """
import sys
from telling import Handler, ask, serve
def answer(self):
    return 200 if ask(int(sys.argv[3]), "/price") == 200 and ask(int(sys.argv[4]), "/stock") == 200 else 502
Handler.answer = answer
serve(int(sys.argv[2]))
"""
PRICING = """
import sys
from telling import Handler, serve
def answer(self):
    if self.path == "/spoil": Handler.spoilt = True
    if getattr(Handler, "spoilt", False):
        print("ERROR price table is inconsistent", flush=True)
        return 500
    return 200
Handler.answer = answer
serve(int(sys.argv[2]))
"""
STOCK = """
require("http").createServer((_, answer) => answer.end("7")).listen(Number(process.argv[2]), "127.0.0.1");
"""
FLEET = """
name = "tickets"

[objective]
subject = "buying"
availability_permille = 990
latency_ms = 1000
hold_ms = 5000

[[service]]
name = "front"
kind = "http"
release = "1"

[[service]]
name = "pricing"
kind = "http"
release = "1"

[[service]]
name = "stock"
kind = "http"
release = "1"

[[call]]
caller = "customers"
callee = "front"

[[call]]
caller = "front"
callee = "pricing"

[[call]]
caller = "front"
callee = "stock"
"""


def free_ports(count: int) -> int:
    """Return the first of ``count`` consecutive free ports below the ephemeral range."""
    for first in range(12_000 + os.getpid() % 300 * 50, 32_000, count):
        with ExitStack() as held:
            try:
                for port in range(first, first + count):
                    held.enter_context(create_server(("127.0.0.1", port)))
            except OSError:
                continue
            return first
    raise AssertionError("no free ports")


class OwnFleet:
    """The services, supervisord and an engine that monitors them, in one directory."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.ingest_port = free_ports(AGENTS + 4)
        self.front, self.pricing, self.stock = range(
            self.ingest_port + AGENTS + 1, self.ingest_port + AGENTS + 4
        )
        self.paths = DataPaths(directory / "run")
        self.socket = directory / "supervisor.sock"
        self._processes: list[subprocess.Popen[bytes]] = []
        for name, text in {"telling": TRACING_SOURCE, "front": FRONT, "pricing": PRICING}.items():
            (directory / f"{name}.py").write_text(text)
        (directory / "stock.js").write_text(STOCK)
        (directory / "fleet.toml").write_text(FLEET)
        bindings = (
            f'[resources.{name}]\ntype = "supervisord"\nsocket = "{self.socket}"\nprogram = "{name}"'
            for name in ("front", "pricing", "stock")
        )
        log = f'[[log]]\nservice = "pricing"\npath = "{directory}/pricing.log"\nformat = "plain"'
        ingest_settings = f"[doors]\nport = {self.ingest_port}"
        (directory / "tickets.toml").write_text(
            "\n".join(
                [
                    'fleet = "fleet.toml"',
                    '[automation]\nlow = "auto"',
                    ingest_settings,
                    log,
                    *bindings,
                ]
            )
        )

    # --- start and stop ---------------------------------------------------------------------------

    def start(self) -> None:
        """Start the engine first, because the services need its ingest token."""
        config = str(self.directory / "tickets.toml")
        self._run(
            "engine",
            *command("serve", "engine", "--config", config, "--data-dir", str(self.paths.root)),
        )
        by_hand(self.paths.ingest_token.exists, 30, f"no token: {self.read_output('engine')}")
        self._run(
            "supervisord",
            sys.executable,
            "-m",
            "supervisor.supervisord",
            "-n",
            "-c",
            self._configured(),
        )
        by_hand(self.socket.exists, 20, f"no socket: {self.read_output('supervisord')}")
        self._run("story", *command("console", "--plain", "--data-dir", str(self.paths.root)))

    def _configured(self) -> str:
        variables = f'DOORS="http://127.0.0.1:{self.ingest_port}",TOKEN="{self.paths.ingest_token}"'
        programs = {
            "front": f"{sys.executable} front.py front {self.front} {self.pricing} {self.stock}",
            "pricing": f"{sys.executable} pricing.py pricing {self.pricing}",
            "stock": f"{NODE} stock.js {self.stock}",
        }
        written = [
            f"[unix_http_server]\nfile={self.socket}",
            f"[supervisord]\nlogfile={self.directory}/supervisord.log\npidfile={self.directory}/supervisord.pid",
            "[rpcinterface:supervisor]\nsupervisor.rpcinterface_factory=supervisor.rpcinterface:make_main_rpcinterface",
            *(
                f"[program:{name}]\ncommand={line}\ndirectory={self.directory}\nautorestart=false\n"
                f"environment={variables}\nredirect_stderr=true\nstdout_logfile={self.directory}/{name}.log"
                for name, line in programs.items()
            ),
        ]
        path = self.directory / "supervisord.conf"
        path.write_text("\n".join(written))
        return str(path)

    def _run(self, name: str, *words: str) -> None:
        with (self.directory / f"{name}.said").open("wb") as log_file:
            self._processes.append(
                subprocess.Popen(
                    words,
                    env=environment(self.directory / "state"),
                    stdin=subprocess.PIPE,
                    stdout=log_file,
                    stderr=log_file,
                    preexec_fn=die_with_parent_hook(os.getpid()),
                )
            )

    def stop(self) -> None:
        """Stop all processes, newest first."""
        for process in reversed(self._processes):
            assert process.stdin is not None
            process.stdin.close()
            process.terminate()
            process.wait(30)

    # --- observations and faults ------------------------------------------------------------------

    def read_output(self, name: str = "story") -> str:
        return (self.directory / f"{name}.said").read_text(errors="replace")

    def wait_for(self, words: str, timeout_s: float, after: int = 0) -> int:
        """Wait for ``words`` in the timeline, and return the position after them."""

        def is_printed() -> bool:
            return words in self.read_output()[after:]

        by_hand(
            is_printed,
            timeout_s,
            f"{words!r} in {self.read_output()[after:]}\n{self.read_output('engine')[-2000:]}",
        )
        return self.read_output().index(words, after) + len(words)

    def pid(self, program: str) -> int:
        """Return the PID that supervisord runs as ``program``."""
        result = subprocess.run(
            [*CONTROL, "-s", f"unix://{self.socket}", "pid", program],
            capture_output=True,
            text=True,
            check=False,
        )
        pid = int(result.stdout) if result.stdout.strip().isdigit() else 0
        assert pid > 0, f"{program} does not run: {result.stdout}{result.stderr}"
        return pid

    def kill(self, program: str) -> None:
        """Kill ``program`` as the OOM killer would."""
        os.kill(self.pid(program), signal.SIGKILL)

    def verify(self) -> str:
        """Return the offline verifier's output for the instance's ledger."""
        return self._command_output("admin", "verify", str(self.paths.engine_ledger))

    def replay(self) -> ReportedResult:
        """Evaluate the instance's recording and return the result."""
        recording, results = self.directory / "recording", self.directory / "results.jsonl"
        self._command_output("lab", "record", str(recording), "--data-dir", str(self.paths.root))
        self._command_output("lab", "evaluate", str(recording), "--out", str(results))
        (result,) = read_lines(results).values()
        return result

    def _command_output(self, *words: str) -> str:
        done = subprocess.run(
            command(*words),
            env=environment(self.directory / "state"),
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    async def buy(self, times: int, per_second: float = 15.0) -> list[int]:
        """Send ``times`` customer requests in a row, and return their status codes."""
        answers = []
        async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=3)) as session:
            for _ in itertools.repeat(None, times):
                answers.append(await self._get(session, self.front, "/"))
                await asyncio.sleep(1 / per_second)
        return answers

    async def spoil_prices(self) -> None:
        """Make pricing respond with 500 until it is restarted."""
        async with aiohttp.ClientSession() as session:
            assert await self._get(session, self.pricing, "/spoil") == 500

    @staticmethod
    async def _get(session: aiohttp.ClientSession, port: int, path: str) -> int:
        try:
            async with session.get(f"http://127.0.0.1:{port}{path}") as answer:
                return answer.status
        except aiohttp.ClientError, TimeoutError:
            return 0
