"""A cluster with two nodes and an external monitor, for tests of what passes between them."""

from msgspec.structs import replace

from engine.consensus.cluster.effective_policy import Amendments, EnrolledKey
from engine.consensus.cluster.epoch_config import EpochConfig
from engine.core.types import AuthorId, EnrolledRole
from engine.observe.fleet.manifest import Manifest
from tests.cluster_harness import MANIFEST, PAYMENTS, epoch_config_with, signer_of

M2, M3, MONITOR = AuthorId("m2"), AuthorId("m3"), AuthorId("far")
POSTS = {
    name: EnrolledKey(post, signer_of(name).public_key)
    for name, post in (
        (M2, EnrolledRole.EXECUTOR),
        (M3, EnrolledRole.EXECUTOR),
        (MONITOR, EnrolledRole.EXTERNAL_MONITOR),
    )
}


def fleet_with_payments_on(node: str) -> Manifest:
    services = (replace(it, node=node) if it.name == PAYMENTS else it for it in MANIFEST.service)
    return replace(MANIFEST, service=tuple(services))


def make_epoch_config(epoch: int = 1, fleet: Manifest | None = None) -> EpochConfig:
    fleet = fleet or fleet_with_payments_on(M2)
    amendments = Amendments(fleet=fleet, posts=POSTS, nodes={it: it for it in POSTS})
    return replace(epoch_config_with(amendments), epoch=epoch)
