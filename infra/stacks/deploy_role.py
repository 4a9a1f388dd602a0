"""The IAM roles that one repository's GitHub workflow assumes through OIDC, to deploy or to plan.

Changes to the account are made by the CDK's bootstrap roles, which the deploy role may assume. Its
own permissions cover the rest of a deployment: reading stacks, holding the lock, storing the last
good assembly, recovering stuck stacks and running health checks.
"""

import aws_cdk as cdk
from aws_cdk import aws_iam as iam
from aws_cdk import aws_kms as kms

from engine.integrations.aws.permissions import read_policy
from infra.environments import DataRemovalPolicy
from infra.stacks.account_wide import GITHUB
from infra.stacks.calls import HARNESS_ACTIONS, AwsResourceScope
from infra.stacks.context import StackContext, suppress_rule
from infra.stacks.resource_scopes import DISCOVERY_REASON, resource_scopes_for

BOOTSTRAP_PREFIX = "cdk-hnb659fds"
"""The name prefix of all CDK bootstrap resources."""
_PLANNING_READS = (
    "autoscaling:DescribeAutoScalingGroups",
    "ec2:DescribeAvailabilityZones",
    "ec2:DescribeLaunchTemplateVersions",
    "ec2:DescribeRouteTables",
    "ec2:DescribeSecurityGroups",
    "ec2:DescribeSubnets",
    "ec2:DescribeVpcAttribute",
    "ec2:DescribeVpcEndpoints",
    "ecs:DescribeServices",
    "ecs:DescribeTaskDefinition",
    "iam:GetInstanceProfile",
    "kms:DescribeKey",
    "secretsmanager:DescribeSecret",
    "ssm:DescribeParameters",
)
"""What ``infra.deploy.connected`` reads besides discovery."""


def build_deploy_role(part: StackContext, stack: cdk.Stack, key: kms.IKey) -> None:
    """Create the deploy and plan roles, and GitHub's OIDC provider if this environment owns it."""
    environment = part.environment
    provider = _oidc_provider_arn(part, stack)
    role = iam.Role(
        stack,
        "DeployRole",
        role_name=part.names.of("deploy"),
        description="Assumed by the deploy workflow of one repository in one GitHub environment",
        # Long enough for a bake period followed by a rollback.
        max_session_duration=cdk.Duration.hours(2),
        assumed_by=iam.FederatedPrincipal(
            provider,
            _trust_conditions(part, f"environment:{environment.name}"),
            "sts:AssumeRoleWithWebIdentity",
        ),
        inline_policies={
            "deploy": iam.PolicyDocument(
                statements=[
                    _bootstrap_statement(part),
                    *_stack_statements(part),
                    *_empty_bucket_statements(part),
                ]
            ),
            "health": iam.PolicyDocument(
                statements=[*_health_statements(part, key), *_harness_statements(part)]
            ),
        },
    )
    for finding, why in _suppression_reasons(part).items():
        suppress_rule(role, f"AwsSolutions-IAM5[{finding}]", why)
    role.add_managed_policy(_planning_policy(part, stack))
    cdk.CfnOutput(stack, "DeployRoleArn", value=role.role_arn)
    _add_plan_role(part, stack, provider)


def _planning_policy(part: StackContext, stack: cdk.Stack) -> iam.ManagedPolicy:
    """Create the policy for reading what the settings name.

    The plan role does not get it, because the variables of tasks and functions can hold secrets.
    """
    reads = [{"Effect": "Allow", "Action": list(_PLANNING_READS), "Resource": ["*"]}]
    if part.environment.facts.grants.reads_account:
        reads += read_policy()["Statement"]
    policy = iam.ManagedPolicy(
        stack, "Planning", statements=list(map(iam.PolicyStatement.from_json, reads))
    )
    for arn in sorted({arn for it in reads for arn in it["Resource"]}):
        suppress_rule(policy, f"AwsSolutions-IAM5[Resource::{arn}]", DISCOVERY_REASON)
    return policy


