"""Commands print the same names, and accept the same names, in whichever order the nodes joined."""

import asyncio
import re
from contextlib import closing
from functools import partial

import msgspec
import pytest
from msgspec.structs import replace

import main
from engine.cli import mute
from engine.cli.change import history as change
from engine.cli.common import component
from engine.cli.policy.trust import format_trust
from engine.observe.checks.model import CheckedObject
from engine.observe.topology.health import Availability
from engine.observe.walk.model import Cause, Step, StepResult, Walk
from engine.outputs.summary.names import labelled_finding
from engine.remediation.actuator.freeze_socket import serve_freeze_socket
from engine.server.nodes.fleet_queries import FleetQueries
from engine.stream.findings import FindingObject, ShownFinding
from engine.stream.queries import Diagnostics, WalkQuery
from engine.stream.state import Health, MuteRow, MuteTargetRow, ScreenState, ServiceRow
from tests import cluster_harness
from tests.example_changes import UNHEALTHY, store
from tests.example_changes import entry as logged_change
from tests.unit.consensus.cluster.test_instances import entry, fleet
from tests.unit.server.change_engine import ChangeEngine

ORDERS = ({"app1": "shop", "app2": "shop-app2"}, {"app2": "shop", "app1": "shop-app1"})
AT_ONCE = "--wait 0s --timeout 0s"
COMMANDS = (
    "change list",
    "change list --service shop@app1",
    "change show {id}",
    f"change verify shop-app1 --change {{id}} {AT_ONCE}",
    f"change verify shop-app2 --change {{id}} {AT_ONCE}",
    f"change verify shop@app2 {AT_ONCE}",
    "change record shop@app2 new-checkout",
    "change list --service shop-app2",
    "maintenance start shop@app2 shop-app1",
    "maintenance list",
    "maintenance end",
    "policy trust",
    "mute shop@app1",
    "mute",
    "unmute shop-app1",
)


class Swarm:
    """An engine whose nodes each run ``shop``. ``names`` has each node's entry, in the order of joining."""

    def __init__(self, names, directory, monkeypatch, capsys):
        self.names, self.capsys = names, capsys
        self.fleet = fleet(*(entry(name, node) for node, name in names.items()))
        genesis = partial(cluster_harness.make_genesis, manifest=self.fleet)
        monkeypatch.setattr(cluster_harness, "MANIFEST", self.fleet)
        monkeypatch.setattr(cluster_harness, "make_genesis", genesis)
        self.engine = ChangeEngine(directory)
        monkeypatch.setattr(component, "find_instance", lambda _: self.engine.paths)
        monkeypatch.setattr(change, "_read_fleet", lambda _: self.fleet)
        monkeypatch.setattr(mute, "read_state", self.read_state)
        self.change = logged_change(names["app1"], 1_000, UNHEALTHY, node="app1")
        store(self.engine.paths.change_log, self.change)

    async def read_state(self, *_):
        subjects = {f"service:{it}": ("service", it, "") for it in self.names.values()}
        state = ScreenState(
            services={
                name: ServiceRow(name, Health.OK, "", 0, 0, 0, 0, node_name=node, service="shop")
                for node, name in self.names.items()
            },
            mute_targets={key: MuteTargetRow(key, *it) for key, it in subjects.items()},
            mutes={
                key: MuteRow(key, *subjects[key], "operator", "alice")
                for key in self.engine.harness.state_machine.mutes
            },
        )
        return state, ""

    async def run(self, *commands):
        """Return the output of ``commands``, without ids and times."""
        engine = self.engine
        with closing(engine.intake):
            async with serve_freeze_socket(engine.paths.swarm_socket, engine.requests.answer):
                for it in commands:
                    words = it.format(id=self.change.change.short_id).split()
                    await asyncio.to_thread(main.main, [*words, f"--data-dir={engine.paths.root}"])
        text = "".join(self.capsys.readouterr())
        return re.sub(r"\b[0-9a-f]{8}\b|\S+ \d\d:\d\d(:\d\d)?|\[ *\d+ s\]", "…", text)

    async def walk(self, target):
        queries = FleetQueries(self.engine.harness.state_machine, {}, ScreenState, None, None)

        async def ask(_node, query):
            name = query.service
            cause = Cause(True, CheckedObject("service", name), f"{name} was stopped.")
            step = Step(f"{name} is not running", StepResult.FAILED)
            walk = Walk(name, Availability.DOWN, step.name, (step,), cause, is_site=False)
            return Diagnostics(walks=msgspec.json.encode([walk]).decode())

        queries._ask = ask
        return (await queries.diagnose(WalkQuery(target))).lines

    def findings(self):
        name = self.names["app1"]
        found = ShownFinding("1", "c", FindingObject("", ""), "", node="app1")
        return [
            (it.summary, *it.chain)
            for it in map(
                partial(labelled_finding, self.fleet),
                (
                    replace(found, summary=f"Host app1, which runs {name}, is down."),
                    replace(found, summary=f"lb cannot reach {name} on app1 (…)", service=name),
                    replace(found, summary="The site is down.", chain=(f"✗ {name} is stuck",)),
                ),
            )
        ]


@pytest.fixture
def swarm_of(tmp_path, monkeypatch, capsys):
    return lambda names: Swarm(names, tmp_path / next(iter(names)), monkeypatch, capsys)


async def test_the_text_of_commands_does_not_depend_on_the_order_of_joining(swarm_of):
    texts = []
    for swarm in map(swarm_of, ORDERS):
        results = {f"{name} restart": (node == "app1",) for node, name in swarm.names.items()}
        lines = [await swarm.run(*COMMANDS), *format_trust(swarm.fleet, results, "")]
        lines += [*await swarm.walk("shop@app1"), *(" ".join(it) for it in swarm.findings())]
        texts.append("\n".join(lines))

    assert texts[0] == texts[1]
    for expected in (
        "shop on app1: the file /etc/app.conf changed",
        "belongs to shop on app1, not to shop on app2",
        "change record shop-app2 NAME",
        "Recorded change … of shop on app2",
        "shop on app2: in maintenance",
        "shop on app1, shop on app2: maintenance ended",
        "Unmuted service shop on app1",
        "shop on app1: restart",
        "shop on app1 is not running\n  ✗ [app1] shop is not running",
    ):
        assert expected in texts[0]
    assert "Note:" not in texts[0]


@pytest.mark.parametrize("names", ORDERS)
@pytest.mark.parametrize(
    "command", ["mute shop", "maintenance start shop", f"change verify shop {AT_ONCE}"]
)
async def test_a_plain_name_keeps_its_entry_and_names_the_others(swarm_of, names, command):
    swarm, (first, second) = swarm_of(names), names
    text = await swarm.run(command)
    machine = swarm.engine.harness.state_machine

    assert f"shop selects only shop on {first}. Not included: shop-{second}." in text
    assert {*machine.planned, *machine.mutes} <= {"shop", "service:shop"}
