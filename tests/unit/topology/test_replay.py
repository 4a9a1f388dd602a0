"""The collectors of the map, sites, traffic and certificates replay, also after their servers have gone."""

import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.mapping.collectors import MapCollector
from engine.observe.checks.sites.collectors import SiteCollector
from engine.observe.checks.synthetic.read.certificates import CertificateCollector
from engine.observe.checks.synthetic.read.heartbeats import JobFileCollector
from engine.observe.checks.synthetic.settings import HeartbeatConfig
from engine.observe.checks.traffic.collectors import TrafficCollector
from engine.observe.checks.traffic.read.files import OpenFile, file_at
from engine.observe.checks.traffic.read.sockets import SocketCollector
from engine.observe.checks.traffic.read.worker import LOG_PARSER
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.host.readings import as_strand
from engine.observe.host.waits import finished_within, is_set_within
from tests.replayed import record, replay, replayed
from tests.unit.checks.sites.test_real_sites import server  # noqa: F401
from tests.unit.checks.synthetic import test_flows
from tests.unit.checks.synthetic.servers import serving
from tests.unit.topology.test_real_proxies import context  # noqa: F401


def single_run(given):
    """Run the map first, and then the other collectors at the same time, as ``inspect`` does."""
    mapper = MapCollector()
    mapped = replace(given, system_map=mapper.collect(given).system_map)
    with closing(TrafficCollector(TrafficConfig())) as logs, ThreadPoolExecutor(4) as pool:
        collectors = (
            SiteCollector((), None, logs, mapper.sample, 60, logs),
            CertificateCollector([], None, is_site_tls=False),
            SocketCollector(),
            logs,
        )
        strands = {it.name: as_strand(it.name, it.collect) for it in collectors}
        runs = {name: pool.submit(it, mapped) for name, it in strands.items()}
        return mapped.system_map, {name: it.result() for name, it in runs.items()}


def test_sites_logs_and_certificates_replay_after_a_run_has_filled_the_caches(context, monkeypatch):  # noqa: F811
    monkeypatch.setattr("engine.observe.checks.synthetic.read.tls.TIMEOUT_S", 60)
    monkeypatch.setattr("engine.observe.checks.sites.collectors.LOGS_WAIT_S", 60)
    single_run(context)

    (system_map, results), recording = record(lambda: single_run(context))

    assert replay(recording, lambda: single_run(context)) == ((system_map, results), [])
    assert "config.bytes" in {it.reading for it in recording.answers}
    assert {it.name for it in results["sites"].sites} == {"a.example.org", "b.test", "c.test"}
    assert len(results["certificates"].findings) == 2
    assert results["access logs"].routes
    assert results["sockets"].sockets[0].listens


def test_a_failing_site_replays_after_its_processes_have_ended(server):  # noqa: F811
    services = tuple(
        ServiceTarget(name=name, pids=(it.pid,)) for name, it in server.processes.items()
    )
    given = CheckContext(now_ms=int(1_000 * time.time()), services=services, once=True)
    (server.directory / "broken").touch()
    LOG_PARSER.obstacle()  # This starts the worker.

    result, recording = record(lambda: single_run(given))
    for name in server.processes:
        server.stop(name)

    assert replay(recording, lambda: single_run(given)) == (result, [])
    states = {it.name: it.state for it in result[1]["sites"].sites}
    assert states == {"app.test": "down", "files.test": "up", "old.test": "down"}
    assert "test.greeting" in {it.reading for it in recording.answers}


def test_a_log_is_sampled_at_the_same_positions_if_its_text_was_masked(tmp_path):
    (path := tmp_path / "access.log").write_text("visitor-1234\n" * 5_000 + "unfinished")

    def sample():
        with closing(OpenFile(file_at(str(path)))) as file:
            return file.read(4_096)[0] + file.samples_before(4_096)

    lines, recording = record(sample)
    masked = msgspec.json.encode(recording).replace(b"visitor-1234", b"x")
    path.unlink()

    again, gaps = replay(msgspec.json.decode(masked, type=type(recording)), sample)
    assert (again, gaps) == ([b"x"] * len(lines), [])
    assert len(lines) > 4_096 // len("visitor-1234\n")


def test_work_that_was_late_is_also_late_in_a_replay():
    work = SimpleNamespace(event=threading.Event(), futures={"slow": Future(), "quick": Future()})
    work.futures["quick"].set_result(None)

    def observe():
        return is_set_within(work.event, 0), finished_within(work.futures, (), 0)

    result, recording = record(observe)
    work.event.set()
    work.futures["slow"].set_result(None)

    assert result == (False, ["quick"])
    assert replay(recording, observe) == (result, [])


@pytest.mark.parametrize(
    ("password", "failures"), [(test_flows.PASSWORD, 0), ("c0rrect-no-more", 1)]
)
def test_a_flow_replays_without_its_password(monkeypatch, password, failures):
    monkeypatch.setenv("FLOW_PASSWORD", password)
    with serving(test_flows.shop) as shop:
        findings, recording = record(lambda: test_flows.run(shop.url))

    assert replay(recording, lambda: test_flows.run(shop.url)) == (findings, [])
    assert len(findings) == failures
    assert "c0rrect" not in repr(recording)


def test_the_files_of_a_job_replay(tmp_path):
    (tmp_path / "monday").mkdir()
    (tmp_path / "monday/tables").write_text("12345")
    collector = JobFileCollector(HeartbeatConfig("dump", "1d", files=f"{tmp_path}/*", min_bytes=5))
    later = CheckContext(now_ms=int(1_000 * time.time()) + 3 * 86_400_000)

    assert replayed(lambda: collector.collect(later)).findings
