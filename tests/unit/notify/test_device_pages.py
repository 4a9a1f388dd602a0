"""The scripts of a device in Chromium, against the real web server and a scripted engine."""

import asyncio
import base64
import errno
from collections.abc import AsyncGenerator
from contextlib import suppress
from pathlib import Path

import msgspec
import pytest
import pytest_asyncio
from msgspec.structs import replace
from playwright.async_api import Page, Route

from engine.consensus.cluster.operator_requests import DeviceLinkRequest
from engine.core.clock import SystemClock
from engine.core.codec import decode, encode
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer
from engine.core.types import AuthorId, DeviceEnrolled, IncidentKey, KeyRevoked, Signed, Submission
from engine.outputs.notify.settings import NotifyConfig
from engine.outputs.web import sessions
from engine.outputs.web.enrolled_devices import EnrolledDevices
from engine.outputs.web.hosting import engine_web_server
from engine.server.operators.command_outcomes import OperatorCommandOutcome
from engine.server.operators.device_links import DeviceLinks
from engine.stream import devices
from engine.stream.commands import ACKNOWLEDGEMENT_TTL_MS, DisplayedPlan, Operator
from engine.stream.hub import open_hub
from engine.stream.wire import CommandReply, SignedCommand
from tests.browser import needs_chromium, new_phone, open_browser, post_from_another_site, press
from tests.cluster_harness import OPERATOR, VERIFIER, ClusterHarness
from tests.incident_states import calm
from tests.receivers.office import open_office
from tests.unit.notify.test_devices import waiting_row
from tests.until import until

pytestmark = [pytest.mark.fleet, needs_chromium]

PHONE, SECRET = AuthorId("phone"), bytes(range(240, 256))
FRAGMENT = base64.urlsafe_b64encode(SECRET).rstrip(b"=").decode()


class ScriptedEngine:
    """An engine that shows ``row``, and answers each command with the next of ``objections``."""

    def __init__(self) -> None:
        self.cluster, self.row, self.url = ClusterHarness(), waiting_row(), ""
        self.submissions: list[Submission] = []
        self.objections: list[str] = []
        self._outcomes: dict[str, OperatorCommandOutcome] = {}
        self.links = DeviceLinks(
            lambda: self.cluster.state_machine.genesis, VERIFIER, lambda: 0, self._outcomes.get, str
        )

    async def take(self, command: SignedCommand) -> CommandReply:
        if command.about == devices.ABOUT:
            return CommandReply(command.id, True, self.links.answer_browser(command.payload).words)
        self.submissions.append(decode(decode(command.payload, Signed).payload, Submission))
        objection = self.objections.pop(0) if self.objections else ""
        self._outcomes[command.id] = OperatorCommandOutcome(0, objection)
        return CommandReply(command.id, True)

    def link(self) -> devices.EnrolmentStatus:
        request = DeviceLinkRequest(bytes(32), OPERATOR, 0, devices.link_id(SECRET), PHONE)
        return msgspec.json.decode(
            self.links.answer_operator(request), type=devices.EnrolmentStatus
        )

    async def enrol(self, phone: Page) -> None:
        """Enrol the phone, with a new epoch between its offer and the operator's confirmation."""
        self.link()
        await phone.goto(f"{self.url}enrol#{FRAGMENT}")
        await phone.get_by_role("button", name="Enrol this device").click()
        code = await phone.inner_text("#code")
        self.cluster.submit(OPERATOR, self.cluster.appointed(AuthorId("bo")))
        epoch = self.cluster.begin_epoch().epoch
        await phone.reload()
        await until(lambda: self.link().offer.epoch == epoch, 60)
        offer = self.link().offer
        assert code == devices.comparison_code(SECRET, offer.public_key)
        assert offer.proof == devices.link_proof(SECRET, offer.public_key)
        enrolled = DeviceEnrolled(self.cluster.command(), PHONE, offer.public_key, offer.claim)
        self.cluster.submit(OPERATOR, enrolled)
        self.cluster.begin_epoch()
        await phone.get_by_text("phone is enrolled").wait_for()


