"""The CloudFormation templates meet the documented guarantees and the swarm's rules."""

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest

from engine.core.aws import metrics_publisher
from infra.app import synthesise
from infra.deploy.preflight import swarm_settings_problem
from infra.environments import Environment, load_environment
from infra.models import EMBEDDING_DIMENSIONS
from infra.names import ResourceNames
from infra.stacks.documents import DOCUMENTS
from infra.stacks.monitoring import UNHEALTHY, alarm_rules
from infra.stacks.replica_files import PRIVATE_DIR, SHARED_DIR
from main import make_parser
from tests.aws.conftest import BUILD, OWNERS

Resource = dict[str, Any]
NAMES = ResourceNames(load_environment("prod", OWNERS))


def template(assembly: Path, part: str) -> dict[str, Any]:
    [path] = assembly.glob(f"Ic-*-{part}.template.json")
    found: dict[str, Any] = json.loads(path.read_bytes())
    return found


def resources(assembly: Path, kind: str) -> Iterator[Resource]:
    """Yield the resources of one type from all stacks."""
    for path in sorted(assembly.glob("*.template.json")):
        for resource in json.loads(path.read_bytes())["Resources"].values():
            if resource["Type"] == kind:
                yield resource


def one(assembly: Path, kind: str, **properties: object) -> Resource:
    """Return the only resource of this type with these properties."""
    [found] = [
        resource
        for resource in resources(assembly, kind)
        if all(resource["Properties"].get(name) == value for name, value in properties.items())
    ]
    return found


def statements(assembly: Path) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield each role's name with each of its policy statements."""
    for role in resources(assembly, "AWS::IAM::Role"):
        for policy in role["Properties"].get("Policies", []):
            for statement in policy["PolicyDocument"]["Statement"]:
                yield role["Properties"].get("RoleName", "?"), statement


