"""Requests to the actuator and the checks that authorize them. No I/O, telemetry or clock.

The actuator trusts no sender. It checks the quorum's signatures, the operator's signature on an
approval, the plan against the catalogue, the expiry time, the freeze and its own rate limit. For an
undo, it also checks the signed requests that trigger it.
"""

from collections.abc import Sequence

import msgspec

from engine.consensus.cluster import action_catalogue
from engine.consensus.cluster.catalogues import NEWEST, Catalogue
from engine.consensus.cluster.certificate import certificate_digest, certificate_rejection_reason
from engine.consensus.cluster.epoch_config import has_weak_quorum
from engine.consensus.cluster.epoch_history import keys_and_policy_in
from engine.consensus.cluster.generic_actions import is_drain
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.policy import Rules
from engine.core.codec import NO_DIGEST
from engine.core.interfaces import ActionKey
from engine.core.signing import Verifier
from engine.core.types import (
    AuthorId,
    Certificate,
    IncidentWorsened,
    Policy,
    Repair,
    StepCleared,
    UndoRequested,
)
from engine.observe.fleet.manifest import Manifest
from engine.remediation.actuator.approvals import (
    approval_objection,
    is_responder,
    verified_submission,
)

PLAN_EXPIRED = "the plan has expired"
"""The reason given when a plan has expired."""


class ActionRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A request to the actuator to execute a plan that a quorum of agents has signed.

    If ``undo_orders`` holds signed undo requests, the plan is to be undone instead.
    """

    certificate: Certificate
    undo_orders: tuple[bytes, ...] = ()
    """Encoded ``Signed`` submissions: ``IncidentWorsened`` from f+1 agents, or one operator's request."""
    approval: bytes | msgspec.UnsetType = msgspec.UNSET
    """The encoded ``Signed`` submission with the approval that the certificate cites. From format 5 on."""
    clearances: tuple[bytes, ...] | msgspec.UnsetType = msgspec.UNSET
    """Encoded ``Signed`` submissions with ``StepCleared``, for a plan that runs host by host."""


class ExecutionConditions(msgspec.Struct, frozen=True):
    """The current time, freeze state and past actions that decide whether a request may run now.

    They come from the actuator's own clock and journal.
    """

    now_ms: int
    frozen: bool = False
    recent_actions: int = 0
    """Number of actions executed in the last ten minutes."""
    begun_ms: int | None = None
    """Start time of the latest step of this certificate's plan, or None if no step has started."""
    undo_begun: bool = False
    """Whether a step of this certificate's undo has started."""
    newest_attempt: int = 0
    """The highest attempt number of this incident that was fully or partly executed."""
    changed_since: bool = False
    """Whether a later request has changed a service that this undo would change."""
    by_operator: bool = False
    """Whether an operator requested this undo."""
    extension_ms: int = 0
    """How long after its expiry the plan may continue, because an earlier step of it was slow."""
    is_continued: bool = False
    """Whether the agents have just cleared this step of an undo, or a later step of a plan.

    The clearance then replaces the time limits, and the steps before it ran on other nodes.
    """


def steps_of(request: ActionRequest) -> list[tuple[ActionKey, Repair]]:
    """Return the idempotency key and the action of each step of an action request, in execution order."""
    undo = bool(request.undo_orders)
    plan = request.certificate.plan
    digest = certificate_digest(request.certificate.body)
    actions = plan.undo if undo else plan.actions
    return [(ActionKey(digest, step, undo), action) for step, action in enumerate(actions)]


def cleared_step(
    request: ActionRequest, epochs: Sequence[Genesis], verifier: Verifier, now_ms: int
) -> int | None:
    """Return the step of a request that f+1 agents allow to begin at ``now_ms``, or None."""
    newest, signers = epochs[-1], dict[int, set[AuthorId]]()
    wanted = (certificate_digest(request.certificate.body), bool(request.undo_orders))
    for raw in (request.clearances or ())[: newest.n]:
        submission = verified_submission(raw, epochs, verifier)
        if submission is None or submission.author not in newest.agent_keys():
            continue
        for it in submission.operations:
            if (
                isinstance(it, StepCleared)
                and (it.certificate, it.undo) == wanted
                and now_ms < it.not_after_ms
            ):
                signers.setdefault(it.step, set()).add(submission.author)
    return max((step for step, it in signers.items() if has_weak_quorum(it, newest)), default=None)


def undone_steps(certificate: Certificate) -> list[ActionKey]:
    """Return, for each step of a plan's undo, the key of the plan step that it reverses."""
    digest = certificate_digest(certificate.body)
    steps = reversed(list(enumerate(certificate.plan.actions)))
    return [ActionKey(digest, step) for step, it in steps if action_catalogue.undo_of((it,))]


