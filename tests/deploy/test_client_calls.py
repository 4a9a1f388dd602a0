"""The permissions needed to deploy, compared with the calls in the source.

A new AWS call fails these tests until its permission is in the table, and therefore in the role
(``infra/stacks/deploy_role.py``).
"""

from infra.deploy.cloud import AwsAccountClient
from tests.deploy.client_calls import actions_of_role, needed_actions, operations_called

DEPLOYS = {
    "aoss": {"BatchGetCollection"},
    "autoscaling": {"DescribeAutoScalingGroups"},
    "bedrock": {"Retrieve", "StartIngestionJob"},
    "cloudformation": {
        "ContinueUpdateRollback",
        "DeleteChangeSet",
        "DeleteStack",
        "DescribeAccountLimits",
        "DescribeChangeSet",
        "DescribeStackDriftDetectionStatus",
        "DescribeStackEvents",
        "DescribeStackResourceDrifts",
        "DescribeStacks",
        "DetectStackDrift",
        "DetectStackResourceDrift",
        "ExecuteChangeSet",
        "GetTemplate",
        "ListStacks",
        "UpdateStack",
        "UpdateTerminationProtection",
    },
    "cloudwatch": {"DescribeAlarms"},
    "dynamodb": {"DeleteItem", "GetItem", "PutItem"},
    "ec2": {"DescribeAvailabilityZones", "DescribeLaunchTemplateVersions", "DescribeVpcAttribute"},
    "ecs": {
        "DescribeTaskDefinition",
        "DescribeServices",
        "DescribeTasks",
        "ListServices",
        "ListTasks",
        "StopTask",
        "UpdateService",
    },
    "iam": {"GetInstanceProfile"},
    "kinesis": {"GetRecords", "GetShardIterator", "PutRecord"},
    "kms": {"DescribeKey"},
    "lambda": {"InvokeFunction"},
    "s3": {
        "DeleteObject",
        "DeleteObjectVersion",
        "GetObject",
        "ListBucket",
        "ListBucketVersions",
        "PutObject",
    },
    "secretsmanager": {"DescribeSecret", "GetSecretValue"},
    "sns": {"ListSubscriptionsByTopic"},
}
"""Permissions by service, excluding those for encryption keys and the CDK's own roles."""


def test_the_table_holds_every_permission_that_the_source_needs_and_no_other() -> None:
    assert needed_actions() == {
        f"{service}:{action}" for service, actions in DEPLOYS.items() for action in actions
    }


def test_calls_are_found_through_clients_paginators_and_attributes() -> None:
    found = operations_called()

    assert "infra/deploy/health/tasks.py" in found["ecs.ListServices"], "asked for by its pages"
    assert (
        f"{AwsAccountClient.__module__.replace('.', '/')}.py" in found["cloudformation.GetTemplate"]
    )
    assert "infra/deploy/account_lock.py" in found["s3.PutObject"], "on a client that was handed in"


def test_the_actions_of_a_role_are_read_from_its_template() -> None:
    document = {"Statement": [{"Action": "s3:GetObject"}, {"Action": ["ecs:ListTasks"]}]}
    role = {"Properties": {"RoleName": "r", "Policies": [{"PolicyDocument": document}]}}

    assert actions_of_role([{"Resources": {"R": role}}], "r") == {"s3:GetObject", "ecs:ListTasks"}
    assert actions_of_role([{"Resources": {"R": role}}], "another") == set()