def listed(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


# --- storage and streams ----------------------------------------------------------------------


def test_the_ledger_can_be_restored_and_is_kept(prod_assembly: Path) -> None:
    ledger = one(prod_assembly, "AWS::DynamoDB::Table", TableName="ic-prod-ledger")

    assert ledger["Properties"]["PointInTimeRecoverySpecification"] == {
        "PointInTimeRecoveryEnabled": True
    }
    assert ledger["Properties"]["DeletionProtectionEnabled"] is True
    assert ledger["DeletionPolicy"] == ledger["UpdateReplacePolicy"] == "Retain"
    assert [key["AttributeName"] for key in ledger["Properties"]["KeySchema"]] == [
        "pk",
        "sk",
    ]


def test_nothing_of_local_outlives_its_stacks(local_assembly: Path) -> None:
    kept = [
        resource["Type"]
        for path in local_assembly.glob("*.template.json")
        for resource in json.loads(path.read_bytes())["Resources"].values()
        if resource.get("DeletionPolicy") == "Retain"
    ]

    assert kept == []


def test_what_is_at_rest_is_encrypted_with_our_key(prod_assembly: Path) -> None:
    tables = list(resources(prod_assembly, "AWS::DynamoDB::Table"))
    streams = list(resources(prod_assembly, "AWS::Kinesis::Stream"))
    queues = list(resources(prod_assembly, "AWS::SQS::Queue"))
    topics = list(resources(prod_assembly, "AWS::SNS::Topic"))
    groups = list(resources(prod_assembly, "AWS::Logs::LogGroup"))

    assert all(table["Properties"]["SSESpecification"]["SSEType"] == "KMS" for table in tables)
    assert all(stream["Properties"]["StreamEncryption"]["KeyId"] for stream in streams)
    assert all(queue["Properties"]["KmsMasterKeyId"] for queue in queues)
    assert all(topic["Properties"]["KmsMasterKeyId"] for topic in topics)
    assert all(group["Properties"]["KmsKeyId"] for group in groups)
    assert min(map(len, (tables, streams, queues, topics, groups))) >= 1


def test_an_undeliverable_alarm_is_kept_for_two_weeks(prod_assembly: Path) -> None:
    queue = one(prod_assembly, "AWS::SQS::Queue", QueueName="ic-prod-alarms-engine")
    dead = one(prod_assembly, "AWS::SQS::Queue", QueueName="ic-prod-alarms-dead")

    assert queue["Properties"]["RedrivePolicy"]["maxReceiveCount"] == 5
    assert dead["Properties"]["MessageRetentionPeriod"] == 14 * 24 * 3600


# --- permissions ----------------------------------------------------------------------------------


def test_the_engine_alone_writes_the_ledger_and_nobody_deletes_from_it(prod_assembly: Path) -> None:
    table = NAMES.arn("dynamodb", "table/ic-prod-ledger")
    allowed = {
        (role, action)
        for role, statement in statements(prod_assembly)
        if table in listed(statement["Resource"])
        for action in listed(statement["Action"])
    }

    assert ("ic-prod-engine", "dynamodb:PutItem") in allowed
    assert not {
        (role, action)
        for role, action in allowed
        if action.partition(":")[2] not in {"PutItem", "UpdateItem", "GetItem"}
    }
    assert {role for role, action in allowed if action == "dynamodb:PutItem"} == {"ic-prod-engine"}


def test_every_alarm_consumer_has_its_own_queue(prod: Environment, prod_assembly: Path) -> None:
    queues = {
        queue["Properties"]["QueueName"] for queue in resources(prod_assembly, "AWS::SQS::Queue")
    }
    readers = {"engine", *prod.placement.zone_of}

    assert queues == {"ic-prod-alarms-dead"} | {f"ic-prod-alarms-{name}" for name in readers}
    assert len(list(resources(prod_assembly, "AWS::SNS::Subscription"))) == len(readers) + 1


def test_only_the_actuator_can_change_a_fleet_and_only_what_is_tagged(prod_assembly: Path) -> None:
    changing = re.compile(
        r"ecs:(Update|Stop)|lambda:(Update|Put|Delete)|autoscaling:(Set|Terminate|Update)|ssm:Send"
    )
    for role, statement in statements(prod_assembly):
        if any(changing.match(action) for action in listed(statement["Action"])):
            if role == "ic-prod-deploy":
                # The role pauses the swarm itself and stops tunnel tasks, but changes no other
                # service.
                assert re.search(
                    r"service/ic-prod-swarm/\*|task/ic-prod-tunnel/\*",
                    json.dumps(statement["Resource"]),
                )
                continue
            assert role == "ic-prod-actuator"
            condition = statement.get("Condition", {}).get("StringEquals", {})
            tagged = condition.get("aws:ResourceTag/incident-commander:managed") == "prod"
            documents = all(":document/ic-prod-" in arn for arn in listed(statement["Resource"]))
            assert tagged or documents


def test_a_wildcard_is_used_only_where_aws_has_no_resource_level_permission(
    prod_assembly: Path,
) -> None:
    known = {
        "aoss:BatchGetCollection",
        "cloudformation:DescribeAccountLimits",
        "cloudformation:DescribeStacks",
        "cloudformation:ListStacks",
        "servicequotas:GetServiceQuota",
        "ssmmessages:CreateControlChannel",
        "ssmmessages:CreateDataChannel",
        "ssmmessages:OpenControlChannel",
        "ssmmessages:OpenDataChannel",
        "autoscaling:DescribeAutoScalingGroups",
        "cloudwatch:DescribeAlarms",
        "cloudwatch:GetMetricData",
        "cloudwatch:PutMetricData",
        "ecr:GetAuthorizationToken",
        "ecs:ListServices",
        "ecs:ListTasks",
        "iam:ListOpenIDConnectProviders",
        "ssm:ListCommands",
    }
    starred = {
        action
        for _, statement in statements(prod_assembly)
        if "*" in listed(statement["Resource"])
        for action in listed(statement["Action"])
    }

    assert starred == known


def test_no_role_may_do_everything_of_a_service(prod_assembly: Path) -> None:
    assert not [
        action
        for _, statement in statements(prod_assembly)
        for action in listed(statement["Action"])
        if "*" in action
    ]


def test_only_one_repository_and_environment_can_deploy(prod_assembly: Path) -> None:
    role = one(prod_assembly, "AWS::IAM::Role", RoleName="ic-prod-deploy")
    [trust] = role["Properties"]["AssumeRolePolicyDocument"]["Statement"]
    [allowed] = [
        statement
        for name, statement in statements(prod_assembly)
        if name == "ic-prod-deploy" and statement.get("Sid") == "TakeTheRolesOfTheBootstrap"
    ]

    [audience] = trust["Condition"]["StringEquals"].values()
    [names] = trust["Condition"]["StringLike"].values()
    assert audience == "sts.amazonaws.com"
    for job, is_allowed in (
        ("repo:example/incident-commander:environment:prod", True),
        # Repositories created since 2026-07-15 have numeric IDs in the subject.
        ("repo:example@17/incident-commander@4711:environment:prod", True),
        ("repo:example@17/incident-commander@4711:environment:dev", False),
        ("repo:example@17/another@4712:environment:prod", False),
        ("repo:example2@18/incident-commander@4713:environment:prod", False),
        ("repo:example/incident-commander:pull_request", False),
    ):
        assert any(fnmatchcase(job, name) for name in names) is is_allowed, job
    assert allowed["Action"] == "sts:AssumeRole"
    assert all(":role/cdk-hnb659fds-" in arn for arn in listed(allowed["Resource"]))


# --- compute ----------------------------------------------------------------------------------


def services(assembly: Path) -> dict[str, dict[str, Any]]:
    return {
        resource["Properties"]["ServiceName"]: resource["Properties"]
        for resource in resources(assembly, "AWS::ECS::Service")
    }


def test_every_agent_is_a_service_that_never_runs_twice(
    prod: Environment, prod_assembly: Path
) -> None:
    found = services(prod_assembly)
    expected = {"engine", "actuator", "bus-1", "bus-2", "bus-3", *prod.placement.zone_of}

    assert set(found) == {f"ic-prod-{part}" for part in expected}
    for service in found.values():
        assert service["DesiredCount"] == 1
        assert service["DeploymentConfiguration"]["MaximumPercent"] == 100
        assert service["DeploymentConfiguration"]["MinimumHealthyPercent"] == 0
        assert (
            service["NetworkConfiguration"]["AwsvpcConfiguration"]["AssignPublicIp"] == "DISABLED"
        )


def test_every_agent_is_in_its_assigned_zone(prod: Environment, prod_assembly: Path) -> None:
    zone_of_export = {}
    network = template(prod_assembly, "Networking")
    for output in network["Outputs"].values():
        reference = output["Value"].get("Ref") if isinstance(output["Value"], dict) else None
        subnet = network["Resources"].get(reference, {})
        if subnet.get("Type") == "AWS::EC2::Subnet" and "Export" in output:
            zone_of_export[output["Export"]["Name"]] = subnet["Properties"]["AvailabilityZone"]

    found = services(prod_assembly)
    for agent, zone in prod.placement.zone_of.items():
        [subnet] = found[f"ic-prod-{agent}"]["NetworkConfiguration"]["AwsvpcConfiguration"][
            "Subnets"
        ]
        assert zone_of_export[subnet["Fn::ImportValue"]] == zone


def test_the_bus_spans_three_zones(prod_assembly: Path) -> None:
    found = services(prod_assembly)
    subnets = {
        json.dumps(
            found[f"ic-prod-bus-{number}"]["NetworkConfiguration"]["AwsvpcConfiguration"]["Subnets"]
        )
        for number in (1, 2, 3)
    }

    assert len(subnets) == 3


def test_every_replica_has_a_directory_that_no_other_task_can_mount(
    prod: Environment, prod_assembly: Path
) -> None:
    points = [
        point["Properties"]
        for point in resources(prod_assembly, "AWS::EFS::AccessPoint")
        if point["Properties"]["RootDirectory"]["Path"] != "/run"
    ]
    paths = {point["RootDirectory"]["Path"] for point in points}
    users = {point["PosixUser"]["Uid"] for point in points}
    mounted: dict[str, int] = {}
    for task in resources(prod_assembly, "AWS::ECS::TaskDefinition"):
        for volume in task["Properties"].get("Volumes", ()):
            if volume["Name"] == "own":
                settings = volume["EFSVolumeConfiguration"]
                point = json.dumps(settings["AuthorizationConfig"]["AccessPointId"])
                mounted[point] = mounted.get(point, 0) + 1
                assert settings["TransitEncryption"] == "ENABLED"
                assert settings["AuthorizationConfig"]["IAM"] == "ENABLED"

    parts = {"engine", "actuator", "bus", *prod.placement.zone_of}
    assert paths == {f"/own/{part}" for part in parts}
    assert len(users) == len(points)
    for point in points:
        permissions = point["RootDirectory"]["CreationInfo"]
        assert (permissions["OwnerUid"], permissions["Permissions"]) == (
            point["PosixUser"]["Uid"],
            "700",
        )
    # The three bus servers share one directory.
    assert sorted(mounted.values()) == [1] * (prod.agents + 2) + [3]
    assert one(prod_assembly, "AWS::EFS::FileSystem")["Properties"]["Encrypted"] is True


def test_each_task_has_its_own_uid_in_the_shared_directory_which_the_engine_owns(
    prod: Environment, prod_assembly: Path
) -> None:
    points = [
        point["Properties"]
        for point in resources(prod_assembly, "AWS::EFS::AccessPoint")
        if point["Properties"]["RootDirectory"]["Path"] == "/run"
    ]
    [engine] = [
        point["Properties"]
        for point in resources(prod_assembly, "AWS::EFS::AccessPoint")
        if point["Properties"]["RootDirectory"]["Path"] == "/own/engine"
    ]

    assert len({point["PosixUser"]["Uid"] for point in points}) == prod.agents + 3
    assert {point["RootDirectory"]["CreationInfo"]["OwnerUid"] for point in points} == {
        engine["PosixUser"]["Uid"]
    }
    assert {point["RootDirectory"]["CreationInfo"]["Permissions"] for point in points} == {"755"}


def containers(assembly: Path) -> Iterator[dict[str, Any]]:
    """Yield the container of each task of the swarm."""
    stack = template(assembly, "Compute")["Resources"].values()
    for resource in stack:
        if resource["Type"] == "AWS::ECS::TaskDefinition":
            yield from resource["Properties"]["ContainerDefinitions"]


def test_every_task_command_is_accepted_by_our_command_line(
    prod: Environment, prod_assembly: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    container_commands = set()
    for container in containers(prod_assembly):
        for variable in container["Environment"]:
            monkeypatch.setenv(variable["Name"], variable["Value"])
        words = container["Command"]

        args = make_parser().parse_args(words)

        container_commands.add((container["Name"], words[1]))
        assert (str(args.data_dir), str(args.private_dir)) == (SHARED_DIR, PRIVATE_DIR)
        mounts = {mount["ContainerPath"] for mount in container["MountPoints"]}
        assert {SHARED_DIR, PRIVATE_DIR} <= mounts
        if words[1] != "bus":
            assert [urlsplit(server).hostname for server in args.bus] == [
                f"bus-{number}.ic-prod.internal" for number in (1, 2, 3)
            ]
    assert {name for name, command in container_commands if command == "agent"} == set(
        prod.placement.zone_of
    )
    assert {command for _, command in container_commands} == {"engine", "actuator", "agent", "bus"}


def test_every_host_name_in_use_is_registered(prod_assembly: Path) -> None:
    named = {
        service["Properties"]["Name"]
        for service in resources(prod_assembly, "AWS::ServiceDiscovery::Service")
    }
    used = set(
        re.findall(r"([a-z0-9-]+)\.ic-prod\.internal", json.dumps([*containers(prod_assembly)]))
    )

    assert used == {"bus-1", "bus-2", "bus-3", "actuator"}
    # UI clients resolve the engine's name from the tunnel task.
    assert named == used | {"engine"}


def test_the_emulated_swarm_has_the_same_structure_as_one_in_an_account(
    prod: Environment, local: Environment, prod_assembly: Path, local_assembly: Path
) -> None:
    """Only the sizes, the image name and one extra monitored service differ."""

    def shape(assembly: Path, environment: Environment) -> dict[str, list[str]]:
        return {
            container["Name"]: [
                word.replace(f"ic-{environment.name}", "ic").replace(f"/{environment.name}/", "/")
                for word in container["Command"]
            ]
            for container in containers(assembly)
        }

    ours, theirs = shape(local_assembly, local), shape(prod_assembly, prod)

    assert ours.items() <= theirs.items()
    assert set(theirs) - set(ours) == set(prod.placement.zone_of) - set(local.placement.zone_of)
    assert set(services(local_assembly)) - {f"ic-local-{part}" for part in ours} == {"orders"}


def test_the_settings_of_the_emulated_swarm_match_its_environment(local: Environment) -> None:
    assert swarm_settings_problem(local) == ""


def test_a_task_can_write_only_to_its_own_directories(prod_assembly: Path) -> None:
    for container in containers(prod_assembly):
        assert container["ReadonlyRootFilesystem"] is True
        assert not container.get("Privileged")


def test_the_scratch_directory_of_a_task_is_writable_without_root(prod_assembly: Path) -> None:
    """Fargate makes root the owner of a task volume, but any user can write to a tmpfs."""
    for container in containers(prod_assembly):
        volumes = {mount["SourceVolume"] for mount in container["MountPoints"]}

        assert volumes == {"shared", "own"}
        assert [it["ContainerPath"] for it in container["LinuxParameters"]["Tmpfs"]] == ["/tmp"]


def test_the_swarm_and_its_bus_reach_each_other_and_aws_only(prod_assembly: Path) -> None:
    network = template(prod_assembly, "Networking")["Resources"].values()
    inbound = {
        rule["Properties"]["FromPort"]
        for rule in network
        if rule["Type"] == "AWS::EC2::SecurityGroupIngress"
    }
    outward = {
        egress["FromPort"]
        for group in network
        if group["Type"] == "AWS::EC2::SecurityGroup"
        for egress in group["Properties"].get("SecurityGroupEgress", [])
        if egress.get("CidrIp") == "0.0.0.0/0"
    }

    assert inbound == {4222, 6222, 4230, 2049}
    assert outward == {443}


# --- other resources ------------------------------------------------------------------------------


def test_alarms_are_deployed_before_the_stacks_that_roll_back_on_them(prod_assembly: Path) -> None:
    manifest = json.loads((prod_assembly / "manifest.json").read_bytes())["artifacts"]
    for part in ("Compute", "Api"):
        assert "Ic-prod-Monitoring" in manifest[f"Ic-prod-{part}"]["dependencies"]


def test_one_alarm_sums_up_all_others(prod_assembly: Path) -> None:
    names = {
        alarm["Properties"]["AlarmName"]
        for alarm in resources(prod_assembly, "AWS::CloudWatch::Alarm")
    }
    [bad] = resources(prod_assembly, "AWS::CloudWatch::CompositeAlarm")

    assert names == {f"ic-prod-{watch.name}" for watch in alarm_rules(NAMES)}
    assert set(re.findall(r'ALARM\("([^"]+)"\)', bad["Properties"]["AlarmRule"])) == names


def test_a_degraded_health_check_triggers_the_alarm(prod_assembly: Path) -> None:
    [counted] = resources(prod_assembly, "AWS::Logs::MetricFilter")
    [metric] = counted["Properties"]["MetricTransformations"]
    alarm = one(prod_assembly, "AWS::CloudWatch::Alarm", AlarmName="ic-prod-unhealthy")

    assert alarm["Properties"]["MetricName"] == metric["MetricName"]
    assert alarm["Properties"]["Namespace"] == metric["MetricNamespace"]


def test_every_alarm_uses_a_metric_that_is_published(prod_assembly: Path) -> None:
    """The engine and the health check write our metrics. DynamoDB's other metrics are per operation."""
    watched = {
        (alarm["Properties"]["Namespace"], alarm["Properties"]["MetricName"])
        for alarm in resources(prod_assembly, "AWS::CloudWatch::Alarm")
    }
    ours = {name for namespace, name in watched if namespace == metrics_publisher.NAMESPACE}

    assert ours == {metrics_publisher.HEARTBEAT, metrics_publisher.QUORUM_MISSING, UNHEALTHY}
    assert {name for namespace, name in watched if namespace == "AWS/DynamoDB"} == {
        "WriteThrottleEvents"
    }


def test_the_engine_is_configured_with_its_heartbeat_table(prod_assembly: Path) -> None:
    [engine] = [it for it in containers(prod_assembly) if it["Name"] == "engine"]
    variables = {it["Name"]: it["Value"] for it in engine["Environment"]}
    health = one(prod_assembly, "AWS::Lambda::Function", FunctionName="ic-prod-health")
    silent = one(prod_assembly, "AWS::CloudWatch::Alarm", AlarmName="ic-prod-engine-silent")

    home = metrics_publisher.aws_environment_from(variables)

    assert home == metrics_publisher.AwsEnvironment("prod", "ic-prod-state", BUILD)
    assert health["Properties"]["Environment"]["Variables"]["STATE_TABLE"] == home.table
    # A missing heartbeat notifies people but causes no rollback, because there is none before the
    # first engine starts.
    assert silent["Properties"]["TreatMissingData"] == "missing"
    assert silent["Properties"]["InsufficientDataActions"] == silent["Properties"]["AlarmActions"]
    assert silent["Properties"]["Dimensions"] == [{"Name": "Environment", "Value": "prod"}]


def test_a_monthly_budget_exists(prod: Environment, prod_assembly: Path) -> None:
    [budget] = resources(prod_assembly, "AWS::Budgets::Budget")

    assert budget["Properties"]["Budget"]["BudgetLimit"]["Amount"] == prod.budget_usd_per_month
    assert len(budget["Properties"]["NotificationsWithSubscribers"]) == 3


def test_the_knowledge_base_and_its_index_have_the_same_dimensions(local_assembly: Path) -> None:
    [index] = resources(local_assembly, "AWS::OpenSearchServerless::Index")
    [base] = resources(local_assembly, "AWS::Bedrock::KnowledgeBase")
    model = base["Properties"]["KnowledgeBaseConfiguration"]["VectorKnowledgeBaseConfiguration"]

    assert EMBEDDING_DIMENSIONS == 1536
    assert index["Properties"]["Mappings"]["Properties"]["embedding"]["Dimension"] == 1536
    assert model["EmbeddingModelArn"].endswith("/amazon.titan-embed-text-v1")


def test_the_guardrail_keeps_personal_data_and_topics_out(local_assembly: Path) -> None:
    guardrail = one(local_assembly, "AWS::Bedrock::Guardrail", Name="ic-local-scribe")
    data = guardrail["Properties"]["SensitiveInformationPolicyConfig"]["PiiEntitiesConfig"]
    topics = guardrail["Properties"]["TopicPolicyConfig"]["TopicsConfig"]

    assert {"EMAIL", "PASSWORD", "AWS_SECRET_KEY"} <= {entity["Type"] for entity in data}
    assert {topic["Type"] for topic in topics} == {"DENY"}
    assert len(topics) >= 2


def test_ssm_documents_accept_no_shell_metacharacters(prod_assembly: Path) -> None:
    found = list(resources(prod_assembly, "AWS::SSM::Document"))

    assert len(found) == len(DOCUMENTS)
    for document in found:
        content = document["Properties"]["Content"]
        lines = content["mainSteps"][0]["inputs"]["runCommand"]
        for name, parameter in content["parameters"].items():
            for word in ("a; b", "$(a)", "`a`", "-a", "a b", "a'b", "", "a\nb"):
                assert not re.fullmatch(parameter["allowedPattern"], word)
            assert all(
                f"'{{{{ {name} }}}}'" in line for line in lines if name in line and "{{" in line
            )


def test_no_template_contains_a_secret(prod_assembly: Path) -> None:
    for secret in resources(prod_assembly, "AWS::SecretsManager::Secret"):
        assert "SecretString" not in secret["Properties"]
        assert secret["Properties"]["GenerateSecretString"]["PasswordLength"] >= 32


def test_prod_refuses_to_be_deleted_and_local_does_not(
    prod_assembly: Path, local_assembly: Path
) -> None:
    for assembly, protected in ((prod_assembly, True), (local_assembly, False)):
        artifacts = json.loads((assembly / "manifest.json").read_bytes())["artifacts"].values()
        stacks = [one for one in artifacts if one["type"] == "aws:cloudformation:stack"]
        assert stacks
        assert {one["properties"].get("terminationProtection", False) for one in stacks} == {
            protected
        }


def test_only_a_rehearsal_is_deployed_to_be_unhealthy(
    prod: Environment, local_assembly: Path, tmp_path: Path
) -> None:
    health = one(local_assembly, "AWS::Lambda::Function", FunctionName="ic-local-health")
    variables = health["Properties"]["Environment"]["Variables"]

    assert variables["BUILD"] == BUILD
    assert "REHEARSAL" not in variables
    with pytest.raises(ValueError, match="can only be simulated on the emulator"):
        synthesise(prod, BUILD, tmp_path, unhealthy=True)


def test_cfn_lint_reports_nothing(prod_assembly: Path) -> None:
    check_with_cfn_lint(sorted(prod_assembly.glob("*.template.json")))


def check_with_cfn_lint(templates: list[Path]) -> None:
    """Fail if cfn-lint reports anything in the templates of one assembly."""
    repository = Path(__file__).resolve().parents[2]
    linted = subprocess.run(
        [
            str(Path(sys.executable).with_name("cfn-lint")),
            *("--config-file", str(repository / "infra" / "cfnlint.yaml")),
            *("--regions", "us-west-2", "--"),
            *map(str, templates),
        ],
        capture_output=True,
        text=True,
        cwd=templates[0].parent,
        check=False,
    )

    assert linted.stdout == ""
    assert linted.returncode == 0, linted.stderr
