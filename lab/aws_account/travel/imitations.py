"""Imitates CloudFormation, RDS, and the portal's instances, which run nothing.

One real PostgreSQL server is behind both Aurora instances. The portal's database has no server.
"""

import uuid
from datetime import UTC, datetime
from pathlib import Path

from infra.environments import LOCAL_ACCOUNT
from lab.aws_account.balancer import Balancer
from lab.aws_account.endpoint import Imitations, Request
from lab.aws_account.late_sources import LateSources
from lab.aws_account.resources import TASK_PORT
from lab.aws_account.scaling_group import ScalingGroup, instance_id
from lab.aws_account.stores import DB_PORT
from lab.aws_account.travel.resources import (
    API,
    AURORA,
    DB_DOMAIN,
    FUNCTION,
    GROUP,
    MAILER,
    MEMBERS,
    PORTAL_DB,
    QUEUE,
    REST_API,
    TABLE,
    WEB,
    stack_of,
)

_RDS = f"arn:aws:rds:us-east-1:{LOCAL_ACCOUNT}"
_STACK = f"arn:aws:cloudformation:us-east-1:{LOCAL_ACCOUNT}:stack"
_CREATED = datetime(2026, 1, 1, tzinfo=UTC)


class Stacks:
    """The four stacks, with the resources that the product monitors."""

    def __init__(self, ids: dict[str, str]) -> None:
        self._ids = ids
        self.statuses = dict.fromkeys(
            ("Booking", "Portal", "Mailer", "Invoices"), "UPDATE_COMPLETE"
        )
        self.imitations: Imitations = {
            "cloudformation:ListStacks": self._stacks,
            "cloudformation:ListStackResources": self._members,
        }

    def _stacks(self, _request: Request) -> Request:
        stacks = [
            {"StackName": name, "StackId": f"{_STACK}/{name}/1", "StackStatus": status}
            for name, status in self.statuses.items()
        ]
        return {"StackSummaries": [{**stack, "CreationTime": _CREATED} for stack in stacks]}

    def _members(self, request: Request) -> Request:
        ids, balancer = self._ids, "ElasticLoadBalancingV2::LoadBalancer"
        members = {
            "Booking": [
                *(("ECS::Service", ids[API]), ("ECS::Service", ids[WEB])),
                *((balancer, ids["Booking"]), ("RDS::DBCluster", AURORA)),
            ],
            "Portal": [
                *((balancer, ids["Portal"]), ("RDS::DBInstance", PORTAL_DB)),
                ("AutoScaling::AutoScalingGroup", GROUP),
            ],
            "Mailer": [("ECS::Service", ids[MAILER]), ("SQS::Queue", ids[QUEUE])],
            "Invoices": [
                *(("Lambda::Function", FUNCTION), ("DynamoDB::Table", TABLE)),
                ("ApiGateway::RestApi", ids[REST_API]),
            ],
        }[request["StackName"].split("/")[1]]
        rows = [
            {
                "LogicalResourceId": f"Resource{number}",
                "PhysicalResourceId": physical_id,
                "ResourceType": f"AWS::{kind}",
                "ResourceStatus": "CREATE_COMPLETE",
                "LastUpdatedTimestamp": _CREATED,
            }
            for number, (kind, physical_id) in enumerate(members)
        ]
        return {"StackResourceSummaries": rows}


