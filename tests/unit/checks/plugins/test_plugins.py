"""Nagios plugins as checks, with Debian's monitoring-plugins and with small scripts."""

import os
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from engine.config.loader import read_settings
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.redaction import redact_example
from engine.observe.checks.collector import CheckContext
from engine.observe.checks.collectors import machine_collectors
from engine.observe.checks.model import FindingSeverity, Measurement
from engine.observe.checks.plugins.output import parse_output
from engine.observe.checks.plugins.read.plugin import PluginCollector
from engine.observe.checks.plugins.settings import CommandCheckConfig
from engine.observe.checks.printing import report_data
from engine.observe.checks.runner import CheckScheduler
from engine.observe.checks.settings import ChecksConfig
from engine.observe.fleet.manifest import EXTERNAL_CALLER, Manifest, Slo
from engine.observe.host.local import HOST
from engine.observe.host.procfs import read_process_state
from engine.observe.telemetry.check_results import CheckResults
from tests.until import until

PLUGINS = Path("/usr/lib/nagios/plugins")
debian = pytest.mark.skipif(not PLUGINS.is_dir(), reason="needs monitoring-plugins-basic")
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can change its user")


def result_of(*argv, **fields):
    collector = PluginCollector(CommandCheckConfig("own", tuple(map(str, argv)), **fields))
    [finding] = collector.collect(CheckContext(now_ms=1, once=True)).findings
    return finding


def reason_for_no_result(*argv, **fields):
    finding = result_of(*argv, **fields)
    assert (finding.check, finding.severity) == ("command.unknown", FindingSeverity.WARNING)
    return finding.summary


@pytest.fixture
def shared():
    with tempfile.TemporaryDirectory() as name:
        Path(name).chmod(0o1777)
        yield Path(name)


@debian
@pytest.mark.parametrize(("code", "severity"), list(enumerate(FindingSeverity)))
def test_the_exit_code_gives_the_severity(code, severity):
    finding = result_of(PLUGINS / "check_dummy", code, "the text", service="shop")
    assert (finding.severity, finding.service) == (severity, "shop")
    assert "the text" in finding.summary


@debian
def test_a_port_is_checked_with_its_response_time():
    with socket.create_server(("127.0.0.1", 0)) as server:
        argv = (PLUGINS / "check_tcp", "-H", "127.0.0.1", "-p", server.getsockname()[1])
        [time] = (working := result_of(*argv)).measurements
    assert (working.severity, time.label, time.unit) == (FindingSeverity.INFO, "time", "s")
    assert result_of(*argv).severity is FindingSeverity.CRITICAL


@debian
def test_a_usage_error_is_no_result():
    assert "unknown (exit code 3)" in reason_for_no_result(
        PLUGINS / "check_load", "--no-such-option"
    )


@pytest.mark.parametrize(
    ("script", "reason"),
    [("exit 127", "exit code 127"), ("kill -9 $$", "signal 9"), ("yes", "too large")],
)
def test_a_plugin_that_breaks_is_not_checked(script, reason):
    assert reason in reason_for_no_result("/bin/sh", "-c", script)


def test_a_missing_plugin_is_a_warning_and_leaves_the_settings_valid(tmp_path):
    service = '[[service]]\nname = "shop"\nhealth = "tcp://127.0.0.1:1"\n'
    (path := tmp_path / "settings.toml").write_text(
        f'{service}[[checks.command]]\nname = "own"\nrun = ["/no/such/plugin"]\n'
    )
    [check] = read_settings(path)[0].checks.command
    assert "/no/such/plugin: no such file" in reason_for_no_result(*check.run)


def test_a_plugin_that_others_can_change_does_not_run(shared):
    (script := shared / "check").write_text(f"#!/bin/sh\ntouch {shared}/ran\n")
    script.chmod(0o777)
    assert "other users can write" in reason_for_no_result(script)
    assert not (shared / "ran").exists()


