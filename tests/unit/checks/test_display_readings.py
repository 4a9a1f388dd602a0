"""The routes and the host's usage that check reports carry for UI clients."""

from engine.core.codec import decode, encode
from engine.observe.checks.collector import CheckContext
from engine.observe.checks.host.read.disks import DiskCollector
from engine.observe.checks.host.read.resources import ResourceCollector
from engine.observe.checks.model import CheckReport
from engine.observe.checks.tracking import ReportBuilder
from engine.observe.checks.traffic.collectors import TrafficCollector
from engine.observe.checks.traffic.settings import AccessLogConfig, TrafficConfig
from engine.reports.incidents.views.service_details import service_details
from engine.stream.state import Health, ServiceRow

NOW_MS = 1_800_000_000_000


def report_of(*runs):
    builder = ReportBuilder(str, lambda _: False)
    for collector, context in runs:
        builder.add(collector)
        builder.record(collector, collector.collect(context), context.now_ms)
    return decode(encode(builder.report(runs[-1][1].now_ms)), CheckReport)


def test_the_report_combines_cpu_memory_and_the_fullest_disk():
    context = CheckContext(now_ms=NOW_MS, once=True)
    usage = report_of((ResourceCollector(), context), (DiskCollector(network=False), context)).usage
    assert all(0 <= it <= 100 for it in (usage.cpu, usage.memory, usage.disk))
    assert usage.disk_mount.startswith("/")


def test_failing_routes_come_first_and_expire_after_a_minute(tmp_path):
    log = tmp_path / "access.log"
    log.touch()
    settings = TrafficConfig(access_log=(AccessLogConfig(service="web", path=str(log)),))
    collector = TrafficCollector(settings)
    collector.collect(CheckContext(now_ms=NOW_MS - 1_000))
    line = '10.0.0.{} - - [15/Jan/2027:08:00:00 +0000] "GET {} HTTP/1.1" {} 5 "-" "Mozilla/5.0"\n'
    requests = [("/news", 200)] * 30 + [("/cart", 200)] * 5 + [("/cart", 500)] * 5
    log.write_text("".join(line.format(n, *it) for n, it in enumerate(requests)))
    collector.collect(CheckContext(now_ms=NOW_MS))

    def routes(after_ms):
        report = report_of((collector, CheckContext(now_ms=NOW_MS + after_ms)))
        row = ServiceRow("web", Health.OK, "1", 1, 0.0, 0.0, 0.0)
        found = service_details(row, None, [report], report.at_ms).routes
        return [(it.route, it.rate, it.errors, it.p95_ms) for it in found]

    assert routes(10_000) == [("GET /cart", 1.0, 0.5, None), ("GET /news", 3.0, 0.0, None)]
    assert routes(70_000) == []
    collector.close()
