"""Signed operator commands for deployments, which bypass the consensus log.

No agent votes on a deployment, and no incident depends on one. The command therefore goes directly
to the engine's deployer, after checks as strict as those for a logged operation (see
``direct_commands``).
"""

from collections.abc import Mapping
from enum import StrEnum
from typing import Protocol

import msgspec

from engine.core.types import AuthorId, Digest
from engine.stream.state import DeployRow

ABOUT = "deploy"
"""The value of ``SignedCommand.about`` for deployment commands."""


class DeployVerb(StrEnum):
    """The available deployment actions."""

    PLAN = "plan"
    APPLY = "apply"
    APPROVE = "approve"
    HEALTH = "health"
    ROLLBACK = "rollback"
    DESTROY = "destroy"


class DeployCommand(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """An operator's request for a deployment action on one environment."""

    cluster: Digest
    author: AuthorId
    counter: int
    verb: DeployVerb
    environment: str
    plan: str
    """For ``approve``, the hexadecimal digest of the plan that the operator saw."""
    typed_name: str
    """The environment name that the operator typed as a confirmation, if one was required."""
    not_after_ms: int


class Deployer(Protocol):
    """The engine's interface for deploying environments.

    ``main.py`` passes in the implementation, so that the engine does not import the deployment code.
    """

    @property
    def rows(self) -> Mapping[str, DeployRow]:
        """The status of each environment. The same object is returned until something changes."""
        ...

    async def run(self) -> None:
        """Keep the environments' status in ``rows`` up to date until the task is cancelled."""
        ...

    async def submit(self, deploy_command: DeployCommand) -> str:
        """Start the requested action. Return the reason if it is rejected, or else an empty string.

        A started action continues even if the engine exits.
        """
        ...
