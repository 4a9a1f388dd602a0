"""From a host's units and containers, through the ledger, to the fleet and its notices."""

import asyncio
import json
import os
from contextlib import aclosing, closing
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace

from engine.config.discovery import processes
from engine.config.discovery.capabilities import binding_of
from engine.config.discovery.settings_diff import discovery_table_text, new_calls
from engine.config.host_changes import BURST_EPOCHS, EPOCH_INTERVAL_S, FREE_MOVES_PER_HOUR
from engine.config.host_discovery import resource_key
from engine.config.loader import (
    binding_digest,
    prepare,
    read_settings,
    with_bindings,
    with_discovered_workloads,
)
from engine.consensus.cluster.fleet_changes import differences, merge_discovered_services
from engine.consensus.cluster.genesis import ACTUATOR
from engine.core.clock import SystemClock
from engine.core.lifecycle import ProcessLifecycleState
from engine.core.paths import DataPaths
from engine.core.types import AddedWorkload, HostWorkload, Policy, WorkloadsChanged
from engine.observe.fleet.manifest import ReportedFleetStatus, ServiceStatus
from engine.observe.platforms import definitions
from engine.observe.platforms.discovered import (
    CallEvidence,
    DiscoveredCall,
    DiscoveredService,
    DiscoveryResult,
)
from engine.observe.platforms.discovery_options import DiscoveryOptions
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.platforms.tool_query import ToolOutput
from engine.observe.topology.model import DISCOVERY_SUBJECT, Connection, Provenance
from engine.observe.topology.proxy.model import Address
from engine.observe.topology.references import References
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.reader import ServiceStateReader
from engine.reports.incidents.views.fleet_notices import FleetNotices
from engine.server.checks.machine_monitor import MachineMonitor
from engine.server.discovery import host_scanner
from engine.server.discovery.host_fingerprint import Fingerprint, FingerprintReader
from engine.server.discovery.host_watch import HostWatch
from engine.server.telemetry.log_sources import LogSources
from tests.cluster_harness import OPERATOR, ClusterHarness
from tests.unit.notify.notifier_harness import notifier_harness
from tests.unit.notify.test_warnings import CHANNELS

WEB = '[[service]]\nname = "web"\nresource = { type = "systemd", unit = "web" }\n'
DB = WEB.replace("web", "db")


