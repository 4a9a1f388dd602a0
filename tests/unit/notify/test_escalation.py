"""Each problem that the swarm cannot fix is escalated once, through the configured channel."""

import argparse
import http.server
import json
import sys
import threading
import time
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import aiohttp
import msgspec
import pytest

from engine.cli import CommandError
from engine.cli import notify as notify_command
from engine.cli.doctor.notify import examine_handover
from engine.cli.notify import open_notification_lines
from engine.consensus.cluster.policy import (
    EscalationConfig,
    Rules,
    read_rules,
    write_rules,
)
from engine.consensus.state_machine import IncidentStatus
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.types import (
    FaultKind,
    Hypothesis,
    IncidentDiagnosed,
    IncidentStep,
    ServiceName,
)
from engine.outputs.notify import journal
from engine.outputs.notify.engine_status import EscalationAlarm, NotificationStage, OpenProblem
from engine.outputs.notify.journal import DeliveryJournal
from engine.outputs.notify.self_monitoring import DeadManAlarm
from engine.outputs.notify.settings import NotifierProcessConfig, NotifyConfig
from engine.reports.incidents.views.alarms import escalation_alarms
from engine.server.notifier.notifier_process import Notifier
from tests.cluster_harness import CHECKOUT, DIAGNOSIS, PAYMENTS, ClusterHarness
from tests.unit.notify.notifier_harness import BEGAN_MS, SIGNER, VirtualClock, situation
from tests.until import until

ALARM = EscalationAlarm("shop/checkout#1", "handed-over", "nothing left", "shop/checkout#1", 4)
OTHER = EscalationAlarm("shop/checkout#2", "handed-over", "nothing left", "shop/checkout#2", 1)


def writer(path: Path, code: int = 0) -> EscalationConfig:
    """Return a configuration whose command appends its input to ``path``."""
    program = (
        "import sys; open(sys.argv[1], 'a').write(sys.stdin.read()); sys.exit(int(sys.argv[2]))"
    )
    return EscalationConfig((sys.executable, "-c", program, str(path), str(code)))


def received(path: Path) -> list[dict[str, object]]:
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []


# --- alarms ---------------------------------------------------------------------------------------


def given_up() -> ClusterHarness:
    harness = ClusterHarness()
    harness.open()
    hypothesis = Hypothesis(PAYMENTS, FaultKind.CRASH, 870)
    harness.submit(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, harness.attempt.number, (hypothesis,)))
    for _ in range(12):
        if harness.status() is IncidentStatus.ESCALATED:
            break
        harness.elapse(IncidentStep.PLAN)
    return harness


def test_an_escalated_incident_is_an_alarm_with_its_suspected_cause() -> None:
    (alarm,) = escalation_alarms(given_up().state_machine)

    assert (alarm.id, alarm.kind, alarm.incident) == (CHECKOUT, "handed-over", CHECKOUT)
    assert (alarm.service, alarm.fault) == (ServiceName("payments"), FaultKind.CRASH)
    assert alarm.probability_permille == 870


def test_an_incident_that_the_swarm_is_handling_is_no_alarm() -> None:
    harness = ClusterHarness()
    harness.open()

    assert escalation_alarms(harness.state_machine) == []


def test_the_dead_mans_switch_fires_once_and_again_only_after_recovery() -> None:
    dead = DeadManAlarm(15_000)
    assert dead.step(0, is_healthy=False, why="starting") is None
    assert dead.step(60_000, is_healthy=False, why="starting") is None
    assert dead.step(61_000, is_healthy=True, why="") is None
    assert dead.step(75_999, is_healthy=False, why="lost") is None

    first = dead.step(76_000, is_healthy=False, why="lost")

    assert first is not None
    assert (first.kind, first.why) == ("dead-man", "lost")
    assert dead.step(300_000, is_healthy=False, why="lost") is None
    assert dead.step(301_000, is_healthy=True, why="") is None
    second = dead.step(316_000, is_healthy=False, why="lost")
    assert second is not None
    assert second.id != first.id


# --- notification ---------------------------------------------------------------------------------


class EscalationHarness:
    """A sequence of notifier processes in virtual time, with ``[handover]`` in the policy."""

    def __init__(self, directory: Path, session: aiohttp.ClientSession) -> None:
        self.paths, self.clock, self._session = DataPaths(directory), VirtualClock(), session
        self.paths.make_private(self.paths.notifier_dir, self.paths.engine)
        self.journal = DeliveryJournal(self.paths.notifier_journal)

    def start(self, escalation: EscalationConfig, notify: NotifyConfig | None = None) -> None:
        self.journal.close()
        self.journal = DeliveryJournal(self.paths.notifier_journal)
        orders = NotifierProcessConfig(notify, escalation)
        self.notifier = Notifier(
            self.paths, orders, SIGNER, self.journal, self._session, self.clock
        )

    async def play(self, seconds: int, *alarms: EscalationAlarm, **changes: object) -> None:
        """Report the same state for ``seconds``. Each channel runs twice per second."""
        problems = [OpenProblem(it.id, it.id, it.why, NotificationStage.PEOPLE) for it in alarms]
        for _ in range(seconds):
            self.notifier.receive(situation(self.clock, *problems, alarms=alarms, **changes))
            self.notifier.think()
            for sender in [*self.notifier.senders.values()] * 2:
                await sender.send_next()
            self.clock.now_ms += 1_000


