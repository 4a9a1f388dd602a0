"""Creates the sample account's resources in the emulator."""

import io
import json
import sys
import zipfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from infra.environments import LOCAL_ACCOUNT
from infra.target import AwsClient
from lab.aws_account.stores import CACHE_HOST, CACHE_PORT, DB_HOST, DB_PORT

HERE = Path(__file__).parent
SHOP_HOST, ORDERS_HOST = "www.shop.test", "orders.shop.test"
TABLE_ARN = f"arn:aws:dynamodb:us-east-1:{LOCAL_ACCOUNT}:table/carts"
TASK_PORT = 8000
IMAGE = "ami-12c6146b"


class Resources:
    """The ids of an account's resources, and the calls that all accounts make alike."""

    def __init__(self, client: Callable[[str], AwsClient], state: Path, password: str) -> None:
        self._aws, self._state, self._password = client, state, password
        self.ids: dict[str, str] = {}

    def rule(self, group: str, source: str, port: int) -> dict[str, Any]:
        """Return the parameters that add or remove the rule by which ``group`` admits ``source``."""
        ports = {"IpProtocol": "tcp", "FromPort": port, "ToPort": port}
        pairs = [{"GroupId": self.ids[source]}]
        return {"GroupId": self.ids[group], "IpPermissions": [{**ports, "UserIdGroupPairs": pairs}]}

    def forward(self, group: str) -> list[dict[str, str]]:
        return [{"Type": "forward", "TargetGroupArn": self.ids[group]}]

    def _role(self, name: str, service: str) -> str:
        trusted = {
            "Effect": "Allow",
            "Principal": {"Service": f"{service}.amazonaws.com"},
            "Action": "sts:AssumeRole",
        }
        policy = json.dumps({"Version": "2012-10-17", "Statement": [trusted]})
        return str(
            self._aws("iam").create_role(RoleName=name, AssumeRolePolicyDocument=policy)["Role"][
                "Arn"
            ]
        )

    def _queue(self, name: str, **attributes: str) -> str:
        self.ids[name] = self._aws("sqs").create_queue(QueueName=name, Attributes=attributes)[
            "QueueUrl"
        ]
        return f"arn:aws:sqs:us-east-1:{LOCAL_ACCOUNT}:{name}"