class Host:
    """A host with systemd and Docker, in virtual time, and the cluster that follows it."""

    def __init__(self, directory):
        self.directory, self.cluster, self.notices = directory, ClusterHarness(), FleetNotices()
        self.listed, self.defined, self.transient, self.connections = {}, set(), set(), []
        self.now_s, self.scans, self.is_broken = 0, 0, False
        self.references, self.attached = References(), set()
        self.start("web")
        self.start("db")
        self.configure(WEB + DB)
        self.reboot()

    def reboot(self):
        self.watch = HostWatch(self.directory / "discovery.json", self)

    def configure(self, text):
        (file := self.directory / "shop.toml").write_text(f"[discovery]\n{text}")
        self.settings, manifest, _ = read_settings(file)
        wanted = merge_discovered_services(with_bindings(manifest, self.settings), self.fleet)
        if changes := list(differences(self.fleet, wanted)):
            self.cluster.submit(OPERATOR, self.cluster.edited(wanted))
            self.cluster.begin_epoch()
        return changes

    def start(self, name, ports=(), **resource):
        resource = resource or {"type": "systemd", "unit": f"{name}.service"}
        self.listed[name] = DiscoveredService(
            name=name, location="here", resource=resource, ports=ports, pid=1 << 23
        )
        self.defined.add(name)

    def delete(self, name):
        del self.listed[name]
        self.defined.remove(name)

    def read(self):
        ports = frozenset(port for it in self.listed.values() for port in it.ports)
        return Fingerprint(frozenset(map(hash, self.listed)), ports)

    async def list_services(self, *_):
        self.scans += 1
        return () if self.is_broken else tuple(self.listed.values())

    async def query_tool(self, *argv):
        name = argv[-1].removesuffix(".service").rpartition("=")[2]
        if argv[0] == "systemctl":
            text = f"ActiveState=inactive LoadState={'loaded' if name in self.defined else 'not-found'}"
            text += " Transient=yes" * (name in self.transient)
        elif argv[1] == "inspect":
            labels = {"com.docker.compose.project.config_files": str(self.directory / "c.yml")}
            text = json.dumps(
                [
                    {
                        "HostConfig": {"AutoRemove": name in self.transient},
                        "Config": {"Labels": labels, "AttachStdout": name in self.attached},
                    }
                ]
            )
        else:
            text = " ".join(self.defined & {name} if "--filter" in argv[-1] else self.defined)
        return ToolOutput(1, "", "") if self.is_broken else ToolOutput(0, text, "")

    @property
    def fleet(self):
        return self.cluster.state_machine.manifest

    @property
    def effective(self):
        return with_discovered_workloads(self.settings, self.fleet)

    @property
    def texts(self):
        return [it.text for it in self.notices.recent(0)]

    def apply(self, *reports):
        before = self.fleet
        assert "ignored" not in [it.kind for it in self.cluster.submit(ACTUATOR, *reports)]
        self.cluster.begin_epoch()
        self.notices.follow(before, self.cluster.state_machine, 0)

    async def after(self, seconds=57):
        for _ in range(seconds // 3):
            self.now_s += 3
            names = (it.name for it in self.fleet.service if it.name not in self.listed)
            status = ReportedFleetStatus(tuple(ServiceStatus(it, False, None) for it in names))
            inputs = (self.settings, self.fleet, status, self.connections)
            if reports := await self.watch.due(*inputs, self.now_s, references=self.references):
                self.apply(*reports)
        return {it.name for it in self.fleet.service}


@pytest.fixture
def host(tmp_path, monkeypatch):
    host = Host(tmp_path)
    monkeypatch.setattr(host_scanner, "list_services", host.list_services)
    monkeypatch.setattr(definitions, "query_tool", host.query_tool)
    monkeypatch.setattr("engine.integrations.docker.client.known_socket", str)
    return host


@pytest.fixture
async def port():
    async def respond(reader, writer):
        await reader.read(4_096)
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
        writer.close()

    async with await asyncio.start_server(respond, "127.0.0.1", 0) as server:
        yield server.sockets[0].getsockname()[1]


async def test_a_new_unit_joins_in_observe_mode_with_one_notice_and_no_page(host, tmp_path):
    await host.after(3)
    host.start("crm")
    host.listed["crm"] = replace(host.listed["crm"], log="/var/log/crm.log")

    assert "crm" in await host.after()
    assert host.fleet.spec("crm").mode("restart-service") is Policy.OBSERVE
    assert host.effective.resources["crm"].unit == "crm.service"
    assert [(it.path, it.format) for it in host.effective.log] == [("/var/log/crm.log", "plain")]
    async with notifier_harness(tmp_path, *CHANNELS) as it:
        await it.play(5, fleet_notices=host.notices.recent(0))
        it.restart(*CHANNELS)
        await it.play(600, fleet_notices=host.notices.recent(0))
        await it.play(70)
        assert [one["type"] for one in it.office.webhook.events.values()] == ["fleet.changed"]
        assert (len(it.office.slack.roots), len(it.office.mail.mails)) == (1, 1)
        assert not it.office.pagerduty.alerts


async def test_a_rename_is_one_change(host, port):
    host.start("db", (port,))
    await host.after()
    host.delete("db")
    host.start("store", (port,))

    assert await host.after() == {"web", "store"}
    assert host.texts == ["service db was renamed to store, which is in observe mode"]


async def test_neither_a_stopped_unit_nor_a_failed_scan_is_a_removal(host):
    del host.listed["db"]
    assert "db" in await host.after(900)
    host.is_broken, host.defined = True, {"web"}
    assert "db" in await host.after(900)
    host.is_broken = False
    assert await host.after() == {"web"}


async def test_a_compose_service_leaves_only_when_its_file_drops_it(host, tmp_path):
    (tmp_path / "c.yml").write_text("services:\n  api:\n    image: api\n")
    host.start("api", type="compose", project="shop", service="api")
    await host.after()
    host.delete("api")
    host.reboot()
    assert "api" in await host.after(900)

    (tmp_path / "c.yml").write_text("services:\n  other:\n    image: api\n")
    assert "api" not in await host.after()


async def test_what_is_transient_or_has_never_run_does_not_join(host):
    host.transient, host.attached = {"run-1", "once"}, {"build"}
    for name in ("run-1", "dead"):
        host.start(name)
    host.listed["dead"] = replace(host.listed["dead"], state="down (exit-code)")
    for name in ("once", "build", "worker"):
        host.start(name, type="docker", container=name)

    assert await host.after() == await host.after(300) == {"web", "db", "worker"}
    assert await host.after(300) == {"web", "db", "worker", "build"}


@pytest.mark.parametrize(
    "setting", ['exclude = ["c*"]', 'known = ["systemd/crm"]', 'tools = ["docker"]']
)
async def test_the_settings_remove_a_discovered_service_for_good(host, setting):
    host.start("crm")
    await host.after()
    host.configure(f"{setting}\n{WEB}{DB}")

    assert await host.after(900) == {"web", "db"}


async def test_a_service_that_the_user_deleted_does_not_come_back(host):
    host.configure(WEB)

    assert await host.after(900) == {"web"}
    assert not host.configure(WEB)


async def test_a_health_check_follows_a_port_that_moved_during_a_reboot(host, port):
    host.configure(text := f'{DB}{WEB}health = "http://127.0.0.1:1/up"')
    host.start("web", (1,))
    await host.after()
    host.reboot()
    host.start("web", (port,))
    await host.after(3)

    assert host.effective.health["web"] == f"http://127.0.0.1:{port}/up"
    assert not host.configure(text)
    host.configure(text.replace(":1/", ":2/"))
    assert host.effective.health["web"] == "http://127.0.0.1:2/up"


@pytest.mark.parametrize("own", [(1,), ()], ids=["admin port", "through a proxy"])
async def test_a_port_that_was_always_open_does_not_hide_a_failure(host, port, own):
    host.configure(f'{DB}{WEB}health = "http://127.0.0.1:1/up"')
    host.start("web", (*own, port))
    await host.after()
    host.start("web", (port,))
    await host.after()

    assert host.effective.health == host.settings.health


async def test_calls_join_without_a_notice_and_leave_with_their_service(host):
    host.connections = [
        Connection("web", "db", (Provenance.OBSERVED,)),
        Connection("db", "web", (Provenance.DECLARED,)),
        Connection("web", "bank:443", (Provenance.OBSERVED,)),
    ]
    await host.after(90)

    assert [(it.caller, it.callee, it.known_by) for it in host.fleet.call] == [
        ("web", "db", "sockets")
    ]
    assert not host.texts
    assert not host.configure(WEB + DB)
    host.delete("db")
    assert await host.after() == {"web"}
    assert not host.fleet.call


@pytest.mark.parametrize(
    "resource",
    [
        {"type": "command", "status": ["/bin/true"], "restart": ["/bin/true"]},
        {"type": "systemd", "unit": "crm", "release_link": "/srv/current"},
        {"type": "supervisord", "socket": "/srv/other/s.sock", "program": "crm"},
    ],
)
def test_a_reported_resource_has_no_commands_and_stays_in_the_scope(host, resource):
    binding, found = binding_of(resource), HostWorkload(json.dumps(resource))
    pins = (f"@host/{resource_key(binding)}", binding_digest(binding), host.fleet.host_watch.bound)

    host.apply(WorkloadsChanged((AddedWorkload("crm", *pins, found=found),)))

    assert "crm" not in host.effective.resources


async def test_an_idle_host_is_scanned_six_times_an_hour(host):
    await host.after()
    host.scans = 0
    await host.after(3_600)

    assert host.scans == 6


async def test_a_thousand_services_that_come_and_go_leave_nothing_behind(host, tmp_path):
    for number in range(1_000):
        host.start(f"preview-{number}")
        assert f"preview-{number}" in await host.after(45)
        host.delete(f"preview-{number}")

    assert await host.after() == {"web", "db"}
    assert len(host.cluster.state_machine.epoch_configs) < 100 < host.cluster.genesis.epoch
    assert not any(host.cluster.genesis.amendments.workloads)
    assert len(json.loads((tmp_path / "discovery.json").read_text())) == 2


async def test_the_checks_and_states_of_other_services_outlive_a_change(host, tmp_path):
    host.configure(f"[checks]\nhost = false\n{WEB}{DB}")
    paths, clock = DataPaths(tmp_path / "data"), SystemClock()
    paths.actuator.mkdir(parents=True)
    prepare(tmp_path / "shop.toml", paths)
    async with aclosing(MachineMonitor(paths, clock, None)) as monitor:
        with closing(ExecutorStore(paths.executor_store)) as store:
            reader = ServiceStateReader(host.effective.resources, store, clock)
            for name in ("web", "db"):
                reader._take(name, ObservedState(True, "1"))
            checks = await monitor.follow(host.effective, host.fleet, reader, ())
            host.delete("db")
            store.keep_only(await host.after())
            reader = ServiceStateReader(host.effective.resources, store, clock)

            assert await monitor.follow(host.effective, host.fleet, reader, ()) is checks
            assert [it.name for it in checks._current_services()] == ["web"]
            assert [it.name for it in monitor.status.services] == list(store.services()) == ["web"]


async def test_a_failed_scan_is_in_the_report_without_the_map(host, tmp_path):
    host.configure(f"[checks]\nhost = false\nmap = false\n{WEB}{DB}")
    paths, clock = DataPaths(tmp_path / "data"), SystemClock()
    paths.actuator.mkdir(parents=True)
    prepare(tmp_path / "shop.toml", paths)
    async with aclosing(MachineMonitor(paths, clock, None)) as monitor:
        with closing(ExecutorStore(paths.executor_store)) as store:
            reader = ServiceStateReader(host.effective.resources, store, clock)
            checks = await monitor.follow(host.effective, host.fleet, reader, ())
            for failure, problems in (("It failed", ["It failed"]), ("", [])):
                monitor.show_scan((), failure)
                gaps = (it for it in checks.report.collectors if it.name == DISCOVERY_SUBJECT)
                assert [it.problem for it in gaps] == problems


async def test_the_end_of_a_discovered_process_is_a_crash_although_nothing_uses_it(host, tmp_path):
    host.configure(f"[checks]\nhost = false\n{WEB}{DB}")
    host.start("chat", **CHAT)
    await host.after()
    paths, clock = DataPaths(tmp_path / "data"), SystemClock()
    paths.actuator.mkdir(parents=True)
    prepare(tmp_path / "shop.toml", paths)
    async with aclosing(MachineMonitor(paths, clock, None)) as monitor:
        with closing(ExecutorStore(paths.executor_store)) as store:
            reader = ServiceStateReader(host.effective.resources, store, clock)
            await monitor.follow(host.effective, host.fleet, reader, ())
            reader._take("chat", ObservedState(True, "1"))
            status = reader._take("chat", ObservedState(False, exit="the process is gone"))

    assert status.life.state is ProcessLifecycleState.DEAD


@pytest.mark.parametrize(
    ("port", "in_terminal", "is_called", "expected"),
    [
        (0, True, False, "STOPPED"),
        (1, True, False, "DEAD"),
        (0, False, False, "DEAD"),
        (0, True, True, "DEAD"),
    ],
)
async def test_the_end_of_an_unused_process_in_a_terminal_is_a_stop_also_after_a_restart(
    host, tmp_path, monkeypatch, port, in_terminal, is_called, expected
):
    host.configure(f"[checks]\nhost = false\n{WEB}{DB}")
    host.start("chat", type="process", program="node", port=port)
    await host.after(7 * 3_600)
    references = References(configured=WEB_TO_CHAT if is_called else frozenset())
    monkeypatch.setattr(MachineMonitor, "references", references)
    paths, clock = DataPaths(tmp_path / "data"), SystemClock()
    paths.actuator.mkdir(parents=True)
    prepare(tmp_path / "shop.toml", paths)
    controller, terminal = os.openpty()
    process = await asyncio.create_subprocess_exec(
        "cat", stdin=-1, stdout=terminal if in_terminal else -3
    )
    try:
        for has_run in (True, False):
            async with aclosing(MachineMonitor(paths, clock, None)) as monitor:
                with closing(ExecutorStore(paths.executor_store)) as store:
                    reader = ServiceStateReader(host.effective.resources, store, clock)
                    await monitor.follow(host.effective, host.fleet, reader, ())
                    if has_run:
                        reader._take("chat", ObservedState(True, "1", process.pid))
                    status = reader._take("chat", ObservedState(False, exit="the process is gone"))
            assert status.life.state is ProcessLifecycleState[expected]
    finally:
        await process.communicate(b"")
        os.close(controller)
        os.close(terminal)


def test_connect_writes_its_own_scope_and_saves_a_call_to_a_new_service(host):
    table = discovery_table_text(DiscoveryOptions(("systemd", "prometheus")), host.listed.values())
    host.configure(table.removeprefix("[discovery]") + WEB)
    call = DiscoveredCall("web", "crm", CallEvidence.ENVIRONMENT)

    assert host.settings.discovery.tools == ("systemd",)
    assert host.settings.discovery.known == ("systemd/web", "systemd/db")
    assert new_calls([call], host.fleet, ["crm"]) == (call,)


@pytest.mark.programs("setsid")
async def test_the_fingerprint_shows_a_port_and_a_process_that_lasts(port):
    reader = FingerprintReader()
    shell = await asyncio.create_subprocess_exec(
        *("sh", "-c", "setsid sh -c 'echo $$; exec cat'; :"), stdin=-1, stdout=-1
    )
    pid = int(await shell.stdout.readline())
    shell.stdin.write(b"running\n")
    await shell.stdout.readline()
    first, second = reader.read(), reader.read()
    shell.stdin.close()
    await shell.wait()

    assert port in first.ports
    assert pid in second.leaders - first.leaders


async def test_applying_the_settings_does_not_bring_a_removed_service_back(host):
    host.delete("db")
    await host.after()

    assert not host.configure(WEB + DB)
    host.configure(f'exclude = ["other"]\n{WEB}{DB}')
    assert host.fleet.spec("db") is None
    host.start("db")
    assert "db" in await host.after()
    assert not host.fleet.host_watch.absent


@pytest.mark.parametrize("state", ["", "1 instance errored"])
async def test_a_pm2_application_joins_beside_its_unit_and_outlasts_its_daemon(host, state):
    host.defined.add("pm2-root")
    host.configure(WEB + DB + WEB.replace("web", "pm2-root"))
    (host.directory / "rpc.sock").touch()
    host.start("api", type="pm2", app="api", user="root", home=str(host.directory))
    host.listed["api"] = replace(host.listed["api"], state=state, log="/l/api.log")

    assert await host.after() == {"web", "db", "pm2-root", "api"}
    sources = LogSources(host.effective, SystemClock())
    assert "file /l/api.log" in sources.openers
    assert sources.logs[0].is_optional
    host.delete("api")
    assert "api" in await host.after(900)


CHAT = {"type": "process", "program": "node", "port": 1}
CONTAINER = {"type": "docker", "container": "chat"}
UNIT = {"type": "systemd", "unit": "chat.service"}
WEB_TO_CHAT = frozenset({("web", "chat")})


async def test_a_process_that_has_ended_stays_although_nothing_uses_it(host):
    host.references = References()
    host.start("chat", **CHAT)
    assert "chat" in await host.after()
    host.delete("chat")

    assert "chat" in await host.after(3_600)


async def test_a_script_that_uses_a_data_store_for_an_hour_never_joins(host):
    host.start("report", type="process", program="php")
    assert await host.after(3_600) == {"web", "db"}
    assert [it.subject for it in host.watch.omissions] == ["report"]
    host.delete("report")

    assert await host.after(60) == {"web", "db"}


async def test_a_process_in_a_terminal_joins_late_unless_a_service_calls_it(host):
    controller, terminal = os.openpty()
    process = await asyncio.create_subprocess_exec("cat", stdin=-1, stdout=terminal)
    try:
        for name, port in (("chat", 1), ("draft", 2)):
            host.start(name, type="process", program="node", port=port)
            host.listed[name] = replace(host.listed[name], pid=process.pid, ports=(port,))
        assert await host.after(120) == {"web", "db"}
        host.references = References(unmonitored=frozenset({Address("127.0.0.1", 1)}))

        assert await host.after(3) == {"web", "db", "chat"}
        assert [it.subject for it in host.watch.omissions if it.subject != "chat"] == ["draft"]
        assert "draft" in await host.after(510)
    finally:
        await process.communicate(b"")
        os.close(controller)
        os.close(terminal)


@pytest.mark.parametrize(
    ("resource", "references"),
    [
        *((it, References(configured=WEB_TO_CHAT)) for it in (CONTAINER, UNIT)),
        (CONTAINER, References(observed=WEB_TO_CHAT)),
    ],
)
async def test_a_service_that_vanishes_stays_until_nothing_uses_it(host, resource, references):
    host.start("chat", **resource)
    await host.after()
    host.references = references
    host.delete("chat")
    assert "chat" in await host.after(3_600)

    host.references = References()
    assert "chat" not in await host.after(3)


async def test_a_deleted_unit_leaves_although_it_was_called_earlier(host):
    host.references = References(observed=frozenset({("web", "db")}))
    host.delete("db")

    assert await host.after() == {"web"}


async def test_a_route_prevents_neither_a_rename_nor_an_exclusion(host, port):
    host.references = References(configured=WEB_TO_CHAT | {("web", "db")})
    host.start("chat", **CHAT)
    host.start("db", (port,))
    await host.after()
    host.delete("db")
    host.delete("chat")
    host.start("store", (port,))
    assert await host.after() == {"web", "store", "chat"}

    host.configure(f'exclude = ["chat"]\n{WEB}{DB}')
    assert "chat" not in await host.after()


async def test_a_listed_process_never_leaves(host):
    resource = 'resource = { type = "process", program = "node", port = 1 }'
    host.configure(f'{WEB}{DB}[[service]]\nname = "chat"\n{resource}')

    assert host.fleet.spec("chat").is_on_host
    assert "chat" in await host.after(900)


async def test_under_constant_change_each_change_takes_less_than_a_minute(host):
    changed_s = {}
    for number in range(400):
        for it in (number, number - 12):
            changed_s[f"job-{it}"] = host.now_s
        host.start(name := f"job-{number}", type="docker", container=name)
        if number >= 12:
            host.delete(f"job-{number - 12}")
        names = await host.after(6)
        assert all(host.now_s - changed_s[it] < 60 for it in names ^ host.listed.keys())

    assert (
        BURST_EPOCHS
        < host.cluster.genesis.epoch
        <= BURST_EPOCHS + host.now_s / EPOCH_INTERVAL_S + 1
    )


async def test_a_flapping_service_is_dampened_and_no_other_is(host):
    for number in range(30):
        host.start("flaky")
        host.start(f"other-{number}")
        assert f"other-{number}" in await host.after()
        host.delete("flaky")
        assert "flaky" not in await host.after()
        if number == 6:
            assert sum("flaky" in it for it in host.texts) == 8
    assert not any("flaky" in it for it in host.texts[-20:])

    host.start("flaky")
    assert "flaky" in await host.after(150)


async def test_a_flapping_port_is_followed_only_when_it_lasts(host, monkeypatch):
    monkeypatch.setattr(host_scanner, "_passes", AsyncMock(return_value=True))
    host.configure(f'{DB}{WEB}health = "http://127.0.0.1:1/up"')
    for port in range(1, 30):
        host.start("web", (port,))
        await host.after(30)
    assert len(host.texts) == FREE_MOVES_PER_HOUR

    await host.after(120)
    assert host.effective.health["web"] == "http://127.0.0.1:29/up"


async def test_a_user_unit_is_queried_as_its_owner(host, monkeypatch):
    async def as_owner(argv):
        return (await host.query_tool(*argv)).text

    await host.after()
    monkeypatch.setattr("engine.observe.platforms.tools.tool_stdout", as_owner)
    monkeypatch.setattr(definitions, "query_tool", None)
    host.start("notes", type="systemd", unit="notes.service", user=True, owner="deploy")
    assert "notes" in await host.after()
    host.delete("notes")
    assert "notes" not in await host.after()


async def test_a_scan_reads_the_host_once_however_many_services_are_new(host, monkeypatch):
    examinations, tables = [], []
    examine = host_scanner.with_http_ports

    def counted(services, wanted):
        examinations.append(len(wanted))
        return examine(services, wanted)

    monkeypatch.setattr(host_scanner, "with_http_ports", counted)
    monkeypatch.setattr(processes, "read_tcp_lines", lambda *_: tables.append(1) or ())
    monkeypatch.setattr(processes, "link_target", lambda _: "net:[1]")
    for number in range(30):
        host.start(f"site{number}", ports=(20_000 + number,))

    await host.after(3)

    assert (host.scans, examinations, len(tables)) == (1, [30], 1)
    assert len(await host.after(120)) == 32


@pytest.mark.parametrize(("error", "words"), [(TimeoutError, "took more"), (KeyError, "failed")])
async def test_a_failed_scan_is_reported_until_one_succeeds(host, monkeypatch, error, words):
    with monkeypatch.context() as broken:
        broken.setattr(host_scanner, "list_services", AsyncMock(side_effect=error))
        await host.after(3)

    assert words in host.watch.failure
    await host.after()
    assert not host.watch.failure


async def test_an_orchestrator_that_stops_answering_is_reported(host, monkeypatch):
    async def failure_after(*results):
        async def list_services(_, on_result):
            for result in results:
                on_result(result)
            return tuple(host.listed.values())

        monkeypatch.setattr(host_scanner, "list_services", list_services)
        await host.after(603)
        return host.watch.failure

    units, foreign_units = (DiscoveryResult("systemd", it, "") for it in (True, False))
    docker, no_docker = (DiscoveryResult("docker", it, "") for it in (True, False))
    assert not await failure_after(units, foreign_units, no_docker), "these have never worked"
    assert not await failure_after(units, foreign_units, docker)
    assert "no answer from docker," in await failure_after(units, foreign_units, no_docker)
    assert not await failure_after(units, replace(no_docker, is_absent=True))


async def test_new_services_do_not_wait_for_each_others_health_search(host, monkeypatch):
    everyone = asyncio.Barrier(8)

    async def with_health(services):
        await everyone.wait()
        return services

    monkeypatch.setattr(host_scanner, "with_health", with_health)
    for number in range(everyone.parties):
        host.start(f"site{number}", ports=(20_000 + number,))
    async with asyncio.timeout(60):
        await host.after(3)
    assert not host.watch.failure
