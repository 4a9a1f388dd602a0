"""Lists the permissions that a template grants, and those that are new in it. No I/O.

A permission is one Allow of one action on one resource, for one principal under one condition. A
new permission or a removed Deny broadens access. Resource references are compared as written,
because only CloudFormation can resolve them. A changed reference therefore counts as new, which
errs on the side of showing too much.
"""

import json
from collections.abc import Iterator
from typing import Any

_POLICY_PROPERTIES = ("PolicyDocument", "AssumeRolePolicyDocument", "KeyPolicy", "ResourcePolicy")
"""Resource properties that contain a policy document."""
_MANAGED = "ManagedPolicyArns"


def granted_permissions(template: dict[str, Any]) -> set[tuple[str, str]]:
    """Return each permission as the granting resource's logical ID and a description."""
    found = set()
    for logical, resource in template.get("Resources", {}).items():
        properties = resource.get("Properties")
        if isinstance(properties, dict):
            found |= {
                (logical, words)
                for words in _resource_permissions(str(resource.get("Type", "")), properties)
            }
    return found


def broadened_permissions(old: dict[str, Any], new: dict[str, Any]) -> list[tuple[str, str]]:
    """Return what ``new`` allows and ``old`` did not, as sorted (logical ID, description) pairs."""
    before, after = granted_permissions(old), granted_permissions(new)
    gained = {entry for entry in after - before if not entry[1].startswith("deny ")}
    freed = {
        (logical, f"no longer denies {words.removeprefix('deny ')}")
        for logical, words in before - after
        # A removed resource loses its Allows too, so its removed Denies do not broaden access.
        if words.startswith("deny ") and logical in new.get("Resources", {})
    }
    return sorted(gained | freed)


def _resource_permissions(kind: str, properties: dict[str, Any]) -> Iterator[str]:
    for name in _POLICY_PROPERTIES:
        yield from _policy_permissions(properties.get(name))
    for policy in _as_list(properties.get("Policies")):
        if isinstance(policy, dict):
            yield from _policy_permissions(policy.get("PolicyDocument"))
    for arn in _as_list(properties.get(_MANAGED)):
        yield f"allow everything in {_as_text(arn)}"
    if kind == "AWS::Lambda::Permission":
        source = properties.get("SourceArn") or properties.get("SourceAccount") or "any source"
        yield (
            f"allow {_as_text(properties.get('Action'))} to {_as_text(properties.get('Principal'))} "
            f"from {_as_text(source)}"
        )
    if kind in ("AWS::EC2::SecurityGroup", "AWS::EC2::SecurityGroupIngress"):
        rules = properties.get("SecurityGroupIngress") if kind.endswith("Group") else [properties]
        for rule in _as_list(rules):
            if isinstance(rule, dict):
                yield _describe_ingress(rule)


def _describe_ingress(rule: dict[str, Any]) -> str:
    source = (
        rule.get("CidrIp")
        or rule.get("CidrIpv6")
        or rule.get("SourceSecurityGroupId")
        or rule.get("SourcePrefixListId")
    )
    ports = f"{_as_text(rule.get('FromPort', '*'))}-{_as_text(rule.get('ToPort', '*'))}"
    return f"allow {_as_text(rule.get('IpProtocol', '-1'))} {ports} in from {_as_text(source)}"


def _policy_permissions(document: object) -> Iterator[str]:
    if not isinstance(document, dict):
        return
    for statement in _as_list(document.get("Statement")):
        if not isinstance(statement, dict):
            continue
        word = "deny" if statement.get("Effect") == "Deny" else "allow"
        excluded = "NotAction" in statement
        actions = _as_list(statement.get("NotAction" if excluded else "Action"))
        resources = _as_list(statement.get("Resource") or statement.get("NotResource") or "itself")
        beyond = "all but " if "NotResource" in statement else ""
        principal = statement.get("Principal") or statement.get("NotPrincipal")
        whom = f" to {_as_text(principal)}" if principal else ""
        condition = statement.get("Condition")
        when = f" if {_as_text(condition)}" if condition else ""
        for action in actions:
            for resource in resources:
                what = f"{'all but ' if excluded else ''}{_as_text(action)}"
                yield f"{word} {what} on {beyond}{_as_text(resource)}{whom}{when}"


def _as_list(value: object) -> list[Any]:
    if value is None:
        return []
    return value if isinstance(value, list) else [value]


def _as_text(value: object) -> str:
    return value if isinstance(value, str) else json.dumps(value, sort_keys=True, default=str)
