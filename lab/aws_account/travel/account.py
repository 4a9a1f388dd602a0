"""Runs the travel account, which has no alarms.

The ECS tasks, the function and PostgreSQL are real processes. This module imitates
the requests of the REST API, the function's log, all metrics, and the effects of routes, outbound
rules and the function's policy. Tasks reach SQS and their logs as if through VPC endpoints.
"""

import json
import re
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from enum import StrEnum
from functools import partial
from pathlib import Path
from typing import ClassVar

from engine.core.io.files import replace_file
from infra.environments import LOCAL_ACCOUNT
from infra.localaws import RunningEmulator
from lab.aws_account.balancer import Balancer
from lab.aws_account.base import Account
from lab.aws_account.endpoint import Request
from lab.aws_account.late_sources import Delays, MetricId, metric
from lab.aws_account.resources import TASK_PORT
from lab.aws_account.stores import Stores
from lab.aws_account.travel import resources as names
from lab.aws_account.travel.imitations import Databases, Portal, Stacks

MAX_MAIL_AGE_S, LAUNCH_S = 60, 30
_FUNCTION_LOG = f"/aws/lambda/{names.FUNCTION}"
_of_api = partial(metric, "AWS/ApiGateway", ApiName=names.REST_API)
_of_function = partial(metric, "AWS/Lambda", FunctionName=names.FUNCTION)
_of_queue = partial(metric, "AWS/SQS", QueueName=names.QUEUE)
_AGE = _of_queue("ApproximateAgeOfOldestMessage")


class Workload(StrEnum):
    """The stacks, which fail independently of each other."""

    BOOKING = "booking"
    PORTAL = "portal"
    INVOICES = "invoices"
    MAILER = "mailer"


