"""A fake CloudFormation, which lists its stacks and their resources in short pages."""

from datetime import UTC, datetime

from tests.unit.core.aws.service import Refused

CREATED = datetime(2026, 1, 1, tzinfo=UTC)
PAGE, UUID = 50, "6f1c0a90-b3e4-11ef-9d27-0a5c8e71f4b3"


def stack_id(name):
    return f"arn:aws:cloudformation:eu-west-1:111122223333:stack/{name}/{UUID}"


def _page(name, rows, token):
    end = int(token) + PAGE
    return {name: rows[int(token) : end], **({"NextToken": str(end)} if rows[end:] else {})}


class CloudFormation:
    def __init__(self):
        self.stacks, self.members, self.error = {}, {}, ""

    def add(self, name, *members, status="UPDATE_COMPLETE", parent="", **more):
        """Create or replace a stack. A member is a type without ``AWS::``, and a physical id."""
        stack = {"StackName": name, "StackId": stack_id(name), "CreationTime": CREATED, **more}
        if parent:
            root = self.stacks[parent].get("RootId", stack_id(parent))
            stack |= {"ParentId": stack_id(parent), "RootId": root}
        self.stacks[name] = stack | {"StackStatus": status}
        self.members[stack_id(name)] = members

    def ListStacks(self, StackStatusFilter=(), NextToken="0"):  # noqa: N802, N803
        if self.error:
            raise Refused(self.error)
        rows = [
            stack
            for stack in self.stacks.values()
            if not StackStatusFilter or stack["StackStatus"] in StackStatusFilter
        ]
        return _page("StackSummaries", rows, NextToken)

    def ListStackResources(self, StackName, NextToken="0"):  # noqa: N802, N803
        rows = [
            {
                "LogicalResourceId": f"Resource{number}",
                "ResourceType": f"AWS::{kind}",
                "LastUpdatedTimestamp": CREATED,
                "ResourceStatus": "CREATE_COMPLETE" if physical_id else "CREATE_IN_PROGRESS",
                **({"PhysicalResourceId": physical_id} if physical_id else {}),
            }
            for number, (kind, physical_id) in enumerate(self.members[StackName])
        ]
        return _page("StackResourceSummaries", rows, NextToken)
