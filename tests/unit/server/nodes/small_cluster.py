"""A cluster with two nodes and an external monitor, for tests of what passes between them."""

from msgspec.structs import replace

from engine.consensus.cluster.effective_policy import Amendments, Posted
from engine.consensus.cluster.epoch_config import Charter
from engine.consensus.cluster.fleet_manifest import Manifest
from engine.core.types import AuthorId, Post
from tests.court import MANIFEST, PAYMENTS, charter_with, signer_of

M2, M3, MONITOR = AuthorId("m2"), AuthorId("m3"), AuthorId("far")
POSTS = {
    name: Posted(post, signer_of(name).public_key)
    for name, post in ((M2, Post.HANDS), (M3, Post.HANDS), (MONITOR, Post.WATCHER))
}


def fleet_with_payments_on(node: str) -> Manifest:
    services = (replace(it, place=node) if it.name == PAYMENTS else it for it in MANIFEST.service)
    return replace(MANIFEST, service=tuple(services))


def charter(epoch: int = 1, fleet: Manifest | None = None) -> Charter:
    fleet = fleet or fleet_with_payments_on(M2)
    amendments = Amendments(fleet=fleet, posts=POSTS, places={it: it for it in POSTS})
    return replace(charter_with(amendments), epoch=epoch)