@pytest_asyncio.fixture
async def engine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncGenerator[ScriptedEngine]:
    engine, paths, clock = ScriptedEngine(), DataPaths(tmp_path / "run"), SystemClock()
    paths.make()
    monkeypatch.setattr(EnrolledDevices, "config", lambda _: engine.cluster.state_machine.genesis)
    server = engine_web_server(paths, NotifyConfig(listen="127.0.0.1:0"), clock)
    async with open_hub(paths, epoch=1, on_command=engine.take) as hub:

        async def publish() -> None:
            while True:
                hub.publish(replace(calm(), at_ms=clock.unix_ms(), incident=engine.row))
                await asyncio.sleep(0.3)

        tasks = [asyncio.create_task(it) for it in (server.run(), publish())]
        await until(lambda: server.port)
        engine.url = f"http://127.0.0.1:{server.port}/behind/a/proxy/"
        yield engine
        for task in tasks:
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task


@pytest_asyncio.fixture
async def phone() -> AsyncGenerator[Page]:
    async with open_browser() as browser:
        yield await new_phone(browser)


async def test_the_browser_encodes_and_signs_like_python(
    engine: ScriptedEngine, phone: Page
) -> None:
    await phone.goto(f"{engine.url}enrol")
    sizes = (0, 1, 15, 16, 31, 32, 255, 256, 65_535, 65_536)
    values = [
        *(it + step for it in (128, 2**8, 2**16, 2**32, 2**53 - 1) for step in (-1, 0)),
        *("x" * it for it in sizes),
        *([True] * it for it in sizes),
        *(0, False, "é\N{FIRE}" * 6, {"type": "a", "value": [1, "b"]}),
    ]
    found = await phone.evaluate(
        """async ([values, sizes]) => {
          const { encode, toHex } = await import("./signing.js");
          return [...values, ...sizes.map((it) => new Uint8Array(it))].map((it) => toHex(encode(it)));
        }""",
        [values, sizes],
    )
    assert found == [encode(it).hex() for it in (*values, *map(bytes, sizes))]

    # Ed25519 is deterministic, so the same key gives the same bytes.
    seed, cluster, now_ms = bytes(range(32)), bytes([7]) * 32, 1_798_000_000_000
    incident = IncidentKey("shöp/" + "a" * 200 + "#7")
    plan = DisplayedPlan(incident, 0, "ab" * 32, 0, attempt=2)
    operator = Operator(PHONE, Ed25519Signer.from_seed(seed), cluster, 300)
    expected = [
        operator.approve(plan, now_ms),
        operator.refuse(plan, now_ms + 1),
        operator.acknowledge(incident, now_ms + 2),
        operator.freeze(now_ms + 3),
    ]
    until_ms = now_ms + 2 + ACKNOWLEDGEMENT_TTL_MS
    signed = await phone.evaluate(
        """async ([pkcs8, cluster, now, fields]) => {
          const { signCommand, fromHex } = await import("./signing.js");
          const privateKey = await crypto.subtle.importKey("pkcs8", fromHex(pkcs8, 48), "Ed25519", false, ["sign"]);
          const sign = (kind, i) => signCommand({ name: "phone", cluster, privateKey }, 300, now + i, { ...fields, kind });
          return Promise.all(["approve", "reject", "acknowledge", "freeze", "unfreeze"].map(
            (kind, i) => sign(kind, i).catch((error) => error.message)));
        }""",
        [
            f"302e020100300506032b657004220420{seed.hex()}",
            cluster.hex(),
            now_ms,
            {"incident": incident, "attempt": 2, "plan": plan.plan, "untilMs": until_ms},
        ],
    )
    assert signed == [*(it.payload.hex() for it in expected), "a device cannot sign unfreeze"]


