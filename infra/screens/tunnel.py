"""A temporary tunnel from a local port to a deployed engine.

An ECS task runs for the lifetime of the tunnel. On AWS, Systems Manager forwards the port through
that task. In the emulator, tasks are local processes, so the task forwards the port itself.
"""

import contextlib
import fcntl
import json
import os
import shutil
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from botocore.exceptions import BotoCoreError, ClientError

from engine.core.aws.clients import error_code
from engine.core.installation import COMMAND
from infra.deploy.cloud import AwsAccountClient, CloudFailed
from infra.names import PORT_FORWARDING_DOCUMENT, STREAM_PORT, ResourceNames
from infra.target import AwsClient

PLUGIN = "session-manager-plugin"
PLUGIN_PAGE = (
    "https://docs.aws.amazon.com/systems-manager/latest/userguide/"
    "session-manager-working-with-install-plugin.html"
)
SESSION_RESPONSE_VARIABLE = "AWS_SSM_START_SESSION_RESPONSE"
"""The environment variable that passes the session token to the plugin.

In an argument, every local user could see it.
"""
OLDEST_SUPPORTED = (1, 2, 764, 0)
"""The oldest plugin that AWS supports (Systems Manager user guide, plugin version history)."""
PROBE_EVERY_S = 20.0
PROBE_TIMEOUT_S = 10.0
MAX_FAILED_PROBES = 3
"""After this many in a row the session is dead. The plugin keeps running if it cannot resume one."""
LOCALHOST = "127.0.0.1"
TASK_START_TIMEOUT_S = 300.0
"""Timeout for the task to start. It takes about 30 s, or longer on the first image pull."""
OPEN_TIMEOUT_S = 60.0
RECONNECT_DELAY_S = 2.0
"""Delay before a new session.

Sessions end on timeouts or network loss, and UI clients reconnect by themselves.
"""
MAX_FAILED_SESSIONS = 5
"""After this many sessions in a row fail to start, the task is assumed to be gone."""
TASK_GONE_ERRORS = ("ClusterNotFoundException", "InvalidParameterException")
"""The errors that ECS returns when asked to stop a task that no longer exists."""


class TunnelNetwork(NamedTuple):
    """The subnet and security group for a tunnel task, from the Tunnel stack's outputs."""

    subnet: str
    group: str
    is_public: bool = False


def run_task_request(names: ResourceNames, network: TunnelNetwork, port: int) -> dict[str, Any]:
    """Return the ECS ``RunTask`` parameters for a tunnel on the local ``port``. No I/O."""
    request: dict[str, Any] = {
        "cluster": names.tunnel,
        "taskDefinition": names.tunnel,
        "launchType": "FARGATE",
        "enableExecuteCommand": True,
        "networkConfiguration": {
            "awsvpcConfiguration": {
                "subnets": [network.subnet],
                "securityGroups": [network.group],
                "assignPublicIp": "ENABLED" if network.is_public else "DISABLED",
            }
        },
    }
    if names.environment.emulated:
        # In the emulator, the task does the forwarding that Systems Manager does on AWS.
        command = [f"{LOCALHOST}:{port}", f"{names.host('engine')}:{STREAM_PORT}"]
        request["overrides"] = {"containerOverrides": [{"name": "tunnel", "command": command}]}
    return request


def start_session_request(
    task: str, runtime: str, names: ResourceNames, port: int
) -> dict[str, Any]:
    """Return the ``StartSession`` parameters that forward the local ``port`` through a task.

    No I/O.
    """
    return {
        "Target": f"ecs:{names.tunnel}_{task}_{runtime}",
        "DocumentName": PORT_FORWARDING_DOCUMENT,
        "Parameters": {
            "host": [names.host("engine")],
            "portNumber": [str(STREAM_PORT)],
            "localPortNumber": [str(port)],
        },
    }


def find_tunnel_network(cloud: AwsAccountClient, names: ResourceNames) -> TunnelNetwork:
    """Return the subnet and security group of an environment's tunnel.

    Raises:
        CloudFailed: AWS cannot be queried, or the deployment has no tunnel.
    """
    found = cloud.outputs([names.stack("Tunnel")])
    if "TunnelGroup" not in found:
        raise CloudFailed(
            f"the deployed build has no tunnel for UI clients. Run {COMMAND} deploy apply "
            f"{names.environment.name}"
        )
    return TunnelNetwork(found["TunnelSubnet"], found["TunnelGroup"], "TunnelIsPublic" in found)


def require_plugin() -> None:
    """Check that a supported version of the Session Manager plugin is installed.

    Raises:
        CloudFailed: The plugin is missing or too old. The message says where to get it.
    """
    if shutil.which(PLUGIN) is None:
        raise CloudFailed(f"{PLUGIN} is not installed. Get it from {PLUGIN_PAGE}")
    try:
        version_text = subprocess.run(
            [PLUGIN, "--version"], capture_output=True, text=True, timeout=10, check=False
        ).stdout.strip()
        version = tuple(map(int, version_text.split(".")))
    except OSError, ValueError, subprocess.TimeoutExpired:
        return  # The version is unknown. Starting a session shows whether the plugin works.
    if version < OLDEST_SUPPORTED:
        raise CloudFailed(
            f"{PLUGIN} {version_text} is too old. Get a newer version from {PLUGIN_PAGE}"
        )


