"""Verification of proofs that an agent is faulty. No I/O.

A proof shows either invalid consensus messages or two contradicting votes on one plan.
"""

from collections.abc import Sequence

from engine.consensus import evidence as kinds
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.committee import Committee
from engine.consensus.evidence import ByzantineEvidence
from engine.consensus.settings import settings_of
from engine.consensus.state_machine.contradiction import contradiction
from engine.core.signing import Verifier
from engine.core.types import EquivocationProven


def make_evidence_checker(verifier: Verifier) -> kinds.Proof:
    """Return a function that verifies the evidence in an operation that accuses an agent of equivocation."""
    return kinds.make_evidence_checker(verifier, contradiction=contradiction)


def is_valid_evidence(
    evidence: ByzantineEvidence, epoch_configs: Sequence[Genesis], verifier: Verifier
) -> bool:
    """Check whether ``evidence`` is valid in any of the cluster's epochs.

    Evidence against a key stays valid after that key has been replaced.
    """
    by_key: dict[bytes | None, list[Committee]] = {}
    for it in kinds.epochs_for_evidence(evidence, epoch_configs):
        by_key.setdefault(it.agent_keys().get(evidence.culprit), []).append(Committee(it, verifier))
    window = settings_of(epoch_configs[0]).window
    return any(
        kinds.is_evidence(evidence, committees, window, contradiction)
        for committees in by_key.values()
    )


def evidence_of(operation: EquivocationProven) -> ByzantineEvidence:
    """Return the proof of an agent's misbehaviour that ``operation`` carries."""
    return ByzantineEvidence(operation.culprit, operation.kind, operation.first, operation.second)