class TravelAccount(Account):
    services: ClassVar = {
        Workload.BOOKING: ("booking-*", "bookin-*"),
        Workload.PORTAL: ("portal-*",),
        Workload.INVOICES: ("invoices*",),
        Workload.MAILER: ("mailer-*",),
    }

    def __init__(
        self, emulator: RunningEmulator, stores: Stores, state: Path, delays: Delays
    ) -> None:
        super().__init__(emulator, stores, state, delays)
        self.resources = names.TravelResources(self.aws, state, stores.password)
        self.ids, self.databases = self.resources.ids, Databases(self.resources.ids)
        self.stacks = Stacks(self.ids)
        self.booking = Balancer(state, self.sources)
        self.portal = Portal(state, self.sources, self.databases)
        self.servers += (self.booking, self.portal)
        self._routes = {
            names.WEB_TARGETS: (self.booking, "/", Workload.BOOKING),
            names.API_TARGETS: (self.booking, "/api/bookings", Workload.BOOKING),
            names.PORTAL_TARGETS: (self.portal, "/", Workload.PORTAL),
        }
        self._imitations |= {
            **self.databases.imitations,
            **self.portal.group.imitations,
            "autoscaling:DescribeScalingActivities": lambda _: {
                "Activities": self.portal.activities
            },
            "elbv2:DescribeTargetHealth": self._target_health,
            **self.stacks.imitations,
        }
        self.endpoint.corrections = {
            "ec2:DescribeRouteTables": self._with_blackholes,
            "ecs:DescribeTasks": _with_stop_details,
            "sqs:ListQueues": lambda it: re.sub(
                rf"http://[^/]+/{LOCAL_ACCOUNT}/", names.SQS_URL, it
            ),
        }
        self._function_logs[_FUNCTION_LOG] = []
        self._waiting: set[Path] = set()

    def create(self) -> None:
        self._write_network(has_internet=True)
        self.resources.create()
        self.portal.group.template_id = self.ids["template"]
        self.portal.group.settings = {
            "TargetGroupARNs": [self.ids[names.PORTAL_TARGETS]],
            "VPCZoneIdentifier": self.ids["PortalPrivate"],
        }
        self._enforce()

    def begin(self) -> None:
        usual = self._gauges() | {_of_api("Count"): 30, _of_function("Invocations"): 30}
        usual |= {_of_queue(f"NumberOfMessages{it}"): 30 for it in ("Sent", "Deleted")}
        usual |= {_of_api("5XXError"): 0, _of_function("Errors"): 0}
        for group, (balancer, *_) in self._routes.items():
            for it in (balancer.series("RequestCount", arn) for arn in ("", self.ids[group])):
                usual[it] = usual.get(it, 0) + 60
        self.sources.begin(usual)

    def run(self, stopped: threading.Event) -> None:
        second, group = 0, self.portal.group
        with ThreadPoolExecutor(16) as visitors:
            while not stopped.wait(1 - time.time() % 1):
                second += 1
                for route in self._routes.values():
                    visitors.submit(self._visit, *route)
                if second % 2:
                    visitors.submit(self._request_invoice)
                    self.send_mail()
                else:
                    self._enforce()
                    self._measure()
                group.advance()
                if second % LAUNCH_S == 0 and len(group.instances) < group.size:
                    (version,) = self.aws("ec2").describe_launch_template_versions(
                        LaunchTemplateId=group.template_id, Versions=[group.version]
                    )["LaunchTemplateVersions"]
                    self.portal.launch(version["LaunchTemplateData"]["ImageId"])

    def send_mail(self) -> None:
        """Queue a message, and create the file that the worker deletes when it has sent the mail."""
        now = str(time.time())
        (path := self.state / f"mail-{now}").touch()
        self._waiting.add(path)
        self.aws("sqs").send_message(QueueUrl=self.ids[names.QUEUE], MessageBody=now)
        self.sources.add(_of_queue("NumberOfMessagesSent"))

    def _enforce(self) -> None:
        ec2, ids = self.aws("ec2"), self.ids
        self.booking.follow(self.aws("elbv2"), ids["Booking"])
        self.portal.follow(self.aws("elbv2"), ids["Portal"])
        (group,) = ec2.describe_security_groups(GroupIds=[ids["PortalAlb"]])["SecurityGroups"]
        ports = {it.get("FromPort", TASK_PORT) for it in group["IpPermissionsEgress"]}
        self.portal.is_reachable = TASK_PORT in ports
        (table,) = ec2.describe_route_tables(RouteTableIds=[ids["MailerPrivateRoutes"]])[
            "RouteTables"
        ]
        used = {it.get("NatGatewayId") for it in table["Routes"]}
        self._write_network(has_internet=bool(used & self._nat_gateways("available")))

    def _write_network(self, *, has_internet: bool) -> None:
        network = {
            "port": self.stores.db_port,
            "readers": [f"{self.databases.reader}.{names.DB_DOMAIN}"],
            "has_internet": has_internet,
            "environment": self._emulator.environment(),
        }
        replace_file(self.state / "network.json", json.dumps(network))

    def _nat_gateways(self, state: str) -> set[str]:
        found = self.aws("ec2").describe_nat_gateways()["NatGateways"]
        return {it["NatGatewayId"] for it in found if it["State"] == state}

    def _with_blackholes(self, tables: str) -> str:
        for it in self._nat_gateways("deleted"):
            tables = re.sub(rf"({it}</natGatewayId>\s*<state>)active", r"\1blackhole", tables)
        return tables

    def _target_health(self, request: Request) -> Request:
        return self._routes[request["TargetGroupArn"].split("/")[1]][0].target_health(request)

    def _visit(self, balancer: Balancer, path: str, workload: Workload) -> None:
        status = balancer.pass_on("travel.test", path)
        self.results.append((time.time(), workload, status == 200))

    def _request_invoice(self) -> None:
        functions = self.aws("lambda")
        try:
            policy = functions.get_policy(FunctionName=names.FUNCTION)["Policy"]
        except functions.exceptions.ResourceNotFoundException:
            policy = ""
        has_worked = "apigateway.amazonaws.com" in policy and self._invoke()
        self.sources.add(_of_api("Count"))
        self.sources.add(_of_api("5XXError"), not has_worked)
        self.results.append((time.time(), Workload.INVOICES, has_worked))

    def _invoke(self, retries: int = 2) -> bool:
        reply = self.aws("lambda").invoke(FunctionName=names.FUNCTION)
        error, now = json.load(reply["Payload"]).get("errorMessage", ""), datetime.now(UTC)
        if retries and error.startswith("Worker process"):
            # Unlike Lambda, the emulator kills the running invocations when a function is updated.
            return self._invoke(retries - 1)
        self.sources.add(_of_function("Invocations"))
        self.sources.add(_of_function("Errors"), bool(error))
        if error:
            line = f"[ERROR] {error}"
            if found := re.search(r"No module named '\w+'", error):
                line = f"[ERROR] Runtime.ImportModuleError: Unable to import module 'index': {found[0]}"
            elif found := re.search("Task timed out.*", error):
                line = f"{now:%FT%T}.000Z {uuid.uuid4()} {found[0]}"
            event = {"message": line, "logStreamName": f"{now:%Y/%m/%d}/[$LATEST]5f1c9a7e"}
            self._function_logs[_FUNCTION_LOG].append(
                {**event, "timestamp": int(1_000 * time.time())}
            )
        return not error

    def _gauges(self) -> dict[MetricId, float]:
        times = [float(it.name.removeprefix("mail-")) for it in self.state.glob("mail-*")]
        storage = metric("AWS/RDS", "FreeStorageSpace", DBInstanceIdentifier=names.PORTAL_DB)
        return {
            _AGE: int(time.time() - min(times, default=time.time())),
            _of_queue("ApproximateNumberOfMessagesVisible"): len(times),
            storage: 0 if self.databases.portal_status == "storage-full" else 6e9,
        }

    def _measure(self) -> None:
        sent, gauges = {it for it in self._waiting.copy() if not it.exists()}, self._gauges()
        self._waiting -= sent
        self.sources.add(_of_queue("NumberOfMessagesDeleted"), len(sent))
        for series, value in gauges.items():
            self.sources.add(series, value, is_gauge=True)
        # Without progress, a few seconds are a failure. A backlog that shrinks may be older.
        limit_s = MAX_MAIL_AGE_S if sent else 10
        self.results.append((time.time(), Workload.MAILER, gauges[_AGE] < limit_s))


def _with_stop_details(body: str) -> str:
    """Use ECS's own stop reason. The emulator also copies a sidecar's exit code to the application."""
    response = json.loads(body.replace("container exited", "container in task exited"))
    for container in (it for task in response["tasks"] for it in task["containers"]):
        if (container["name"], container.get("exitCode")) == ("app", 139):
            container["exitCode"] = 143
    return json.dumps(response)
