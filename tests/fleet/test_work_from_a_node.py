"""Three hosts in network namespaces: commands on a node, and the engine's queries to the nodes."""

import json
import os
import re
import signal
import sys
from pathlib import Path

from tests.fleet.commands import by_hand, command
from tests.fleet.test_five_nodes import Host, discovery_flags, hosts, pytestmark

__all__ = ["hosts", "pytestmark"]

ASKS = """
import asyncio, sys, msgspec
sys.path.insert(0, sys.argv[2])
from engine.stream.local_instances import EngineLocator
from engine.stream.queries import Query, QueryFailed, answer_query

async def main():
    connected = asyncio.Event()
    link = EngineLocator().link(lambda it: hasattr(it, "snapshot") and connected.set())
    task = asyncio.create_task(link.run())
    await connected.wait()
    try:
        print(await answer_query(link.queries, msgspec.json.decode(sys.argv[1], type=Query)))
    except QueryFailed as error:
        print("failed:", error)
    print("end of answer", flush=True)

asyncio.run(main())
"""


def ask(engine: Host, **query: object) -> str:
    name = f"query{len(list(engine.directory.glob('query*')))}"
    engine.start(
        name, sys.executable, "-c", ASKS, json.dumps(query), str(Path(__file__).parents[2])
    )
    engine.wait_for(name, "end of answer")
    return engine.read_output(name)


def join(engine: Host, host: Host) -> None:
    name = f"m{host.number}"
    engine.start(name, *command("node", "add", name, "--listen", "10.77.0.1:8700"))
    engine.wait_for(name, "waiting for")
    (token,) = re.findall(r"join (\S+)", engine.read_output(name))
    host.start("join", *command("node", "join", token, *discovery_flags(host)))
    engine.wait_for(name, "monitored from now on")


def test_a_node_works_with_its_own_key_and_answers_the_engine(hosts: list[Host]) -> None:
    engine, second, third, *_ = hosts
    engine.does("connect", "fleet.toml", "--no-start", *discovery_flags(engine))
    engine.start("engine", *command("serve", "engine", "--config", "fleet.toml"))
    engine.wait_for("engine", "data directory ")
    engine.start("story", *command("console", "--plain"))
    engine.wait_for("story", "swarm         ready", 120)
    join(engine, second)
    join(engine, third)

    assert "ledger-m3" in second.does("status", codes=(0, 1, 2, 3))
    assert "ledger on m2: in maintenance" in second.does("maintenance", "start", "ledger")
    assert "own services" in second.does("maintenance", "start", "ledger@m3", codes=(1,))
    assert "ledger on m2" in third.does("maintenance", "list")
    assert "ledger on m2: maintenance ended" in second.does("maintenance", "end")
    assert "of ledger on m2" in second.does("change", "record", "ledger", "new-checkout")
    assert "ledger on m2" in engine.does("change", "list", "--service", "ledger@m2")
    assert "Not included: ledger-m2, ledger-m3" in engine.does("mute", "ledger", "--for", "1s")
    assert "ledger on m3" in second.does(
        "change", "verify", "ledger@m3", "--wait", "1s", codes=(5,)
    )

    by_hand(lambda: str(third.pid()) in ask(engine, query="snapshot", service="ledger-m3"), 60, "")
    assert "LogPage" in ask(engine, query="log", service="ledger-m3")
    os.kill(pid := third.pid(), signal.SIGSTOP)
    try:
        walk = second.does("inspect", "ledger@m3", codes=(2,))
    finally:
        os.kill(pid, signal.SIGCONT)
    assert "✗ [m3] ledger is suspended" in walk

    third.link("down")
    assert "node m3 is unreachable" in ask(engine, query="log", service="ledger-m3")
    alone = third.does("status", codes=(3,))
    assert "the engine is unreachable" in alone
    assert "ledger-m3: running" in alone