def _add_plan_role(part: StackContext, stack: cdk.Stack, provider: str) -> None:
    """Create the IAM role that pull request workflows use to preview a deployment.

    Anyone who can push a branch can assume it, so it is read-only.
    """
    role = iam.Role(
        stack,
        "PlanRole",
        role_name=part.names.of("plan"),
        description=(
            "Assumed by pull requests of one repository, to compare templates with the "
            "deployed stacks"
        ),
        assumed_by=iam.FederatedPrincipal(
            provider, _trust_conditions(part, "pull_request"), "sts:AssumeRoleWithWebIdentity"
        ),
        inline_policies={
            "read": iam.PolicyDocument(
                statements=[
                    iam.PolicyStatement(
                        actions=[
                            "cloudformation:DescribeStacks",
                            "cloudformation:GetTemplate",
                            "cloudformation:ListStackResources",
                        ],
                        resources=[_own_stacks_arn(part)],
                    )
                ]
            )
        },
    )
    finding = f"Resource::{_own_stacks_arn(part)}"
    suppress_rule(role, f"AwsSolutions-IAM5[{finding}]", _suppression_reasons(part)[finding])
    cdk.CfnOutput(stack, "PlanRoleArn", value=role.role_arn)


def _trust_conditions(part: StackContext, kind: str) -> dict[str, object]:
    """Return the trust policy conditions that match jobs of the environment's repository."""
    names = oidc_subjects(part.environment.owner.repository, kind)
    return {
        "StringEquals": {f"{GITHUB}:aud": "sts.amazonaws.com"},
        "StringLike": {f"{GITHUB}:sub": names},
    }


def _oidc_provider_arn(part: StackContext, stack: cdk.Stack) -> str:
    """Return the ARN of the account's GitHub OIDC provider, creating it if this environment owns it."""
    if part.environment.owner.github_provider is False:
        return f"arn:aws:iam::{part.environment.account}:oidc-provider/{GITHUB}"
    provider = iam.CfnOIDCProvider(
        stack, "GitHub", url=f"https://{GITHUB}", client_id_list=["sts.amazonaws.com"]
    )
    return str(provider.attr_arn)


def oidc_subjects(repository: str, kind: str) -> list[str]:
    """Return the OIDC subjects of a job in ``repository``, in both of GitHub's formats.

    For repositories created since 2026-07-15, the subject includes the owner's and the repository's
    IDs, which are never reused. If the settings omit the IDs, any ID matches, which is as safe as
    the older format.

    Args:
        repository: ``owner/name`` or ``owner@id/name@id``.
        kind: ``environment:NAME`` or ``pull_request``.
    """
    owner, name = repository.split("/")
    owner, _, owner_id = owner.partition("@")
    name, _, name_id = name.partition("@")
    return [
        f"repo:{owner}/{name}:{kind}",
        f"repo:{owner}@{owner_id or '*'}/{name}@{name_id or '*'}:{kind}",
    ]


def _bootstrap_statement(part: StackContext) -> iam.PolicyStatement:
    environment = part.environment
    return iam.PolicyStatement(
        sid="TakeTheRolesOfTheBootstrap",
        actions=["sts:AssumeRole"],
        resources=[
            f"arn:aws:iam::{environment.account}:role/{BOOTSTRAP_PREFIX}-{name}-role-"
            f"{environment.account}-{environment.region}"
            for name in ("deploy", "file-publishing", "image-publishing", "lookup")
        ],
    )


def _empty_bucket_statements(part: StackContext) -> list[iam.PolicyStatement]:
    """Return the permissions needed to empty the buckets, or none if the buckets are retained."""
    if part.environment.removal is DataRemovalPolicy.RETAIN:
        return []
    buckets = _bucket_arns(part)
    return [
        iam.PolicyStatement(actions=["s3:ListBucketVersions"], resources=buckets),
        iam.PolicyStatement(
            actions=["s3:DeleteObjectVersion"], resources=[f"{it}/*" for it in buckets]
        ),
    ]


