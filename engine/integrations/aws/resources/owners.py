"""Reads which CloudFormation stacks own the resources of a region."""

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import NamedTuple

from engine.core.aws.stacks import Member, Stack, list_members, list_stacks
from engine.integrations.aws.operations import RARE_S, Json
from engine.integrations.aws.reader import OVER_BUDGET, CallFailedError, CallFailure, Reader

StackNames = tuple[str, ...]


class Owners(NamedTuple):
    """What is known about the stacks."""

    stacks: Mapping[Member, StackNames] = {}
    unread: Mapping[StackNames, CallFailure] = {}
    """The stacks whose members are unknown. The key is empty if no stack can be listed."""

    def of(self, members: Iterable[Member]) -> StackNames:
        """Return the stack of the first of ``members`` that has one, and those that enclose it."""
        return next((self.stacks[member] for member in members if member in self.stacks), ())


def read_owners(api: Reader, select: Callable[[list[Stack]], Iterable[Stack]] = list) -> Owners:
    """Read the members of the selected stacks. In a large account, that takes several polls."""

    def read(operation: str, *, is_recent: bool, **parameters: object) -> Json:
        found = api.fetch(operation, parameters, (), is_recent)
        if isinstance(found, CallFailure):
            api.failures.extend(() if found.code == OVER_BUDGET else (found,))
            raise CallFailedError(found)
        return found

    try:
        stacks = list_stacks(api.get)
    except CallFailedError as error:
        return Owners(unread={(): error.failure})
    owners, unread = dict[Member, StackNames](), dict[StackNames, CallFailure]()
    for stack in select(stacks):
        is_recent = bool(stack.changing) or api.now_ms - stack.updated_ms < 1_000 * RARE_S
        try:
            for member in list_members(partial(read, is_recent=is_recent), stack):
                owners.setdefault(member, stack.names)
        except CallFailedError as error:
            unread[stack.names] = error.failure
    return Owners(owners, unread)
