"""The tunnel from a UI client to a deployed engine: authentication and the calls to AWS."""

import argparse
import json
import os
import shlex
import signal
import socket
import sys
import time
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import msgspec
import pytest
from botocore.exceptions import ClientError

from engine.cli import CommandError
from engine.core.codec import Malformed
from engine.core.types import Digest
from engine.stream.saved_engines import SavedEngines
from infra.cli import add_arguments, screens
from infra.cli.screens import manual_steps
from infra.deploy.cleanup import stop_tunnels
from infra.deploy.cloud import AwsAccountClient, CloudFailed
from infra.deploy.journal import DeployRunStore
from infra.deploy.preflight import CHECKS, PreflightContext
from infra.deploy.run import DeployCheckVerdict
from infra.deploy.source import SourceRevision
from infra.environments import Environment
from infra.names import ResourceNames
from infra.screens.identity import (
    DeployedEngineIdentity,
    EngineNotDeployed,
    operator_setup_hint,
    read_engine_identity,
    register_engine,
)
from infra.screens.tunnel import (
    PLUGIN,
    PortForwardingSession,
    TunnelNetwork,
    open_tunnel,
    require_plugin,
    start_session_request,
)
from tests.until import wait_until

pytestmark = pytest.mark.timeout(300)
ENGINE_IDENTITY = DeployedEngineIdentity(Digest(b"c" * 32), "-----BEGIN CERTIFICATE-----")
TUNNEL_NETWORK = TunnelNetwork("subnet-1", "sg-1")


# --- operator and engine identity -----------------------------------------------------------------


def test_an_operator_is_identified_by_the_key_in_the_accounts_file_at_bootstrap(
    prod: Environment, engines: SavedEngines
) -> None:
    register_engine(prod, ENGINE_IDENTITY, engines)

    known = engines.read("ic-prod")
    assert (known.person, known.cluster, known.certificate) == ("ana", *ENGINE_IDENTITY)
    assert known.url == "wss://127.0.0.1:8713"
    assert operator_setup_hint(prod, engines) == ""


def test_an_unknown_user_gets_instructions_for_access(prod: Environment, tmp_path: Path) -> None:
    unregistered_engines = SavedEngines(tmp_path)

    with pytest.raises(Malformed, match="--do access invite"):
        register_engine(prod, ENGINE_IDENTITY, unregistered_engines)
    hint = operator_setup_hint(prod, unregistered_engines)
    line = hint.partition("operators = ")[2]
    # The suggested line is valid in the accounts file.
    [(name, key)] = msgspec.toml.decode(f"operators = {line}")["operators"].items()
    owner = msgspec.structs.replace(prod.owner, operators={name: key})
    assert owner.objection() == ""
    register_engine(replace(prod, owner=owner), ENGINE_IDENTITY, unregistered_engines)
    assert unregistered_engines.read("ic-prod").person == name


def test_an_existing_environment_without_operators_deploys_with_a_warning(
    prod: Environment, tmp_path: Path
) -> None:
    unnamed = replace(prod, owner=msgspec.structs.replace(prod.owner, operators={}))

    def verdict(status: str) -> DeployCheckVerdict:
        cloud = SimpleNamespace(fact=lambda _: SimpleNamespace(status=status))
        source = SourceRevision("b", (), versioned=True)
        return CHECKS["operators"](
            PreflightContext(unnamed, cast("AwsAccountClient", cloud), source, tmp_path, 1)
        )[0]

    assert verdict("") is DeployCheckVerdict.FAILED
    assert verdict("UPDATE_COMPLETE") is DeployCheckVerdict.DEGRADED


def test_without_an_operator_at_bootstrap_the_error_explains_that_nobody_can_invite(
    prod: Environment, tmp_path: Path
) -> None:
    unnamed = replace(prod, owner=msgspec.structs.replace(prod.owner, operators={}))

    with pytest.raises(
        Malformed, match=r"lists no operators\. .* deploy apply prod; .* --do access enrol"
    ):
        register_engine(unnamed, ENGINE_IDENTITY, SavedEngines(tmp_path))


def with_heartbeat(item: dict[str, Any] | None) -> AwsAccountClient:
    table = SimpleNamespace(get_item=lambda **_: {} if item is None else {"Item": item})
    return cast("AwsAccountClient", SimpleNamespace(client=lambda _: table))


