"""Selection of the deployment that ``change verify`` and the HTTP routes judge. No I/O."""

from collections.abc import Iterable, Sequence

import msgspec

from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.types import ChangeKind, ChangeVerdict
from engine.observe.changes.verdicts.ids import Reason, has_worked
from engine.outputs.summary.what_changed import SAME_DEPLOYMENT_MS
from engine.stream.changes import PENDING, ShownChange

NO_CHANGE = "no-change"
"""The verdict of a verification that found no change."""
MIN_ID_CHARS = 4
SETTLE_MS = 15_000
"""Time after a deployment within which its changes are normally seen: three readings."""
RECENT_MS = 120_000
"""How long before ``change verify`` a deployment may have gone live, unless ``--since`` is given."""
_SIDE_KINDS = frozenset(
    {ChangeKind.FLAG, ChangeKind.CERTIFICATE, ChangeKind.PACKAGE, ChangeKind.SCHEMA}
)
"""Kinds of changes that happen beside deployments and replace none."""


class Verification(msgspec.Struct, frozen=True, kw_only=True):
    """The verdict on one deployment of a service."""

    service: str
    verdict: str
    """``healthy``, ``unhealthy``, ``inconclusive``, ``pending`` or ``no-change``."""
    message: str
    changes: tuple[ShownChange, ...] = ()
    """The changes of the deployment. The one that decides the verdict is first."""


def find_change(changes: Iterable[ShownChange], wanted: str) -> ShownChange:
    """Return the change whose id starts with ``wanted``.

    Raises:
        Malformed: No change matches, or several do.
    """
    if len(wanted) < MIN_ID_CHARS:
        raise Malformed(
            f"the change id {wanted!r} is too short. Give {MIN_ID_CHARS} or more digits"
        )
    found = [it for it in changes if it.id.startswith(wanted.lower())]
    if len(found) > 1:
        raise Malformed(
            f"{len(found)} changes have an id that starts with {wanted}. Give more of it"
        )
    if not found:
        raise Malformed(
            f"change {wanted!r} was not found. To list the ids, run: {COMMAND} change list"
        )
    return found[0]


def current_verdict(change: ShownChange) -> str:
    """Return the verdict of ``change``, or ``pending`` if the service loaded the change only after it."""
    is_outdated = change.reason == Reason.NOT_LOADED and change.loaded_ms
    return PENDING if is_outdated else change.verdict


def newest_deployment(changes: Iterable[ShownChange]) -> list[ShownChange]:
    """Return the newest of one service's changes, and those that went live together with it.

    Incident Commander's own undo is no deployment. A later feature flag, certificate, package or
    schema change is added to the deployment before it, so that it cannot pass in its place.
    """
    made = [it for it in changes if not it.is_undo]
    deployed = _newest_group([it for it in made if it.kind not in _SIDE_KINDS])
    newest = _newest_group(made)
    return [*newest, *(it for it in deployed if it not in newest)]


