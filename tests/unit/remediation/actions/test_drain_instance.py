"""Without sticky sessions, the drain changes only a server's weight, and never empties a backend."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from msgspec.structs import replace

from engine.consensus.cluster.generic_actions import drain_action
from engine.core.types import GenericAction, InstanceId, ServiceName
from engine.integrations.haproxy.drain import DrainInstanceHandler
from engine.observe.checks.traffic_readings import ProxyServer
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.tools import ActionRefusedError

READY, DRAINED, DOWN = "2 0", "2 8", "0 0"
HEADER = "1\n# be_name srv_name srv_addr srv_op_state srv_admin_state srv_uweight srv_port\n"


class RuntimeSocket:
    """A runtime socket with one backend of two servers, which accepts only two commands."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.states = {"a": READY, "b": READY}
        self.weights = {"a": 5, "b": 5}
        self.handler = DrainInstanceHandler(lambda _: str(path))

    async def answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        match (await reader.readline()).decode().split():
            case ["show", "servers", "state"]:
                rows = (
                    f"web {it} 192.0.2.1 {self.states[it]} {self.weights[it]} 80\n" for it in "ab"
                )
                writer.write((HEADER + "".join(rows)).encode())
            case ["set", "weight", name, weight]:
                self.weights[name.removeprefix("web/")] = int(weight)
            case _:
                writer.write(b"Unknown command.\n")
        writer.close()

    async def run(self, action: GenericAction) -> str:
        context = ActionContext("id", self.path.parent, lambda: None, lambda _: None, ())
        return await self.handler.apply(action, context) or await self.handler.verify(action)


@pytest.fixture
async def proxy() -> AsyncIterator[RuntimeSocket]:
    with TemporaryDirectory() as directory:  # The path of a socket must be short.
        found = RuntimeSocket(Path(directory) / "admin")
        async with await asyncio.start_unix_server(found.answer, found.path):
            yield found


def drain(name: str) -> GenericAction:
    server = ProxyServer(proxy="haproxy", name=f"web/{name}", weight=5)
    return drain_action(ServiceName("shop"), InstanceId(1, 1, "1"), server, "", was_down=False)


async def test_the_undo_restores_the_weight_and_keeps_a_persons_drain(proxy: RuntimeSocket) -> None:
    assert not await proxy.run(drain("a"))
    assert proxy.weights == {"a": 0, "b": 5}
    proxy.states["a"] = DRAINED
    assert not await proxy.run(replace(drain("a"), is_undo=True))
    assert (proxy.weights["a"], proxy.states["a"]) == (5, DRAINED)


@pytest.mark.parametrize("state", [DRAINED, DOWN])
@pytest.mark.parametrize("server", ["a", "b"])
async def test_both_servers_must_be_in_rotation(
    proxy: RuntimeSocket, server: str, state: str
) -> None:
    proxy.states[server] = state
    with pytest.raises(ActionRefusedError):
        await proxy.run(drain("a"))
    assert proxy.weights == {"a": 5, "b": 5}


async def test_two_drains_at_once_leave_one_server(proxy: RuntimeSocket) -> None:
    await asyncio.gather(proxy.run(drain("a")), proxy.run(drain("b")), return_exceptions=True)
    assert sorted(proxy.weights.values()) == [0, 5]