def authorization_objection(
    request: ActionRequest,
    epoch_configs: Sequence[Genesis],
    manifest: Manifest | None,
    verifier: Verifier,
    catalogue: Catalogue = NEWEST,
) -> str:
    """Return why an action request is not authorized, or an empty string if it is authorized.

    The request is checked against the configurations of all epochs that the actuator has verified.
    Only the newest epoch can authorize new actions, but actions of older epochs can still be
    undone. ``manifest`` and ``catalogue`` belong to the epoch that the request names.
    For an undo, ``manifest`` is None if that epoch is pruned. The plan was checked before it ran, and
    ``execution_objection`` rejects the undo of a plan that did not run.
    """
    newest, epoch = epoch_configs[-1], request.certificate.body.epoch
    genesis = (keys_and_policy_in(epoch_configs, epoch) if request.undo_orders else None) or newest
    reason = certificate_rejection_reason(request.certificate, genesis, verifier)
    if reason:
        return f"the certificate {reason}"
    if manifest is not None:
        reason = action_catalogue.plan_rejection_reason(
            request.certificate.plan, manifest, catalogue
        )
    if reason:
        return f"the plan {reason}"
    if request.undo_orders:
        return _undo_objection(request, epoch_configs, verifier)
    body = request.certificate.body
    if body.approval != NO_DIGEST and catalogue.format_version >= 5:
        return approval_objection(request.approval or b"", body, epoch_configs, verifier)
    return ""


def execution_objection(
    request: ActionRequest,
    rules: Rules,
    conditions: ExecutionConditions,
    mode: Policy | None = None,
) -> str:
    """Return why an authorized request may not run now, or an empty string if it may.

    This is checked again right before execution. ``mode`` overrides the automation mode that the
    policy gives for the plan's risk.
    """
    if conditions.frozen:
        return "automation is frozen"
    limit = rules.limits.actions_per_ten_minutes
    if conditions.recent_actions >= limit:
        return f"too many actions in ten minutes: the policy allows {limit}"
    if request.undo_orders:
        if _only_drains(request):  # An instance is put back whenever, and however, it was repaired.
            conditions = msgspec.structs.replace(conditions, changed_since=False, is_continued=True)
        return _undo_timing_objection(rules, conditions)
    body = request.certificate.body
    if conditions.undo_begun:
        return "the plan is being undone or was undone"
    if body.attempt < conditions.newest_attempt:
        return "a later attempt for this incident has already run"
    if (
        conditions.now_ms >= body.not_after_ms + conditions.extension_ms
        and not conditions.is_continued
    ):
        return PLAN_EXPIRED
    mode = mode or rules.automation.mode(request.certificate.plan.risk)
    if mode is Policy.OBSERVE:
        return "the policy is set to observe for this risk level"
    if mode is Policy.ASK and body.approval == NO_DIGEST:
        return "the policy requires approval, and the plan is not approved"
    if body.not_after_ms > conditions.now_ms + rules.plan_ttl.of(mode):
        return "the plan expires later than the policy allows"
    return ""


def _only_drains(request: ActionRequest) -> bool:
    return all(map(is_drain, request.certificate.plan.actions))


def _undo_timing_objection(rules: Rules, conditions: ExecutionConditions) -> str:
    if conditions.begun_ms is None:
        return "no step of the plan has run, so there is nothing to undo"
    if conditions.changed_since:
        return "a newer action has run on the same service"
    # f faulty agents could hold back one honest agent's statement and add their own much later.
    is_current = conditions.by_operator or conditions.is_continued
    if not is_current and conditions.now_ms > conditions.begun_ms + rules.plan_ttl.undo_ms:
        return "the agents' time limit for an undo has passed; an operator can still request it"
    return ""


def is_operator_undo(
    request: ActionRequest, epoch_configs: Sequence[Genesis], verifier: Verifier
) -> bool:
    """Check whether an operator has validly signed a request to undo the plan in the given action request."""
    operators = epoch_configs[-1].operators
    return any(author in operators for author in _undo_signers(request, epoch_configs, verifier))


def _undo_objection(
    request: ActionRequest, epoch_configs: Sequence[Genesis], verifier: Verifier
) -> str:
    genesis = epoch_configs[-1]
    voters = _undo_signers(request, epoch_configs, verifier)
    agents = voters - genesis.operators.keys()
    if agents != voters or len(agents) > genesis.f:
        return ""
    return (
        f"{len(agents)} agents report that the incident got worse; an undo needs "
        f"{genesis.f + 1} agents or an operator"
    )


def _undo_signers(
    request: ActionRequest, epoch_configs: Sequence[Genesis], verifier: Verifier
) -> set[AuthorId]:
    """Return the agents and operators who validly signed a request to undo the given request's plan.

    A signature counts only if its author had that key in the request's epoch and still has it.
    """
    genesis = epoch_configs[-1]
    agents = genesis.agent_keys()
    body = request.certificate.body
    voters: set[AuthorId] = set()
    for raw in request.undo_orders[: genesis.n + len(genesis.operators)]:
        submission = verified_submission(raw, epoch_configs, verifier)
        if submission is None:
            continue
        author = submission.author
        for operation in submission.operations:
            match operation:
                case IncidentWorsened() if author in agents:
                    fits = (operation.incident, operation.attempt) == (body.incident, body.attempt)
                case StepCleared(undo=True) if author in agents and _only_drains(request):
                    fits = operation.certificate == certificate_digest(body)
                case UndoRequested() if author in genesis.operators and is_responder(
                    author, genesis
                ):
                    fits = (operation.incident, operation.plan) == (body.incident, body.plan)
                case _:
                    fits = False
            if fits:
                voters.add(author)
    return voters
