"""A deployment without operators enrols the one that its arguments name, and nobody after that."""

import asyncio
import ssl
from pathlib import Path

import pytest

from engine.cli import CommandError
from engine.cli.access import first_operator
from engine.cli.access.first_operator import enrol_first
from engine.consensus.cluster.catalogues import NEWEST, SECOND, Catalogue
from engine.consensus.cluster.first_operator import FirstOperatorClaim
from engine.core.codec import encode
from engine.core.types import AuthorId, KeyRevoked, OperatorRole
from engine.stream.remote import RemoteEngine
from engine.stream.remote_listener import read_remote_listener_status
from engine.stream.saved_engines import SavedEngine
from tests.cluster_harness import OPERATOR, OTHER_OPERATOR, signer_of
from tests.unit.server.nodes.instance import Instance

pytestmark = pytest.mark.timeout(120)
ANA, BEN = AuthorId("ana"), AuthorId("ben")


def deployment(
    directory: Path, monkeypatch: pytest.MonkeyPatch, catalogue: Catalogue = NEWEST
) -> Instance:
    """Return an instance whose only operator is the engine's key, with Ana and Ben as arguments."""
    instance = Instance(directory, monkeypatch, catalogue)
    instance.submit(OPERATOR, KeyRevoked(instance.harness.command(), OTHER_OPERATOR))
    instance.harness.begin_epoch()
    instance.named_operators.update({it: signer_of(it).public_key for it in (ANA, BEN)})
    monkeypatch.setattr(first_operator, "RETRY_S", 0.05)
    return instance


async def enrol(instance: Instance, name: AuthorId, key: str = "") -> None:
    url = read_remote_listener_status(instance.paths).url
    host, _, port = url.removeprefix("wss://").partition(":")
    certificate = await asyncio.to_thread(ssl.get_server_certificate, (host, int(port)))
    known = SavedEngine(url, name, instance.state_machine.cluster, certificate)
    await enrol_first(RemoteEngine(known, signer_of(key or name)))


@pytest.mark.parametrize("catalogue", [SECOND, NEWEST], ids=["format 2", "newest"])
async def test_the_first_named_operator_becomes_an_admin_and_ends_enrolment(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, catalogue: Catalogue
) -> None:
    instance = deployment(tmp_path, monkeypatch, catalogue)
    async with instance.running():
        await enrol(instance, ANA)
        await enrol(instance, ANA)

        with pytest.raises(CommandError, match="ask an admin for an invitation"):
            await enrol(instance, BEN)

    claim = FirstOperatorClaim(BEN, instance.harness.key_of(BEN)[1])
    assert instance.channel.enrol_first(encode(claim)).refused
    assert instance.state_machine.genesis.operators.keys() == {OPERATOR, ANA}
    assert instance.state_machine.effective_policy.lets(ANA, OperatorRole.GOVERN)


async def test_only_the_holder_of_a_named_key_enrols(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    instance = deployment(tmp_path, monkeypatch)
    async with instance.running():
        for name, key in ((ANA, "another key"), (AuthorId("cem"), "")):
            with pytest.raises(CommandError, match="does not accept your key"):
                await enrol(instance, name, key)

    forged = FirstOperatorClaim(ANA, instance.harness.key_of(ANA, "another key")[1])
    assert instance.channel.enrol_first(encode(forged)).refused
    assert not instance.state_machine.changes.orders