@pytest.fixture
async def escalation_harness(tmp_path: Path) -> AsyncIterator[EscalationHarness]:
    async with aiohttp.ClientSession() as session:
        found = EscalationHarness(tmp_path, session)
        yield found
        found.journal.close()


def ids(path: Path) -> list[str]:
    return [json.loads(line)["alarm"]["id"] for line in path.read_text().splitlines()]


FORM = (
    '{"alarm":{"id":"shop/checkout#1","kind":"handed-over","why":"nothing left",'
    '"incident":"shop/checkout#1","attempts":4,"service":"","fault":null,"probability_permille":0,'
    '"remedy":"","line":"","cause_status":"","finding":null},"fleet":"shop","cluster":"abababababab","at_ms":1790000000000}'
)


async def test_a_command_gets_typed_fields_and_no_shell(
    tmp_path: Path, escalation_harness: EscalationHarness
) -> None:
    output_file = tmp_path / "told; touch $(shell)"
    escalation_harness.start(writer(output_file))

    await escalation_harness.play(1, ALARM)

    assert output_file.read_text() == f"{FORM}\n"
    assert escalation_harness.notifier.notices == ("shop/checkout#1: escalation delivered",)
    assert next(open_notification_lines(escalation_harness.paths)).endswith(": handover command")


async def test_each_alarm_is_sent_once_and_its_end_is_not(
    tmp_path: Path, escalation_harness: EscalationHarness
) -> None:
    output_file = tmp_path / "told"
    escalation_harness.start(writer(output_file))
    await escalation_harness.play(2, ALARM)
    await escalation_harness.play(2, msgspec.structs.replace(ALARM, attempts=5))
    await escalation_harness.play(40)

    escalation_harness.start(writer(output_file))
    await escalation_harness.play(2, ALARM, OTHER)
    escalation_harness.start(writer(output_file))
    await escalation_harness.play(700, ALARM, OTHER)

    assert ids(output_file) == [ALARM.id, OTHER.id]


async def test_an_alarm_that_an_earlier_release_recorded_as_sent_is_not_resent(
    tmp_path: Path, escalation_harness: EscalationHarness
) -> None:
    output_file = tmp_path / "told"
    (escalation_harness.paths.engine / "handover.jsonl").write_text(
        '{"id":"shop/checkout#1","outcome":"the webhook answered 503","at_ms":1}\n'
        '{"id":"shop/checkout#1","outcome":"","at_ms":2}\n'
        '{"id":"shop/checkout#2","outcome":"the webhook answered 503","at_ms":3}\n{"id":"sho'
    )
    for _ in range(2):
        escalation_harness.start(writer(output_file))
        await escalation_harness.play(2, ALARM, OTHER)

    assert ids(output_file) == [OTHER.id]


async def test_the_swarms_own_alarms_are_also_sent(
    tmp_path: Path, escalation_harness: EscalationHarness
) -> None:
    output_file = tmp_path / "told"
    escalation_harness.start(writer(output_file))

    await escalation_harness.play(3, disk="the disk is full")

    assert ids(output_file) == [f"disk-{BEGAN_MS}"]


async def test_escalation_runs_alongside_the_configured_channels_and_is_not_logged_as_a_page(
    tmp_path: Path, escalation_harness: EscalationHarness
) -> None:
    output_file, paged = tmp_path / "told", tmp_path / "paged"
    notify = NotifyConfig(command=writer(paged).command, public_url="https://example.org/ic")
    escalation_harness.start(writer(output_file), notify)

    await escalation_harness.play(2, ALARM, speaker=SIGNER.public_key.hex())

    assert output_file.read_text() == f"{FORM}\n"
    assert [it["type"] for it in received(paged)] == ["incident.opened"]
    assert b"handover" not in escalation_harness.journal.state


async def test_a_failure_is_tried_again_and_shown(
    tmp_path: Path, escalation_harness: EscalationHarness
) -> None:
    output_file = tmp_path / "told"
    escalation_harness.start(writer(output_file, code=3))

    await escalation_harness.play(4, ALARM)

    assert len(received(output_file)) == 3
    (notice,) = escalation_harness.notifier.notices
    assert notice.startswith("shop/checkout#1: escalation NOT delivered: ")
    assert "exited with status 3" in notice
    assert escalation_harness.notifier.senders["handover command"].is_page_stuck


