"""Validation of a generic action against its rule in the catalogue. No I/O."""

from engine.consensus.cluster.catalogues import ActionRule, ParameterRule
from engine.consensus.cluster.finding_refs import is_plain_name
from engine.core.types import GenericAction, RecordedFact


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
