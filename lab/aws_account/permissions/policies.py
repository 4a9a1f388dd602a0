"""Reads the roles of a cloud assembly, and evaluates their policies as IAM does."""

import json
import re
from collections.abc import Callable, Iterable, Mapping
from fnmatch import fnmatchcase
from operator import eq
from pathlib import Path
from typing import Any, NamedTuple

from lab.aws_account.permissions.reference import UnknownToEvaluatorError, facts_of

Statement = Mapping[str, Any]
DATA_KEY = "arn:aws:kms:region:account:key/of-the-deployment"
"""Replaces the ARN that only CloudFormation knows."""
_KEYS = re.compile(
    "aws:ResourceTag/.+|cloudwatch:namespace|ec2:(CreateAction|IsLaunchTemplateResource|LaunchTemplate)"
    "|iam:PassedToService|kms:(ViaService|EncryptionContext:aws:sns:topicArn)|lambda:FunctionArn"
)
"""The condition keys whose values ``accesses`` derives from a call."""


class Access(NamedTuple):
    """One authorization that AWS performs for a call."""

    action: str
    resource: str
    context: Mapping[str, str] = {}


def read_roles(assembly: Path) -> dict[str, list[Statement]]:
    """Return the inline and the managed statements of each named role."""
    roles: dict[str, list[Statement]] = {}
    for file in assembly.glob("*-Security.template.json"):
        resources = json.loads(file.read_bytes(), object_hook=_with_data_key)["Resources"]
        for resource in resources.values():
            own = resource.get("Properties", {})
            if "Roles" in own or "PermissionsBoundary" in own:
                raise UnknownToEvaluatorError(f"the attachment of a policy in {resource['Type']}")
            if resource["Type"] == "AWS::IAM::Role":
                managed = (
                    resources[it["Ref"]]["Properties"] for it in own.get("ManagedPolicyArns", ())
                )
                policies = (*own.get("Policies", ()), *managed)
                roles[own["RoleName"]] = [
                    it for each in policies for it in each["PolicyDocument"]["Statement"]
                ]
    return roles


def _with_data_key(value: dict[str, Any]) -> object:
    return DATA_KEY if value.get("Fn::GetAtt", [""])[0].startswith("DataKey") else value


def listed(value: str | list[str]) -> list[str]:
    return value if isinstance(value, list) else [value]


def is_allowed(statements: Iterable[Statement], access: Access) -> bool:
    """Check whether a statement allows the access and none denies it."""
    formats = [re.sub(r"\$\{\w+\}", "*", it) for it in facts_of(access.action).arn_formats]
    if access.resource != "*" and not any(_arn_matches(access.resource, it) for it in formats):
        raise UnknownToEvaluatorError(f"{access.resource} as a resource of {access.action}")
    return {it["Effect"] for it in statements if _applies(it, access)} == {"Allow"}


def _arn_matches(arn: str, pattern: str) -> bool:
    parts, patterns = arn.split(":", 5), pattern.split(":", 5)
    return pattern == "*" or (
        len(parts) == len(patterns) and all(map(fnmatchcase, parts, patterns, strict=True))
    )


_OPERATORS: Mapping[str, Callable[[str, str], bool]] = {
    "ArnEquals": _arn_matches,
    "ArnLike": _arn_matches,
    "Bool": eq,
    "StringEquals": eq,
    "StringLike": fnmatchcase,
}


def _applies(statement: Statement, access: Access) -> bool:
    if unknown := statement.keys() - {"Sid", "Effect", "Action", "Resource", "Condition"}:
        raise UnknownToEvaluatorError(f"the element {min(unknown)}")
    if not any(
        fnmatchcase(access.action.lower(), it.lower()) for it in listed(statement["Action"])
    ):
        return False
    conditions = [
        _holds(operator, key, listed(values), access)
        for operator, tests in statement.get("Condition", {}).items()
        for key, values in tests.items()
    ]
    return all(conditions) and any(
        _arn_matches(access.resource, it) for it in listed(statement["Resource"])
    )


def _holds(operator: str, key: str, values: list[str], access: Access) -> bool:
    supported = (re.sub(r"\$\{\w+\}", "*", it) for it in facts_of(access.action).condition_keys)
    if not (
        operator in _OPERATORS
        and _KEYS.fullmatch(key)
        and any(fnmatchcase(key, it) for it in supported)
    ):
        raise UnknownToEvaluatorError(f"the condition {operator} {key} of {access.action}")
    return key in access.context and any(
        _OPERATORS[operator](access.context[key], it) for it in values
    )