@contextmanager
def open_tunnel(
    cloud: AwsAccountClient,
    names: ResourceNames,
    port: int,
    log: Path,
    on_progress: Callable[[str], None],
) -> Generator[None]:
    """Forward the local ``port`` to the engine's state stream inside the context.

    Args:
        cloud: The client for the engine's AWS account.
        names: The environment's resource names.
        port: A free local port.
        log: The file for the plugin's output.
        on_progress: Called with a message for each step.

    Raises:
        CloudFailed: The tunnel could not be opened. The message gives the reason.
    """
    network = find_tunnel_network(cloud, names)
    ecs = cloud.client("ecs")
    with _task_record(log.with_suffix(".task"), names) as note:
        _stop_task(ecs, names, note, on_progress, "a leftover tunnel task")
        on_progress("starting a tunnel task to the engine; it stops when this command exits")
        try:
            with _defer_signals():
                task = _start_task(ecs, run_task_request(names, network, port))
                note.write_text(task)
            runtime = _until_running(cloud, names, task)
            with contextlib.ExitStack() as open_:
                forwarding = None
                if not names.environment.emulated:
                    session = start_session_request(task.rpartition("/")[2], runtime, names, port)
                    forwarding = PortForwardingSession(cloud, session, log)
                    open_.enter_context(forwarding.kept())
                _until_open(port, forwarding)
                yield
                if forwarding is not None and forwarding.given_up:
                    on_progress(f"lost the tunnel to the engine: {forwarding.why}")
        finally:
            _stop_task(ecs, names, note, on_progress, "the tunnel task")


@contextmanager
def _task_record(note: Path, names: ResourceNames) -> Generator[Path]:
    """Lock and yield the file that stores the ARN of the tunnel's ECS task.

    The file lets a later command stop a task that was left running.

    Raises:
        CloudFailed: Another command holds the lock and its tunnel is not open yet.
    """
    with note.open("ab") as held:
        try:
            fcntl.flock(held, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise CloudFailed(
                "another terminal is opening the same tunnel. When it is open, run "
                f"{COMMAND} console --connect {names.prefix}"
            ) from None
        yield note


@contextmanager
def _defer_signals() -> Generator[None]:
    """Defer termination signals, because a task cannot be stopped until its ARN is known."""
    came: list[int] = []
    before = {
        it: signal.signal(it, lambda number, _: came.append(number))
        for it in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    }
    try:
        yield
    finally:
        for it, handler in before.items():
            signal.signal(it, handler)
    for number in came[:1]:
        signal.raise_signal(number)


def _start_task(ecs: AwsClient, request: dict[str, Any]) -> str:
    try:
        answer = ecs.run_task(**request)
    except (ClientError, BotoCoreError) as error:
        raise CloudFailed(f"cannot start the tunnel task: {error}") from None
    if not answer["tasks"]:
        raise CloudFailed(f"cannot start the tunnel task: {answer['failures']}")
    return str(answer["tasks"][0]["taskArn"])


def _stop_task(
    ecs: AwsClient, names: ResourceNames, note: Path, on_progress: Callable[[str], None], which: str
) -> None:
    """Stop the tunnel's ECS task whose ARN is stored in the given file, if there is one."""
    if not (task := note.read_text()):
        return
    try:
        ecs.stop_task(cluster=names.tunnel, task=task, reason="the tunnel is no longer in use")
    except (ClientError, BotoCoreError) as error:
        if not isinstance(error, ClientError) or error_code(error) not in TASK_GONE_ERRORS:
            on_progress(
                f"cannot stop {which}: {error}. The next {COMMAND} deploy screens "
                f"{names.environment.name} stops it. Otherwise it exits eight hours after "
                "its start."
            )
            return
    note.write_text("")
    on_progress(f"stopped {which}")


def _until_running(cloud: AwsAccountClient, names: ResourceNames, task: str) -> str:
    """Wait until the task accepts sessions, and return its container's runtime ID.

    Raises:
        CloudFailed: The task stopped or did not start in time.
    """
    deadline = time.monotonic() + TASK_START_TIMEOUT_S
    while time.monotonic() < deadline:
        try:
            tasks = cloud.client("ecs").describe_tasks(cluster=names.tunnel, tasks=[task])["tasks"]
        except (ClientError, BotoCoreError) as error:
            raise CloudFailed(f"cannot query the tunnel task: {error}") from None
        if not tasks:  # ECS may not list a task immediately after starting it.
            time.sleep(cloud.poll_s)
            continue
        found, container = tasks[0], tasks[0]["containers"][0]
        if found["lastStatus"] == "STOPPED":
            why = found.get("stoppedReason") or container.get("reason") or "no reason was given"
            raise CloudFailed(f"the tunnel task has stopped: {why}")
        agents = [it["lastStatus"] for it in container.get("managedAgents", ())]
        if found["lastStatus"] == "RUNNING" and (names.environment.emulated or "RUNNING" in agents):
            return str(container.get("runtimeId", ""))
        time.sleep(cloud.poll_s)
    raise CloudFailed(
        f"the tunnel task did not start within {TASK_START_TIMEOUT_S:.0f} s. Check that "
        f"the VPC can reach the AWS APIs. A paused environment cannot; run {COMMAND} "
        f"deploy resume {names.environment.name}"
    )


def _until_open(port: int, forwarding: PortForwardingSession | None) -> None:
    """Wait until the local ``port`` accepts connections."""
    deadline = time.monotonic() + OPEN_TIMEOUT_S
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError), socket.create_connection((LOCALHOST, port), 1):
            return
        if forwarding is not None and forwarding.given_up:
            raise CloudFailed(f"cannot connect through the tunnel: {forwarding.why}")
        time.sleep(0.1)
    why = forwarding.why if forwarding is not None else ""
    raise CloudFailed(f"port {port} did not open in {OPEN_TIMEOUT_S:.0f} s {why}".rstrip())