def test_a_missing_silent_or_older_engine_each_gets_its_own_error(prod: Environment) -> None:
    now = {"at_ms": {"N": str(int(time.time() * 1000))}}
    with pytest.raises(EngineNotDeployed, match="deploy health prod"):
        read_engine_identity(with_heartbeat(None), prod)
    with pytest.raises(CloudFailed, match=r"deploy resume prod if the environment is paused"):
        read_engine_identity(with_heartbeat({"at_ms": {"N": "1000"}}), prod)
    with pytest.raises(CloudFailed, match="deploy apply prod"):
        read_engine_identity(with_heartbeat(now), prod)

    identity_attributes = {
        "cluster": {"S": ENGINE_IDENTITY.cluster.hex()},
        "certificate": {"S": ENGINE_IDENTITY.certificate},
    }
    assert read_engine_identity(with_heartbeat(now | identity_attributes), prod) == ENGINE_IDENTITY


# --- through Systems Manager --------------------------------------------------------------------------------


def test_without_the_plugin_nothing_starts_and_the_error_links_to_its_page(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))

    with pytest.raises(CloudFailed, match="session-manager-working-with-install-plugin"):
        require_plugin()

    plugin = tmp_path / PLUGIN
    for version, old in (("1.2.707.0", True), ("1.2.764.0", False), ("no number", False)):
        plugin.write_text(f"#!/bin/sh\necho {version}\n")
        plugin.chmod(0o700)
        with pytest.raises(CloudFailed, match="too old") if old else nullcontext():
            require_plugin()


STAND_IN = """#!{python}
import json, os, socket, sys
answer, region, what, profile, request, endpoint = sys.argv[1:]
assert json.loads(os.environ[answer])["TokenValue"] == "secret", "the session's token"
assert (region, what) == ("us-west-2", "StartSession")
port = int(json.loads(request)["Parameters"]["localPortNumber"][0])
with socket.create_server(("127.0.0.1", port)) as server:
    while True:
        server.accept()[0].close()
"""


class Account:
    """A fake of the ECS and Systems Manager calls that a tunnel makes."""

    def __init__(self) -> None:
        self.meta = SimpleNamespace(region_name="us-west-2", endpoint_url="https://ssm.invalid")
        self.requests: list[tuple[str, dict[str, Any]]] = []
        self.poll_s = 0.01
        self.polls = 0

    def client(self, _: str) -> Account:
        return self

    def outputs(self, _: object) -> dict[str, str]:
        return {"TunnelSubnet": TUNNEL_NETWORK.subnet, "TunnelGroup": TUNNEL_NETWORK.group}

    def run_task(self, **request: Any) -> dict[str, Any]:
        self.requests.append(("run", request))
        return {"tasks": [{"taskArn": "arn:aws:ecs:us-west-2:1:task/ic-prod-tunnel/t1"}]}

    def describe_tasks(self, **_: Any) -> dict[str, Any]:
        self.polls += 1
        if self.polls == 1:
            return {"tasks": []}
        agent = {
            "name": "ExecuteCommandAgent",
            "lastStatus": "RUNNING" if self.polls > 2 else "PENDING",
        }
        container = {"runtimeId": "t1-9", "managedAgents": [agent]}
        return {"tasks": [{"lastStatus": "RUNNING", "containers": [container]}]}

    def start_session(self, **request: Any) -> dict[str, str]:
        self.requests.append(("session", request))
        return {"SessionId": "s", "TokenValue": "secret", "StreamUrl": "wss://ssm.invalid"}

    def stop_task(self, **request: Any) -> None:
        self.requests.append(("stop", request))


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return int(probe.getsockname()[1])


