"""Every catalogue that a genesis may pin keeps its digest and can be upgraded to the newest."""

import msgspec
import pytest

from engine.consensus.cluster.catalogues import NEWEST, RELEASED, Catalogue
from engine.consensus.cluster.epoch_changes import EpochChanges
from engine.consensus.cluster.epoch_config import cluster_checkpoint_period
from engine.core.codec import encode
from engine.core.types import CatalogueUpgraded, CommandId
from tests.cluster_harness import MANIFEST, OPERATOR, VERIFIER, ClusterHarness

PINNED = [
    (1, "ac7664ea97a0b1b8547b036d"),
    (2, "eb697e003b0eb52a0a729917"),
    (2, "c09d4869ee74218c9c969072"),
    (3, "5c523522da667dd873ad2268"),
    (4, "5aa6d64cbb8835c20dbc6afc"),
    (4, "11ac965d2ca640ef7efc1fca"),
    (4, "7bb37c4eeb2e2e8fdd5a4a81"),
    (4, "a30f8fe027d985df403f4d91"),
    (4, "2d21534c514d0dc7afe39647"),
    (5, "f8af5e942692444737f754b1"),
    (5, "d82ddf79dfa627528db38c3b"),
    (5, "ff2c038dba704e8fbd262aa0"),
    (5, "e8ff368ce550878f7fab3f97"),
    (5, "420313c8d0b9c957092127ec"),
]
"""Format and digest prefix of each catalogue. Never edit a row. Formats 1 to 5 are closed."""


def test_no_catalogue_changes_its_digest() -> None:
    assert [(it.format_version, it.digest.hex()[:24]) for it in RELEASED] == PINNED


@pytest.mark.parametrize("older", RELEASED[:-1], ids=lambda it: f"format-{it.format_version}")
def test_every_older_catalogue_upgrades_to_the_newest(older: Catalogue) -> None:
    genesis = msgspec.structs.replace(
        ClusterHarness().genesis,
        catalogue=older.digest,
        manifest=MANIFEST.digest_in(older.format_version),
    )
    changes = EpochChanges(genesis, VERIFIER, cluster_checkpoint_period(genesis))

    assert changes.order(1, OPERATOR, 0, CatalogueUpgraded(CommandId("up"), encode(NEWEST))) == ""
    assert changes.build_next_config(bytes(32)).catalogue == NEWEST.digest
