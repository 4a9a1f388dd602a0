"""Personal links end with their owner's access, and other people's links stay valid."""

import pytest

import main
from engine.consensus.ledger.epoch_file import write_epoch_proofs
from engine.core.paths import DataPaths
from engine.core.types import KeyRevoked
from engine.outputs.web.key import load_or_create_link_key
from engine.outputs.web.link_revocations import LinkRevocations
from engine.outputs.web.links import ALL, PageLinkSigner
from tests.unit.consensus.ledger.chronicle import Chronicle


@pytest.fixture
def paths(tmp_path):
    paths = DataPaths(tmp_path)
    paths.links_key.parent.mkdir(parents=True)
    paths.genesis.parent.mkdir(parents=True, exist_ok=True)
    return paths


@pytest.fixture
def signer(paths):
    key = load_or_create_link_key(paths.links_key)
    return PageLinkSigner("https://ops.example", lambda: key, LinkRevocations(paths).count)


def link(signer, person):
    return signer.personal(ALL, person, 9_000).rpartition("/")[2]


def test_revoking_an_operator_revokes_the_links_in_that_name(paths, signer):
    chronicle = Chronicle(paths.genesis.parent, changes=(KeyRevoked("revoke", "bob"),))
    links = [link(signer, it) for it in ("Bob", "alice")]

    write_epoch_proofs(paths.epoch_configs, [chronicle.began()])

    assert [bool(signer.read(it, 0)) for it in links] == [False, True]


def test_the_command_revokes_only_existing_links(paths, signer):
    Chronicle(paths.genesis.parent)
    old = link(signer, "ana@example.com")

    code = main.main(
        ["notify", "link", "ana@example.com", "--revoke", "--data-dir", str(paths.root)]
    )

    assert (code, signer.read(old, 0)) == (0, None)
    assert signer.read(link(signer, "ana@example.com"), 0).person == "ana@example.com"


def test_no_personal_link_works_while_the_revocations_are_unreadable(paths, signer):
    valid = link(signer, "ana")

    paths.links_key.with_name("revoked-links.json").write_text("{")

    assert signer.read(valid, 0) is None
