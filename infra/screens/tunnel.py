"""A port of this machine that leads to a deployed engine, for as long as a block lasts.

A task starts for it and ends with it. On AWS, Systems Manager forwards the port through that task; on the
emulator, whose tasks are processes of this machine, the task forwards it itself.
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

from engine.aws.clients import code_of
from infra.deploy.cloud import Cloud, CloudFailed
from infra.names import FORWARDING, STREAM_PORT, Names
from infra.target import AwsClient

__all__ = [
    "PLUGIN",
    "Forwarding",
    "Way",
    "find_way",
    "require_plugin",
    "run_task",
    "session_through",
    "tunnel",
]

PLUGIN = "session-manager-plugin"
PLUGIN_PAGE = (
    "https://docs.aws.amazon.com/systems-manager/latest/userguide/"
    "session-manager-working-with-install-plugin.html"
)
ANSWER = "AWS_SSM_START_SESSION_RESPONSE"
"""The variable in which the plugin takes what opens the session: in an argument, every user would see it."""
LAST_WITHOUT_VARIABLE = (1, 2, 497, 0)
OLDEST_SUPPORTED = (1, 2, 764, 0)
"""The oldest plugin that AWS supports (Systems Manager user guide, plugin version history)."""
PROBE_EVERY_S = 20.0
PROBE_TIMEOUT_S = 10.0
MAX_FAILED_PROBES = 3
"""After this many in a row the session is dead. The plugin keeps running if it cannot resume one."""
HERE = "127.0.0.1"
STARTS_WITHIN_S = 300.0
"""A task takes half a minute, and longer where its image was never fetched."""
OPENS_WITHIN_S = 60.0
AGAIN_S = 2.0
"""Between two sessions: one ends after a time, or with the network, and screens come back by themselves."""
MOST_IN_VAIN = 5
"""Sessions in a row that did not begin: then the task is gone."""
GONE = ("ClusterNotFoundException", "InvalidParameterException")
"""What ECS says when it is to end a task that it has forgotten."""


class Way(NamedTuple):
    """Where the task of a tunnel belongs, as its stack says."""

    subnet: str
    group: str


def run_task(names: Names, way: Way, port: int) -> dict[str, Any]:
    """What ECS is asked for, so that ``port`` of this machine can lead to the engine (pure)."""
    asked: dict[str, Any] = {
        "cluster": names.tunnel,
        "taskDefinition": names.tunnel,
        "launchType": "FARGATE",
        "enableExecuteCommand": True,
        "networkConfiguration": {
            "awsvpcConfiguration": {
                "subnets": [way.subnet],
                "securityGroups": [way.group],
                "assignPublicIp": "DISABLED",
            }
        },
    }
    if names.environment.emulated:
        # There the task does itself what Systems Manager does on AWS.
        command = [f"{HERE}:{port}", f"{names.host('engine')}:{STREAM_PORT}"]
        asked["overrides"] = {"containerOverrides": [{"name": "tunnel", "command": command}]}
    return asked


def session_through(task: str, runtime: str, names: Names, port: int) -> dict[str, Any]:
    """What Systems Manager is asked for: ``port`` of this machine, forwarded through a task (pure)."""
    return {
        "Target": f"ecs:{names.tunnel}_{task}_{runtime}",
        "DocumentName": FORWARDING,
        "Parameters": {
            "host": [names.host("engine")],
            "portNumber": [str(STREAM_PORT)],
            "localPortNumber": [str(port)],
        },
    }


def find_way(cloud: Cloud, names: Names) -> Way:
    """Where the tunnel of an environment is.

    Raises:
        CloudFailed: the account cannot be asked, or what is deployed there has none.
    """
    found = cloud.outputs([names.stack("Tunnel")])
    if "TunnelGroup" not in found:
        raise CloudFailed(
            f"what is deployed lets no screens in: main.py deploy apply {names.environment.name}"
        )
    return Way(found["TunnelSubnet"], found["TunnelGroup"])


def require_plugin() -> None:
    """Refuse before anything starts where what forwards the port is missing, or too old.

    Raises:
        CloudFailed: it is; says how to get it.
    """
    if shutil.which(PLUGIN) is None:
        raise CloudFailed(f"{PLUGIN} is not on this machine; AWS has it for yours: {PLUGIN_PAGE}")
    try:
        said = subprocess.run(
            [PLUGIN, "--version"], capture_output=True, text=True, timeout=10, check=False
        ).stdout.strip()
        version = tuple(map(int, said.split(".")))
    except (OSError, ValueError, subprocess.TimeoutExpired):
        return  # One that does not say which it is: the session will show.
    if version < OLDEST_SUPPORTED:
        raise CloudFailed(f"{PLUGIN} {said} is too old; AWS has a newer one: {PLUGIN_PAGE}")


@contextmanager
def tunnel(
    cloud: Cloud, names: Names, port: int, log: Path, tell: Callable[[str], None]
) -> Generator[None]:
    """Let ``port`` of this machine lead to the engine's stream until the block is left.

    Args:
        cloud: whose engine.
        names: what things are called there.
        port: a free one.
        log: a file for what the plugin says.
        tell: hears each step in words.

    Raises:
        CloudFailed: it does not come up; says why.
    """
    way = find_way(cloud, names)
    ecs = cloud.client("ecs")
    with _noted(log.with_suffix(".task"), names) as note:
        _end(ecs, names, note, tell, "a task that an earlier screen has left behind")
        tell("starting a task that screens reach the engine through; it ends with this command")
        try:
            with _undisturbed():
                task = _started(ecs, run_task(names, way, port))
                note.write_text(task)
            runtime = _until_running(cloud, names, task)
            with contextlib.ExitStack() as open_:
                forwarding = None
                if not names.environment.emulated:
                    session = session_through(task.rpartition("/")[2], runtime, names, port)
                    forwarding = Forwarding(cloud, session, log)
                    open_.enter_context(forwarding.kept())
                _until_open(port, forwarding)
                yield
                if forwarding is not None and forwarding.given_up:
                    tell(f"the way to the engine was lost: {forwarding.why}")
        finally:
            _end(ecs, names, note, tell, "the task")


@contextmanager
def _noted(note: Path, names: Names) -> Generator[Path]:
    """A file for the task's name, so that the next tunnel ends one whose command was killed.

    Raises:
        CloudFailed: another command has it, and its tunnel is not open yet.
    """
    with note.open("ab") as held:
        try:
            fcntl.flock(held, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise CloudFailed(
                "another terminal opens the same way just now; once it is open: "
                f"main.py console --connect {names.prefix}"
            ) from None
        yield note


@contextmanager
def _undisturbed() -> Generator[None]:
    """Have a wish to end wait: a task whose name is not known yet could not be ended."""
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


def _started(ecs: AwsClient, asked: dict[str, Any]) -> str:
    try:
        answer = ecs.run_task(**asked)
    except (ClientError, BotoCoreError) as error:
        raise CloudFailed(f"no task for the tunnel: {error}") from None
    if not answer["tasks"]:
        raise CloudFailed(f"no task for the tunnel: {answer['failures']}")
    return str(answer["tasks"][0]["taskArn"])


def _end(ecs: AwsClient, names: Names, note: Path, tell: Callable[[str], None], which: str) -> None:
    """End the task that ``note`` names, if it names one."""
    if not (task := note.read_text()):
        return
    try:
        ecs.stop_task(cluster=names.tunnel, task=task, reason="nobody looks any more")
    except (ClientError, BotoCoreError) as error:
        if not isinstance(error, ClientError) or code_of(error) not in GONE:
            tell(
                f"{which} could not be ended: {error}; the next main.py deploy screens "
                f"{names.environment.name} does it, or the task itself eight hours after its start"
            )
            return
    note.write_text("")
    tell(f"{which} has ended")


def _until_running(cloud: Cloud, names: Names, task: str) -> str:
    """Wait until the task can be entered; the id of its container.

    Raises:
        CloudFailed: it ended, or did not come up in time.
    """
    deadline = time.monotonic() + STARTS_WITHIN_S
    while time.monotonic() < deadline:
        try:
            tasks = cloud.client("ecs").describe_tasks(cluster=names.tunnel, tasks=[task])["tasks"]
        except (ClientError, BotoCoreError) as error:
            raise CloudFailed(f"the tunnel's task: {error}") from None
        if not tasks:  # ECS may take a moment to know what it has just started.
            time.sleep(cloud.poll_s)
            continue
        found, container = tasks[0], tasks[0]["containers"][0]
        if found["lastStatus"] == "STOPPED":
            why = found.get("stoppedReason") or container.get("reason") or "no reason was given"
            raise CloudFailed(f"the tunnel's task has ended: {why}")
        agents = [it["lastStatus"] for it in container.get("managedAgents", ())]
        if found["lastStatus"] == "RUNNING" and (names.environment.emulated or "RUNNING" in agents):
            return str(container.get("runtimeId", ""))
        time.sleep(cloud.poll_s)
    raise CloudFailed(
        f"the tunnel's task did not come up in {STARTS_WITHIN_S:.0f} s: has the net a way to AWS? "
        f"(a paused environment has none: main.py deploy resume {names.environment.name})"
    )


def _until_open(port: int, forwarding: "Forwarding | None") -> None:
    """Wait until somebody listens at ``port``."""
    deadline = time.monotonic() + OPENS_WITHIN_S
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError), socket.create_connection((HERE, port), 1):
            return
        if forwarding is not None and forwarding.given_up:
            raise CloudFailed(f"no way through the tunnel: {forwarding.why}")
        time.sleep(0.1)
    why = forwarding.why if forwarding is not None else ""
    raise CloudFailed(f"port {port} did not open in {OPENS_WITHIN_S:.0f} s {why}".rstrip())


class Forwarding:
    """Keeps a session of Systems Manager open, through which a port is forwarded."""

    def __init__(self, cloud: Cloud, session: dict[str, Any], log: Path) -> None:
        """Ask for ``session`` again and again; ``log`` is for what the plugin says."""
        self._ssm = cloud.client("ssm")
        self._request = session
        self._log = log
        self._over = threading.Event()
        self._plugin: subprocess.Popen[bytes] | None = None
        self.given_up = False
        self.why = ""
        """Why the last session ended, or did not begin."""

    @contextmanager
    def kept(self) -> Generator[None]:
        """Keep it up until the block is left."""
        thread = threading.Thread(target=self._keep, name="tunnel", daemon=True)
        thread.start()
        try:
            yield
        finally:
            self._over.set()
            if self._plugin is not None:
                self._plugin.terminate()
            thread.join(AGAIN_S)

    def _keep(self) -> None:
        in_vain = 0
        while not self._over.is_set() and in_vain < MOST_IN_VAIN:
            try:
                in_vain = 0 if self._session() else in_vain + 1
            except (ClientError, BotoCoreError, OSError) as error:
                self.why, in_vain = str(error), in_vain + 1
            self._over.wait(AGAIN_S)
        self.given_up = not self._over.is_set()

    def _session(self) -> bool:
        """One session from its beginning to its end; whether it was one."""
        answer = self._ssm.start_session(**self._request)
        opens = {name: answer[name] for name in ("SessionId", "TokenValue", "StreamUrl")}
        meta = self._ssm.meta
        argv = [PLUGIN, ANSWER, meta.region_name, "StartSession", "", json.dumps(self._request)]
        with self._log.open("wb") as said:
            self._plugin = subprocess.Popen(
                [*argv, meta.endpoint_url],
                env={**os.environ, ANSWER: json.dumps(opens)},
                stdin=subprocess.DEVNULL,
                stdout=said,
                stderr=said,
                # Ctrl-C belongs to the screen.
                start_new_session=True,
            )
        began = time.monotonic()
        if self._over.is_set():
            self._plugin.terminate()
        code = self._supervise(self._plugin)
        last = self._log.read_text(errors="replace").strip().splitlines()[-1:]
        self.why = f"{PLUGIN} ended with {code}: {' '.join(last) or 'no word'} (see {self._log})"
        return time.monotonic() - began > OPENS_WITHIN_S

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
    """Check whether the far end reacts to a request. Closing the connection is a reaction too."""
    try:
        with socket.create_connection((HERE, port), PROBE_TIMEOUT_S) as connection:
            connection.sendall(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
            connection.recv(1)
    except ConnectionResetError:
        return True
    except OSError:
        return False
    return True
