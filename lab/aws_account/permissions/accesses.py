"""Derives the authorizations that AWS performs for a call.

The reference does not list every dependent action. These come from the services' own guides: the roles
of a task definition, tags at creation, the use of a launch template, and the keys of encrypted resources.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from lab.aws_account.endpoint import ReceivedCall, Request
from lab.aws_account.permissions.policies import DATA_KEY, Access, listed
from lab.aws_account.permissions.reference import UnknownToEvaluatorError, facts_of

Lookup = Callable[[str, Request], Request]
"""Makes a reading call as the account's owner."""

_PREFIXES = {"elbv2": "elasticloadbalancing", "tagging": "tag"}
_RESOURCES = {
    "cloudformation": {"StackName": "stack/{}/id"},
    "dynamodb": {"TableName": "table/{}"},
    "ecs": {
        **dict.fromkeys(("service", "services"), "service/{cluster}/{}"),
        **dict.fromkeys(("task", "tasks"), "task/{cluster}/{}"),
        "family": "task-definition/{}:*",
        "resourceArn": "{}",
    },
    "elasticloadbalancing": dict.fromkeys(("ListenerArn", "RuleArn", "TargetGroupArn"), "{}"),
    "kinesis": {"StreamName": "stream/{}"},
    "lambda": {"UUID": "event-source-mapping:{}", "FunctionName": "function:{}"},
    "logs": {"logGroupName": "log-group:{}:*"},
    "sns": {"TopicArn": "{}"},
}
"""By service, the parameters that name a call's resource. A call without one needs the resource ``*``."""


