"""Builds generic actions, and validates one against its rule in the catalogue. No I/O."""

from engine.consensus.cluster.catalogues import (
    BLOCK_CLIENT,
    DRAIN_INSTANCE,
    RESTART_EXHAUSTED,
    ActionRule,
    ParameterRule,
)
from engine.core.codec import digest_of, encode
from engine.core.types import (
    Digest,
    GenericAction,
    InstanceId,
    ObjectRef,
    RecordedFact,
    Repair,
    ServiceName,
)
from engine.observe.checks.fix_readings import ClientBlock
from engine.observe.checks.traffic_readings import ProxyServer
from engine.observe.fleet.finding_refs import is_plain_name, object_name


def generic_rejection_reason(action: GenericAction, rule: ActionRule) -> str:
    """Return how ``action`` violates ``rule``, or an empty string."""
    if not rule.target or action.target.kind != rule.target:
        return f"has a target that the action {rule.action} does not accept"
    if action.has_undo != (rule.undo == rule.action):
        return "has an undo that does not match the action catalogue"
    if [it.name for it in action.parameters] != [it.name for it in rule.parameters]:
        return f"does not have exactly the parameters of the action {rule.action}"
    for given, allowed in zip(action.parameters, rule.parameters, strict=True):
        if not _is_allowed(given, allowed):
            return f"has a value for {allowed.name} that the action catalogue does not allow"
    return ""


def _is_allowed(given: RecordedFact, rule: ParameterRule) -> bool:
    is_in_range = rule.minimum <= given.number <= rule.maximum
    return is_in_range and bool(given.text) == rule.is_name and is_plain_name(given.text)


def block_action(block: ClientBlock, node: str, seconds: int) -> GenericAction:
    """Return the action for ``block``. The ledger gets only digests of the address."""
    return GenericAction(
        ServiceName(block.proxy),
        BLOCK_CLIENT,
        ObjectRef("client", object_name("client", block.address), node),
        digest_of("client-block", encode(block)),
        (RecordedFact("seconds", number=seconds),),
        has_undo=True,
    )


def block_seconds(action: GenericAction) -> int:
    """Return how long the block of a client lasts."""
    return next((it.number for it in action.parameters if it.name == "seconds"), 0)


STALE_POOL = "stale-pool"
"""The resource of a service whose pooled connections lead to a demoted server."""


def exhausted_restart(
    service: ServiceName, resource: str, node: str, instance: InstanceId
) -> GenericAction:
    """Return the restart of the process ``instance``, whose ``resource`` is exhausted."""
    target = ObjectRef("resource", resource, node)
    return GenericAction(service, RESTART_EXHAUSTED, target, instance_digest(instance))


def is_exhausted_restart(action: Repair) -> bool:
    """Check whether ``action`` restarts a service because its pool or heap is exhausted."""
    return isinstance(action, GenericAction) and action.kind == RESTART_EXHAUSTED


def drain_action(
    service: ServiceName, instance: InstanceId, server: ProxyServer, node: str, *, was_down: bool
) -> GenericAction:
    """Return the drain of ``server``, behind which ``instance`` runs. It runs on the proxy's ``node``."""
    parameters = (
        RecordedFact("server", server.name),
        RecordedFact("weight", number=server.weight),
        RecordedFact("was-down", number=int(was_down)),
    )
    target = ObjectRef("proxy", server.proxy, node)
    return GenericAction(
        service, DRAIN_INSTANCE, target, instance_digest(instance), parameters, has_undo=True
    )


def is_drain(action: Repair) -> bool:
    """Check whether ``action`` takes an instance out of a load balancer, or puts it back."""
    return isinstance(action, GenericAction) and action.kind == DRAIN_INSTANCE


def parameter_of(action: GenericAction, name: str) -> RecordedFact:
    """Return the named parameter of ``action``. It is empty if the action has none."""
    return next((it for it in action.parameters if it.name == name), RecordedFact(name))


def instance_digest(instance: InstanceId) -> Digest:
    """Return the precondition of an action on one process instance."""
    return digest_of("instance", encode(instance))
