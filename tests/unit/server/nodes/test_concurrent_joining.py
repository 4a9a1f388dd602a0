"""Several nodes join at once, with one line each or with one reusable token."""

import asyncio
import re
import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.cli import CommandError
from engine.cli.common.operator_client import OperatorClient
from engine.cli.node import join, join_steps
from engine.consensus.bus.server import own_server
from engine.consensus.cluster.epoch_config import amendments_of
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.process.supervisor import Child
from engine.core.signing import Ed25519Signer
from engine.core.types import AgentId, AutomationFrozen, Policy
from engine.server.nodes import hosting
from engine.server.nodes.enrolment import expect_node, reported_cpu_s, server_at, set_hosted_agents
from engine.server.nodes.join_protocol import ExpectedNode, NodeInventory
from engine.server.nodes.join_token_text import node_name_of, read_token
from engine.server.nodes.membership import NodeCredentials
from engine.stream.invitation import OperatorInvitation
from engine.stream.remote_listener import read_remote_listener_status
from main import make_parser
from tests.cluster_harness import COMMUNICATION, OPERATOR, OTHER_OPERATOR
from tests.unit.server.nodes.instance import Instance
from tests.until import until

pytestmark = pytest.mark.timeout(120)
Output = pytest.CaptureFixture[str]
NODES = ("web1", "web2", "web3", "web4")


