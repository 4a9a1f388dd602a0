"""A new user's way from ``connect --aws`` to a deployment that pages, fixes and survives its task."""

import asyncio
import json
import os
import socket
import tempfile
import time
from pathlib import Path

import pytest

from engine.cli.common.engine_state import connected_link
from engine.cli.common.finding import DoctorStatus
from engine.cli.doctor.aws import examine_aws_permissions
from engine.config.loader import read_settings
from engine.stream.commands import DisplayedPlan
from engine.stream.remote import find_remote_engine
from engine.stream.saved_engines import SavedEngines
from infra.deploy.connected.selection import select_environment
from infra.deploy.context import connect_to_account
from infra.deploy.journal import DeployRunStore, default_root
from infra.names import ResourceNames
from infra.screens.tunnel import open_tunnel
from lab.aws_account.account import Workload
from lab.aws_account.permissions.proof import denied_calls
from lab.aws_account.product import WARM_S
from lab.aws_account.sandbox import running_sandbox
from lab.aws_account.scenarios import SCENARIOS
from lab.scorecard.product import MAIN

pytestmark = [pytest.mark.fleet, pytest.mark.world, pytest.mark.slow, pytest.mark.timeout(2_400)]

DATABASE = """
[checks.datastore.db]
type = "postgres"
address = "127.0.0.1:{port}"
user = "monitor"
password_env = "DB_MONITOR_PASSWORD"

[secrets]
DB_MONITOR_PASSWORD = "ssm:/shop/monitor"
"""


@pytest.fixture
async def sandbox(tmp_path, monkeypatch):
    for name in [it for it in os.environ if it.startswith("AWS_")]:
        monkeypatch.delenv(name)
    with tempfile.TemporaryDirectory(prefix="small-", ignore_cleanup_errors=True) as name:
        Path(name).chmod(0o711)
        async with running_sandbox(Path(name)) as found:
            homes = {"XDG_STATE_HOME": str(tmp_path), "XDG_CONFIG_HOME": str(tmp_path)}
            for variable, value in (found.environment() | homes).items():
                monkeypatch.setenv(variable, value)
            monkeypatch.chdir(tmp_path)
            yield found


async def run(line, code=0):
    process = await asyncio.create_subprocess_exec(
        *MAIN,
        *line.split(),
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    output = (await process.communicate())[0].decode()
    assert process.returncode == code, output
    return output


async def until(condition):
    async with asyncio.timeout(600):
        while not await asyncio.to_thread(condition):  # noqa: ASYNC110
            await asyncio.sleep(1)


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return probe.getsockname()[1]


async def deploy(options=""):
    """Plan and approve, and return the names of the checks that are not fully passed."""
    plan = await run(f"deploy apply small {options}", code=3)
    await run(f"deploy apply small --json run.json --approve {plan.split()[-1]}")
    findings = json.loads(Path("run.json").read_text())["run"]["findings"]
    return {it["name"] for it in findings if it["verdict"] != "ok" and it["tries"] == 1}


async def approve(store):
    environment, port = select_environment(store), free_port()
    with open_tunnel(
        connect_to_account(environment, store), ResourceNames(environment), port, Path("log"), print
    ):
        engine = find_remote_engine(f"ic-small@wss://127.0.0.1:{port}", engines=SavedEngines())
        async with connected_link(engine) as (_, state):
            plan = DisplayedPlan.of(state.incident)
        reply = await engine.send_command(
            lambda: engine.operator().approve(plan, time.time_ns() // 1_000_000)
        )
    assert reply.accepted, reply


async def replace_task(account):
    ecs, cluster = account.aws("ecs"), {"cluster": "ic-small-swarm"}
    [task] = ecs.list_tasks(**cluster)["taskArns"]
    ecs.stop_task(**cluster, task=task)
    await run("deploy health small")
    assert task not in ecs.list_tasks(**cluster)["taskArns"]


def inbound_rules(account):
    groups = account.aws("ec2").describe_security_groups()["SecurityGroups"]
    return {
        it["GroupId"]: it["IpPermissions"] for it in groups if not it["GroupName"].startswith("ic-")
    }


async def test_from_connect_to_destroy(sandbox, tmp_path):
    account, store = sandbox.account, DeployRunStore(default_root(), "small")
    settings, rules = tmp_path / "incident-commander.toml", inbound_rules(account)
    account.aws("ssm").put_parameter(
        Name="/shop/monitor", Value=account.stores.password, Type="SecureString"
    )
    await run("connect --aws --yes --no-start")
    assert await deploy(f"--email oncall@example.com --vpc {sandbox.vpc}") <= {"monitoring"}
    assert inbound_rules(account) == rules

    read_only = store.directory(store.good()).assembly
    assert denied_calls(read_only, account) == []

    await run("connect --aws --yes --no-start --mode ask")
    settings.write_text(settings.read_text() + DATABASE.format(port=account.stores.db_port))
    assert "settings" in await deploy()
    await run(f"deploy activate small --port {free_port()}")

    assert [
        it.status
        for it in examine_aws_permissions(read_settings(settings)[0], "small")
        if it.status is not DoctorStatus.OPTIONAL
    ] == [DoctorStatus.OK]

    await asyncio.sleep(WARM_S)
    sandbox.new_pages()
    SCENARIOS["ecs-missing-variable"].inject(account)
    await until(
        lambda: any(
            "deploy screens small" in it and "Approve by" in it for it in sandbox.new_pages()
        )
    )
    await approve(store)
    await until(lambda: any("Resolved" in it for it in sandbox.new_pages()))
    assert account.works(Workload.SITE)

    await replace_task(account)
    assert "orders:2" in await run(
        f"deploy screens small --port {free_port()} --do incident show 1"
    )
    assert not any("TEST" in it for it in sandbox.new_pages())
    assert any(it.operation == "ssm:GetParameter" for it in account.endpoint.calls)
    stored = (*tmp_path.rglob("*"), *account.state.parent.glob("emulator/volumes/**/*"))
    assert not [
        it for it in stored if it.is_file() and account.stores.password.encode() in it.read_bytes()
    ]

    assert denied_calls(store.directory(store.good()).assembly, account) == []
    assert "ecs:UpdateService" in {it.operation for it in denied_calls(read_only, account)}

    await run("deploy destroy small --confirm small")
    stacks = account.aws("cloudformation").describe_stacks()["Stacks"]
    assert [it["StackName"] for it in stacks] == ["CDKToolkit"]
    assert inbound_rules(account) == rules
