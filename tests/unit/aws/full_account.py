"""The account in memory, with a resource for each kind of fix."""

from types import SimpleNamespace

from botocore import xform_name
from botocore.validate import validate_parameters

from lab.aws_account.scaling_group import ScalingGroup
from tests.unit.aws.account import REGION, SESSION, TARGETS, Account, arn, model

HANDWRITTEN = """
[[service]]
name = "legacy"
resource = { type = "ecs", cluster = "shop", service = "orders" }
"""
ROLE = "arn:aws:iam::111122223333:role/"


class FullAccount(Account):
    """Adds an alias, a listener rule, an Auto Scaling group, and an encrypted topic and secret."""

    region_name = REGION.name

    def __init__(self):
        super().__init__()
        self.requests = []
        self.function["Version"] = "1"
        group, forward = ScalingGroup(), [{"Type": "forward", "TargetGroupArn": TARGETS}]
        group.template_id = "lt-1"
        group.settings = {
            "AutoScalingGroupARN": arn(
                "autoscaling", "autoScalingGroup:1:autoScalingGroupName/reports"
            )
        }
        data = {
            "ImageId": "resolve:ssm:/images/reports",
            "IamInstanceProfile": {"Name": "reports"},
            "TagSpecifications": [{"ResourceType": "instance"}],
        }
        version = {"LaunchTemplateId": "lt-1", "LaunchTemplateName": "reports", "VersionNumber": 1}
        listener, rule = (
            arn("elasticloadbalancing", it)
            for it in ("listener/app/shop/1/3", "listener-rule/app/shop/1/3/4")
        )
        self.responses = {
            "DescribeAutoScalingGroups": group.imitations["autoscaling:DescribeAutoScalingGroups"](
                {}
            ),
            "DescribeKey": {"KeyMetadata": {"Arn": arn("kms", "key/1")}},
            "DescribeLaunchTemplateVersions": {
                "LaunchTemplateVersions": [version | {"LaunchTemplateData": data}]
            },
            "DescribeListeners": {
                "Listeners": [{"ListenerArn": listener, "Port": 80, "DefaultActions": forward}]
            },
            "DescribeRules": {"Rules": [{"RuleArn": rule, "Priority": "1", "Actions": forward}]},
            "DescribeSecret": {
                "ARN": arn("secretsmanager", "secret:pager-a1b2c3"),
                "KmsKeyId": "1",
            },
            "GetEventSourceMapping": self.mapping,
            "GetInstanceProfile": {"InstanceProfile": {"Roles": [{"Arn": f"{ROLE}reports"}]}},
            "GetTopicAttributes": {"Attributes": {"KmsMasterKeyId": "1"}},
            "ListAliases": {"Aliases": [{"Name": "live", "FunctionVersion": "1"}]},
        }

    def _definition(self):
        found = super()._definition()
        found["taskDefinition"] |= {
            "taskRoleArn": f"{ROLE}orders",
            "executionRoleArn": f"{ROLE}pull",
        }
        return found

    def send(self, operation, request, *_):
        self.requests.append((operation, request))
        return super().send(operation, request)

    def client(self, service, **_):
        """Return an object with the methods of boto3's client."""

        def method(operation):
            def call(**request):
                validate_parameters(request, model(operation).input_shape)
                self.requests.append((operation, request))
                return self.respond(operation, request)

            return call

        methods = {
            xform_name(it): method(f"{service}:{it}")
            for it in SESSION.get_service_model(service).operation_names
        }
        return SimpleNamespace(meta=SimpleNamespace(region_name=REGION.name), **methods)
