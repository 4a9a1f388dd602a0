"""A secret in any field of an input appears in no output, and identifiers survive."""

import asyncio
import copy
import json
import shutil
import string
import sys
import uuid
from base64 import b64encode
from datetime import UTC
from pathlib import Path
from random import Random
from types import SimpleNamespace
from typing import get_args, get_origin
from unittest.mock import AsyncMock

import msgspec
import pytest
import structlog

from engine.agents.recording.file import RecordedInput, read_recording
from engine.agents.recording.redaction import redacted
from engine.cli.common.redacted_output import redacted_output, reveal
from engine.cli.status import command as status
from engine.consensus.client import Submitter
from engine.consensus.cluster import genesis
from engine.consensus.state_machine.operation_sizes import size_rejection_reason
from engine.core.clock import SystemClock
from engine.core.codec import decode
from engine.core.ledger_texts import FREE_TEXT, redact_operation
from engine.core.process.logging_setup import logging_to
from engine.core.redacted_fields import FieldRedactor
from engine.core.redaction import redact_output
from engine.core.signing import Ed25519Signer, Ed25519Verifier
from engine.core.types import (
    MAX_TEXT,
    AssessmentExplained,
    AssessmentVerdict,
    ChangeDeclared,
    ChangeKind,
    Citation,
    CitationKind,
    FactsRecorded,
    FaultKind,
    GenericAction,
    Hypothesis,
    HypothesisEvidence,
    IncidentClosedManually,
    IncidentDeclared,
    IncidentDiagnosed,
    MaintenanceStarted,
    ManualResolution,
    MuteStarted,
    NoteAdded,
    ObjectRef,
    Operation,
    PlanAssessed,
    PlanProposed,
    RecordedFact,
    RemediationPlan,
    RiskLevel,
    SignalId,
    SignalKind,
    Signed,
    StepFailureExplained,
    Submission,
)
from engine.llm.prompt import sanitize_text
from engine.observe.checks.model import CheckedObject, CheckFinding, CheckReport, FindingSeverity
from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.templates import mask_variables
from engine.observe.topology.model import Route, Site, SystemMap
from engine.observe.topology.proxy.model import RouteKind
from engine.outputs.notify.delivery import DeliveryMode, DeliveryOptions
from engine.outputs.notify.engine_status import NotificationField, NotificationStage
from engine.outputs.notify.journal import DeliveryJournal
from engine.outputs.notify.message import NotificationMessage
from engine.outputs.notify.sender import DesiredNotification, Sender
from engine.outputs.web import layout
from engine.outputs.web.links import PageLinkSigner
from engine.reports.assistant.mcp_tools.results import tool_result
from engine.reports.backtest.past_alerts import PastAlert
from engine.reports.backtest.report import as_json, render_html, render_markdown
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.postmortem.template import DocumentFormat, render_postmortem
from engine.server.delivery.check_socket import read_report, serve_check_socket
from engine.stream.commands import Operator
from engine.stream.hub import Hub
from engine.stream.queries import Diagnostics
from main import main
from tests.console.briefed_states import waiting
from tests.unit.incidents.backtest.test_report import a_report

ROOT = Path(__file__).parents[2]
MIXED, LOWER = string.ascii_letters + string.digits, string.ascii_lowercase + string.digits
HEX, BASE32 = "0123456789abcdef", string.ascii_uppercase + "234567"
SIGNER = Ed25519Signer.from_seed(bytes(32))
FORMS = (
    ("/5512345678:AA{}/", MIXED, 33),
    ("GET /hooks/{}", HEX, 32),
    ("curl -i 'https://wiki.test/in/{}/'", LOWER, 32),
    ("~ ^/deploy-{}$", HEX, 40),
    ("wiki.test/{}", MIXED + "-_", 43),
    ("http://10.0.0.2/feed?access_token={}", LOWER, 12),
    ("amqp://mail:{}@queue/", MIXED, 10),
    ("worker --db-password 7{}", LOWER, 10),
    ('"api_key": "7{}"', HEX, 16),
    ("rejected {} today", MIXED, 32),
    ("ghp_{}", MIXED, 36),
)


class Planter:
    def __init__(self, seed):
        self._random, self._secrets = Random(seed), []

    def text(self):
        form, alphabet, length = self._random.choice(FORMS)
        self._secrets.append("".join(self._random.choices(alphabet, k=length)))
        return form.format(self._secrets[-1])

    def into(self, value):
        """Return ``value`` with another secret in each of its texts."""
        if type(value) is str:
            return self.text()
        if isinstance(value, msgspec.Struct):
            value = copy.copy(value)
            for name in value.__struct_fields__:
                msgspec.structs.force_setattr(value, name, self.into(getattr(value, name)))
        elif isinstance(value, dict):
            return {self.into(key): self.into(it) for key, it in value.items()}
        elif isinstance(value, tuple):
            return getattr(value, "_make", tuple)(map(self.into, value))
        return value

    def search(self, output):
        text = str(output)
        assert "secret" in text
        assert [it for it in self._secrets if it[:10] in text or it[-10:] in text] == []


