"""Ledger records of changes to services and of their verdicts: identifiers and numbers, never diffs.

All of these types need revision 2 of format 4 (``docs/adr/0007``).
"""

from enum import StrEnum

from engine.core.types.check_findings import ObjectRef
from engine.core.types.kinds import ChangeInitiator
from engine.core.types.names import CommandId, Digest, Grown, ServiceName


class ChangeKind(StrEnum):
    """The part of a service that a change affects."""

    RELEASE = "release"
    """The code: a container image, the target of a release link or the commit of a git checkout."""
    ENVIRONMENT = "environment"
    UNIT = "unit"
    """The service's definition: a systemd unit, a supervisord program or a container's settings."""
    CONFIG = "config"
    PACKAGE = "package"
    SCHEMA = "schema"
    CERTIFICATE = "certificate"
    KUBERNETES = "kubernetes"
    """A Kubernetes object that the service uses, such as its Deployment or a ConfigMap."""
    HELM = "helm"
    ARGO_CD = "argo-cd"
    FLUX = "flux"
    FLAG = "flag"
    """A feature flag. It cannot be observed, so users record it."""
    OTHER = "other"


class ChangeVerdict(StrEnum):
    """The result of comparing a service before and after a change."""

    HEALTHY = "healthy"
    UNHEALTHY = "unhealthy"
    INCONCLUSIVE = "inconclusive"
    """The readings prove neither, for example because there was too little traffic."""


class Figure(Grown, frozen=True):
    """One comparison in a change's verdict."""

    SINCE = 4
    REVISION = 2
    metric: str
    """What was compared. The name ends in its unit, as in ``errors_permille``."""
    before: int
    after: int
    samples: int = 0
    """The number of requests or readings on which ``after`` is based."""
    about: str = ""
    """The digest of the route that was compared. Empty for the whole service."""


class ChangeObserved(Grown, frozen=True, tag="change-observed"):
    """An agent's report that one part of a service has changed. Its id covers all fields but the risks."""

    SINCE = 4
    REVISION = 2
    service: ServiceName
    kind: ChangeKind
    object: ObjectRef
    old: Digest
    """The keyed digest of everything that can be restored of the service, before the change."""
    new: Digest
    """The same digest after the change. It equals ``old`` if the changed part cannot be restored."""
    at_ms: int
    by: ChangeInitiator = ChangeInitiator.UNKNOWN
    has_migration: bool = False
    """Whether the change alters a database schema."""
    replaces_secret: bool = False
    """Whether the change replaced or removed a secret, so that its undo needs approval."""
    undo_risks: tuple[str, ...] = ()
    """The sorted ids of other reasons for which its undo needs approval. From format 5 on."""


class ChangeDeclared(Grown, frozen=True, tag="change-declared"):
    """An operator's record of a change that cannot be observed. The digest of all fields is its id."""

    SINCE = 4
    REVISION = 2
    command: CommandId
    service: ServiceName
    kind: ChangeKind
    name: str
    at_ms: int


class ChangeJudged(Grown, frozen=True, tag="change-judged"):
    """An agent's verdict on a change, which replaces that agent's earlier verdict."""

    SINCE = 4
    REVISION = 2
    change: Digest
    verdict: ChangeVerdict
    figures: tuple[Figure, ...] = ()
    reason: str = ""
    """The id of the rule that decided the verdict, such as ``too-little-traffic``."""


class RevertRequested(Grown, frozen=True, tag="revert-requested"):
    """An operator's request to undo a change. It is no approval: the policy and the quorum still apply."""

    SINCE = 4
    REVISION = 2
    command: CommandId
    change: Digest
