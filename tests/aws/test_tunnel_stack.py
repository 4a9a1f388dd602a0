"""The tunnel stack for UI clients: its resources, and who may open a tunnel."""

import json
from pathlib import Path

from engine.core.aws.metrics_publisher import HEARTBEAT_KEY
from infra.names import STREAM_PORT
from tests.aws.conftest import OPERATORS
from tests.aws.test_templates import listed, one, resources, statements, template
from tests.deploy.client_calls import needed_actions


def test_the_tunnel_task_has_no_key_no_volume_and_only_session_permissions(
    prod_assembly: Path,
) -> None:
    task = one(prod_assembly, "AWS::ECS::TaskDefinition", Family="ic-prod-tunnel")["Properties"]
    [container] = task["ContainerDefinitions"]
    allowed_actions = {
        action
        for role, statement in statements(prod_assembly)
        if role == "ic-prod-tunnel"
        for action in listed(statement["Action"])
    }

    assert "Volumes" not in task
    assert "Environment" not in container
    assert "Secrets" not in container
    assert {action.partition(":")[0] for action in allowed_actions} == {"ssmmessages"}
    # The task stops by itself, in case the caller's machine has crashed.
    assert (container["EntryPoint"], container["Command"]) == (["sleep"], ["28800"])


def test_roles_that_the_caller_may_pass_can_at_most_pull_the_image(
    prod_assembly: Path,
) -> None:
    """The caller that starts a task can override its role and command."""
    policy = one(prod_assembly, "AWS::IAM::ManagedPolicy", ManagedPolicyName="ic-prod-screens")
    [passed] = [
        it
        for it in policy["Properties"]["PolicyDocument"]["Statement"]
        if it["Action"] == "iam:PassRole"
    ]
    of_tunnel = template(prod_assembly, "Tunnel")["Resources"].values()
    roles = [it["Properties"]["RoleName"] for it in of_tunnel if it["Type"] == "AWS::IAM::Role"]
    added = [
        action
        for it in of_tunnel
        if it["Type"] == "AWS::IAM::Policy"
        for statement in it["Properties"]["PolicyDocument"]["Statement"]
        for action in listed(statement["Action"])
    ]

    assert {it.rpartition("/")[2] for it in passed["Resource"]} == {*roles}
    assert {action.partition(":")[0] for action in added} == {"ecr"}


def test_no_task_runs_while_no_tunnel_is_open(prod_assembly: Path) -> None:
    kinds = {it["Type"] for it in template(prod_assembly, "Tunnel")["Resources"].values()}

    assert "AWS::ECS::Service" not in kinds


def test_the_tunnel_reaches_the_engine_stream_and_aws_and_has_no_ingress(
    prod_assembly: Path,
) -> None:
    stack = template(prod_assembly, "Tunnel")["Resources"]
    [group] = [it for it in stack.values() if it["Type"] == "AWS::EC2::SecurityGroup"]
    [out] = [it["Properties"] for it in stack.values() if it["Type"].endswith("GroupEgress")]
    [into] = [it["Properties"] for it in stack.values() if it["Type"].endswith("GroupIngress")]

    assert [it["FromPort"] for it in group["Properties"]["SecurityGroupEgress"]] == [443]
    assert "SecurityGroupIngress" not in group["Properties"]
    assert out["FromPort"] == out["ToPort"] == into["FromPort"] == into["ToPort"] == STREAM_PORT
    assert out["DestinationSecurityGroupId"] == into["GroupId"]
    assert "Swarm" in json.dumps(into["GroupId"])


def test_an_environment_from_an_earlier_release_gets_the_tunnel_outputs(
    prod_assembly: Path,
) -> None:
    """A change set that only adds an output counts as empty and is not executed."""
    assert {"TunnelSubnet", "TunnelGroup"} <= template(prod_assembly, "Tunnel")["Outputs"].keys()


def test_the_viewer_policy_allows_exactly_what_the_command_needs(prod_assembly: Path) -> None:
    policy = one(prod_assembly, "AWS::IAM::ManagedPolicy", ManagedPolicyName="ic-prod-screens")
    policy_statements = policy["Properties"]["PolicyDocument"]["Statement"]
    actions = {action for it in policy_statements for action in listed(it["Action"])}

    # In addition to its own calls, the command reads the stack's outputs and needs the table's KMS
    # key.
    beside = {"cloudformation:DescribeStacks", "iam:PassRole", "kms:Decrypt"}
    of_plugin = {"ssm:ResumeSession", "ssm:TerminateSession", "ssmmessages:OpenDataChannel"}
    assert actions == needed_actions(["infra/screens"]) | beside | of_plugin
    assert "*" not in [resource for it in policy_statements for resource in listed(it["Resource"])]
    # The policy is attached to nobody by default, and it gives no access to the swarm's tasks.
    assert not {"Users", "Groups", "Roles"} & policy["Properties"].keys()
    assert "ic-prod-swarm" not in json.dumps(policy_statements)
    [table] = [it for it in policy_statements if it["Action"] == "dynamodb:GetItem"]
    assert HEARTBEAT_KEY in json.dumps(table["Condition"])


def test_the_engine_is_given_its_operators_and_remote_listen_address(prod_assembly: Path) -> None:
    task = one(prod_assembly, "AWS::ECS::TaskDefinition", Family="ic-prod-engine")["Properties"]
    words = task["ContainerDefinitions"][0]["Command"]

    assert words[words.index("--remote-listen") + 1] == f"0.0.0.0:{STREAM_PORT}"
    assert words[words.index("--operator") + 1] == f"ana={OPERATORS['ana']}"
    assert not [
        it
        for it in resources(prod_assembly, "AWS::ECS::Service")
        if "LoadBalancers" in it["Properties"]
    ]