@pytest.fixture(params=range(3))
def planter(request):
    return Planter(request.param)


def report_about(kind, name):
    finding = CheckFinding(
        check="",
        severity=FindingSeverity.CRITICAL,
        object=CheckedObject(kind, name),
        summary="",
        chain=("",),
    )
    site = Site("", "", routes=(Route("/", RouteKind.UPSTREAM),))
    return CheckReport(at_ms=1, findings=(finding,), system_map=SystemMap(sites=(site,)))


async def published(report, directory):
    async with serve_check_socket(directory / "s", SimpleNamespace(report=report)):
        return await read_report(directory / "s")


async def test_check_reports(planter, tmp_path):
    planter.search(await published(planter.into(report_about("route", "/")), tmp_path))


async def test_the_target_of_a_fix_stays_exact(tmp_path):
    report = report_about("mount", f"/pool/{uuid.UUID(int=7**45)}")
    assert await published(report, tmp_path) == report


async def test_the_stream(planter):
    hub = Hub(token="t" * 32, epoch=1, on_command=asyncio.sleep)
    planted = planter.into(waiting())
    for state in (waiting(), planted, planted):
        hub.publish(state)
    hub._publication.commit(0, 0)
    planter.search(hub._publication.current)


def test_a_state_without_secrets_is_not_copied():
    state = waiting()
    assert FieldRedactor().redact(state) is state


def test_commands(planter, monkeypatch, capsys):
    needed = f"http://localhost/ping/{HEX * 2}"

    def run(_args):
        sys.stdout.write(json.dumps([planter.text() for _ in range(40)]) + "\n")
        sys.stdout.write(f"{planter.text()} {reveal(needed)} {planter.text()}")
        raise OSError(planter.text())

    monkeypatch.setattr(status, "run", run)
    main(["status"])
    planter.search(printed := capsys.readouterr())
    assert len(json.loads(printed.out.splitlines()[0])) == 40
    assert needed in printed.out


async def test_notifications(planter, tmp_path):
    sent = []

    async def send(notification):
        sent.append(notification)
        return {}

    message = NotificationMessage(
        "", "", NotificationStage.PEOPLE, "", (NotificationField("", ""),)
    )
    link = PageLinkSigner("https://ops.test", lambda: b"key").personal(HEX, "Annabel Lee Smith", 1)
    message = msgspec.structs.replace(planter.into(message), name="a", url=link, acknowledged="")
    journal = DeliveryJournal(tmp_path / "journal")
    sender = Sender("webhook", SimpleNamespace(send=send), journal, SystemClock())
    sender.want([DesiredNotification(message, DeliveryOptions(DeliveryMode.POST))])
    await sender.send_next()
    journal.close()
    planter.search(sent)
    assert sent[0].message.url == link


@pytest.mark.parametrize(
    "render",
    [
        layout.text,
        layout.attribute,
        layout.code,
        sanitize_text,
        lambda it: tool_result("r1", Diagnostics((it,), (it,)), {"a": [it]}, log_lines=False),
    ],
)
def test_pages_prompts_and_tools(planter, render):
    planter.search([render(planter.text()) for _ in range(40)])


def test_own_logs(planter, tmp_path):
    configured = structlog.get_config()
    with logging_to(tmp_path / "log", "test"):
        structlog.get_logger().error("a", why=[planter.text()], exc_info=OSError(planter.text()))
    structlog.configure(**configured)
    planter.search(json.loads((tmp_path / "log").read_text()))


def test_recordings():
    planter = Planter(0)
    file = min((ROOT / "tests/recordings").rglob("*.xz"), key=lambda it: it.stat().st_size)
    recording = read_recording(file)
    value = msgspec.Raw(msgspec.json.encode(planter.into(report_about("route", "/"))))
    first = recording.inputs[0]
    inputs = (RecordedInput(first.at_ms, first.agent, first.kind, value),)
    planter.search(
        bytes(redacted(msgspec.structs.replace(recording, inputs=inputs)).inputs[0].value)
    )


def test_postmortems(tmp_path):
    planter, ledger = Planter(0), tmp_path / "ledger.sqlite"
    shutil.copytree(ROOT / "assets/incidents/kill-payments", tmp_path, dirs_exist_ok=True)
    history = IncidentHistory(ledger)
    found = history.postmortem(history.all()[0].key)
    history.close()
    fields = {it: planter.into(getattr(found, it)) for it in ("title", "summary", "timeline")}
    for form in (DocumentFormat.TEXT, DocumentFormat.MARKDOWN, DocumentFormat.HTML):
        planter.search(render_postmortem(msgspec.structs.replace(found, **fields), form))