@pytest.fixture
def instance(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Instance:
    return Instance(tmp_path, monkeypatch)


async def new_token(instance: Instance, capsys: Output) -> str:
    capsys.readouterr()
    await instance.command("node token create ansible --mode ask --quiet")
    (token,) = capsys.readouterr().out.splitlines()
    return token


async def printed_lines(capsys: Output, count: int) -> dict[str, str]:
    lines: dict[str, str] = {}

    def all_printed() -> bool:
        found = re.findall(r"join ((\w+)@\S+)", capsys.readouterr().out)
        lines.update({name: word for word, name in found})
        return len(lines) == count

    await until(all_printed, 30)
    return lines


def assert_each_node_has_its_nginx(instance: Instance, joined: list[NodeCredentials]) -> None:
    nodes = instance.nodes_by_service()
    assert sorted(nodes.values()) == list(NODES)
    assert "nginx" in nodes
    for credentials in joined:
        (service,) = (it for it, node in nodes.items() if node == credentials.known.person)
        assert f'name = "{service}"' in credentials.paths.settings.read_text()
        assert credentials.has_joined


async def test_nodes_with_one_line_each_join_at_once(instance: Instance, capsys: Output) -> None:
    async with instance.running(), asyncio.TaskGroup() as tasks:
        for name in NODES:
            tasks.create_task(instance.command(f"node add {name}"))
        lines = await printed_lines(capsys, len(NODES))
        joined = await asyncio.gather(*(instance.join(lines[it], it, "nginx") for it in NODES))

    assert_each_node_has_its_nginx(instance, joined)


def test_commands_that_share_the_key_never_share_an_id(instance: Instance) -> None:
    commands = [OperatorClient(instance.paths) for _ in range(20)]

    assert len({it.sign(AutomationFrozen).id for it in commands}) == len(commands)


async def test_nodes_with_one_token_join_at_once_while_no_command_waits(
    instance: Instance, capsys: Output
) -> None:
    async with instance.running():
        token = await new_token(instance, capsys)
        joined = await asyncio.gather(*(instance.join(token, it, "nginx") for it in NODES))
        await instance.command("node token list")

    assert_each_node_has_its_nginx(instance, joined)
    assert instance.state_machine.manifest.spec("nginx").modes == {"*": Policy.ASK}
    listed = rf"ansible +valid until .*, mode ask, by {OPERATOR}; nodes: web1, web2, web3, web4"
    assert re.search(listed, capsys.readouterr().out)


async def test_a_node_waits_for_an_engine_that_is_restarting(
    instance: Instance, capsys: Output
) -> None:
    async with instance.running():
        token = await new_token(instance, capsys)
    joining = asyncio.create_task(instance.join(token, "web1", "nginx"))
    await until(lambda: "retrying" in capsys.readouterr().out, 30)
    async with instance.running():
        await until(lambda: instance.state_machine.changes.orders, 30)
    await until(lambda: "retrying" in capsys.readouterr().out, 30)

    async with instance.running():
        await joining

    assert instance.nodes_by_service() == {"nginx": "web1"}


async def test_joining_again_changes_nothing_even_after_the_token_is_revoked(
    instance: Instance, capsys: Output
) -> None:
    async with instance.running():
        token = await new_token(instance, capsys)
        await instance.join(token, "web1", "nginx")
        await instance.command("node token revoke ansible")
        assert "keep their access: web1" in capsys.readouterr().out
        before = instance.state_machine.digest()

        await instance.join(token, "web1", "nginx")

        with pytest.raises(CommandError, match="ansible is revoked or has expired"):
            await instance.join(token, "web2", "nginx")
    assert instance.state_machine.digest() == before


async def test_a_token_ends_on_time_even_before_the_agents_report_it(
    instance: Instance, capsys: Output, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with instance.running():
        with monkeypatch.context() as patched:
            patched.setattr("engine.cli.node.join_tokens.MIN_LIFETIME_S", 0)
            await instance.command("node token create --expires 1s --quiet")
        token = capsys.readouterr().out.strip()
        await until(lambda: SystemClock().unix_ms() > read_token(token).until_ms, 10)

        with pytest.raises(Malformed, match="has expired"):
            await instance.join(token, "web1", "nginx")


async def test_a_second_host_cannot_take_a_node_and_the_advice_works(
    instance: Instance, capsys: Output
) -> None:
    async with instance.running():
        token = await new_token(instance, capsys)
        first = await instance.join(token, "web1", "nginx")

        with pytest.raises(Malformed, match=r"web1 is already in use.*--name.*node remove web1"):
            await instance.join(token, "web1", "nginx", host="other")

        posts = amendments_of(instance.state_machine.genesis).posts
        assert posts["web1"].public_key == first.signer.public_key
        await instance.command("node remove web1")
        await instance.join(token, "web1", "nginx", host="other")


async def test_a_service_named_like_one_of_the_fleet_is_renamed(
    instance: Instance, capsys: Output
) -> None:
    async with instance.running():
        await instance.join(await new_token(instance, capsys), "web1", "payments", "customers")

    assert instance.nodes_by_service() == {"payments-web1": "web1", "customers-web1": "web1"}


async def test_a_removed_node_joins_again_with_a_new_line(
    instance: Instance, capsys: Output
) -> None:
    async with instance.running():
        credentials = await instance.join(await new_token(instance, capsys), "web1", "nginx")
        removed = credentials.signer.public_key
        await instance.command("node remove web1")

        adding = asyncio.create_task(instance.command("node add web1"))
        await instance.join((await printed_lines(capsys, 1))["web1"], "web1")
        await adding

    assert credentials.signer.public_key != removed
    assert instance.nodes_by_service() == {"nginx": "web1"}


async def test_an_interrupted_join_is_finished_by_join_alone(
    instance: Instance, capsys: Output, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with instance.running():
        credentials = await instance.join(await new_token(instance, capsys), "web1", "nginx")
        credentials.paths.genesis.unlink()
        monkeypatch.setattr(join, "local_node_dirs", lambda: [credentials.paths.root])

        await asyncio.to_thread(join.run, make_parser().parse_args(["node", "join", "--no-start"]))

    assert credentials.has_joined


async def test_a_host_that_left_joins_another_swarm_of_the_same_name(
    instance: Instance, capsys: Output
) -> None:
    async with instance.running():
        credentials = await instance.join(await new_token(instance, capsys), "web1", "nginx")
    known = credentials.known
    credentials.forget()

    credentials.begin(replace(known, cluster=bytes(32)))

    assert not credentials.paths.genesis.exists()
    assert len(list(instance.directory.glob("web1.*/genesis.json"))) == 1


async def test_the_line_of_a_revoked_operator_is_void(instance: Instance) -> None:
    async with instance.running():
        seed, until_ms = bytes(range(32)), SystemClock().unix_ms() + 60_000
        key = Ed25519Signer.from_seed(seed).public_key
        expect_node(instance.paths, "web1", ExpectedNode(key, until_ms, OTHER_OPERATOR))
        remote_listener, cluster = (
            read_remote_listener_status(instance.paths),
            instance.state_machine.cluster,
        )
        at = remote_listener.url.removeprefix("wss://")
        line = OperatorInvitation(
            "web1", at, cluster, "shop", seed, until_ms, remote_listener.fingerprint
        ).word
        await instance.command(f"access revoke {OTHER_OPERATOR}")

        with pytest.raises(Malformed, match="invitation is no longer valid"):
            await instance.join(line, "web1", "nginx")


async def test_a_node_is_a_bus_server_only_while_an_operator_allows_it(
    instance: Instance, capsys: Output
) -> None:
    async with instance.running():
        token = await new_token(instance, capsys)
        credentials = await instance.join(token, "web1", "nginx")
        server = own_server(credentials.paths, "127.0.0.3:8800")

        async def is_denied() -> bool:
            welcome = await credentials.ask(NodeInventory(), SystemClock().unix_ms(), server=server)
            assert (server_at(instance.paths, "web1") is None) == welcome.bus_denied
            return welcome.bus_denied

        assert await is_denied()
        await instance.command("node bus")
        assert (
            "waiting for permission to run a bus server at 127.0.0.3:8800"
            in capsys.readouterr().out
        )
        await instance.command("node bus web1")
        assert not await is_denied()
        await instance.command("node bus web1 --deny")
        assert await is_denied()

        await instance.command("node bus web1")
        await instance.command("node remove web1")
        await instance.join(token, "web1")
        assert await is_denied()


@pytest.mark.parametrize(
    ("host_name", "name"),
    [("Web-1.example.com", "web-1"), ("10.0.0.7", "10-0-0-7"), ("db_1", "db_1")],
)
def test_a_node_is_named_after_its_host(host_name: str, name: str) -> None:
    assert node_name_of(host_name) == name


@pytest.mark.parametrize("host_name", ["localhost.localdomain", "", "..."])
def test_a_host_without_a_name_is_asked_to_give_one(host_name: str) -> None:
    with pytest.raises(Malformed, match="--name"):
        node_name_of(host_name)


async def test_the_join_command_reads_a_token_file_and_keeps_its_first_name(
    instance: Instance, capsys: Output, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def found_here(credentials: NodeCredentials, *_: object) -> NodeInventory:
        credentials.paths.settings.write_text('name = "web"\n[[service]]\nname = "nginx"\n')
        return join_steps.services_in_file(credentials.paths.settings, credentials.known.person)

    async def run(host_name: str, *words: str) -> int:
        monkeypatch.setattr(join_steps.socket, "gethostname", lambda: host_name)
        args = ["node", "join", "--token-file", str(file), "--no-start", *words]
        return await asyncio.to_thread(join.run, make_parser().parse_args(args))

    monkeypatch.setattr(join_steps, "_discover_services", found_here)
    monkeypatch.setattr(
        join_steps, "node_data_dir", lambda swarm: instance.directory / "node" / swarm
    )
    file = instance.directory / "token"
    async with instance.running():
        with pytest.raises(CommandError, match=r"--token-file: .*No such file"):
            await run("web1")
        token = await new_token(instance, capsys)
        file.write_text(token[:-9])
        with pytest.raises(CommandError, match="node token create"):
            await run("web1")
        file.write_text(token + "\n")

        assert await run("Web1.example.com") == await run("renamed") == 0

        with pytest.raises(CommandError, match=r"has joined as web1.*main.py node leave"):
            await run("web1", "--name", "web2")
    assert instance.nodes_by_service() == {"nginx": "web1"}


async def test_a_node_reports_the_cpu_time_of_a_new_agent(
    instance: Instance, capsys: Output, monkeypatch: pytest.MonkeyPatch
) -> None:
    class BusyHosting(hosting.HostedProcesses):
        def _child(self, agent: AgentId, key_version: int) -> Child:
            spins = "import time\nwhile time.process_time() < 1.2: pass\ninput()"
            return Child(agent, [sys.executable, "-c", spins], instance.directory / "agent.err")

    monkeypatch.setattr(hosting, "REPORT_EVERY_S", 0.3)
    async with instance.running():
        credentials = await instance.join(await new_token(instance, capsys), "web1", "nginx")
        set_hosted_agents(instance.paths, "web1", {COMMUNICATION: 1})
        node = BusyHosting(credentials, SystemClock())
        try:
            await node.follow(await credentials.ask(NodeInventory(), SystemClock().unix_ms()))

            await until(lambda: reported_cpu_s(instance.paths, COMMUNICATION, 1) == 1, 90)
        finally:
            await node.stop()