class Databases:
    """An Aurora cluster of two instances, and the portal's single instance."""

    def __init__(self, ids: dict[str, str]) -> None:
        self._ids, self.portal_status = ids, "available"
        self.writer, self.reader = map(str, MEMBERS)
        self._events: list[Request] = []
        self.imitations: Imitations = {
            "rds:DescribeDBClusters": self._clusters,
            "rds:DescribeDBInstances": lambda _: {
                "DBInstances": [self._instance(it) for it in (*MEMBERS, PORTAL_DB)]
            },
            "rds:DescribeEvents": self._matching_events,
            "rds:FailoverDBCluster": self.fail_over,
            "rds:ModifyDBInstance": self._modify,
        }

    def add_event(self, source: str, category: str, message: str) -> None:
        kind, prefix = ("db-cluster", "cluster") if source == AURORA else ("db-instance", "db")
        event = {"Message": message, "EventCategories": [category], "Date": datetime.now(UTC)}
        origin = {"SourceIdentifier": source, "SourceArn": f"{_RDS}:{prefix}:{source}"}
        self._events.append({**event, **origin, "SourceType": kind})

    def fail_over(self, _request: Request) -> Request:
        self.writer, self.reader = self.reader, self.writer
        for step in ("Started cross AZ", "Completed"):
            self.add_event(AURORA, "failover", f"{step} failover to DB instance: {self.writer}")
        for it in MEMBERS:
            self.add_event(it, "availability", "DB instance restarted")
        return {}

    def _modify(self, request: Request) -> Request:
        if request["DBInstanceIdentifier"] == PORTAL_DB and "AllocatedStorage" in request:
            self.portal_status = "available"
        return {}

    def _matching_events(self, request: Request) -> Request:
        keys = request.keys() & {"SourceIdentifier", "SourceType"}
        return {
            "Events": [it for it in self._events if all(it[key] == request[key] for key in keys)]
        }

    def _common(self, name: str) -> Request:
        group = {"VpcSecurityGroupId": self._ids[f"{stack_of(name)}Db"], "Status": "active"}
        own: Request = {"Engine": "aurora-postgresql", "DBClusterIdentifier": AURORA}
        return {
            **({"Engine": "postgres", "AllocatedStorage": 20} if name == PORTAL_DB else own),
            "VpcSecurityGroups": [group],
        }

    def _instance(self, name: str) -> Request:
        return {
            **self._common(name),
            "DBInstanceIdentifier": name,
            "DBInstanceArn": f"{_RDS}:db:{name}",
            "DBInstanceClass": "db.t4g.medium",
            "DBInstanceStatus": self.portal_status if name == PORTAL_DB else "available",
            "Endpoint": {"Address": f"{name}.{DB_DOMAIN}", "Port": DB_PORT},
        }

    def _clusters(self, _request: Request) -> Request:
        cluster = {
            **self._common(AURORA),
            "DBClusterArn": f"{_RDS}:cluster:{AURORA}",
            "Status": "available",
            "Endpoint": f"{AURORA}.cluster-{DB_DOMAIN}",
            "ReaderEndpoint": f"{AURORA}.cluster-ro-{DB_DOMAIN}",
            "Port": DB_PORT,
            "DBClusterMembers": [
                {"DBInstanceIdentifier": it, "IsClusterWriter": it == self.writer} for it in MEMBERS
            ],
        }
        return {"DBClusters": [cluster]}


class Portal(Balancer):
    """A load balancer with a group of Spot instances, whose responses follow from the account's state."""

    def __init__(self, state: Path, sources: LateSources, databases: Databases) -> None:
        super().__init__(state, sources)
        self.group, self._databases = ScalingGroup(GROUP, 2), databases
        self.is_reachable, self.deleted_image = True, ""
        self.activities: list[Request] = []

    def add_activity(self, description: str, cause: str, error: str = "") -> None:
        now = datetime.now(UTC)
        activity = {
            "ActivityId": str(uuid.uuid4()),
            "AutoScalingGroupName": GROUP,
            "Description": description,
            "Cause": f"At {now:%FT%TZ} an instance was {cause}.",
            **dict.fromkeys(("StartTime", "EndTime"), now),
            "StatusCode": "Failed" if error else "Successful",
        }
        self.activities.insert(0, {**activity, "StatusMessage": error} if error else activity)

    def launch(self, image: str) -> None:
        """Try to add one instance."""
        group, name, text = self.group, instance_id(), "Launching a new EC2 instance"
        cause = "started in response to a difference between desired and actual capacity"
        if image == self.deleted_image:
            error = f"The image id '[{image}]' does not exist. Launching EC2 instance failed."
            self.add_activity(f"{text}.  Status Reason: {error}", cause, error)
        else:
            group.instances = group.instances | {name: group.version}
            self.add_activity(f"{text}: {name}", cause)

    def targets(self, group: str) -> list[tuple[int, int]]:
        return [(0, TASK_PORT)] * len(self.group.instances)

    def _request(self, port: int, path: str) -> int:
        if not self.is_reachable:
            return 504
        return 500 if self._databases.portal_status == "storage-full" else 200

    def target_health(self, request: Request) -> Request:
        bad = {"State": "unhealthy", "Reason": "Target.Timeout", "Description": "Request timed out"}
        health = {"TargetHealth": {"State": "healthy"} if self.is_reachable else bad}
        found = [{"Target": {"Id": it, "Port": TASK_PORT}, **health} for it in self.group.instances]
        return {"TargetHealthDescriptions": found}
