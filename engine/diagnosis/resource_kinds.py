"""Classification of metrics by resource, such as CPU or memory, for use as evidence. No I/O."""

import re
from collections.abc import Sequence

from msgspec import UNSET
from msgspec.structs import replace

from engine.consensus.state_machine.operation_sizes import needs_newer_format
from engine.core.types import Citation, Hypothesis, HypothesisEvidence, SignalKind
from engine.telemetry.observations_to_records import USED_SHARE

_SPLIT = re.compile(r"[^A-Za-z0-9]+|(?<=[a-z0-9])(?=[A-Z])")
_WORDS = {
    SignalKind.PROCESSOR: {"cpu", "load", "processor"},
    SignalKind.MEMORY: {"memory", "mem", "rss", "heap", "gc", "swap"},
    SignalKind.DISK: {"disk", "fs", "filesystem", "inode", "inodes", "volume"},
    SignalKind.FILES: {"fd", "fds", "files", "sockets"},
    SignalKind.POOL: {"pool", "conn", "connections", "threads", "goroutines"},
    SignalKind.QUEUE: {"queue", "backlog", "lag", "depth", "pending", "waiting"},
    SignalKind.QUOTA: {"quota", "capacity"},
}


def resource_kind(metric: str) -> SignalKind:
    """Return the signal kind that a metric's name suggests, or traffic by default."""
    bounded = metric.removesuffix(USED_SHARE)
    if bounded in tuple(SignalKind):
        return SignalKind(bounded)
    words = {word.lower() for word in _SPLIT.split(metric)}
    return next((kind for kind, known in _WORDS.items() if words & known), SignalKind.TRAFFIC)


def known_evidence(
    evidence: Sequence[HypothesisEvidence], fold: int
) -> tuple[HypothesisEvidence, ...]:
    """Return the evidence that can be stored in the given version of the ledger format.

    Version 1 has fewer signal kinds, and versions before 5 have no citations.
    """
    plain = evidence if fold >= Citation.SINCE else [replace(it, cites=UNSET) for it in evidence]
    return tuple(it for it in plain if fold > 1 or not needs_newer_format(it))


def known_hypotheses(hypotheses: Sequence[Hypothesis], fold: int) -> tuple[Hypothesis, ...]:
    """Return ``hypotheses`` with only the evidence that the given version of the ledger format allows."""
    return tuple(replace(it, evidence=known_evidence(it.evidence, fold)) for it in hypotheses)