def most_relevant(changes: Sequence[ShownChange], limit: int) -> list[ShownChange]:
    """Return at most ``limit`` of a service's ``changes``, which are newest first, in the same order.

    Feature flags and other side changes cannot push the deployments out of the result.
    """
    side = [it for it in changes if it.kind in _SIDE_KINDS]
    deployed = [it for it in changes if it.kind not in _SIDE_KINDS]
    ranked = [*side[: limit // 2], *deployed, *side[limit // 2 :]]
    kept = {it.id for it in ranked[:limit]}
    return [it for it in changes if it.id in kept]


def deployment_since(changes: Iterable[ShownChange], since_ms: int) -> list[ShownChange]:
    """Return the newest deployment since ``since_ms``, and its earlier steps that have failed.

    A step that was unhealthy or was undone counts until the same thing is changed again.
    """
    made = [it for it in changes if it.live_ms >= since_ms and not it.is_undo]
    found = newest_deployment(made)
    return found + [
        it
        for it in made
        if it not in found
        and (it.verdict == ChangeVerdict.UNHEALTHY or it.reverted_ms)
        and not any(
            (one.kind, one.name) == (it.kind, it.name) and one.at_ms > it.at_ms for one in made
        )
    ]


def _newest_group(made: Sequence[ShownChange]) -> list[ShownChange]:
    if not made:
        return []
    newest = max(made, key=lambda it: it.live_ms)
    return [
        it
        for it in made
        if it is newest
        or (
            newest.live_ms - it.live_ms <= SAME_DEPLOYMENT_MS
            and it.reason != Reason.SUPERSEDED
            and (current_verdict(it) == PENDING or it.judged_ms >= newest.live_ms)
        )
    ]


def deployment_before(changes: Iterable[ShownChange], started_ms: int) -> list[ShownChange]:
    """Return the deployment after which a verification was started at ``started_ms``.

    A change that was already healthy by then may belong to an earlier deployment, so it never passes.
    """
    found = newest_deployment(it for it in changes if it.live_ms >= started_ms - RECENT_MS)
    is_old = all(has_worked(it.verdict, it.reason) and it.judged_ms < started_ms for it in found)
    return [] if is_old else found


def verify(service: str, deployment: Sequence[ShownChange]) -> Verification:
    """Return the verdict on a deployment, which is healthy only if all of its changes are."""
    if not deployment:
        message = f"No change of {service} was seen."
        return Verification(service=service, verdict=NO_CHANGE, message=message)
    worst_first = [
        ChangeVerdict.UNHEALTHY,
        PENDING,
        ChangeVerdict.INCONCLUSIVE,
        ChangeVerdict.HEALTHY,
    ]
    ranked = sorted(
        deployment, key=lambda it: (worst_first.index(current_verdict(it)), not it.can_undo)
    )
    verdict, message = current_verdict(ranked[0]), " ".join(ranked[0].verdict_text.splitlines())
    if verdict != ranked[0].verdict:
        message = "No verdict yet. The service has just loaded the change."
    if verdict != ChangeVerdict.UNHEALTHY and any(it.reverted_ms for it in ranked):
        # Whatever was measured, the deployment is no longer live.
        verdict, message = (
            ChangeVerdict.UNHEALTHY.value,
            "Incident Commander has undone the change.",
        )
    return Verification(service=service, verdict=verdict, message=message, changes=tuple(ranked))


class DeploymentWatch:
    """Follows a service's changes from the start of ``change verify`` until the verdict is final."""

    def __init__(self, service: str, started_ms: int, wait_ms: int, since_ms: int | None) -> None:
        """Wait up to ``wait_ms`` for a deployment to be seen. With ``since_ms``, no earlier one counts."""
        self._service = service
        self._started_ms = started_ms
        self._wait_ms = wait_ms
        self._since_ms = since_ms
        self._chosen: set[str] = set()

    def step(self, changes: Sequence[ShownChange], now_ms: int) -> tuple[Verification, bool]:
        """Return the verdict according to the service's ``changes``, and whether it is final."""
        waited_ms = now_ms - self._started_ms
        if self._chosen:
            deployment = [it for it in changes if it.id in self._chosen]
        elif self._since_ms is None:
            deployment = deployment_before(changes, self._started_ms)
        else:
            deployment = deployment_since(changes, self._since_ms)
        found = verify(self._service, deployment)
        # Until then, the changes that are known may be those of the previous deployment.
        is_settled = waited_ms >= min(SETTLE_MS, self._wait_ms)
        if not deployment:
            return found, waited_ms >= self._wait_ms
        newest_ms = max(it.live_ms for it in deployment)
        if is_settled and (now_ms - newest_ms >= SETTLE_MS or found.verdict != PENDING):
            self._chosen = {it.id for it in deployment}
        return found, is_settled and found.verdict != PENDING