def test_backtest_reports(planter):
    alert = PastAlert(planter.text(), planter.text(), 7_100, 7_500)
    report = a_report(
        planter.text(),
        [alert],
        [ChangeEvent(6_900, "deploy", planter.text(), summary=planter.text())],
    )
    report = msgspec.structs.replace(planter.into(report), settings=planter.text())
    for output in (as_json(report), render_html(report, UTC), render_markdown(report, UTC)):
        planter.search(output.replace("\\", ""))


EXACT_IN_LEDGER = {
    # The targets and preconditions of fixes, and the releases that a rollback chooses from
    *("EndSession", "FreeDiskSpace", "GenericAction", "InstanceId", "ObjectRef", "RedeployRelease"),
    *("ReloadService", "RenewCertificate", "RollBack", "RunCommand", "SetParameter"),
    *("ServiceChangeObserved", "ServiceDiscovered"),
    # The definition of the fleet
    *("AddedWorkload", "HostWorkload", "LearnedCall", "NodeCall", "RemovedWorkload"),
    # Names and ids
    *("ActedWhilePartitioned", "AttributeReported", "ChangeJudged", "ChangeObserved", "Figure"),
    *("EquivocationProven", "EvidenceSaved", "Finding", "IncidentAcknowledged", "MemberEnrolled"),
    *("MemberMoved", "MuteEnded", "MuteOutlived", "MuteSuggested"),
    *("RevertChange", "SignalId", "SloProbeReported"),
}


def types_with_text(kind, seen):
    if get_origin(kind) is not None:
        for it in get_args(kind):
            yield from types_with_text(it, seen)
    elif isinstance(kind, type) and issubclass(kind, msgspec.Struct) and kind not in seen:
        seen.add(kind)
        for field in msgspec.structs.fields(kind):
            yield from [kind] * (field.type is str or str in get_args(field.type))
            yield from types_with_text(field.type, seen)


def test_each_text_of_an_operation_is_redacted_or_must_stay_exact():
    found = set(types_with_text(Operation, set())) - FREE_TEXT.keys()
    assert {it.__name__ for it in found} == EXACT_IN_LEDGER


def signed_operations(frame):
    return decode(decode(frame, Signed).payload, Submission).operations


def test_what_an_operator_signs(planter):
    operator, text = Operator("anna", SIGNER, bytes(32), 1), planter.text
    for make in (
        lambda it: NoteAdded(it, "a", text()),
        lambda it: IncidentDeclared(it, "shop", 1, text()),
        lambda it: IncidentClosedManually(it, "a", 1, ManualResolution.DUPLICATE, text()),
        lambda it: MaintenanceStarted(it, (), 1, text()),
        lambda it: MuteStarted(it, "shop", 1, text()),
        lambda it: ChangeDeclared(it, "shop", ChangeKind.CONFIG, text(), 1),
    ):
        planter.search(signed_operations(operator.sign_command(make, 1).payload))


async def test_what_an_agent_or_the_actuator_signs(planter):
    text, frames = planter.text, asyncio.Queue()
    cited = Citation(CitationKind.ORCHESTRATOR, "pull", text())
    evidence = (HypothesisEvidence(SignalId("shop", SignalKind.LOGS), 1, text(), cited),)
    suspects = (Hypothesis("shop", FaultKind.FAILED, 1, evidence),)
    exact = f"/pool/{HEX * 2}"
    fix = GenericAction("shop", "a", ObjectRef("mount", exact), b"", (RecordedFact("a", exact),))
    operations = (
        IncidentDiagnosed("a", 1, suspects, suspects),
        PlanAssessed("a", b"", AssessmentVerdict.ACCEPT, 1, evidence),
        AssessmentExplained("a", b"", text()),
        FactsRecorded("cause", 1, "a", (RecordedFact("object", text()),)),
        StepFailureExplained(b"", 1, "a" * (MAX_TEXT - 14) + " token: abc123"),
        StepFailureExplained(b"", 1, text()),
        PlanProposed("a", 1, RemediationPlan((fix,), (), suspects[0], (), RiskLevel.LOW, 1)),
    )
    bus = SimpleNamespace(subscribe=AsyncMock(), publish=lambda _, it: frames.put(it))
    config = genesis.read(ROOT / "assets/incidents/kill-payments/genesis.json")
    client = Submitter(bus, SIGNER, "actuator", config, Ed25519Verifier(), SystemClock())
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(client.submit(operations))
        signed = signed_operations(await frames.get())
        task.cancel()
    planter.search(signed)
    assert not size_rejection_reason(signed)
    assert signed[-1].plan.actions == (fix,)


