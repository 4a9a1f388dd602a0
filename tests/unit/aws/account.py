"""An account in memory, whose requests and responses are validated against botocore's models."""

import json
from collections import Counter
from datetime import UTC, datetime, timedelta
from functools import cache

import botocore.session
from botocore.validate import validate_parameters

from engine.integrations.aws.model import Key, Kind
from engine.integrations.aws.operations import READS, Region
from engine.integrations.aws.reader import CallFailure, Reader
from engine.integrations.aws.resources.inventory import read_inventory
from engine.integrations.aws.resources.owners import read_owners
from engine.integrations.aws.survey import Surveyor
from engine.observe.checks.settings import ChecksConfig
from engine.server.account_inspection import inspection_of
from tests.unit.core.aws.stacks import CloudFormation

SESSION = botocore.session.get_session()
REGION = Region("eu-west-1")
ORDERS, THUMBS = Key(Kind.ECS, "shop/orders"), Key(Kind.FUNCTION, "thumbs")
SITE, DB_HOST, SECRET = "shop-1.elb.test", "db.abc.rds.test", "Zq81-not-for-output"
_service_model = cache(SESSION.get_service_model)


def model(operation):
    service, _, name = operation.partition(":")
    return _service_model(service).operation_model(name)


def arn(service, name):
    return f"arn:aws:{service}:eu-west-1:111122223333:{name}"


BALANCER = arn("elasticloadbalancing", "loadbalancer/app/shop/1")
TARGETS = arn("elasticloadbalancing", "targetgroup/orders/2")