async def test_an_approval_names_the_plan_of_its_confirmation(
    engine: ScriptedEngine, phone: Page
) -> None:
    await engine.enrol(phone)
    await phone.goto(f"{engine.url}incident?id=7")
    await phone.get_by_role("button", name="Approve fix").click()

    engine.row = waiting_row("systemctl stop orders", "cd" * 32)
    await phone.locator("main.plan-changed").wait_for()
    assert "systemctl restart orders" in await phone.inner_text("dialog")
    await phone.locator("dialog").get_by_role("button", name="Approve fix").click()
    await phone.get_by_text("Not recorded. The plan has changed").wait_for()
    assert engine.submissions == []

    await phone.get_by_role("button", name="Show the new plan").click()
    await phone.get_by_role("button", name="Reject").click()
    assert "systemctl stop orders" in await phone.inner_text("dialog")
    await phone.get_by_role("button", name="Cancel").click()
    assert "recorded your rejection" in await press(phone, "Reject")
    ((rejection,),) = (it.operations for it in engine.submissions)
    assert (rejection.plan.hex(), rejection.approved) == ("cd" * 32, False)


async def test_the_page_reports_the_ledgers_objection_and_signs_again_for_a_new_epoch(
    engine: ScriptedEngine, phone: Page
) -> None:
    await engine.enrol(phone)
    await phone.context.clear_cookies()
    await phone.add_init_script("const now = Date.now; Date.now = () => now() + 86_400_000")
    await phone.goto(f"{engine.url}incident?id=7")
    engine.objections = ["of another cluster or epoch", "the plan has expired"]

    result = await press(phone, "Approve fix")

    assert result == "Not recorded. The ledger rejected the command: the plan has expired."
    first, second = engine.submissions
    assert first.counter < second.counter <= SystemClock().unix_ms()


async def test_another_site_a_replay_and_a_revoked_device_send_nothing(
    engine: ScriptedEngine, phone: Page, tmp_path: Path
) -> None:
    await engine.enrol(phone)
    await phone.goto(f"{engine.url}incident?id=7")
    await phone.get_by_text("Acknowledge or freeze").click()
    async with phone.expect_request(lambda it: it.method == "POST") as sent:
        assert "recorded your acknowledgement" in await press(phone, "Acknowledge", confirm=False)
    replay = "async (body) => (await fetch('command', {method: 'POST', body})).status"
    body = (await sent.value).post_data

    assert await phone.evaluate(replay, body) == 409
    async with open_office(tmp_path) as office:
        assert await post_from_another_site(phone, f"{office.url}/other") == 403
    engine.cluster.submit(OPERATOR, KeyRevoked(engine.cluster.command(), PHONE))
    engine.cluster.begin_epoch()
    await phone.get_by_text("This device was revoked").wait_for()

    assert await phone.evaluate(replay, body) == 401
    assert len(engine.submissions) == 1


async def test_a_device_reports_a_full_disk_when_it_signs_in(
    engine: ScriptedEngine, phone: Page, monkeypatch: pytest.MonkeyPatch
) -> None:
    def write_to_full_disk(*_: object, **__: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    await engine.enrol(phone)
    await phone.context.clear_cookies()
    monkeypatch.setattr(sessions, "replace_file", write_to_full_disk)
    await phone.goto(engine.url)

    assert "No space left on device" in await phone.inner_text("#result[data-outcome]")


async def test_each_obstacle_to_enrolment_is_explained(engine: ScriptedEngine, phone: Page) -> None:
    async def problem(url: str) -> str:
        await phone.goto("about:blank")
        await phone.goto(url)
        return await phone.inner_text("#enrolment .banner")

    async def proxy_without_tls(route: Route) -> None:
        name = route.request.url.rpartition("/")[2]
        await route.fulfill(response=await route.fetch(url=engine.url + name))

    await phone.route("http://plain.test/**", proxy_without_tls)
    assert "not served over HTTPS" in await problem(f"http://plain.test/enrol#{FRAGMENT}")
    assert "incomplete" in await problem(f"{engine.url}enrol")
    assert "expired" in await problem(f"{engine.url}enrol#{FRAGMENT}")
    await phone.add_init_script(
        "const generate = crypto.subtle.generateKey.bind(crypto.subtle);"
        "crypto.subtle.generateKey = (_, ...rest) => generate('Unknown', ...rest);"
    )
    assert "Update it" in await problem(f"{engine.url}enrol#{FRAGMENT}")
