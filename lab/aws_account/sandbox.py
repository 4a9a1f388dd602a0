"""A sample account into which the product can deploy itself, with a mailbox for its pages."""

import json
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

from lab.aws_account.account import SampleAccount
from lab.aws_account.base import running_account
from lab.aws_account.late_sources import Delays
from lab.aws_emulator.launcher import PRODUCT_ENDPOINT_FILE

_ALARMS = "cloudwatch:DescribeAlarms"


class Sandbox:
    """The running account, as its owner sees it."""

    def __init__(self, account: SampleAccount) -> None:
        self.account = account
        self.vpc: str = account.resources.ids["vpc"]
        self._topics: set[str] = set()
        sqs = account.aws("sqs")
        self._mailbox = sqs.create_queue(
            QueueName="mailbox", tags={"incident-commander:ignore": "true"}
        )["QueueUrl"]
        found = sqs.get_queue_attributes(QueueUrl=self._mailbox, AttributeNames=["QueueArn"])
        self._mailbox_arn = found["Attributes"]["QueueArn"]
        imitations = account.team_endpoint.imitations
        account.team_endpoint.imitations = {
            **imitations,
            # A deployment asks for its own alarms, which are the emulator's.
            _ALARMS: lambda it: (
                {"MetricAlarms": account.aws("cloudwatch").describe_alarms(**it)["MetricAlarms"]}
                if "AlarmNamePrefix" in it
                else imitations[_ALARMS](it)
            ),
        }
        ec2 = account.aws("ec2")
        ec2.modify_vpc_attribute(VpcId=self.vpc, EnableDnsHostnames={"Value": True})
        gateway = ec2.create_internet_gateway()["InternetGateway"]["InternetGatewayId"]
        ec2.attach_internet_gateway(InternetGatewayId=gateway, VpcId=self.vpc)
        for it in ec2.describe_route_tables(Filters=[{"Name": "vpc-id", "Values": [self.vpc]}])[
            "RouteTables"
        ]:
            ec2.create_route(
                RouteTableId=it["RouteTableId"], DestinationCidrBlock="0.0.0.0/0", GatewayId=gateway
            )

    def environment(self) -> dict[str, str]:
        """Return the variables that lead the owner's commands only to this account."""
        found = self.account.environment()
        # The account's endpoint passes on neither streamed uploads nor the requests to a deployed API.
        direct = found["AWS_ENDPOINT_URL_S3_FOR_CLOUDFORMATION"]
        return found | {
            "AWS_ENDPOINT_URL": self.account.team_endpoint.url,
            "AWS_ENDPOINT_URL_S3": direct,
            "AWS_ENDPOINT_URL_CLOUDFORMATION": direct,
        }

    def new_pages(self) -> list[str]:
        """Subscribe to any new topic for people, and return the messages that have arrived."""
        sns, sqs = self.account.aws("sns"), self.account.aws("sqs")
        topics = {
            it["TopicArn"]
            for it in sns.list_topics()["Topics"]
            if it["TopicArn"].endswith("-people")
        }
        for arn in topics - self._topics:
            sns.subscribe(TopicArn=arn, Protocol="sqs", Endpoint=self._mailbox_arn)
        self._topics, pages = topics, list[str]()
        for it in sqs.receive_message(QueueUrl=self._mailbox, MaxNumberOfMessages=10).get(
            "Messages", ()
        ):
            body = json.loads(it["Body"])
            pages.append(f"{body.get('Subject')}\n{body['Message']}")
            sqs.delete_message(QueueUrl=self._mailbox, ReceiptHandle=it["ReceiptHandle"])
        return pages


@asynccontextmanager
async def running_sandbox(directory: Path) -> AsyncGenerator[Sandbox]:
    """Run the account on the loopback interface, with all its files in ``directory``."""
    async with running_account(SampleAccount, directory, Delays(metric_s=0, trail_s=0)) as account:
        (directory / "emulator" / PRODUCT_ENDPOINT_FILE).write_text(account.endpoint.url)
        yield Sandbox(account)