async def test_a_repeatedly_failing_target_is_retried_once_a_minute(
    tmp_path: Path, escalation_harness: EscalationHarness
) -> None:
    output_file = tmp_path / "told"
    escalation_harness.start(writer(output_file, code=3))
    await escalation_harness.play(70, ALARM)
    before = len(received(output_file))

    await escalation_harness.play(120, ALARM)

    assert len(received(output_file)) - before == 2


async def test_an_undelivered_alarm_is_retried_after_a_restart(
    tmp_path: Path, escalation_harness: EscalationHarness
) -> None:
    output_file = tmp_path / "told"
    escalation_harness.start(EscalationConfig(("/no/such/program",)))
    await escalation_harness.play(1, ALARM)
    assert "No such file" in escalation_harness.notifier.notices[0]

    escalation_harness.start(writer(output_file))
    await escalation_harness.play(1, ALARM)

    assert len(received(output_file)) == 1


async def test_a_command_that_hangs_is_ended_with_all_that_it_started(
    tmp_path: Path, escalation_harness: EscalationHarness
) -> None:
    escalation = EscalationConfig(
        ("sh", "-c", f"echo $$ > {tmp_path}/pid; sleep 61 & wait"), within_ms=500
    )
    escalation_harness.start(escalation)
    began_s = time.monotonic()

    await escalation_harness.play(1, ALARM)

    assert time.monotonic() - began_s < 5
    assert "timed out after 0.5 s" in escalation_harness.notifier.notices[0]
    group = int((tmp_path / "pid").read_text())
    await until(lambda: not _members(group))


def _members(group: int) -> list[int]:
    found = []
    for directory in Path("/proc").iterdir():
        try:
            fields = (directory / "stat").read_text().rsplit(")", 1)[1].split()
        except OSError, IndexError:
            continue
        if fields[0] != "Z" and int(fields[2]) == group:
            found.append(int(directory.name))
    return found


class Hook(http.server.BaseHTTPRequestHandler):
    answers: tuple[int, ...] = (204,)
    got: tuple[bytes, ...] = ()
    last_request = ("", "")
    takes_s = 0.0

    def do_POST(self) -> None:
        cls = type(self)
        cls.got += (self.rfile.read(int(self.headers["Content-Length"])),)
        cls.last_request = (self.path, self.headers["Content-Type"])
        if cls.takes_s:
            time.sleep(cls.takes_s)
            return
        code = cls.answers[min(len(cls.got), len(cls.answers)) - 1]
        self.send_response(code)
        if code == 302:
            self.send_header("Location", self.path)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002 -- its base's word
        """Suppress logging, to keep the test output clean."""


@pytest.fixture
def hook() -> Iterator[type[Hook]]:
    class OneTest(Hook):
        url = ""

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), OneTest)
    OneTest.url = f"http://127.0.0.1:{server.server_address[1]}/hook"
    thread = threading.Thread(target=server.serve_forever, args=(0.01,))
    thread.start()
    yield OneTest
    server.shutdown()
    thread.join()
    server.server_close()


async def test_a_webhook_gets_the_same_object_at_the_address_as_it_is_written(
    escalation_harness: EscalationHarness, hook: type[Hook]
) -> None:
    escalation_harness.start(EscalationConfig(webhook=vars(hook)["url"] + "?sp=%2Frun&sig=a%3Ab"))

    await escalation_harness.play(2, ALARM)

    assert hook.got == (FORM.encode(),)
    assert hook.last_request == ("/hook?sp=%2Frun&sig=a%3Ab", "application/json")


async def test_a_webhook_that_fails_or_points_elsewhere_is_tried_again(
    escalation_harness: EscalationHarness, hook: type[Hook]
) -> None:
    hook.answers = (500, 302, 200)
    escalation_harness.start(EscalationConfig(webhook=vars(hook)["url"]))

    await escalation_harness.play(2, ALARM)
    assert "302" in escalation_harness.notifier.notices[0]
    await escalation_harness.play(20, ALARM)

    assert len(hook.got) == 3
    assert escalation_harness.notifier.notices == ("shop/checkout#1: escalation delivered",)


async def test_a_webhook_has_the_time_that_the_policy_gives_it(
    escalation_harness: EscalationHarness, hook: type[Hook]
) -> None:
    hook.takes_s = 1.0
    escalation_harness.start(EscalationConfig(webhook=vars(hook)["url"], within_ms=200))

    await escalation_harness.play(1, ALARM)

    assert "no response within 0.2 s" in escalation_harness.notifier.notices[0]