async def test_a_child_neither_hides_the_result_nor_outlives_its_plugin(shared):
    finding = result_of("/bin/sh", "-c", f"sleep 600 & echo $! >{shared}/pid; echo bad; exit 2")
    assert (finding.severity, finding.summary[-6:]) == (FindingSeverity.CRITICAL, "“bad”.")
    pid = int((shared / "pid").read_text())
    await until(lambda: read_process_state(pid) in (None, "Z"))


async def test_a_plugin_that_hangs_is_killed_with_its_children(shared):
    assert "killed after 2s" in reason_for_no_result(
        "/bin/sh", "-c", f"sleep 600 & echo $! >{shared}/pid; wait", timeout="2s"
    )
    pid = int((shared / "pid").read_text())
    await until(lambda: read_process_state(pid) in (None, "Z"))


@as_root
def test_a_plugin_gets_neither_root_nor_the_variables_of_the_instance(monkeypatch):
    monkeypatch.setenv("SLACK_TOKEN", "private")
    script = 'echo "$(id -u) $(id -G) [$SLACK_TOKEN]"'
    assert result_of("/bin/sh", "-c", script).summary.endswith(": “65534 65534 []”.")
    assert result_of("/usr/bin/id", "-un", user="daemon").summary.endswith(": “daemon”.")
    assert "rights of root" in reason_for_no_result("/usr/bin/id", user="00")
    with pytest.raises(PermissionError):
        HOST.run_plugin(["/usr/bin/id"], None, 10)


def test_a_new_problem_counts_only_if_it_repeats(shared):
    script = f"set -- $(cat {shared}/codes); code=$1; shift; echo $@ >{shared}/codes; exit $code"
    result_of("/bin/sh", "-c", f"echo 2 0 2 2 2 0 >{shared}/codes")
    collector = PluginCollector(CommandCheckConfig("own", ("/bin/sh", "-c", script)), 0)
    runs = [collector.collect(CheckContext(now_ms=1)).findings[0].value for _ in range(4)]
    assert runs == [0, 2, 2, 0]


async def test_the_report_has_the_performance_data_and_no_secret():
    secret = "ghp_" + "aB3dE6gH9" * 4
    script = f"echo 'slow for {secret} | wait=2.5s;1;5 {secret}=1'; exit 1"
    config = ChecksConfig(host=False, command=(CommandCheckConfig("q", ("/bin/sh", "-c", script)),))
    scheduler = CheckScheduler(
        lambda services: machine_collectors(services, config, None),
        tuple,
        SystemClock(),
        redact_example,
    )
    data = report_data(await scheduler.run_once(), [])
    expected = {"label": "wait", "value": 2.5, "unit": "s", "warning": "1", "critical": "5"}
    assert (data["status"], data["findings"][0]["measurements"][0]) == ("warning", expected)
    assert secret not in str(data)


@pytest.mark.parametrize(("codes", "is_cleared"), [((0, 3), True), ((3, 0), False)])
async def test_only_its_own_plugin_decides_whether_a_problem_has_ended(codes, is_cleared):
    manifest, results = Manifest("own", Slo(EXTERNAL_CALLER, 1_000, 1, 1), ()), CheckResults()

    async def add_report(at_ms, codes):
        checks = [
            CommandCheckConfig(name, ("/bin/sh", "-c", f"exit {code}"))
            for name, code in zip(("mail queue", "swap"), codes, strict=True)
        ]
        scheduler = CheckScheduler(
            lambda _: map(PluginCollector, checks), tuple, SystemClock(), redact_example
        )
        results.add(replace(await scheduler.run_once(), at_ms=at_ms), at_ms, manifest)

    await add_report(1_000, (2, 0))
    [problem] = results.current(1_000)
    await add_report(2_000, codes)

    assert results.has_cleared(problem.recorded, 2_000) is is_cleared
    assert (problem.digest in {it.digest for it in results.uncleared(2_000)}) is not is_cleared


def test_output_of_several_lines_is_split_into_text_and_data():
    text = (
        "\ufeffDISK OK \x1b[1m| /=26MB;59:;@10:20;0;60\r\n/ is fine\r\n"
        "/boot is fine | 'it''s free'=0,5% gone=U\r\nbroken big=1e999 rate=-1.5e3c\r\n"
    )
    assert parse_output(text) == (
        "DISK OK  [1m",
        ("/ is fine", "/boot is fine"),
        (
            Measurement("/", 26, "MB", "59:", "@10:20"),
            Measurement("it's free", 0.5, "%"),
            Measurement("rate", -1500, "c"),
        ),
    )


