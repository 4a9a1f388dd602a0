"""A kernel without pressure information is no failure, and its memory is still judged."""

from itertools import count

from engine.observe.checks.collector import CheckContext
from engine.observe.checks.host.read import resources
from engine.observe.checks.model import CheckReport, FindingSeverity
from engine.observe.checks.printing import (
    InspectionStatus,
    overall_status,
    report_data,
    report_lines,
)
from engine.observe.host import files as host_files


def collect_without_pressure(monkeypatch, faults_per_reading):
    real, faults = host_files.read_text, count(1, faults_per_reading)

    def read(path, *limits):
        files = {
            "/proc/meminfo": "MemTotal: 1000000 kB\nMemAvailable: 1000 kB\n",
            "/proc/vmstat": f"pgmajfault {next(faults)}\n",
        }
        return "" if path.startswith("/proc/pressure") else files.get(path) or real(path, *limits)

    monkeypatch.setattr(host_files, "read_text", read)
    monkeypatch.setattr(resources, "ONCE_SAMPLE_S", 0.2)
    return resources.ResourceCollector().collect(CheckContext(now_ms=1, once=True))


def test_a_missing_capability_is_shown_and_is_neither_a_failure_nor_healthy(monkeypatch):
    report = CheckReport(at_ms=1, collectors=collect_without_pressure(monkeypatch, 0).unavailable)
    assert overall_status(report) is InspectionStatus.OK
    assert next(report_lines(report, verbose=False)).startswith("Not supported here: I/O pressure")
    assert report_data(report, ())["unsupported"]
    assert not report.has_cleared("host.io_pressure", "")


def test_page_faults_make_low_memory_critical(monkeypatch):
    for faults, severity in ((0, FindingSeverity.WARNING), (10**6, FindingSeverity.CRITICAL)):
        found = collect_without_pressure(monkeypatch, faults).findings
        assert [it.severity for it in found if it.check == "memory.host"] == [severity]
