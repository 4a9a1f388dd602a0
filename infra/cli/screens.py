"""``deploy screens``: connects a UI or any ``--connect`` command to a deployed engine."""

import argparse
import json
import os
import shlex
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress

from engine.cli import CommandError
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.signing import KeyFileError
from engine.stream.invitation import TUNNEL_VARIABLE
from engine.stream.saved_engines import SavedEngines
from infra.deploy.cloud import AwsAccountClient, CloudFailed
from infra.deploy.connected.selection import STAGED_SETTINGS
from infra.deploy.context import connect_to_account
from infra.deploy.journal import DeployRunStore
from infra.deploy.source import REPOSITORY
from infra.environments import Environment
from infra.names import SETTINGS_OUTPUT, ResourceNames
from infra.operator_key import with_first_operators
from infra.screens.identity import (
    EngineNotDeployed,
    operator_setup_hint,
    read_engine_identity,
    register_engine,
    tunnel_port,
)
from infra.screens.tunnel import (
    PLUGIN,
    TunnelNetwork,
    find_tunnel_network,
    open_tunnel,
    require_plugin,
    run_task_request,
    start_session_request,
)
from infra.target import WrongTarget

TERMINATE_TIMEOUT_S = 5.0
"""Time that a UI client gets to exit after SIGTERM."""


def connect_to_deployment(
    args: argparse.Namespace, environment: Environment, shelf: DeployRunStore
) -> int:
    """Open a tunnel, run the requested client through it, and return the client's exit code.

    The tunnel is closed afterwards.

    Raises:
        CommandError: The engine is unreachable. The message gives the reason and the fix.
    """
    try:
        return _connect(args, environment, shelf, connect_to_account(environment, shelf))
    except (CloudFailed, KeyFileError, Malformed, WrongTarget) as error:
        raise CommandError(str(error)) from None


def _connect(
    args: argparse.Namespace,
    environment: Environment,
    shelf: DeployRunStore,
    cloud: AwsAccountClient,
) -> int:
    environment = with_first_operators(environment, cloud.outputs)
    names, engines = ResourceNames(environment), SavedEngines()
    port = args.port or tunnel_port(environment)
    try:
        identity = read_engine_identity(cloud, environment)
    except EngineNotDeployed as error:
        messages = filter(None, (str(error), operator_setup_hint(environment, engines)))
        raise CommandError("; ".join(messages)) from None
    if not args.accept:
        register_engine(environment, identity, engines)
    elif names.prefix in engines.names() and engines.read(names.prefix).cluster != identity.cluster:
        engines.forget(names.prefix)  # The cluster was destroyed and bootstrapped again.
    if args.print:
        print("\n".join(manual_steps(names, find_tunnel_network(cloud, names), port)))
        return 0
    if not environment.emulated:
        require_plugin()
    commands = (
        _activation(environment, shelf, cloud)
        if getattr(args, "verb", "") == "activate"
        else [_client_command(args)]
    )
    _require_free_port(port, names.prefix)

    _exit_on_signal()
    with open_tunnel(cloud, names, port, shelf.make().path / f"tunnel-{port}.log", _print_line):
        if args.accept and (
            code := _run_command(environment, "access", "accept", args.accept, "--as", names.prefix)
        ):
            return code
        there = names.prefix
        if port != tunnel_port(environment):
            there += f"@wss://127.0.0.1:{port}"
        _print_line(f"tunnel open: other commands can use it with --connect {there}")
        return next(
            filter(None, (_run_command(environment, *it, "--connect", there) for it in commands)), 0
        )


def _activation(
    environment: Environment, store: DeployRunStore, cloud: AwsAccountClient
) -> list[Sequence[str]]:
    """Return the commands that put the deployed fleet and policy into the ledger."""
    file = environment.settings_file
    if environment.user_settings is not None:
        digest = cloud.outputs([ResourceNames(environment).stack("Compute")]).get(
            SETTINGS_OUTPUT, ""
        )
        file = store.path / STAGED_SETTINGS / digest / file.name
    if not file.exists():
        raise CommandError(
            f"this machine does not have the deployed settings. First run {COMMAND} deploy apply {environment.name}"
        )
    return [(it, "set", str(file)) for it in ("fleet", "policy")]


def _client_command(args: argparse.Namespace) -> Sequence[str]:
    if args.do:
        return list(args.do)
    return ["window"] if args.window else ["console"]


def _exit_on_signal() -> None:
    """Exit cleanly on SIGTERM or SIGHUP, so that the tunnel task is stopped too."""
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda number, _: sys.exit(128 + number))


def _run_command(environment: Environment, *words: str) -> int:
    """Run a ``main.py`` command in this terminal and return its exit code."""
    variables = {**os.environ, TUNNEL_VARIABLE: environment.name}
    # Leave Ctrl-C to the child command, which handles it in its own way.
    before = signal.signal(signal.SIGINT, lambda *_: None)
    try:
        with subprocess.Popen(
            [sys.executable, str(REPOSITORY / "main.py"), *words], env=variables
        ) as child:
            try:
                return child.wait()
            except SystemExit:
                child.terminate()  # Lets the UI restore the terminal.
                with suppress(subprocess.TimeoutExpired):
                    child.wait(TERMINATE_TIMEOUT_S)
                child.kill()
                raise
    finally:
        signal.signal(signal.SIGINT, before)


def _require_free_port(port: int, name: str) -> None:
    """Check that a local port is free.

    Raises:
        CommandError: The port is in use.
    """
    try:
        with socket.create_server(("127.0.0.1", port)):
            return
    except OSError:
        raise CommandError(
            f"local port {port} is in use. If the tunnel is already open, run {COMMAND} "
            f"console --connect {name}. Otherwise choose another port with --port N."
        ) from None


def _print_line(line: str) -> None:
    print(f"{time.strftime('%H:%M:%S')}  {line}", file=sys.stderr, flush=True)


def manual_steps(names: ResourceNames, network: TunnelNetwork, port: int) -> Iterator[str]:
    """Yield the AWS CLI commands that open the tunnel to the engine by hand. No I/O."""
    cluster = names.tunnel
    task = run_task_request(names, network, port)
    yield "# 1. Start the tunnel task. The response contains the TASK id."
    yield (
        f"aws ecs run-task --cluster {cluster} --task-definition {cluster} --launch-type FARGATE "
        f"--enable-execute-command --network-configuration {_quoted(task['networkConfiguration'])}"
        + (f" --overrides {_quoted(task['overrides'])}" if "overrides" in task else "")
    )
    if not names.environment.emulated:
        session = start_session_request("TASK", "RUNTIME", names, port)
        yield "# 2. When the task's SSM agent is RUNNING, get the container's RUNTIME id."
        yield f"aws ecs describe-tasks --cluster {cluster} --tasks TASK --query 'tasks[0].containers[0]'"
        yield f"# 3. Forward a local port until Ctrl-C. This needs {PLUGIN}."
        yield (
            f"aws ssm start-session --target {session['Target']} --document-name "
            f"{session['DocumentName']} --parameters {_quoted(session['Parameters'])}"
        )
    yield "# Then connect from another terminal."
    yield f"{COMMAND} console --connect {names.prefix}@wss://127.0.0.1:{port}"
    yield "# When you are done, stop the task."
    yield f"aws ecs stop-task --cluster {cluster} --task TASK"


def _quoted(value: object) -> str:
    return shlex.quote(json.dumps(value))
