"""``operator dismiss`` leaves a revoked admin no way back, in format 4 and in format 3."""

import re
from pathlib import Path

import pytest

from engine.consensus.cluster.catalogues import NEWEST, RELEASED, Catalogue
from engine.consensus.cluster.epoch_config import amendments_of
from engine.core.codec import encode
from engine.core.types import (
    AuthorId,
    CatalogueUpgraded,
    InvitationAccepted,
    KeyRevoked,
    OperatorInvited,
    OperatorRole,
)
from tests import cluster_harness
from tests.cluster_harness import OPERATOR, OTHER_OPERATOR
from tests.unit.consensus.cluster.test_join_tokens import TOKEN, joined, token
from tests.unit.server.nodes.instance import Instance

pytestmark = pytest.mark.timeout(120)
THIRD = next(it for it in RELEASED if it.format_version == 3)
Output = pytest.CaptureFixture[str]


def invite(instance: Instance, author: AuthorId, name: str) -> None:
    harness = instance.harness
    instance.submit(
        author,
        OperatorInvited(harness.command(), name, *harness.key_of(name), OperatorRole.GOVERN, 9),
    )


def with_guests(directory: Path, monkeypatch: pytest.MonkeyPatch, catalogue: Catalogue) -> Instance:
    """Return an instance where the other admin invited Ben (accepted) and Cem, and the owner Dora."""
    instance = Instance(directory, monkeypatch, catalogue)
    invite(instance, OTHER_OPERATOR, "ben")
    invite(instance, OTHER_OPERATOR, "cem")
    invite(instance, OPERATOR, "dora")
    instance.harness.begin_epoch()
    instance.submit("ben", InvitationAccepted("ben", *instance.harness.key_of("ben", "own")))
    instance.harness.begin_epoch()
    return instance


async def test_the_invitations_of_a_revoked_admin_are_voided_and_their_guests_revoked(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Output
) -> None:
    instance = with_guests(tmp_path, monkeypatch, NEWEST)
    async with instance.running():
        await instance.command("access list")
        assert re.search(rf"cem +invited until .* by {OTHER_OPERATOR}\n", capsys.readouterr().out)

        await instance.command(f"access revoke {OTHER_OPERATOR}")

    assert list(amendments_of(instance.state_machine.genesis).invitations) == ["dora"]
    output = capsys.readouterr().out
    assert "voided invitations: cem\n" in output
    assert "ben" not in instance.state_machine.genesis.operators


@pytest.mark.parametrize(
    ("commands", "left"),
    [(["{}"], set()), (["{} --keep ben"], {"ben", "eva"}), (["{} --keep ben", "{}"], set())],
)
async def test_the_guests_of_guests_lose_their_access_unless_they_are_kept(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, commands: list[str], left: set[str]
) -> None:
    instance = with_guests(tmp_path, monkeypatch, NEWEST)
    signer_of = cluster_harness.signer_of
    with monkeypatch.context() as patch:  # Ben signs with the key with which he has accepted.
        patch.setattr(
            cluster_harness,
            "signer_of",
            lambda it, *rest: signer_of(it.replace("ben", "own"), *rest),
        )
        invite(instance, AuthorId("ben"), "eva")
    instance.harness.begin_epoch()
    instance.submit("eva", InvitationAccepted("eva", *instance.harness.key_of("eva", "hers")))
    instance.harness.begin_epoch()
    async with instance.running():
        for words in commands:
            await instance.command(f"access revoke {words.format(OTHER_OPERATOR)}")

    assert set(instance.state_machine.genesis.operators) == {OPERATOR, *left}


async def test_every_open_invitation_from_format_3_is_voided(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Output
) -> None:
    instance = with_guests(tmp_path, monkeypatch, THIRD)
    instance.submit(OPERATOR, CatalogueUpgraded(instance.harness.command(), encode(NEWEST)))
    instance.harness.begin_epoch()
    async with instance.running():
        await instance.command(f"access revoke {OTHER_OPERATOR}")

    assert not amendments_of(instance.state_machine.genesis).invitations
    output = capsys.readouterr().out
    assert "not recorded: cem, dora." in output
    assert "check that you know them: ben (admin)" in output


async def test_an_invitation_is_for_a_responder_by_default(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    instance = Instance(tmp_path, monkeypatch)
    async with instance.running():
        await instance.command("access invite ana")

    assert (
        amendments_of(instance.state_machine.genesis).invitations["ana"].role
        is OperatorRole.RESPOND
    )


async def test_a_node_is_listed_also_if_its_token_has_ended(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Output
) -> None:
    instance = Instance(tmp_path, monkeypatch)
    harness = instance.harness
    instance.submit(OTHER_OPERATOR, token(harness))
    harness.begin_epoch()
    instance.submit(TOKEN, joined(harness, "web1"))
    instance.submit(OTHER_OPERATOR, KeyRevoked(harness.command(), TOKEN))
    harness.begin_epoch()
    async with instance.running():
        await instance.command(f"access revoke {OTHER_OPERATOR}")

    assert "check that you know them: web1 (by ansible)" in capsys.readouterr().out