class PortForwardingSession:
    """Keeps a Systems Manager port forwarding session open, reconnecting when it ends."""

    def __init__(self, cloud: AwsAccountClient, session: dict[str, Any], log: Path) -> None:
        """Use the ``session`` parameters for every connection, and write the plugin's output to ``log``."""
        self._ssm = cloud.client("ssm")
        self._request = session
        self._log = log
        self._over = threading.Event()
        self._plugin: subprocess.Popen[bytes] | None = None
        self.given_up = False
        self.why = ""
        """Why the last session ended or failed to start."""

    @contextmanager
    def kept(self) -> Generator[None]:
        """Keep the session open in a background thread inside the context."""
        thread = threading.Thread(target=self._keep, name="tunnel", daemon=True)
        thread.start()
        try:
            yield
        finally:
            self._over.set()
            if self._plugin is not None:
                self._plugin.terminate()
            thread.join(RECONNECT_DELAY_S)

    def _keep(self) -> None:
        failed_sessions = 0
        while not self._over.is_set() and failed_sessions < MAX_FAILED_SESSIONS:
            try:
                failed_sessions = 0 if self._session() else failed_sessions + 1
            except (ClientError, BotoCoreError, OSError) as error:
                self.why, failed_sessions = str(error), failed_sessions + 1
            self._over.wait(RECONNECT_DELAY_S)
        self.given_up = not self._over.is_set()

    def _session(self) -> bool:
        """Run one port forwarding session until it ends.

        Return whether it lasted long enough to count as established.
        """
        answer = self._ssm.start_session(**self._request)
        opens = {name: answer[name] for name in ("SessionId", "TokenValue", "StreamUrl")}
        meta = self._ssm.meta
        argv = [
            PLUGIN,
            SESSION_RESPONSE_VARIABLE,
            meta.region_name,
            "StartSession",
            "",
            json.dumps(self._request),
        ]
        with self._log.open("wb") as log_file:
            self._plugin = subprocess.Popen(
                [*argv, meta.endpoint_url],
                env={**os.environ, SESSION_RESPONSE_VARIABLE: json.dumps(opens)},
                stdin=subprocess.DEVNULL,
                stdout=log_file,
                stderr=log_file,
                # Ctrl-C should reach only the UI client.
                start_new_session=True,
            )
        began = time.monotonic()
        if self._over.is_set():
            self._plugin.terminate()
        code = self._supervise(self._plugin)
        last = self._log.read_text(errors="replace").strip().splitlines()[-1:]
        self.why = (
            f"{PLUGIN} exited with code {code}: {' '.join(last) or 'no output'} (see {self._log})"
        )
        return time.monotonic() - began > OPEN_TIMEOUT_S

    def _supervise(self, plugin: subprocess.Popen[bytes]) -> int:
        """Wait for ``plugin`` and return its exit code. Kill it if its port stops forwarding."""
        port, failed = int(self._request["Parameters"]["localPortNumber"][0]), 0
        while failed < MAX_FAILED_PROBES:
            with contextlib.suppress(subprocess.TimeoutExpired):
                return plugin.wait(PROBE_EVERY_S)
            failed = 0 if _is_forwarding(port) else failed + 1
        plugin.kill()
        return plugin.wait()


def _is_forwarding(port: int) -> bool:
    """Check whether the tunnel on the local ``port`` still reaches the engine.

    Any response to a test request counts, including a closed connection.
    """
    try:
        with socket.create_connection((LOCALHOST, port), PROBE_TIMEOUT_S) as connection:
            connection.sendall(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
            connection.recv(1)
    except ConnectionResetError:
        return True
    except OSError:
        return False
    return True
