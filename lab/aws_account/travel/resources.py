"""Creates the travel account's resources by API calls, with the names and tags that the CDK gives."""

import io
import json
import sys
import zipfile
from pathlib import Path
from typing import Any

from infra.environments import LOCAL_ACCOUNT
from lab.aws_account.resources import IMAGE, TASK_PORT, Resources
from lab.aws_account.stores import DB_PORT

API, WEB, MAILER = (
    "Booking-ApiServiceC9037CF0-Xq3LmT8vRk2d",
    "Booking-WebService7F8A1763-b5NwJ0yHc4Ze",
    "Mailer-WorkerService99815FA9-Tg7uDs1oPa6K",
)
API_TARGETS, WEB_TARGETS, PORTAL_TARGETS = (
    "Bookin-ApiTa-K3V9XQ2M7HDL",
    "Bookin-WebTa-8RZC4WN1FJ6T",
    "Portal-Fleet-5GYB0PE7SU2A",
)
AURORA, PORTAL_DB = "booking-databaseb269d8bb-h2kx7qwe4mzt", "portal-postgres9dc8bb04-r8vn3jcy5lfa"
MEMBERS = ("booking-databaseinstance1844f58fd-u6pd", "booking-databaseinstance2aa380dee-g1sw")
GROUP, QUEUE = "Portal-FleetASG88E55852-Vd4hQ9zLe1Bn", "Mailer-Outbox4A7E3555-Jc8fW2rYt5Mx"
FUNCTION, TABLE = "Invoices-Render886CB40B-Ep6sK3aZu9Gw", "Invoices-TableCD117FA1-1N7QH4TB0XVC"
REST_API, DB_DOMAIN = "InvoicesApi", "c9akciq32xyz.us-east-1.rds.test"
SQS_URL = f"https://sqs.us-east-1.amazonaws.com/{LOCAL_ACCOUNT}/"
"""Only a part of the queue's identifier. Every call goes to the emulator."""
VERSIONS = {
    API: {"app": "2.8.3", "log-router": "2.32.0"},
    WEB: {"app": "5.1.0"},
    MAILER: {"worker": "1.4.2"},
}
_HANDLER = """
import os, time

def handler(event, context):
    time.sleep(3.2)  # Stands for rendering a PDF.
    import boto3
    boto3.client("dynamodb").put_item(TableName=os.environ["TABLE_NAME"], Item={"pk": {"S": "1"}})
    return {"statusCode": 200}
"""


def stack_of(name: str) -> str:
    return name.partition("-")[0].title()


def cluster_of(service: str) -> str:
    return f"{stack_of(service)}-ClusterEB0386A7-m4Rt9WcQ"


def family_of(service: str) -> str:
    return service.partition("Service")[0].replace("-", "") + "TaskDef51D80572"


def function_code(first_line: str = "") -> bytes:
    with zipfile.ZipFile(code := io.BytesIO(), "w") as archive:
        archive.writestr("index.py", first_line + _HANDLER)
    return code.getvalue()


