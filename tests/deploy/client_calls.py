"""The AWS calls in the deployment's source, and the permissions that they need.

Operation names come from botocore's models, so misspelt calls are detected too. The two tables
below add what the models lack: actions named differently from their operation, and extra actions
that an operation needs (see the AWS Service Authorization Reference).
"""

import ast
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import botocore.session
from botocore import xform_name

__all__ = ["actions_of_role", "needed_actions", "operations_called"]

REPOSITORY = Path(__file__).resolve().parents[2]
SOURCES = (
    "infra/deploy",
    "infra/cli",
    "infra/target.py",
    "infra/secret_access.py",
    "engine/integrations/aws/dependent_permissions.py",
)
NAMED_OTHERWISE = {
    "lambda:Invoke": "lambda:InvokeFunction",
    "s3:DeleteObjects": "s3:DeleteObjectVersion",
    "s3:ListObjectVersions": "s3:ListBucketVersions",
}
NEEDED_BESIDE = {
    # Without a stack name the call lists all stacks, which the pre-flight check uses to count them.
    "cloudformation:DescribeStacks": {"cloudformation:ListStacks"},
    # Without the list permission, a missing object returns 403 instead of 404.
    "s3:GetObject": {"s3:ListBucket"},
    # Needed for each resource of the stack.
    "cloudformation:DetectStackDrift": {"cloudformation:DetectStackResourceDrift"},
}
NEEDS_NONE = {"sts:GetCallerIdentity"}
"""Operations that need no permission."""
ONLY_DOCTOR = {"autoscaling:DescribeTags", "ec2:DescribeTags", "lambda:ListTags"}
"""Calls in a shared module that no deployment makes."""
PREFIXES = {"monitoring": "cloudwatch"}
"""IAM prefixes of the services whose signing name is different."""


def operations_called(sources: Sequence[str] = SOURCES) -> dict[str, set[str]]:
    """Return each operation as ``service.Operation``, with the files that call it."""
    trees = {path: ast.parse(path.read_text()) for path in _files(sources)}
    services = {name for tree in trees.values() for name in _clients(tree)}
    known: dict[str, set[str]] = {}
    for service in services:
        for operation in _model(service).operation_names:
            known.setdefault(xform_name(operation), set()).add(f"{service}.{operation}")
    found: dict[str, set[str]] = {}
    for path, tree in trees.items():
        for method in _methods(tree):
            # If two services have this method, use the one whose client the file creates.
            here = {it for it in known.get(method, set()) if it.partition(".")[0] in _clients(tree)}
            for operation in here or known.get(method, set()):
                found.setdefault(operation, set()).add(str(path.relative_to(REPOSITORY)))
    return found


def needed_actions(sources: Sequence[str] = SOURCES) -> set[str]:
    """Return the permissions needed to deploy, apart from the CDK bootstrap roles."""
    actions = set()
    for called in operations_called(sources):
        service, _, operation = called.partition(".")
        signed_for = _model(service).signing_name
        action = f"{PREFIXES.get(signed_for, signed_for)}:{operation}"
        actions |= {NAMED_OTHERWISE.get(action, action), *NEEDED_BESIDE.get(action, ())}
    return actions - NEEDS_NONE - ONLY_DOCTOR


def actions_of_role(templates: list[dict[str, Any]], role_name: str) -> set[str]:
    """Return the actions that the policies of the role ``role_name`` allow."""
    found: set[str] = set()
    for template in templates:
        for resource in template.get("Resources", {}).values():
            properties = resource.get("Properties", {})
            if properties.get("RoleName") != role_name:
                continue
            managed = (
                template["Resources"][it["Ref"]]["Properties"]
                for it in properties.get("ManagedPolicyArns", ())
            )
            for policy in (*properties.get("Policies", ()), *managed):
                for statement in policy["PolicyDocument"]["Statement"]:
                    named = statement["Action"]
                    found |= {named} if isinstance(named, str) else set(named)
    return found


def _files(sources: Sequence[str]) -> Iterator[Path]:
    for source in sources:
        path = REPOSITORY / source
        yield from [path] if path.is_file() else sorted(path.rglob("*.py"))


def _model(service: str) -> Any:
    return botocore.session.get_session().get_service_model(service)


def _clients(tree: ast.AST) -> set[str]:
    """Return the services for which a file creates clients by name."""
    return {
        node.args[0].value
        for node in ast.walk(tree)
        if isinstance(node, ast.Call)
        and ast.unparse(node.func).rpartition(".")[2] == "client"
        and node.args
        and isinstance(node.args[0], ast.Constant)
        and isinstance(node.args[0].value, str)
    }


def _methods(tree: ast.AST) -> set[str]:
    """Return the methods that a file calls or paginates."""
    found = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute):
            paged = node.func.attr == "get_paginator" and isinstance(node.args[0], ast.Constant)
            found.add(str(node.args[0].value) if paged else node.func.attr)  # type: ignore[attr-defined]
    return found
