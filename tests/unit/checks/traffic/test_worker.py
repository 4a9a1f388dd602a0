"""The confined worker gives the results of the parser in this process, and its failures are reported."""

import json
import os
import random
import signal
from pathlib import Path

import pytest

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.traffic.batches import MAX_BATCH_BYTES, MAX_BATCH_LINES, run_here
from engine.observe.checks.traffic.collectors import (
    TrafficCollector,
    TrafficInputs,
)
from engine.observe.checks.traffic.declared_formats import declared_logs
from engine.observe.checks.traffic.formats import MAX_LINE_BYTES, AccessLogParser
from engine.observe.checks.traffic.read.counted_log import PARSE_ERROR_SHOWN_MS
from engine.observe.checks.traffic.read.files import AccessLogFiles, file_at, is_access_log
from engine.observe.checks.traffic.read.worker import LOG_PARSER
from engine.observe.checks.traffic.settings import AccessLogConfig, TrafficConfig
from engine.observe.checks.traffic.streams import AccessLogStream
from engine.observe.host import confined
from engine.observe.topology.proxy.model import AccessLog, ProxyConfig, VirtualHost
from engine.server.checks.access_log_taps import JournalTap
from tests.unit.host.test_confined import PATIENT_S, needs_confinement

pytestmark = needs_confinement

SAMPLES = sorted(Path(__file__).with_name("samples").iterdir())
LINE = b'10.0.0.1 - - [01/Jan/2026:00:00:00 +0000] "GET /a HTTP/1.1" 200 2'
COMMON = '$remote_addr - $remote_user [$time_local] "$request" $status $body_bytes_sent'


@pytest.fixture(autouse=True)
def new_worker(monkeypatch):
    monkeypatch.setattr(confined, "RESTART_DELAY_S", 0)
    monkeypatch.setattr(LOG_PARSER, "timeout_s", PATIENT_S)
    LOG_PARSER.close()


def varied_lines():
    """Return runs of each recorded format, with damaged lines and extreme ones among them."""
    rng, lines = random.Random(0), []
    for sample in SAMPLES:
        for line in sample.read_bytes().splitlines() * 30:
            damaged = bytearray(line)
            damaged[rng.randrange(len(line))] = rng.choice(b'\0\xff\xed"\\{ 9')
            lines.append(line if rng.random() < 0.7 else bytes(damaged))
    caddy = b'{"logger":"http.log.access","request":{"method":"GET","uri":"/%s"},"status":%s}'
    odd = [caddy % (b"", b"true"), caddy % (rb"\ud800", b"200"), b'{"a":' * 3_000 + b"}"] * 30
    longest = LINE.replace(b"/a", b"/" + b"\xff" * (MAX_LINE_BYTES - len(LINE)))
    return [*lines, *odd, *[longest] * 60, b"x" * 2 * MAX_BATCH_BYTES, LINE]


def declared(*formats):
    host = VirtualHost(names=("a.test",), access_logs=tuple(AccessLog("/l", it) for it in formats))
    return declared_logs(ProxyConfig(hosts=(host,)), {"": "/l"})[""]


@pytest.mark.parametrize("formats", [(), (COMMON, f"{COMMON} $request_time")])
def test_a_file_gives_the_same_requests(tmp_path, formats):
    # The two lines of one request lie on both sides of the end of a batch.
    lines = [*[LINE] * MAX_BATCH_LINES, LINE + b" 0.250", *varied_lines()]
    (path := tmp_path / "log").write_bytes(b"\n".join(lines) + b"\n")
    files, parser = AccessLogFiles(), AccessLogParser()
    if formats:
        files.declare(log := declared(*formats))
        parser.declared = log.parse
    files.follow([file_at(str(path))])
    requests, _ = files.read(len(lines))
    files.close()
    assert LOG_PARSER.pid is not None
    assert len(requests) > len(lines) / 2
    assert requests == list(filter(None, map(parser.parse, lines)))


@pytest.mark.parametrize("limit", [1_500, 100_000])
def test_a_journal_gives_the_same_requests_and_passes_on_the_same_lines(limit):
    entries = (
        {"MESSAGE": line.decode("latin-1"), "_SYSTEMD_UNIT": "web" if at % 7 else "other"}
        for at, line in enumerate(varied_lines())
    )
    lines = [b"no entry", *(json.dumps(it).encode() for it in entries)]

    def results(run):
        stream = AccessLogStream("web", "", run)
        stream.limit = limit
        return JournalTap({"web": stream}, run).feed(lines), stream.drain(), stream.parse_error

    found = results(LOG_PARSER.call)
    assert LOG_PARSER.pid is not None
    assert found == results(run_here)
    assert 0 < len(found[0]) < len(lines)


def test_no_worker_starts_without_new_bytes(tmp_path):
    (path := tmp_path / "log").write_bytes(LINE + b"\n")
    files, file = AccessLogFiles(), file_at(str(path))
    files.follow([file])
    for is_new in (True, False):
        assert is_access_log(file)
        files.read(10)
        AccessLogStream("web", "", LOG_PARSER.call).feed([])
        assert (LOG_PARSER.pid is not None) is is_new
        LOG_PARSER.close()
    files.close()


@pytest.mark.parametrize("source", ["file", "stream", "journal"])
def test_a_log_is_not_checked_for_a_minute_after_its_worker_hung(tmp_path, source):
    (path := tmp_path / "log").touch()
    stream = AccessLogStream("web", "logs", LOG_PARSER.call)
    collector = TrafficCollector(
        TrafficConfig((AccessLogConfig("web", str(path)),)), TrafficInputs([stream])
    )
    entry = json.dumps({"MESSAGE": LINE.decode(), "_SYSTEMD_UNIT": "web"}).encode()

    def log_request(now_ms):
        if source == "file":
            path.write_bytes(path.read_bytes() + LINE + b"\n")
        elif source == "stream":
            stream.feed([LINE])
        else:
            JournalTap({"web": stream}, LOG_PARSER.call).feed([entry])
        result = collector.collect(
            CheckContext(now_ms=now_ms, services=(ServiceTarget(name="web"),))
        )
        return sum(it.requests for it in result.traffic), [it.service for it in result.unavailable]

    before, _ = log_request(1_000)
    os.kill(LOG_PARSER.pid, signal.SIGSTOP)
    LOG_PARSER.timeout_s = 0.05
    assert log_request(2_000) == (before, ["web"])
    LOG_PARSER.timeout_s = PATIENT_S
    assert log_request(3_000) == (before + 1, ["web"])
    assert log_request(2_000 + PARSE_ERROR_SHOWN_MS) == (before + 2, [])
    collector.close()