class SampleResources(Resources):
    """A site on ECS, an API on Lambda, a queue with its consumer, and a launch template."""

    def create(self) -> None:
        subnets = self._network()
        self._balancer(subnets)
        self._services(subnets)
        self._functions()
        self.ids["template"] = self._aws("ec2").create_launch_template(
            LaunchTemplateName="reports",
            LaunchTemplateData={"ImageId": IMAGE, "InstanceType": "t3.small"},
        )["LaunchTemplate"]["LaunchTemplateId"]

    def task_definition(self, name: str, image: str = "shell:1", **changed: str) -> str:
        """Register a revision, and return its ARN. An empty value removes a variable."""
        own = {
            "CACHE_HOST": CACHE_HOST,
            "CACHE_PASSWORD": self._password,
            "ORDERS_URL": f"http://{ORDERS_HOST}",
        }
        variables = {
            "SHOP_REGION": "us",
            **(own if name == "web" else {"DB_HOST": DB_HOST}),
            **changed,
        }
        options = {
            "awslogs-group": f"/ecs/{name}",
            "awslogs-region": "us-east-1",
            "awslogs-stream-prefix": "ecs",
        }
        container = {
            "name": name,
            "image": image,
            "essential": True,
            "command": [sys.executable, "-P", str(HERE / "task.py"), name, str(self._state)],
            "environment": [{"name": key, "value": it} for key, it in variables.items() if it],
            "secrets": [{"name": "DB_PASSWORD", "valueFrom": self.ids["secret"]}]
            * (name == "orders"),
            "logConfiguration": {"logDriver": "awslogs", "options": options},
        }
        found = self._aws("ecs").register_task_definition(
            family=name,
            networkMode="awsvpc",
            cpu="256",
            memory="512",
            executionRoleArn=self.ids["task role"],
            containerDefinitions=[container],
        )
        return str(found["taskDefinition"]["taskDefinitionArn"])

    def environment(self, **variables: str) -> dict[str, Any]:
        return {"Variables": {"STATE": str(self._state), **variables}}

    def _network(self) -> list[str]:
        ec2, ids = self._aws("ec2"), self.ids
        ids["vpc"] = ec2.create_vpc(CidrBlock="10.0.0.0/16")["Vpc"]["VpcId"]
        for name in ("public", "app", "data"):
            ids[name] = ec2.create_security_group(
                GroupName=name, Description=name, VpcId=ids["vpc"]
            )["GroupId"]
        for it in (
            ("app", "public", TASK_PORT),
            ("data", "app", DB_PORT),
            ("data", "app", CACHE_PORT),
        ):
            ec2.authorize_security_group_ingress(**self.rule(*it))
        blocks = ("10.0.1.0/24", "10.0.2.0/24")
        return [
            ec2.create_subnet(VpcId=ids["vpc"], CidrBlock=it)["Subnet"]["SubnetId"] for it in blocks
        ]

    def _balancer(self, subnets: list[str]) -> None:
        elb, dns, ids = self._aws("elbv2"), self._aws("route53"), self.ids
        (balancer,) = elb.create_load_balancer(
            Name="shop", Subnets=subnets, SecurityGroups=[ids["public"]]
        )["LoadBalancers"]
        ids["balancer"] = balancer["LoadBalancerArn"]
        for name in ("web", "orders", "web-green"):
            ids[name] = elb.create_target_group(
                Name=name,
                Protocol="HTTP",
                Port=TASK_PORT,
                VpcId=ids["vpc"],
                TargetType="ip",
                HealthCheckPath="/health",
            )["TargetGroups"][0]["TargetGroupArn"]
        ids["listener"] = elb.create_listener(
            LoadBalancerArn=ids["balancer"],
            Protocol="HTTP",
            Port=80,
            DefaultActions=self.forward("web"),
        )["Listeners"][0]["ListenerArn"]
        by_host = [{"Field": "host-header", "Values": [ORDERS_HOST]}]
        elb.create_rule(
            ListenerArn=ids["listener"],
            Priority=1,
            Conditions=by_host,
            Actions=self.forward("orders"),
        )
        zone = dns.create_hosted_zone(Name="shop.test", CallerReference="shop")["HostedZone"]["Id"]
        record = {"Type": "CNAME", "TTL": 60, "ResourceRecords": [{"Value": balancer["DNSName"]}]}
        changes = [
            {"Action": "CREATE", "ResourceRecordSet": {"Name": it, **record}}
            for it in (SHOP_HOST, ORDERS_HOST)
        ]
        dns.change_resource_record_sets(HostedZoneId=zone, ChangeBatch={"Changes": changes})

    def _services(self, subnets: list[str]) -> None:
        aws, ids = self._aws, self.ids
        ids["secret"] = aws("secretsmanager").create_secret(
            Name="orders-db", SecretString=self._password
        )["ARN"]
        ids["task role"] = self._role("shop-tasks", "ecs-tasks")
        aws("ecs").create_cluster(clusterName="shop")
        for name in ("web", "orders"):
            aws("logs").create_log_group(logGroupName=f"/ecs/{name}")
            aws("ecs").create_service(
                cluster="shop",
                serviceName=name,
                taskDefinition=self.task_definition(name),
                desiredCount=2,
                launchType="FARGATE",
                networkConfiguration={
                    "awsvpcConfiguration": {"subnets": subnets, "securityGroups": [ids["app"]]}
                },
                loadBalancers=[
                    {"targetGroupArn": ids[name], "containerName": name, "containerPort": TASK_PORT}
                ],
            )

    def _functions(self) -> None:
        aws, ids, code = self._aws, self.ids, io.BytesIO()
        aws("dynamodb").create_table(
            TableName="carts",
            BillingMode="PAY_PER_REQUEST",
            KeySchema=[{"AttributeName": "pk", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "pk", "AttributeType": "S"}],
        )
        with zipfile.ZipFile(code, "w") as archive:
            archive.write(HERE / "function.py", "function.py")
        for name, variables in (("api", {"TABLE": "carts"}), ("worker", {})):
            aws("lambda").create_function(
                FunctionName=name,
                Runtime="python3.14",
                Role=self._role(name, "lambda"),
                Handler="function.handler",
                Code={"ZipFile": code.getvalue()},
                Timeout=20,
                Environment=self.environment(**variables),
                Publish=name == "api",
            )
        alias = aws("lambda").create_alias(FunctionName="api", Name="live", FunctionVersion="1")[
            "AliasArn"
        ]
        allowed = {"Effect": "Allow", "Action": "dynamodb:PutItem", "Resource": TABLE_ARN}
        policy = json.dumps({"Version": "2012-10-17", "Statement": [allowed]})
        aws("iam").put_role_policy(RoleName="api", PolicyName="carts", PolicyDocument=policy)
        redrive = json.dumps(
            {"deadLetterTargetArn": self._queue("jobs-dead"), "maxReceiveCount": 2}
        )
        jobs = self._queue("jobs", VisibilityTimeout="20", RedrivePolicy=redrive)
        ids["mapping"] = aws("lambda").create_event_source_mapping(
            EventSourceArn=jobs, FunctionName="worker"
        )["UUID"]
        gateway = aws("apigatewayv2")
        api = ids["gateway"] = gateway.create_api(Name="cart-api", ProtocolType="HTTP")["ApiId"]
        target = gateway.create_integration(
            ApiId=api, IntegrationType="AWS_PROXY", IntegrationUri=alias, PayloadFormatVersion="2.0"
        )["IntegrationId"]
        gateway.create_route(ApiId=api, RouteKey="GET /cart", Target=f"integrations/{target}")
        gateway.create_stage(ApiId=api, StageName="prod", AutoDeploy=True)