def test_a_port_is_forwarded_through_the_task_until_the_ui_client_closes(
    prod: Environment, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The fake plugin accepts the arguments that the AWS CLI passes."""
    plugin = tmp_path / PLUGIN
    plugin.write_text(STAND_IN.format(python=sys.executable))
    plugin.chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path))
    account, names, port = Account(), ResourceNames(prod), free_port()

    with open_tunnel(
        cast("AwsAccountClient", account), names, port, tmp_path / "log", lambda _: None
    ):
        socket.create_connection(("127.0.0.1", port)).close()

    assert [what for what, _ in account.requests] == ["run", "session", "stop"]
    assert account.polls > 2  # A task runs before its SSM agent does.
    session = account.requests[1][1]
    assert session == start_session_request("t1", "t1-9", names, port)
    assert session["Target"] == "ecs:ic-prod-tunnel_t1_t1-9"
    assert session["Parameters"]["host"] == ["engine.ic-prod.internal"]
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", port))


def test_a_session_that_fails_to_start_reports_the_plugin_output(
    prod: Environment, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    plugin = tmp_path / PLUGIN
    plugin.write_text("#!/bin/sh\necho 'TargetNotConnected: t1 is not connected'; exit 255\n")
    plugin.chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr("infra.screens.tunnel.RECONNECT_DELAY_S", 0.01)
    account = Account()

    with (
        pytest.raises(CloudFailed, match="TargetNotConnected: t1 is not connected"),
        open_tunnel(
            cast("AwsAccountClient", account),
            ResourceNames(prod),
            free_port(),
            tmp_path / "log",
            lambda _: None,
        ),
    ):
        pytest.fail("there is no way")

    assert account.requests[-1][0] == "stop"


def test_ctrl_c_during_task_startup_stops_the_task_once_its_id_is_known(
    prod: Environment, tmp_path: Path
) -> None:
    class Slow(Account):
        def run_task(self, **request: Any) -> dict[str, Any]:
            os.kill(os.getpid(), signal.SIGINT)
            time.sleep(0.01)
            return super().run_task(**request)

    account = Slow()

    with (
        pytest.raises(KeyboardInterrupt),
        open_tunnel(
            cast("AwsAccountClient", account),
            ResourceNames(prod),
            free_port(),
            tmp_path / "log",
            lambda _: None,
        ),
    ):
        pytest.fail("it was not wanted any more")

    assert [what for what, _ in account.requests] == ["run", "stop"]


def test_a_task_that_could_not_be_stopped_is_stopped_by_the_next_tunnel(
    prod: Environment, local: Environment, tmp_path: Path
) -> None:
    class Expired(Account):
        def stop_task(self, **request: Any) -> None:
            raise ClientError({"Error": {"Code": "ExpiredTokenException"}}, "StopTask")

    account, messages = Account(), list[str]()
    with socket.create_server(("127.0.0.1", 0)) as engine:
        port = engine.getsockname()[1]
        # The emulator's task forwards the port itself, so something is already listening.
        with open_tunnel(
            cast("AwsAccountClient", Expired()),
            ResourceNames(local),
            port,
            tmp_path / "log",
            messages.append,
        ):
            pass
        assert "cannot stop the tunnel task" in messages[-1]
        with (
            open_tunnel(
                cast("AwsAccountClient", account),
                ResourceNames(local),
                port,
                tmp_path / "log",
                messages.append,
            ),
            # A second caller must not treat this task as abandoned.
            pytest.raises(CloudFailed, match="another terminal"),
            open_tunnel(
                cast("AwsAccountClient", Account()),
                ResourceNames(local),
                port,
                tmp_path / "log",
                print,
            ),
        ):
            pytest.fail("there are two")

    assert [what for what, _ in account.requests] == ["stop", "run", "stop"]


def test_an_open_tunnel_does_not_block_the_deletion_of_its_cluster(
    prod: Environment,
) -> None:
    """ECS does not delete a cluster that still has a task."""
    calls: list[tuple[str, object]] = []
    pages = SimpleNamespace(paginate=lambda **_: [{"taskArns": ["t1"]}, {"taskArns": ["t2"]}])
    ecs = SimpleNamespace(
        get_paginator=lambda _: pages,
        stop_task=lambda **it: calls.append(("stop", it["task"])),
        get_waiter=lambda _: SimpleNamespace(wait=lambda **it: calls.append(("gone", it["tasks"]))),
    )

    stop_tunnels(
        cast("AwsAccountClient", SimpleNamespace(client=lambda _: ecs)),
        ResourceNames(prod),
        lambda _: None,
    )

    assert calls == [("stop", "t1"), ("gone", ["t1"]), ("stop", "t2"), ("gone", ["t2"])]


def test_the_manual_steps_match_those_of_the_command(prod: Environment) -> None:
    steps = [
        shlex.split(it)
        for it in manual_steps(ResourceNames(prod), TUNNEL_NETWORK, 8713)
        if it[0] != "#"
    ]

    assert [step[:3] for step in steps] == [
        ["aws", "ecs", "run-task"],
        ["aws", "ecs", "describe-tasks"],
        ["aws", "ssm", "start-session"],
        ["main.py", "console", "--connect"],
        ["aws", "ecs", "stop-task"],
    ]
    assert json.loads(steps[2][-1])["localPortNumber"] == ["8713"]


# --- the command ----------------------------------------------------------------------------------------


@pytest.fixture
def ran(
    prod: Environment, engines: SavedEngines, monkeypatch: pytest.MonkeyPatch
) -> Callable[..., list[tuple[str, ...]]]:
    """Return a runner of ``main.py deploy screens prod`` that lists the commands it started."""
    started: list[tuple[str, ...]] = []

    def start(_environment, *words: str) -> int:
        started.append(words)
        return 0

    for name, stand_in in {
        "SavedEngines": lambda: engines,
        "connect_to_account": lambda *_: Account(),
        "read_engine_identity": lambda *_: ENGINE_IDENTITY,
        "require_plugin": lambda: None,
        "open_tunnel": lambda *_: nullcontext(),
        "_run_command": start,
    }.items():
        monkeypatch.setattr(screens, name, stand_in)
    monkeypatch.setattr("infra.cli.screens.signal.signal", lambda *_: None)

    def run(*options: str) -> list[tuple[str, ...]]:
        parser = argparse.ArgumentParser()
        add_arguments(parser)
        args = parser.parse_args(["screens", "prod", *options])
        started.clear()
        assert (
            screens.connect_to_deployment(args, prod, DeployRunStore(engines.directory, "prod"))
            == 0
        )
        return started

    return run


def test_any_command_that_takes_an_engine_is_given_this_one(
    ran: Callable[..., list[tuple[str, ...]]],
) -> None:
    there = ("--connect", "ic-prod")

    assert ran() == [("console", *there)]
    assert ran("--window") == [("window", *there)]
    assert ran("--do", "access", "invite", "ben") == [("access", "invite", "ben", *there)]
    assert ran("--accept", "ben@127.0.0.1:8713/x") == [
        ("access", "accept", "ben@127.0.0.1:8713/x", "--as", "ic-prod"),
        ("console", *there),
    ]
    port = free_port()
    assert ran("--port", str(port)) == [("console", "--connect", f"ic-prod@wss://127.0.0.1:{port}")]


def test_a_tunnel_that_is_already_open_is_reported(
    ran: Callable[..., list[tuple[str, ...]]],
) -> None:
    with (
        socket.create_server(("127.0.0.1", 0)) as taken,
        pytest.raises(CommandError, match="console --connect ic-prod"),
    ):
        ran("--port", str(taken.getsockname()[1]))


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_the_tunnel_closes_when_the_command_is_killed_or_its_terminal_closes(
    number: signal.Signals,
) -> None:
    before = {it: signal.getsignal(it) for it in (signal.SIGTERM, signal.SIGHUP)}
    try:
        screens._exit_on_signal()
        with pytest.raises(SystemExit):
            os.kill(os.getpid(), number)
    finally:
        for it, handler in before.items():
            signal.signal(it, handler)


def test_ctrl_c_is_handled_by_the_ui_client(
    prod: Environment, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    (tmp_path / "main.py").write_text(
        "import os, signal, time\n"
        "os.kill(os.getppid(), signal.SIGINT)\n"
        "time.sleep(0.5)\n"  # Longer than an interrupted Python waits for a child.
        "raise SystemExit(3 if os.environ['IC_TUNNEL_ENVIRONMENT'] == 'prod' else 1)\n"
    )
    monkeypatch.setattr(screens, "REPOSITORY", tmp_path)

    assert screens._run_command(prod, "console") == 3


def test_a_session_that_stops_forwarding_is_replaced(
    prod: Environment, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The real plugin keeps its port open when it cannot resume a session."""
    plugin = tmp_path / PLUGIN
    hangs = STAND_IN.replace("server.accept()[0].close()", "sys.argv.append(server.accept())")
    plugin.write_text(hangs.format(python=sys.executable))
    plugin.chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr("infra.screens.tunnel.PROBE_EVERY_S", 0.2)
    monkeypatch.setattr("infra.screens.tunnel.PROBE_TIMEOUT_S", 0.05)
    monkeypatch.setattr("infra.screens.tunnel.RECONNECT_DELAY_S", 0.5)
    account, names = Account(), ResourceNames(prod)
    session = start_session_request("t1", "t1-9", names, free_port())
    forwarding = PortForwardingSession(cast("AwsAccountClient", account), session, tmp_path / "log")

    with forwarding.kept():
        wait_until(lambda: len(account.requests) >= 2)

    assert [what for what, _ in account.requests[:2]] == ["session", "session"]
