"""Enrolment links: one key for each link, and the checks of the operator's command."""

import msgspec
import pytest
from msgspec.structs import replace

from engine.cli import CommandError
from engine.cli.access.add_device import choose_device_name, qr_code
from engine.consensus.cluster.catalogues import RELEASED
from engine.consensus.cluster.epoch_changes import MAX_DEVICES
from engine.consensus.cluster.epoch_config import sign_key_claim
from engine.consensus.cluster.operator_requests import (
    ClusterConfigStatus,
    DeviceLinkRequest,
    EnrolledDevice,
)
from engine.core.codec import encode
from engine.core.signing import Ed25519Signer, Ed25519Verifier
from engine.core.types import AuthorId, OperatorRole
from engine.server.operators.device_links import MAX_LINKS_PER_OPERATOR, DeviceLinks
from engine.stream.devices import (
    LINK_TTL_MS,
    DeviceMessage,
    EnrolmentStage,
    EnrolmentStatus,
    KeyOffer,
    LinkLookup,
    link_id,
    link_proof,
)
from tests.cluster_harness import OPERATOR, OTHER_OPERATOR, ClusterHarness

PHONE, SECRET = AuthorId("phone"), bytes(16)
LINK = link_id(SECRET)
KEY, OTHER_KEY = (Ed25519Signer.from_seed(bytes([it]) * 32) for it in (1, 2))


class Engine:
    """The links of an engine whose time and epoch the test sets."""

    def __init__(self) -> None:
        self.config = ClusterHarness().genesis
        self.now_ms = 0
        self.links = DeviceLinks(
            lambda: self.config, Ed25519Verifier(), lambda: self.now_ms, lambda _: None, str
        )
        self.operator(name=PHONE)

    def operator(
        self, link: bytes = LINK, name: str = "", *, close: bool = False, by: AuthorId = OPERATOR
    ) -> str:
        request = DeviceLinkRequest(self.config.cluster, by, 0, link, AuthorId(name), close)
        return self.links.answer_operator(request)

    def browser(self, message: DeviceMessage) -> EnrolmentStatus:
        reply = self.links.answer_browser(encode(message))
        return msgspec.json.decode(reply.words, type=EnrolmentStatus)

    def offer(self, key: Ed25519Signer = KEY) -> KeyOffer:
        claim = sign_key_claim(PHONE, self.config.cluster, self.config.epoch, key)
        proof = link_proof(SECRET, key.public_key)
        return KeyOffer(LINK, key.public_key, self.config.epoch, claim, proof)


def test_a_link_keeps_its_first_key() -> None:
    engine = Engine()
    engine.browser(engine.offer())

    status = engine.browser(engine.offer(OTHER_KEY))

    assert (status.stage, status.offer) == (EnrolmentStage.OFFERED, engine.offer())


def test_the_browser_renews_its_claim_for_a_new_epoch() -> None:
    engine = Engine()
    old = engine.offer()
    engine.browser(old)
    engine.config = replace(engine.config, epoch=1)
    engine.browser(engine.offer())

    assert engine.browser(old).offer == engine.offer()


def test_an_offer_without_a_valid_claim_does_not_use_up_the_link() -> None:
    engine = Engine()

    assert engine.browser(replace(engine.offer(), claim=bytes(64))).stage is EnrolmentStage.WAITING


def test_an_expired_or_cancelled_link_takes_no_key() -> None:
    expired, cancelled = Engine(), Engine()
    expired.now_ms = LINK_TTL_MS
    cancelled.operator(close=True)

    found = [it.browser(it.offer()) for it in (expired, cancelled)]

    assert [(it.stage, it.offer) for it in found] == [("expired", None), ("cancelled", None)]


def test_repeated_offers_do_not_keep_a_link_alive() -> None:
    engine = Engine()
    engine.browser(engine.offer())
    engine.now_ms = LINK_TTL_MS - 1
    engine.browser(engine.offer())
    engine.now_ms += 1

    assert engine.browser(LinkLookup(LINK)).stage is EnrolmentStage.EXPIRED


def test_another_operator_can_neither_close_nor_displace_a_link() -> None:
    engine = Engine()
    assert engine.operator(close=True, by=OTHER_OPERATOR).startswith("refused")
    others = [link_id(bytes([it])) for it in range(MAX_LINKS_PER_OPERATOR + 1)]

    for link in others:
        engine.operator(link, "tablet", by=OTHER_OPERATOR)

    assert engine.browser(LinkLookup(LINK)).stage is EnrolmentStage.WAITING
    assert engine.browser(LinkLookup(others[0])).stage is EnrolmentStage.EXPIRED


def test_an_invalid_message_is_refused() -> None:
    assert Engine().links.answer_browser(b"\x00").refused


# --- The operator's command -----------------------------------------------------------------------


def status_with(*names: str, catalogue: int = -1) -> ClusterConfigStatus:
    return ClusterConfigStatus(
        *(0, 0, 0, 4, ClusterHarness().state_machine.manifest),
        catalogue=encode(RELEASED[catalogue]),
        people={AuthorId("ana"): OperatorRole.RESPOND},
        devices={AuthorId(it): EnrolledDevice(AuthorId("ana"), bytes(32)) for it in names},
    )


def test_the_default_name_is_a_free_one() -> None:
    assert choose_device_name(status_with("ana-phone"), AuthorId("ana"), "") == "ana-phone-2"


@pytest.mark.parametrize(
    ("status", "name", "fix"),
    [
        (status_with(catalogue=6), "", "admin upgrade"),
        (status_with(*(f"d{it}" for it in range(MAX_DEVICES))), "", "limit.*access revoke NAME"),
        (status_with("tablet"), "tablet", "access revoke tablet"),
        (status_with(), "ana", "Choose another name$"),
    ],
)
def test_an_enrolment_that_cannot_succeed_names_the_fix(
    status: ClusterConfigStatus, name: str, fix: str
) -> None:
    with pytest.raises(CommandError, match=fix):
        choose_device_name(status, AuthorId("ana"), name)


def test_the_qr_code_fits_a_terminal_of_80_by_24() -> None:
    lines = qr_code(f"https://incidents.example.com/shop/enrol#{'x' * 22}", colour=False).split(
        "\n"
    )

    assert len(lines) <= 20
    assert max(map(len, lines)) <= 80
