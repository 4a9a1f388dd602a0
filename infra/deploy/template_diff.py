"""Compares a deployed template with a new one without calling CloudFormation. No I/O.

Creating a change set needs permissions that can also lead to its execution, whereas comparing
templates needs only read access. Only CloudFormation knows which property changes replace a
resource, so such replacements are reported as conditional.
"""

from typing import Any

from infra.deploy.plan import PlannedResourceChange

Template = dict[str, Any]
SKIPPED_ATTRIBUTES = frozenset({"Metadata", "DependsOn", "Properties"})
"""Resource attributes that do not change a resource, or that are compared property by property."""


def changes_between(old: Template, new: Template) -> tuple[PlannedResourceChange, ...]:
    """Return the changes from the ``old`` template to the ``new`` one, sorted by logical ID."""
    before: dict[str, Template] = old.get("Resources", {})
    after: dict[str, Template] = new.get("Resources", {})
    found = []
    for logical in sorted({*before, *after}):
        if logical not in before:
            found.append(PlannedResourceChange(logical, _resource_type(after[logical]), "Add"))
        elif logical not in after:
            policy = str(before[logical].get("DeletionPolicy", "Delete"))
            found.append(
                PlannedResourceChange(
                    logical, _resource_type(before[logical]), "Remove", policy=policy
                )
            )
        elif differing := _changed_properties(before[logical], after[logical]):
            kind = _resource_type(after[logical])
            replaced = "True" if kind != _resource_type(before[logical]) else "Conditional"
            found.append(
                PlannedResourceChange(logical, kind, "Modify", replaced, properties=differing)
            )
    return tuple(found)


def _resource_type(resource: Template) -> str:
    return str(resource.get("Type", ""))


def _changed_properties(old: Template, new: Template) -> tuple[str, ...]:
    """Return the sorted names of the properties and attributes that differ."""
    before, after = old.get("Properties") or {}, new.get("Properties") or {}
    names = {name for name in {*before, *after} if before.get(name) != after.get(name)}
    names |= {name for name in {*old, *new} - SKIPPED_ATTRIBUTES if old.get(name) != new.get(name)}
    return tuple(sorted(names))