class TravelResources(Resources):
    """The stacks Booking, Portal, Mailer and Invoices. The first three have a VPC each."""

    def create(self) -> None:
        aws, ids = self._aws, self.ids
        for stack in ("Booking", "Portal", "Mailer"):
            self._network(stack)
        self._balancer("Booking", WEB_TARGETS, API_TARGETS)
        self._balancer("Portal", PORTAL_TARGETS)
        data: dict[str, object] = {
            "ImageId": IMAGE,
            "InstanceType": "t3.small",
            "SecurityGroupIds": [ids["PortalApp"]],
        }
        data["InstanceMarketOptions"] = {"MarketType": "spot"}
        template = aws("ec2").create_launch_template(
            LaunchTemplateName=GROUP, LaunchTemplateData=data
        )
        ids["template"] = template["LaunchTemplate"]["LaunchTemplateId"]
        secret = {"Name": "DatabaseSecret3B817195-Lw2e", "SecretString": self._password}
        ids["secret"] = aws("secretsmanager").create_secret(**secret)["ARN"]
        ids["queue"] = self._queue(QUEUE)
        self._grant(MAILER, "ecs-tasks", ids["queue"], "sqs:ReceiveMessage", "sqs:DeleteMessage")
        for service in (API, WEB):
            self._grant(service, "ecs-tasks", ids["secret"], "secretsmanager:GetSecretValue")
        for service, targets in ((API, API_TARGETS), (WEB, WEB_TARGETS), (MAILER, "")):
            self._service(service, targets)
        self._function()
        self._rest_api()

    def task_definition(self, service: str, versions: dict[str, str]) -> str:
        """Register a revision in which some containers have other image tags, and return its ARN."""
        family, program = family_of(service), str(Path(__file__).with_name("task.py"))
        options = {"awslogs-group": f"{family}-Logs", "awslogs-stream-prefix": "travel"}
        targets = {API: API_TARGETS, WEB: WEB_TARGETS}.get(service, "")
        containers: list[dict[str, Any]] = [
            {
                "name": name,
                "image": f"registry.travel.test/{name}/shell:{version}",
                "essential": True,
                "command": [sys.executable, "-P", program, name, str(self._state), targets],
                "environment": [{"name": "VERSION", "value": version}],
                "portMappings": [{"containerPort": TASK_PORT}] * (name == "app"),
                "logConfiguration": {
                    "logDriver": "awslogs",
                    "options": {**options, "awslogs-region": "us-east-1"},
                },
            }
            for name, version in (VERSIONS[service] | versions).items()
        ]
        variables = {
            API: {"PGHOST": f"{MEMBERS[0]}.{DB_DOMAIN}"},
            MAILER: {"QUEUE_URL": SQS_URL + QUEUE, "PROVIDER_URL": "https://api.mail.test/v3/send"},
        }.get(service, {})
        containers[0]["environment"] += [
            {"name": key, "value": it} for key, it in variables.items()
        ]
        if service == API:
            containers[0]["secrets"] = [{"name": "PGPASSWORD", "valueFrom": self.ids["secret"]}]
        settings = {"family": family, "networkMode": "awsvpc", "cpu": "512", "memory": "1024"}
        settings |= dict.fromkeys(("taskRoleArn", "executionRoleArn"), self.ids[f"{service} role"])
        found = self._aws("ecs").register_task_definition(
            **settings, containerDefinitions=containers
        )
        return str(found["taskDefinition"]["taskDefinitionArn"])

    def _network(self, stack: str) -> None:
        ec2, ids = self._aws("ec2"), self.ids
        vpc = ids[f"{stack}Vpc"] = ec2.create_vpc(CidrBlock="10.0.0.0/16")["Vpc"]["VpcId"]
        for number, name in enumerate(("Public", "Private", "Public2")):
            subnet = ec2.create_subnet(VpcId=vpc, CidrBlock=f"10.0.{number}.0/24")
            ids[stack + name] = subnet["Subnet"]["SubnetId"]
        internet = ec2.create_internet_gateway()["InternetGateway"]["InternetGatewayId"]
        ec2.attach_internet_gateway(InternetGatewayId=internet, VpcId=vpc)
        nat = ec2.create_nat_gateway(SubnetId=ids[f"{stack}Public"])["NatGateway"]["NatGatewayId"]
        ids[f"{stack}Nat"] = nat
        for name in ("Public", "Private", "Public2"):
            table = ids[f"{stack}{name}Routes"] = ec2.create_route_table(VpcId=vpc)["RouteTable"][
                "RouteTableId"
            ]
            target = {"NatGatewayId": nat} if name == "Private" else {"GatewayId": internet}
            ec2.create_route(RouteTableId=table, DestinationCidrBlock="0.0.0.0/0", **target)
            ec2.associate_route_table(RouteTableId=table, SubnetId=ids[stack + name])
        for name in ("Alb", "App", "Db"):
            names = {"GroupName": f"{stack}-{name}SecurityGroup580F65A6", "Description": name}
            ids[stack + name] = ec2.create_security_group(**names, VpcId=vpc)["GroupId"]

    def _balancer(self, stack: str, default: str, *for_api: str) -> None:
        ec2, elb, ids = self._aws("ec2"), self._aws("elbv2"), self.ids
        alb, app, anyone = f"{stack}Alb", f"{stack}App", {"IpRanges": [{"CidrIp": "0.0.0.0/0"}]}
        http = {"IpProtocol": "tcp", "FromPort": 80, "ToPort": 80, **anyone}
        ec2.authorize_security_group_ingress(GroupId=ids[alb], IpPermissions=[http])
        ec2.authorize_security_group_ingress(**self.rule(app, alb, TASK_PORT))
        ec2.authorize_security_group_ingress(**self.rule(f"{stack}Db", app, DB_PORT))
        ec2.revoke_security_group_egress(
            GroupId=ids[alb], IpPermissions=[{"IpProtocol": "-1", **anyone}]
        )
        ec2.authorize_security_group_egress(**self.rule(alb, app, TASK_PORT))
        subnets = [ids[f"{stack}Public"], ids[f"{stack}Public2"]]
        ids[stack] = elb.create_load_balancer(
            Name=f"{stack[:6]}-Alb16-Zk5TqB8wNe3H", Subnets=subnets, SecurityGroups=[ids[alb]]
        )["LoadBalancers"][0]["LoadBalancerArn"]
        alike = {"Protocol": "HTTP", "Port": TASK_PORT, "VpcId": ids[f"{stack}Vpc"]}
        alike |= {"HealthCheckPath": "/healthz", "TargetType": "ip" if for_api else "instance"}
        for name in (default, *for_api):
            (group,) = elb.create_target_group(Name=name, **alike)["TargetGroups"]
            ids[name] = group["TargetGroupArn"]
        port = {"LoadBalancerArn": ids[stack], "Protocol": "HTTP", "Port": 80}
        (listener,) = elb.create_listener(**port, DefaultActions=self.forward(default))["Listeners"]
        rule = {"Priority": 10, "Conditions": [{"Field": "path-pattern", "Values": ["/api/*"]}]}
        for name in for_api:
            elb.create_rule(**rule, ListenerArn=listener["ListenerArn"], Actions=self.forward(name))

    def _grant(self, owner: str, principal: str, resource: str, *actions: str) -> None:
        name = f"{owner[:-21]}Role1EDB4A67"
        self.ids[f"{owner} role"] = self._role(name, principal)
        allowed = {"Effect": "Allow", "Action": actions, "Resource": resource}
        policy = json.dumps({"Version": "2012-10-17", "Statement": [allowed]})
        self._aws("iam").put_role_policy(RoleName=name, PolicyName="Default", PolicyDocument=policy)

    def _service(self, name: str, targets: str) -> None:
        ecs, ids, stack = self._aws("ecs"), self.ids, stack_of(name)
        ecs.create_cluster(clusterName=cluster_of(name))
        self._aws("logs").create_log_group(logGroupName=f"{family_of(name)}-Logs")
        network = {"subnets": [ids[f"{stack}Private"]], "securityGroups": [ids[f"{stack}App"]]}
        port = {"containerName": "app", "containerPort": TASK_PORT}
        ids[name] = ecs.create_service(
            cluster=cluster_of(name),
            serviceName=name,
            taskDefinition=self.task_definition(name, {}),
            desiredCount=2 if name == API else 1,
            launchType="FARGATE",
            # The worker must never run twice, so its old task stops first.
            deploymentConfiguration={
                "minimumHealthyPercent": 50 if targets else 0,
                "maximumPercent": 200 if targets else 100,
                "deploymentCircuitBreaker": {"enable": not targets, "rollback": False},
            },
            networkConfiguration={"awsvpcConfiguration": {**network, "assignPublicIp": "DISABLED"}},
            loadBalancers=[{"targetGroupArn": ids[targets], **port}] if targets else [],
        )["service"]["serviceArn"]

    def _function(self) -> None:
        self.ids[TABLE] = self._aws("dynamodb").create_table(
            TableName=TABLE,
            BillingMode="PAY_PER_REQUEST",
            KeySchema=[{"AttributeName": "pk", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "pk", "AttributeType": "S"}],
        )["TableDescription"]["TableArn"]
        self._grant(FUNCTION, "lambda", self.ids[TABLE], "dynamodb:PutItem")
        self.ids[FUNCTION] = self._aws("lambda").create_function(
            FunctionName=FUNCTION,
            Runtime="python3.14",
            Role=self.ids[f"{FUNCTION} role"],
            Handler="index.handler",
            Code={"ZipFile": function_code()},
            Timeout=25,
            Environment={"Variables": {"TABLE_NAME": TABLE}},
        )["FunctionArn"]
        caller = {"Action": "lambda:InvokeFunction", "Principal": "apigateway.amazonaws.com"}
        self._aws("lambda").add_permission(FunctionName=FUNCTION, StatementId="Api", **caller)

    def _rest_api(self) -> None:
        gateway = self._aws("apigateway")
        api = self.ids[REST_API] = gateway.create_rest_api(name=REST_API)["id"]
        (root,) = gateway.get_resources(restApiId=api)["items"]
        proxy = gateway.create_resource(restApiId=api, parentId=root["id"], pathPart="{proxy+}")
        method = {"restApiId": api, "resourceId": proxy["id"], "httpMethod": "ANY"}
        uri = f"arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/{self.ids[FUNCTION]}/invocations"
        gateway.put_method(**method, authorizationType="NONE")
        gateway.put_integration(**method, type="AWS_PROXY", integrationHttpMethod="POST", uri=uri)
        gateway.create_deployment(restApiId=api, stageName="prod")
