"""Every AWS call in the source has its IAM permission, according to the AWS service model."""

import ast
import json
import re
from collections.abc import Iterator
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path
from typing import Any

import botocore.session
from botocore import xform_name

from infra.stacks.calls import CALLS, AwsCallGroup, AwsResourceScope
from tests.deploy.client_calls import actions_of_role, needed_actions

REPOSITORY = Path(__file__).resolve().parents[2]
SERVICES = (
    *("autoscaling", "cloudwatch", "dynamodb", "ecs", "events", "kinesis", "lambda", "logs"),
    *("cloudformation", "secretsmanager", "sns", "sqs", "ssm"),
)
"""The AWS services that the swarm and its functions call."""
SEVERAL = {"TransactWriteItems": ("dynamodb:PutItem", "dynamodb:UpdateItem")}
"""Operations that need the permissions of the operations they contain."""
PREFIXES = {"monitoring": "cloudwatch"}
"""Services whose IAM prefix differs from their signing name."""
READING = re.compile("cloudformation:(Describe|Get|List)")
FUNCTIONS = {
    "health.py": ("ic-prod-health",),
    "heartbeat.py": ("ic-prod-health", "ic-prod-screens"),
    "screens.py": ("ic-prod-screens",),
    "secret.py": ("ic-prod-screens", "ic-prod-webhook"),
    "webhook.py": ("ic-prod-webhook",),
}
"""Each function's module, and the roles that run it."""


@cache
def operations() -> dict[str, frozenset[str]]:
    """Return the permissions that each client method needs, by method name."""
    session = botocore.session.get_session()
    found: dict[str, frozenset[str]] = {}
    for service in SERVICES:
        model = session.get_service_model(service)
        prefix = PREFIXES.get(model.signing_name, model.signing_name)
        for name in model.operation_names:
            actions = frozenset(SEVERAL.get(name, (f"{prefix}:{name}",)))
            method = xform_name(name)
            found[method] = found.get(method, frozenset()) | actions
    return found


def calls_in(module: Path) -> frozenset[str]:
    """Return the permissions for a module's client method calls and named paginators."""
    found: set[str] = set()
    for node in ast.walk(ast.parse(module.read_bytes())):
        if isinstance(node, ast.Attribute):
            found |= operations().get(node.attr, frozenset())
        elif (
            isinstance(node, ast.Call)
            and isinstance(node.func, ast.Attribute)
            and node.func.attr == "get_paginator"
            and isinstance(node.args[0], ast.Constant)
        ):
            found |= operations()[str(node.args[0].value)]
    return frozenset(found)


def callers() -> dict[str, frozenset[str]]:
    """Return the permissions of each engine module that calls AWS.

    CLI commands are excluded, because operators use their own credentials. So is code that only
    creates and passes on clients and publishes to UI clients.
    """
    found = {}
    for path in sorted((REPOSITORY / "engine").rglob("*.py")):
        name, text = str(path.relative_to(REPOSITORY)), path.read_text()
        if name.startswith("engine/cli/") or name in (
            "engine/server/engine.py",
            "engine/integrations/aws/dependent_permissions.py",
        ):
            continue
        if "engine.core.aws.clients" in text or "boto3" in text:
            found[name] = calls_in(path)
    return {name: called for name, called in found.items() if called}


def allowed(assembly: Path) -> dict[str, list[dict[str, Any]]]:
    """Return each role's policy statements by role name."""
    found: dict[str, list[dict[str, Any]]] = {}
    for path in assembly.glob("*.template.json"):
        for resource in json.loads(path.read_bytes())["Resources"].values():
            if resource["Type"] == "AWS::IAM::Role":
                properties = resource["Properties"]
                found[properties.get("RoleName", "?")] = [
                    statement
                    for policy in properties.get("Policies", [])
                    for statement in policy["PolicyDocument"]["Statement"]
                ]
    return found


def listed(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


def actions_of(statements: list[dict[str, Any]]) -> set[str]:
    return {action for statement in statements for action in listed(statement["Action"])}


def test_the_table_has_every_call_and_no_other() -> None:
    table: dict[str, frozenset[str]] = {}
    for calls in CALLS:
        table[calls.module] = table.get(calls.module, frozenset()) | set(calls.actions)

    assert callers() == table


def rows() -> Iterator[tuple[str, AwsCallGroup]]:
    for calls in CALLS:
        for part in calls.by:
            if part != "operator" and calls.on is not AwsResourceScope.SECRETS:
                yield part, calls


def test_every_component_has_the_permissions_that_its_calls_need(prod_assembly: Path) -> None:
    roles = allowed(prod_assembly)
    missing = {
        (part, action)
        for part, calls in rows()
        for action in calls.actions
        if action not in actions_of(roles[f"ic-prod-{part}"])
    }

    assert missing == set()


def test_every_function_may_do_what_its_calls_need(prod_assembly: Path) -> None:
    roles = allowed(prod_assembly)
    directory = REPOSITORY / "infra" / "functions"
    needed = {path.name: calls_in(path) for path in directory.glob("*.py") if calls_in(path)}

    assert set(needed) == set(FUNCTIONS)
    for module, actions in needed.items():
        for role in FUNCTIONS[module]:
            assert actions <= actions_of(roles[role]), (module, role)


def test_a_task_without_tags_can_still_be_described(prod_assembly: Path) -> None:
    """StopTask removes a task's tags, and the outcome is read from that same task."""
    task = "arn:aws:ecs:us-west-2:111122223333:task/fleet/0123456789abcdef"
    for part in ("actuator", "agent", "engine"):
        [describe_statement] = [
            statement
            for statement in allowed(prod_assembly)[f"ic-prod-{part}"]
            if "ecs:DescribeTasks" in listed(statement["Action"])
        ]
        assert "Condition" not in describe_statement
        assert any(fnmatchcase(task, pattern) for pattern in listed(describe_statement["Resource"]))


def test_the_workflow_role_can_read_everything_that_is_checked(prod_assembly: Path) -> None:
    granted = allowed(prod_assembly)["ic-prod-deploy"]
    everywhere = [statement for statement in granted if "*" in listed(statement["Resource"])]

    # Stacks are counted without a name, and services are listed by cluster.
    assert {
        "cloudformation:DescribeStacks",
        "cloudformation:ListStacks",
        "ecs:ListServices",
    } <= actions_of(everywhere)
    assert "bedrock:Retrieve" in actions_of(granted)


def test_a_pull_request_has_read_only_access(prod_assembly: Path) -> None:
    """A pull request runs code from anyone who can push a branch."""
    actions = actions_of(allowed(prod_assembly)["ic-prod-plan"])

    assert actions
    assert {action for action in actions if not READING.match(action)} == set()


def test_the_role_that_deploys_may_do_all_that_a_deployment_asks_for(prod_assembly: Path) -> None:
    templates = [json.loads(path.read_text()) for path in prod_assembly.rglob("*.template.json")]

    allowed = actions_of_role(templates, "ic-prod-deploy")

    assert allowed
    # A protected environment is never destroyed, so the role may not empty its buckets.
    assert needed_actions() - allowed == {"s3:DeleteObjectVersion", "s3:ListBucketVersions"}