async def test_a_failed_alarm_is_delivered_once_the_receiver_accepts_it(
    tmp_path: Path, escalation_harness: EscalationHarness, hook: type[Hook]
) -> None:
    hook.answers = (503, 204)
    output_file = tmp_path / "told"
    escalation_harness.start(EscalationConfig(writer(output_file).command, vars(hook)["url"]))
    await escalation_harness.play(1, ALARM)
    assert "503" in escalation_harness.notifier.notices[0]
    assert len(hook.got) == 1, "it waits before it tries again"

    await escalation_harness.play(120, ALARM)

    assert len(hook.got) == 2
    assert len(received(output_file)) == 1, "who took it is not told again"
    assert escalation_harness.notifier.notices == ("shop/checkout#1: escalation delivered",)


async def test_alarms_that_are_refused_hold_up_no_other(
    escalation_harness: EscalationHarness, hook: type[Hook]
) -> None:
    hook.answers = (400,)
    alarms = [msgspec.structs.replace(ALARM, id=f"{number}") for number in range(20)]
    escalation_harness.start(EscalationConfig(webhook=vars(hook)["url"]))

    await escalation_harness.play(10, *alarms)

    assert {json.loads(it)["alarm"]["id"] for it in hook.got} == {it.id for it in alarms}


async def test_the_journal_drops_resolved_alarms_and_keeps_active_ones(
    escalation_harness: EscalationHarness, hook: type[Hook], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(journal, "MAX_SLOTS", 3)
    hook.answers = (204,) * 10 + (503,)
    escalation_harness.start(EscalationConfig(webhook=vars(hook)["url"]))

    for number in range(20):
        await escalation_harness.play(1, ALARM, msgspec.structs.replace(OTHER, id=f"{number}"))

    assert sum(json.loads(it)["alarm"]["id"] == ALARM.id for it in hook.got) == 1
    assert len(vars(escalation_harness.journal)["_deliveries"]) <= 3


async def test_an_unwritable_journal_does_not_block_notifications(
    tmp_path: Path, escalation_harness: EscalationHarness
) -> None:
    output_file = tmp_path / "told"
    escalation_harness.start(writer(output_file))
    vars(escalation_harness.journal)["_db"].execute("PRAGMA query_only = ON")

    await escalation_harness.play(2, ALARM, OTHER)

    assert ids(output_file) == [ALARM.id, OTHER.id]


@pytest.mark.parametrize("given", ["policy.toml", "settings.toml", ""])
def test_a_test_sends_one_marked_alarm(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], given: str
) -> None:
    output_file = tmp_path / "told"
    write_rules(Rules(handover=writer(output_file)), DataPaths(tmp_path).policy)
    if given == "settings.toml":
        (tmp_path / given).write_text('policy = "policy.toml"\n')
    parser = argparse.ArgumentParser()
    notify_command.add_test_arguments(parser)
    parser.set_defaults(command="notify test")
    where = ["--config", str(tmp_path / given)] if given else ["--data-dir", str(tmp_path)]

    with pytest.raises(CommandError, match="notify test handover"):
        notify_command.run(parser.parse_args(where))
    assert not output_file.exists()
    assert notify_command.run(parser.parse_args(["handover", *where])) == 0

    assert capsys.readouterr().out == "handover command sent\n"
    assert json.loads(output_file.read_text())["alarm"]["why"].startswith("TEST, ignore this")


def test_doctor_reports_the_escalation_target_if_one_is_configured() -> None:
    (found,) = examine_handover(EscalationConfig(("page",)))

    assert found.detail.endswith("main.py notify test handover")
    assert not list(examine_handover(EscalationConfig()))


# --- channels in the policy -----------------------------------------------------------------------


def test_channels_survive_a_round_trip_through_the_policy_file(tmp_path: Path) -> None:
    escalation = EscalationConfig(
        ("page", "--who", 'on "call"', "ü\\"), "https://example.org/hook", 5_000
    )
    write_rules(Rules(handover=escalation), tmp_path / "policy.toml")

    assert read_rules(tmp_path / "policy.toml").handover == escalation


@pytest.mark.parametrize(
    "text",
    [
        'webhook = "http://example.org/hook"',
        'webhook = "file:///etc/passwd"',
        'webhook = "https://"',
        'command = [""]',
        'command = "page me"',
        "within_ms = 0",
        "within_ms = 600000",
    ],
)
def test_an_unusable_configuration_is_rejected_when_it_is_read(tmp_path: Path, text: str) -> None:
    path = tmp_path / "policy.toml"
    path.write_text(f"[handover]\n{text}\n")

    with pytest.raises(Malformed, match=r"policy\.toml: .*handover"):
        read_rules(path)