class Account:
    """A load balancer before the ECS service orders and its database, and a function on a queue."""

    def __init__(self):
        self.now = datetime(2027, 1, 1, 12, tzinfo=UTC)
        self.calls, self.errors, self.writes = Counter(), {}, []
        self.metrics = {"RequestCount": lambda _: 100, "Invocations": lambda _: 50}
        self.logs, self.trail, self.alarms, self.scaled, self.tags, self.tasks = (
            [],
            [],
            [],
            [],
            [],
            [],
        )
        self.service = {
            "serviceName": "orders",
            "serviceArn": arn("ecs", "service/shop/orders"),
            "status": "ACTIVE",
            "desiredCount": 2,
            "loadBalancers": [{"targetGroupArn": TARGETS}],
            "networkConfiguration": {
                "awsvpcConfiguration": {"subnets": ["subnet-1"], "securityGroups": ["sg-app"]}
            },
        }
        self.deploy(1, minutes=5_000)
        self.target_health = {"State": "healthy"}
        self.admitted = [{"GroupId": "sg-app"}]
        self.database = {
            "DBInstanceIdentifier": "shop-db",
            "DBInstanceStatus": "available",
            "Engine": "postgres",
            "Endpoint": {"Address": DB_HOST, "Port": 5432},
            "VpcSecurityGroups": [{"VpcSecurityGroupId": "sg-db"}],
        }
        self.function = {
            "FunctionName": "thumbs",
            "FunctionArn": arn("lambda", "function:thumbs"),
            "CodeSha256": "abc",
            "Role": arn("iam", "role/thumbs"),
            "LastModified": "2026-11-01T10:00:00.000+0000",
        }
        self.mapping = {
            "UUID": "1" * 36,
            "State": "Enabled",
            "FunctionArn": self.function["FunctionArn"],
            "EventSourceArn": arn("sqs", "jobs"),
        }
        self.concurrency, self.messages = {}, 0
        self.cloudformation = CloudFormation()
        self.cloudformation.add("shop", ("ECS::Service", self.service["serviceArn"]))
        self.definition_status, self.definition_tags = "ACTIVE", []
        self.responses, self.container, self.sidecars = {}, {}, []
        self.max_age_s = lambda _: 0
        self.copies = [""]
        """The suffixes of the names under which the service, the function and the queue exist."""

    def ago(self, minutes):
        return self.now - timedelta(minutes=minutes)

    def deploy(self, revision, minutes, running=2):
        definition, at = arn("ecs", f"task-definition/orders:{revision}"), self.ago(minutes)
        self.deployment = {
            "id": f"ecs-svc/{revision}",
            "status": "PRIMARY",
            "taskDefinition": definition,
            "runningCount": running,
            "createdAt": at,
            "updatedAt": at,
            "rolloutState": "COMPLETED" if running else "IN_PROGRESS",
        }
        self.service |= {
            "taskDefinition": definition,
            "runningCount": running,
            "deployments": [self.deployment],
        }
        self.tasks = []
        for _ in range(running):
            self.add_task(minutes)

    def add_task(self, minutes, status="RUNNING", **more):
        self.tasks.append(
            {
                "taskArn": arn("ecs", f"task/shop/t{len(self.tasks)}"),
                "taskDefinitionArn": self.service["taskDefinition"],
                "createdAt": self.ago(minutes),
                "desiredStatus": status,
                "lastStatus": status,
                **more,
            }
        )

    def crash_loop(self, **container):
        self.deploy(2, minutes=4, running=0)
        for it in (3, 2):
            self.add_task(
                it,
                "STOPPED",
                stoppedAt=self.ago(it - 0.2),
                stopCode="EssentialContainerExited",
                containers=[{"exitCode": 1, **container}],
            )

    def raise_metric(self, name, value, minutes=5):
        since = self.ago(minutes)
        self.metrics[name] = lambda at: value * (at >= since)

    def fail(self, error="", percent=100, tasks=("t0", "t1")):
        """Let the requests of orders fail for the last five minutes."""
        self.raise_metric("HTTPCode_Target_5XX_Count", percent)
        for it in tasks if error else ():
            self.log("orders", error, f"ecs/orders/{it}")

    def log(self, group, error, stream="s", minutes=5):
        for it in range(10 * minutes, 0, -1):
            event = {
                "timestamp": int(1_000 * self.ago(it / 10).timestamp()),
                "message": f"ERROR {error}",
                "logStreamName": stream,
            }
            self.logs.append((group, event))

    def record_call(self, name, minutes, **parameters):
        identity = {
            "type": "AssumedRole",
            "arn": "arn:aws:sts::111122223333:assumed-role/ci-deploy/run-7",
        }
        event = json.dumps({"userIdentity": identity, "requestParameters": parameters})
        self.trail.append(
            {"EventName": name, "EventTime": self.ago(minutes), "CloudTrailEvent": event}
        )

    def send(self, operation, request, *_):
        validate_parameters(request, model(operation).input_shape)
        self.calls[operation] += 1
        if code := self.errors.get(operation) or self.errors.get("*"):
            return CallFailure(operation, code)
        if operation not in READS:
            return self._write(operation, request)
        response = self.respond(operation, request)
        if response:
            validate_parameters(response, model(operation).output_shape)
        return response

    def _write(self, operation, request):
        self.writes.append((operation, request))
        if operation == "ecs:RegisterTaskDefinition":
            return {"taskDefinition": {"taskDefinitionArn": arn("ecs", "task-definition/orders:3")}}
        self.definition_tags = request.get("tags", self.definition_tags)
        if "taskDefinition" in request:
            self.deploy(request["taskDefinition"].rpartition(":")[2], minutes=0)
        return {}

    def respond(self, operation, request):
        if (name := operation.partition(":")[2]) in self.responses:
            return self.responses[name]
        responders = {
            "GetCallerIdentity": lambda: {
                "Account": "111122223333",
                "Arn": arn("iam", "user/on-call"),
            },
            "GetResources": lambda: {
                "ResourceTagMappingList": [
                    {"ResourceARN": self.service["serviceArn"], "Tags": self.tags}
                ]
            },
            "ListStacks": lambda: self.cloudformation.ListStacks(**request),
            "ListStackResources": lambda: self.cloudformation.ListStackResources(**request),
            "ListClusters": lambda: {"clusterArns": [arn("ecs", "cluster/shop")]},
            "ListServices": lambda: {
                "serviceArns": [self.service["serviceArn"] + it for it in self.copies]
            },
            "DescribeServices": lambda: {
                "services": [self.service | {"serviceName": it} for it in request["services"]]
            },
            "DescribeTaskDefinition": self._definition,
            "ListTasks": lambda: {
                "taskArns": [
                    it["taskArn"]
                    for it in self.tasks
                    if it["desiredStatus"] == request["desiredStatus"]
                ]
            },
            "DescribeTasks": lambda: {
                "tasks": [it for it in self.tasks if it["taskArn"] in request["tasks"]]
            },
            "DescribeScalableTargets": lambda: {"ScalableTargets": self.scaled},
            "DescribeLoadBalancers": lambda: {
                "LoadBalancers": [
                    {"LoadBalancerName": "shop", "LoadBalancerArn": BALANCER, "DNSName": SITE}
                ]
            },
            "DescribeListeners": lambda: {
                "Listeners": [
                    {
                        "ListenerArn": "listener/3",
                        "Port": 80,
                        "DefaultActions": [{"Type": "forward", "TargetGroupArn": TARGETS}],
                    }
                ]
            },
            "DescribeTargetGroups": lambda: {
                "TargetGroups": [{"TargetGroupArn": TARGETS, "HealthCheckPath": "/up"}]
            },
            "DescribeTargetHealth": lambda: {
                "TargetHealthDescriptions": [
                    {"Target": {"Id": "10.0.0.1", "Port": 80}, "TargetHealth": self.target_health}
                ]
                * self.service["runningCount"]
            },
            "DescribeSecurityGroups": self._security_groups,
            "DescribeDBInstances": lambda: {"DBInstances": [self.database]},
            "ListFunctions": lambda: {
                "Functions": [self.function | {"FunctionName": f"thumbs{it}"} for it in self.copies]
            },
            "GetFunctionConfiguration": lambda: self.function,
            "GetFunctionConcurrency": lambda: self.concurrency,
            "ListEventSourceMappings": lambda: {"EventSourceMappings": [self.mapping]},
            "ListQueues": lambda: {
                "QueueUrls": [f"https://sqs.test/1/jobs{it}" for it in self.copies]
            },
            "GetQueueAttributes": lambda: {
                "Attributes": {
                    "QueueArn": arn("sqs", "jobs"),
                    "ApproximateNumberOfMessages": str(self.messages),
                }
            },
            "GetMetricData": lambda: {
                "MetricDataResults": list(map(self._series, request["MetricDataQueries"]))
            },
            "DescribeAlarms": lambda: {"MetricAlarms": self.alarms},
            "FilterLogEvents": lambda: {"events": self._events(request)},
            "LookupEvents": lambda: {
                "Events": [
                    it
                    for it in self.trail
                    if it["EventName"] == request["LookupAttributes"][0]["AttributeValue"]
                ]
            },
        }
        return responders.get(name, dict)()

    def _definition(self):
        container = {
            "name": "orders",
            "command": ["serve"],
            "environment": [
                {"name": "DATABASE_URL", "value": f"postgres://shop:{SECRET}@{DB_HOST}/shop"},
                {"name": "API_TOKEN", "value": SECRET},
            ],
            "logConfiguration": {"logDriver": "awslogs", "options": {"awslogs-group": "orders"}},
        }
        return {
            "tags": self.definition_tags,
            "taskDefinition": {
                "memory": "512",
                "family": "orders",
                "status": self.definition_status,
                "taskRoleArn": arn("iam", "role/orders"),
                "containerDefinitions": [container | self.container, *self.sidecars],
            },
        }

    def _security_groups(self):
        anywhere = {"IpProtocol": "-1", "IpRanges": [{"CidrIp": "0.0.0.0/0"}]}
        rule = {
            "IpProtocol": "tcp",
            "FromPort": 5432,
            "ToPort": 5432,
            "UserIdGroupPairs": self.admitted,
        }
        return {
            "SecurityGroups": [
                {"GroupId": "sg-app", "GroupName": "app", "IpPermissionsEgress": [anywhere]},
                {"GroupId": "sg-db", "GroupName": "shop-db", "IpPermissions": [rule]},
            ]
        }

    def _series(self, query):
        value = self.metrics.get(query["MetricStat"]["Metric"]["MetricName"])
        minutes = (self.ago(it).replace(second=0, microsecond=0) for it in range(2, 20))
        times = [it for it in minutes if value(it)] if value else []
        return {
            "Id": query["Id"],
            "Timestamps": times,
            "Values": [float(value(it)) for it in times],
        }

    def _events(self, request):
        own = (it for group, it in self.logs if group == request["logGroupName"])
        return [
            it
            for it in own
            if request["startTime"] <= it["timestamp"] <= request.get("endTime", 1e20)
        ]

    def reader(self, fetch=None):
        return Reader(
            fetch or self.send, REGION, int(1_000 * self.now.timestamp()), max_age_s=self.max_age_s
        )

    def survey(self, surveyor=None, fetch=None):
        api = self.reader(fetch)
        inventory = read_inventory(api, read_owners(api))
        return (surveyor or Surveyor()).survey(api, inventory, inventory.listed)

    def inspect(self, target=""):
        return inspection_of(self.survey(), ChecksConfig(), target)

    def cause(self):
        (walk,) = self.inspect().walks
        return walk.cause

    def monotonic_s(self):
        return self.now.timestamp()

    def sleep(self, seconds):
        self.now += timedelta(seconds=seconds)
