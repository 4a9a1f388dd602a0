"""The stacks of an environment whose whole swarm runs in one Fargate task.

The engine starts the other processes, as on a server. Its data directory is on EFS, in a stack of its
own, so that neither a replaced task nor a failed update of the service can lose it.
"""

import aws_cdk as cdk

from infra.stacks.compute import build_compute
from infra.stacks.context import StackContext
from infra.stacks.harness import build_harness
from infra.stacks.monitoring import build_task_monitoring
from infra.stacks.networking import build_networking
from infra.stacks.replica_files import build_files
from infra.stacks.security import build_security
from infra.stacks.storage import add_state_table
from infra.stacks.streams import add_people_topic
from infra.stacks.tunnel import build_tunnel


def build_single_task_stacks(part: StackContext) -> None:
    """Add all stacks of the environment to its app."""
    security = build_security(part)
    networking = build_networking(part, security)
    storage = part.stack(
        "Storage", "the ledger, the keys and the topic for pages", security.stack, networking.stack
    )
    cdk.CfnOutput(storage, "StateTable", value=add_state_table(part, storage, security).table_name)
    people = add_people_topic(part, storage, security)
    cdk.CfnOutput(storage, "PeopleTopicArn", value=people.topic_arn)
    files = build_files(part, storage, security, networking, ["engine"])
    used = filter(None, (storage, build_harness(part, security)))
    compute = build_compute(part, security, networking, *used, files=files)
    build_tunnel(part, security, networking, compute.stack)
    build_task_monitoring(part, people, compute.stack)