def _bucket_arns(part: StackContext) -> list[str]:
    return [
        f"arn:aws:s3:::{it}" for it in (part.names.archive_bucket, part.names.access_log_bucket)
    ]


def _own_stacks_arn(part: StackContext) -> str:
    return part.names.arn("cloudformation", f"stack/{part.names.stack('*')}")


def _bootstrap_objects_arn(part: StackContext) -> str:
    environment = part.environment
    return f"arn:aws:s3:::{BOOTSTRAP_PREFIX}-assets-{environment.account}-{environment.region}/*"


def _stack_statements(part: StackContext) -> list[iam.PolicyStatement]:
    toolkit = part.names.arn("cloudformation", "stack/CDKToolkit/*")
    return [
        iam.PolicyStatement(
            sid="ReadTheStacks",
            actions=[
                "cloudformation:DescribeChangeSet",
                "cloudformation:DescribeStackDriftDetectionStatus",
                "cloudformation:DescribeStackEvents",
                "cloudformation:DescribeStackResourceDrifts",
                "cloudformation:DescribeStacks",
                "cloudformation:DetectStackDrift",
                "cloudformation:DetectStackResourceDrift",
                "cloudformation:GetTemplate",
                "cloudformation:ListStackResources",
            ],
            resources=[_own_stacks_arn(part), toolkit],
        ),
        iam.PolicyStatement(
            sid="CarryOutAndGetOut",
            actions=[
                "cloudformation:ContinueUpdateRollback",
                "cloudformation:DeleteChangeSet",
                "cloudformation:DeleteStack",
                "cloudformation:ExecuteChangeSet",
                "cloudformation:UpdateStack",
                "cloudformation:UpdateTerminationProtection",
            ],
            resources=[_own_stacks_arn(part)],
        ),
        iam.PolicyStatement(
            sid="KnowTheBootstrap",
            actions=["ssm:GetParameter"],
            resources=[
                part.names.arn("ssm", f"parameter/cdk-bootstrap/{BOOTSTRAP_PREFIX[4:]}/version")
            ],
        ),
        iam.PolicyStatement(
            sid="LockAndLastGood",
            actions=["s3:DeleteObject", "s3:GetObject", "s3:PutObject"],
            resources=[_bootstrap_objects_arn(part)],
        ),
        iam.PolicyStatement(
            sid="TellWhatIsNotKept",
            # Without this permission, S3 returns 403 instead of 404 for a missing object.
            actions=["s3:ListBucket"],
            resources=[_bootstrap_objects_arn(part).removesuffix("/*")],
        ),
        iam.PolicyStatement(
            sid="KnowTheLimits",
            # Counting all stacks in the account needs two permissions.
            actions=[
                "cloudformation:DescribeAccountLimits",
                "cloudformation:DescribeStacks",
                "cloudformation:ListStacks",
                "servicequotas:GetServiceQuota",
            ],
            resources=["*"],
        ),
    ]


