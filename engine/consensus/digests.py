"""The hash of a batch of submissions, which replicas vote on, and the ledger's hash chain. No I/O.

A batch digest depends only on cluster, epoch and content, never on view or sequence number. The
chain digest is ``chain_k = H(chain_(k-1), k, digest of batch k)``, where ``chain_0`` is the cluster
ID. Two ledgers with the same chain digest have the same history, even if they store different
votes.
"""

from collections.abc import Callable

from engine.consensus.messages import Batch
from engine.core.codec import make_digester
from engine.core.types import Digest

_link = make_digester("chain")


def batch_digester(cluster: bytes, epoch: int) -> Callable[[Batch], Digest]:
    """Return a function that hashes a batch of submissions for one cluster and epoch."""
    digest = make_digester("batch", cluster, epoch.to_bytes(8, "big"))
    return lambda batch: digest(*batch)


def batch_digest(cluster: bytes, epoch: int, batch: Batch) -> Digest:
    """Return the hash of a batch of submissions, which is the value that replicas vote on."""
    return batch_digester(cluster, epoch)(batch)


def chain_link(previous: bytes, sequence_number: int, digest: bytes) -> Digest:
    """Extend the ledger's hash chain by one entry and return the new hash.

    ``previous`` is the hash so far, and ``digest`` is the hash of the entry's batch of submissions.
    """
    return _link(previous, sequence_number.to_bytes(8, "big"), digest)
