"""An agent's suspicion of a deployment, and how a hypothesis names the change that it blames. No I/O."""

import re
from enum import StrEnum
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.types import (
    ChangeJudged,
    ChangeKind,
    ChangeVerdict,
    Citation,
    CitationKind,
    Digest,
    FaultKind,
    Figure,
    Hypothesis,
    HypothesisEvidence,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.changes.verdicts.ids import Reason, has_worked

BLAME_WEIGHT = 9_000
SETTINGS_KINDS = frozenset(
    {
        ChangeKind.ENVIRONMENT,
        ChangeKind.UNIT,
        ChangeKind.CONFIG,
        ChangeKind.CERTIFICATE,
        ChangeKind.FLAG,
    }
)
"""The kinds of change that alter how a service is configured, and not its code."""
_CHANGE_ID = re.compile(r"(?:[0-9a-f]{2}){16,64}")
_TEXT_PREFIX = "change "
"""Ledgers before format 5 have no citations, so the id also follows this word in the text."""


class Judgement(NamedTuple):
    """The result of comparing a service before and after a deployment."""

    verdict: ChangeVerdict | None = None
    """None while it is too early to tell."""
    reason: Reason | None = None
    figures: tuple[Figure, ...] = ()
    is_suspect: bool = False
    """Whether further readings may still show that the deployment is unhealthy."""
    is_excused: bool = False
    """Whether the service clearly fails, but for another reason."""


def settled_verdict(judged: Judgement | ChangeJudged | None) -> ChangeVerdict | None:
    """Return the verdict as it counts for blame, for which a change that has worked is healthy."""
    if judged is None:
        return None
    return ChangeVerdict.HEALTHY if has_worked(judged.verdict, judged.reason) else judged.verdict


class BlameStatus(StrEnum):
    """Whether a deployment can be the cause of a service's current failure."""

    CLEARED = "cleared"
    SUSPECT = "suspect"
    """The readings that decide are due shortly."""
    BLAMED = "blamed"


class Suspicion(NamedTuple):
    """One agent's current opinion of a deployment."""

    service: ServiceName
    changes: tuple[Digest, ...]
    """The ids of the deployment's changes. The main change comes first."""
    kinds: tuple[ChangeKind, ...]
    """The kind of each change."""
    started_ms: int
    blame_status: BlameStatus
    judgement: Judgement
    version: str = ""
    """The name and new version of the release, by which services that were deployed together are recognized."""
    is_requested: bool = False
    """Whether an operator has asked for the undo, and no incident has dealt with the request yet."""
    needs_incident: bool = False
    """Whether the deployment harms users or its undo was requested."""
    has_incident: bool = False
    """Whether an open incident already covers the service."""
    is_left_behind: bool = False
    """Whether the service still runs a shared release that was undone for the other services."""

    @property
    def fault(self) -> FaultKind:
        """The kind of fault that the deployment stands for if it is blamed."""
        return FaultKind.BAD_SETTINGS if self.kinds[0] in SETTINGS_KINDS else FaultKind.BAD_DEPLOY


def cite_change(service: ServiceName, change: Digest) -> HypothesisEvidence:
    """Return the evidence with which a hypothesis blames a change."""
    signal = SignalId(service, SignalKind.RELEASE)
    return HypothesisEvidence(signal, BLAME_WEIGHT, _TEXT_PREFIX + change.hex())


def change_evidence(service: ServiceName, change: Digest) -> HypothesisEvidence:
    """Return the result of ``cite_change`` with the citation that format 5 stores."""
    return replace(cite_change(service, change), cites=Citation(CitationKind.CHANGE, change.hex()))


def cited_change(evidence: HypothesisEvidence) -> Digest | None:
    """Return the id of the change that ``evidence`` blames, or None for other evidence."""
    if evidence.signal.kind is not SignalKind.RELEASE:
        return None
    if evidence.cites:
        change = evidence.cites.id if evidence.cites.kind is CitationKind.CHANGE else ""
    else:
        text = evidence.template
        change = text.removeprefix(_TEXT_PREFIX) if text.startswith(_TEXT_PREFIX) else ""
    return Digest(bytes.fromhex(change)) if _CHANGE_ID.fullmatch(change) else None


def blamed_changes(hypothesis: Hypothesis) -> list[Digest]:
    """Return the ids of the changes that ``hypothesis`` blames, the main change first."""
    return list(filter(None, map(cited_change, hypothesis.evidence)))