def _health_statements(part: StackContext, key: kms.IKey) -> list[iam.PolicyStatement]:
    names = part.names
    return [
        iam.PolicyStatement(actions=list(actions), resources=resources)
        for actions, resources in (
            (
                ("dynamodb:DeleteItem", "dynamodb:GetItem", "dynamodb:PutItem"),
                [names.arn("dynamodb", f"table/{names.state_table}")],
            ),
            (
                (
                    "kinesis:DescribeStreamSummary",
                    "kinesis:GetRecords",
                    "kinesis:GetShardIterator",
                    "kinesis:ListShards",
                    "kinesis:PutRecord",
                ),
                [names.arn("kinesis", f"stream/{names.event_stream}")],
            ),
            (
                ("lambda:InvokeFunction",),
                [names.arn("lambda", f"function:{names.health_function}")],
            ),
            (("secretsmanager:GetSecretValue",), [_websocket_secret_arn(part)]),
            (
                ("bedrock:Retrieve", "bedrock:StartIngestionJob"),
                [names.arn("bedrock", "knowledge-base/*")],
            ),
            (("s3:DeleteObject", "s3:GetObject", "s3:PutObject"), [_runbooks_arn(part)]),
            (("apigateway:GET",), [f"arn:aws:apigateway:{part.environment.region}::/account"]),
            (
                ("ecs:DescribeServices", "ecs:UpdateService"),
                [names.arn("ecs", f"service/{names.cluster}/*")],
            ),
            (("ecs:DescribeTasks",), [names.arn("ecs", f"task/{names.cluster}/*")]),
            (
                ("ecs:DescribeTasks", "ecs:StopTask"),
                [names.arn("ecs", f"task/{names.tunnel}/*")],
            ),
            (("kms:Decrypt", "kms:GenerateDataKey"), [key.key_arn]),
            (("sns:ListSubscriptionsByTopic",), [names.arn("sns", names.people_topic)]),
            (
                (
                    "aoss:BatchGetCollection",
                    "cloudwatch:DescribeAlarms",
                    "ecs:ListServices",
                    "ecs:ListTasks",
                    "iam:ListOpenIDConnectProviders",
                ),
                ["*"],
            ),
        )
    ]


def _harness_statements(part: StackContext) -> list[iam.PolicyStatement]:
    """Return the permissions for the smoke test of the AgentCore harness, if there is a harness."""
    if not part.environment.has_harness:
        return []
    guardrails = resource_scopes_for(part.names, "engine")[AwsResourceScope.GUARDRAILS].resources
    return [
        iam.PolicyStatement(
            actions=list(HARNESS_ACTIONS), resources=[part.names.harness_arn_pattern]
        ),
        iam.PolicyStatement(actions=["bedrock:ApplyGuardrail"], resources=guardrails),
    ]


def _runbooks_arn(part: StackContext) -> str:
    """Return the ARN pattern of the knowledge base's runbooks and their index."""
    return f"arn:aws:s3:::{part.names.archive_bucket}/runbooks*"


def _websocket_secret_arn(part: StackContext) -> str:
    """Return the ARN pattern of the UI clients' secret.

    Secrets Manager appends six random characters.
    """
    return part.names.arn("secretsmanager", f"secret:{part.names.of('screens')}-*")


def _suppression_reasons(part: StackContext) -> dict[str, str]:
    names = part.names
    toolkit = names.arn("cloudformation", "stack/CDKToolkit/*")
    harness = {
        f"Resource::{names.harness_arn_pattern}": "AgentCore appends a generated ID to the harness's name",
        f"Resource::{names.arn('bedrock', 'guardrail/*')}": "Bedrock generates the IDs of guardrails",
    }
    return {
        **(harness if part.environment.has_harness else {}),
        "Resource::*": "Account-wide list and limit calls do not support resource-level permissions",
        f"Resource::{_own_stacks_arn(part)}": "The names of this environment's stacks start with this prefix",
        f"Resource::{toolkit}": "CloudFormation appends a generated ID to a stack's ARN",
        f"Resource::{_bootstrap_objects_arn(part)}": "Assemblies in the bootstrap bucket are named by their content hash",
        **{
            f"Resource::{it}/*": "The environment's buckets must be emptied before they are deleted"
            for it in _bucket_arns(part)
        },
        f"Resource::{_runbooks_arn(part)}": "Covers runbooks with any name, and their index",
        f"Resource::{_websocket_secret_arn(part)}": "Secrets Manager appends random characters to a secret's ARN",
        f"Resource::{names.arn('bedrock', 'knowledge-base/*')}": "Bedrock generates the IDs of knowledge bases",
        f"Resource::{names.arn('ecs', f'service/{names.cluster}/*')}": "Covers the services of this environment's cluster",
        f"Resource::{names.arn('ecs', f'task/{names.cluster}/*')}": "ECS generates the IDs of tasks",
        f"Resource::{names.arn('ecs', f'task/{names.tunnel}/*')}": "ECS generates the IDs of tasks",
    }