@dataclass(frozen=True)
class CallAnalysis:
    """One call in its account."""

    call: ReceivedCall
    account: str
    own_prefix: str
    """The start of the names of the deployment's resources, which its own key encrypts."""
    lookup: Lookup

    def accesses(self) -> Iterator[Access]:
        """Yield each action with its resource and the values of its condition keys."""
        service, _, name = self.call.api.partition(":")
        action, request = f"{_PREFIXES.get(service, service)}:{name}", self.call.parameters
        if service == "apigateway":
            method, path = self.call.operation.partition(":")[2].partition("?")[0].split()
            yield Access(
                f"apigateway:{method}",
                f"arn:aws:apigateway:{self.call.region}::{path.removeprefix('/v2')}",
            )
        elif action == "dynamodb:TransactWriteItems":
            for verb, item in (it for each in request["TransactItems"] for it in each.items()):
                yield from self._with_dependents(f"dynamodb:{verb}Item", item)
        elif action == "sqs:DeleteMessageBatch":
            yield from self._with_dependents("sqs:DeleteMessage", request)
        elif action != "sts:GetCallerIdentity":  # AWS answers it even against a denial.
            yield from self._with_dependents(action, request)

    def _with_dependents(self, action: str, request: Request) -> Iterator[Access]:
        facts = facts_of(action)
        for arn in self._resources(action, request) if facts.arn_formats else ["*"]:
            yield Access(action, arn, self._context(action, arn))
            yield from self._key_accesses(action, arn)
            if action == "ecs:RegisterTaskDefinition" and request.get("tags"):
                yield Access("ecs:TagResource", arn)
        if action in ("ecs:RegisterTaskDefinition", "ecs:UpdateService"):
            yield from self._task_roles(request)
        if any("LaunchTemplate" in it for it in request) and facts.is_write:
            yield from self._launch(request)
        is_needed = {
            ("ec2:DescribeLaunchTemplateVersions", "ssm:GetParameters"): "ResolveAlias" in request,
            ("autoscaling:UpdateAutoScalingGroup", "iam:PassRole"): "ServiceLinkedRoleARN"
            in request,
        }
        yield from (Access(it, "*") for it in facts.dependents if is_needed.get((action, it), True))

    def _arn(self, service: str, name: str) -> str:
        return (
            name
            if name.startswith("arn:")
            else f"arn:aws:{service}:{self.call.region}:{self.account}:{name}"
        )

    def _resources(self, action: str, request: Request) -> list[str]:
        service, names = action.partition(":")[0], list[str]()
        match service, request:
            case "autoscaling", {"AutoScalingGroupName": name}:
                found = self.lookup(
                    "autoscaling:DescribeAutoScalingGroups", {"AutoScalingGroupNames": [name]}
                )
                names = [it["AutoScalingGroupARN"] for it in found["AutoScalingGroups"]]
            case "events", {"Entries": entries}:
                names = [f"event-bus/{it.get('EventBusName', 'default')}" for it in entries]
            case "secretsmanager", {"SecretId": name} if action.endswith("Value"):
                names = [self.lookup("secretsmanager:DescribeSecret", {"SecretId": name})["ARN"]]
            case "sqs", {"QueueUrl": url}:
                names = [url.rpartition("/")[2]]
            case "ssm", {"Name": name}:
                names = [name if name.startswith("arn:") else f"parameter/{name.lstrip('/')}"]
            case _:
                cluster = request.get("cluster", "default").rpartition("/")[2]
                qualifier = f":{request['Qualifier']}" if "Qualifier" in request else ""
                names = [
                    (it if it.startswith("arn:") else form.format(it, cluster=cluster)) + qualifier
                    for key, form in _RESOURCES.get(service, {}).items()
                    for it in listed(request.get(key, []))
                ]
        return [self._arn(service, it) for it in names] or ["*"]

    def _context(self, action: str, arn: str) -> dict[str, str]:
        request = self.call.parameters
        if action == "cloudwatch:PutMetricData":
            return {"cloudwatch:namespace": request["Namespace"]}
        if action == "lambda:UpdateEventSourceMapping":
            mapping = self.lookup("lambda:GetEventSourceMapping", {"UUID": request["UUID"]})
            return {"lambda:FunctionArn": mapping["FunctionArn"]}
        if not action.startswith(("ecs:", "lambda:")):
            return {}
        tagged = self.lookup("resourcegroupstaggingapi:GetResources", {})["ResourceTagMappingList"]
        return {
            f"aws:ResourceTag/{tag['Key']}": tag["Value"]
            for it in tagged
            if it["ResourceARN"] == arn
            for tag in it["Tags"]
        }

    def _task_roles(self, definition: Request) -> Iterator[Access]:
        if name := definition.get("taskDefinition"):
            definition = self.lookup("ecs:DescribeTaskDefinition", {"taskDefinition": name})[
                "taskDefinition"
            ]
        for role in filter(None, map(definition.get, ("taskRoleArn", "executionRoleArn"))):
            for service in ("ecs-tasks.amazonaws.com", "ecs.amazonaws.com"):
                yield Access("iam:PassRole", role, {"iam:PassedToService": service})

    def _launch(self, request: Request) -> Iterator[Access]:
        """Yield what Auto Scaling checks when a group gets a launch template.

        See https://docs.aws.amazon.com/autoscaling/ec2/userguide/ec2-auto-scaling-launch-template-permissions.html.
        """
        named = {
            key.partition(".")[2]: it
            for key, it in request.items()
            if key.startswith("LaunchTemplate.")
        }
        if not (number := named.pop("Version", "")):
            raise UnknownToEvaluatorError("a launch template without a version")
        (version,) = self.lookup(
            "ec2:DescribeLaunchTemplateVersions", {**named, "Versions": [number]}
        )["LaunchTemplateVersions"]
        data, template = (
            version["LaunchTemplateData"],
            self._arn("ec2", f"launch-template/{version['LaunchTemplateId']}"),
        )
        own = (template, f"arn:aws:ec2:{self.call.region}::image/{data['ImageId']}")
        kinds = ("instance", "network-interface", "security-group", "subnet", "volume")
        for arn in (*own, *(self._arn("ec2", f"{it}/*") for it in kinds)):
            yield Access(
                "ec2:RunInstances",
                arn,
                {
                    "ec2:LaunchTemplate": template,
                    "ec2:IsLaunchTemplateResource": str(arn in own).lower(),
                },
            )
        if parameter := data["ImageId"].partition("resolve:ssm:")[2]:
            account = "" if parameter.startswith("/aws/") else self.account
            yield Access(
                "ssm:GetParameters",
                f"arn:aws:ssm:{self.call.region}:{account}:parameter/{parameter.lstrip('/')}",
            )
        for it in data.get("TagSpecifications", ()):
            yield Access(
                "ec2:CreateTags",
                self._arn("ec2", f"{it['ResourceType']}/*"),
                {"ec2:CreateAction": "RunInstances"},
            )
        for name in filter(None, data.get("IamInstanceProfile", {}).values()):
            profile = self.lookup(
                "iam:GetInstanceProfile", {"InstanceProfileName": name.rpartition("/")[2]}
            )
            for it in profile["InstanceProfile"]["Roles"]:
                yield Access(
                    "iam:PassRole", it["Arn"], {"iam:PassedToService": "ec2.amazonaws.com"}
                )

    def _key_accesses(self, action: str, arn: str) -> Iterator[Access]:
        service = action.partition(":")[0]
        context = {"kms:ViaService": f"{service}.{self.call.region}.amazonaws.com"}
        if service == "sns":
            context["kms:EncryptionContext:aws:sns:topicArn"] = arn
        if key := self._customer_key(action, arn):
            yield Access("kms:Decrypt", key, context)
            if service in ("kinesis", "sns"):
                yield Access("kms:GenerateDataKey", key, context)

    def _customer_key(self, action: str, arn: str) -> str:
        key: str | None = ""
        if action.startswith(("dynamodb:", "kinesis:", "sns:", "sqs:")) and self.own_prefix in arn:
            return DATA_KEY
        if action == "sns:Publish":
            key = self.lookup("sns:GetTopicAttributes", {"TopicArn": arn})["Attributes"].get(
                "KmsMasterKeyId"
            )
        elif action == "secretsmanager:GetSecretValue":
            key = self.lookup("secretsmanager:DescribeSecret", {"SecretId": arn}).get("KmsKeyId")
        elif action == "ssm:GetParameter":
            parameters = self.lookup("ssm:DescribeParameters", {})["Parameters"]
            key = next((it.get("KeyId", "") for it in parameters if it["ARN"] == arn), "")
        if not key or "alias/aws/" in key:
            return ""
        return str(self.lookup("kms:DescribeKey", {"KeyId": key})["KeyMetadata"]["Arn"])
