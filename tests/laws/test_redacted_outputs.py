"""A secret in any field of an input appears in no output, and identifiers survive."""

import asyncio
import copy
import json
import shutil
import string
import sys
import uuid
from base64 import b64encode
from pathlib import Path
from random import Random
from types import SimpleNamespace

import msgspec
import pytest
import structlog

from engine.assistant.mcp_tools.results import tool_result
from engine.checks.model import CheckedObject, CheckFinding, CheckReport, FindingSeverity
from engine.cli import status
from engine.cli.redacted_output import redacted_output, reveal
from engine.core.clock import SystemClock
from engine.core.process.logging_setup import logging_to
from engine.core.redacted_fields import FieldRedactor
from engine.core.redaction import redact_output
from engine.incidents.postmortem.history import IncidentHistory
from engine.incidents.postmortem.template import DocumentFormat, render_postmortem
from engine.llm.prompt import sanitize_text
from engine.notify.delivery import DeliveryMode, DeliveryOptions
from engine.notify.engine_status import NotificationField, NotificationStage
from engine.notify.journal import DeliveryJournal
from engine.notify.message import NotificationMessage
from engine.notify.sender import DesiredNotification, Sender
from engine.recording.file import RecordedInput, read_recording
from engine.recording.redaction import redacted
from engine.server.check_socket import read_report, serve_check_socket
from engine.stream.hub import Hub
from engine.stream.queries import Diagnostics
from engine.telemetry.templates import mask_variables
from engine.topology.model import Route, Site, SystemMap
from engine.topology.proxy.model import RouteKind
from engine.web import layout
from engine.web.links import PageLinkSigner
from main import main
from tests.console.briefed_states import waiting

ROOT = Path(__file__).parents[2]
MIXED, LOWER = string.ascii_letters + string.digits, string.ascii_lowercase + string.digits
HEX = "0123456789abcdef"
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

    async def send(letter):
        sent.append(letter)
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


@pytest.mark.parametrize("alphabet", [MIXED, MIXED + "+/", MIXED + "-_", LOWER, HEX])
def test_log_templates_keep_at_most_one_in_a_hundred_unlabelled_keys(alphabet):
    random = Random(1)
    keys = ["".join(random.choices(alphabet, k=32)) for _ in range(500)]
    assert sum(it[10:22] in mask_variables(f"the bank rejected {it} today") for it in keys) <= 5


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
    with redacted_output("engine.cli.connect"):
        sys.stdout.write(reveal("") + reveal(text))
    with redacted_output("infra.cli"):
        sys.stdout.write(text)
    assert capsys.readouterr().out == 2 * text != 2 * redact_output(text)