@pytest.mark.parametrize("length", [20, 32])
@pytest.mark.parametrize(
    "alphabet", [MIXED, MIXED + "+/", MIXED + "-_", MIXED[:52], LOWER, LOWER.upper(), BASE32, HEX]
)
def test_logs_keep_at_most_one_in_two_hundred_unlabelled_keys(alphabet, length):
    random = Random(1)
    keys = ["".join(random.choices(alphabet, k=length)) for _ in range(1_000)]
    assert sum(it[5:15] in mask_variables(f"the bank rejected {it} today") for it in keys) <= 5


@pytest.mark.parametrize(
    "name",
    [
        *("SQLIntegrityConstraintViolationException", "JdbcSQLSyntaxErrorException"),
        *("OAuth2AuthorizationCodeGrant", "X509ExtendedKeyManager", "Log4j2XmlConfigFactory"),
        *("PKIXCertPathValidator", "GrpcJwtAuthzMiddleware", "WC_Gateway_PayPal_IPN"),
        *("NT_STATUS_LOGON_FAILURE", "ERRCONNECTIONREFUSED", "ngx_http_upstream_init_request"),
        *("RechnungsPruefungFehlgeschlagen", "zamowienieNieZnalezione", "YonghuDingdanFuwuImpl"),
    ],
)
def test_log_templates_keep_long_names(name):
    assert mask_variables(f"{name} in checkout") == f"{name} in checkout"


def test_the_ledger_gets_the_same_template_as_the_agents_have(planter):
    for text in ("wiki.test/qk7vz2mxw9tr4hjn", *(planter.text() for _ in range(100))):
        template = mask_variables(f"failed: {text}")
        assert redact_operation(template) == template


def test_identifiers_and_commands_survive():
    random = Random(2)
    for _ in range(100):
        digest, name = random.randbytes(32), "".join(random.choices(LOWER, k=25))
        commit, unique = digest.hex()[:40], uuid.UUID(bytes=digest[:16])
        for text in (
            f"git revert {commit} https://git.test/shop/commit/{commit}",
            f"docker logs {digest.hex()} web.1.{name} sk-billing-worker-production",
            f"registry.test/shop:{commit} registry.test/shop@sha256:{digest.hex()}",
            f"du -sh '/var/lib/docker/volumes/{digest.hex()}' /mnt/{unique} /www/releases/{commit}",
            f"arn:aws:ecs:eu-west-1:1:task/shop/{unique.hex} /assets/app-{unique.hex}.js",
            f"registry.test/shop2:{commit} registry.test/shop:v1.2-{commit}",
            "registry.test/auth-token:v1.24.3 http://auth-token:8080/health",
            f"setfacl -P -m u:www-data:x,m::rx /sites/{unique}/run && chmod g+x '/web/{name}/a b'",
            f"namei -l /tank/{commit}/app.ini /www/{unique}/run",
            f"Shop-ApiLBSGv2TaskDef{commit[:8].upper()}-Xk3Pq9ZrT1bW",
            f"/aws/lambda/Shop-ApiFn{commit[:8].upper()}-Xk3Pq9ZrT1bW",
            "secret: db-credentials-v2 arn:aws:secretsmanager:eu-west-1:123456789012:secret:db-Ab3dEf",
            '{"secret": "db-credentials-v2"}',
            b64encode(digest).decode(),
            b64encode(digest * 2).decode(),
            "docker exec -u root:root db mysql -p --password-file /etc/db1 --token $TOKEN2",
            "token: missing; SQLIntegrityConstraintViolationException /blog/10-tips-for-2026",
        ):
            assert redact_output(text) == text


def test_a_label_also_marks_a_secret_in_a_whole_json_document():
    fields = {
        "db_password": 'tulip"42x',
        "token": "missing",
        "auth-token": "HTTP 500",
        "a": "b12345",
    }
    assert json.loads(redact_output(json.dumps(fields))) == fields | {"db_password": "<secret>"}


@pytest.mark.parametrize(
    "text",
    ["password: blue-horse-42", "client_secret: blue-horse-v2", f"ls -l /a && curl /in/{HEX * 2}"],
)
def test_a_secret_that_resembles_a_name_or_a_file_is_masked(text):
    assert redact_output(text).endswith("<secret>")


def test_generated_files_and_the_output_of_deploy_stay_exact(capsys):
    text = f"[Service]\nReadWritePaths=/pool/{HEX * 2}\n"
    with redacted_output("engine.cli.connect.command"):
        sys.stdout.write(reveal("") + reveal(text))
    with redacted_output("infra.cli"):
        sys.stdout.write(text)
    assert capsys.readouterr().out == 2 * text != 2 * redact_output(text)