@settings(derandomize=True, max_examples=200, deadline=None)
@given(st.text("a1'=;|., e-\n\0", max_size=60))
def test_any_output_gives_printable_lines(text):
    status, lines, measurements = parse_output(text)
    assert "".join((status, *lines, *(it.label + it.unit for it in measurements))).isprintable()


@pytest.mark.parametrize(
    ("keys", "error"),
    [
        ('run = ["check_load"]', "not an absolute path"),
        ("run = []", "not a command"),
        ('run = ["/bin/true"]\nuser = "root"', "never runs as root"),
        ('run = ["/bin/true"]\ntimeout = "1h"', "too long"),
        ('run = ["/bin/true"]\nservice = "other"', "'other' is not in"),
    ],
)
def test_invalid_settings_are_rejected(tmp_path, keys, error):
    path = tmp_path / "settings.toml"
    service = '[[service]]\nname = "shop"\nhealth = "tcp://127.0.0.1:1"\n'
    path.write_text(f'{service}[[checks.command]]\nname = "own"\n{keys}\n')
    with pytest.raises(Malformed, match=error) as raised:
        read_settings(path)
    assert "operations.md" not in str(raised.value)


@pytest.mark.programs("setsid")
def test_a_child_in_another_process_group_does_not_hide_the_result(shared):
    child = f"touch {shared}/ready; while [ -e {shared}/ready ]; do sleep 0.1; done"
    script = f"setsid sh -c '{child}' & until [ -e {shared}/ready ]; do sleep 0.1; done; echo bad; exit 2"
    finding = result_of("/bin/sh", "-c", script, timeout="10s")
    assert (finding.severity, finding.summary[-6:]) == (FindingSeverity.CRITICAL, "“bad”.")


@pytest.mark.parametrize(
    ("codes", "last"), [("3 3 1 0", FindingSeverity.INFO), ("3 3 1 1", FindingSeverity.WARNING)]
)
def test_a_warning_after_a_missing_result_must_also_repeat(shared, codes, last):
    script = f"set -- $(cat {shared}/codes); code=$1; shift; echo $@ >{shared}/codes; exit $code"
    result_of("/bin/sh", "-c", f"echo {codes} >{shared}/codes")
    collector = PluginCollector(CommandCheckConfig("own", ("/bin/sh", "-c", script)), 0)
    runs = [collector.collect(CheckContext(now_ms=1)).findings[0] for _ in range(2)]
    assert [it.check for it in runs] == ["command.unknown", "command.result"]
    assert runs[1].severity is last


async def test_a_hung_plugin_and_its_children_end_with_the_process_that_ran_it(shared):
    script = f"sleep 600 & echo $! >{shared}/new; mv {shared}/new {shared}/pid; wait"
    code = f"from {__name__} import result_of; result_of('/bin/sh', '-c', {script!r})"
    with subprocess.Popen([sys.executable, "-c", code]) as inspection:  # noqa: ASYNC220
        await until((shared / "pid").exists)
        inspection.kill()

    pid = int((shared / "pid").read_text())
    await until(lambda: read_process_state(pid) in (None, "Z"))


def test_a_data_file_with_an_execute_bit_is_no_code_but_a_script_is(shared):
    (data := shared / "export.csv").write_text("id,total\n")
    data.chmod(0o777)
    assert result_of("/bin/true", data).check == "command.result"

    data.write_text("#!/bin/sh\n")
    assert "other users can write" in reason_for_no_result("/bin/true", data)


@pytest.mark.parametrize(
    ("start", "reason"), [("#!/bin/sh\r\n", "Windows line ends"), ("#!/no/perl -w\n", "/no/perl")]
)
def test_a_script_that_cannot_start_is_not_called_missing(shared, start, reason):
    (script := shared / "check").write_bytes(start.encode())
    script.chmod(0o755)

    assert reason in reason_for_no_result(script)
