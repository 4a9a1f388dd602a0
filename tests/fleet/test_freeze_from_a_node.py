"""Three hosts in network namespaces: a freeze without the engine's host, a missed unfreeze, and a second copy."""

import json
import os
import re
import signal
from functools import partial
from typing import Any

from tests.fleet.commands import by_hand, command
from tests.fleet.test_five_nodes import Host, discovery_flags, hosts, pytestmark

__all__ = ["hosts", "pytestmark"]


def nodes(engine: Host) -> dict[str, dict[str, Any]]:
    return {it["name"]: it for it in json.loads(engine.does("node", "list", "--json"))}


def wait_until_frozen(engine: Host, *names: str) -> None:
    def is_so() -> bool:
        return all(
            row["reachable"] and row["frozen"] is (name in names)
            for name, row in nodes(engine).items()
        )

    by_hand(is_so, 120, f"only {names} to be frozen")


def knows_all_bus_servers(host: Host) -> bool:
    (file,) = host.directory.glob("state/*/places/*/bus/welcome.json")
    return len(json.loads(file.read_text())["far"]["servers"]) == 3


def join(engine: Host, host: Host) -> None:
    name = f"m{host.number}"
    engine.start(name, *command("node", "add", name, "--listen", "10.77.0.1:8700", "--mode", "ask"))
    engine.wait_for(name, "waiting for")
    (token,) = re.findall(r"join (\S+)", engine.read_output(name))
    host.start(
        "join",
        *command("node", "join", token, *discovery_flags(host), "--bus", f"{host.address}:8800"),
    )
    by_hand(lambda: nodes(engine).get(name, {}).get("services"), 120, f"services on {name}")
    engine.does("node", "bus", name)


def test_nodes_freeze_without_the_engine_and_converge_when_it_is_back(hosts: list[Host]) -> None:
    engine, second, third, *_ = hosts
    engine.does("connect", "fleet.toml", "--no-start", *discovery_flags(engine))
    engine.start("engine", *command("serve", "engine", "--config", "fleet.toml"))
    engine.wait_for("engine", "data directory ")
    engine.start("story", *command("console", "--plain"))
    engine.wait_for("story", "swarm         ready", 120)
    join(engine, second)
    join(engine, third)
    by_hand(lambda: all(it["bus_server"] for it in nodes(engine).values()), 120, "bus servers")
    for host in (second, third):
        by_hand(partial(knows_all_bus_servers, host), 60, "each node to know the other")
    wait_until_frozen(engine)
    assert "nobody would be paged" in engine.doctor()

    engine.link("down")
    by_hand(lambda: "confirmed by: m2, m3\n" in second.does("freeze"), 90, "both nodes to confirm")
    assert "NOT confirmed by: engine" in second.read_output("does")
    assert "not unfreeze" in second.does("unfreeze", codes=(1,))
    engine.link("up")
    wait_until_frozen(engine, "engine", "m2", "m3")
    engine.wait_for("story", "frozen from node m2")

    # The third host misses the unfreeze and the next epoch.
    third.link("down")
    # The second host is unconfirmed too if it was connected to the third host's bus server.
    assert re.search("NOT confirmed by: .*m3", engine.does("unfreeze"))
    by_hand(lambda: not nodes(engine)["m3"]["reachable"], 60, "m3 to be unreachable")
    assert "m3 is still frozen" in engine.doctor()
    engine.does("node", "move", "ledger", "m2")
    third.link("up")
    wait_until_frozen(engine)
    by_hand(lambda: nodes(engine)["engine"]["duplicates"] == ["ledger"], 60, "the second copy")

    pid = third.pid()
    os.kill(pid, signal.SIGKILL)
    engine.wait_for("story", ": supervisord restarts ledger", 120)
    assert re.search(rf"restart ledger.*m3 \(pid {pid}\)", engine.read_output("story"))
