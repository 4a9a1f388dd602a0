"""Requests that the commands which change an incident send to a running engine."""

import msgspec

from engine.cli import CommandError
from engine.cli.common.change_client import SUBMIT_TIMEOUT_S
from engine.cli.common.operator_client import OperatorClient
from engine.cli.common.submit import OperationFactory, resolve_service, submit_and_wait
from engine.consensus.cluster.operator_requests import IncidentStatusRequest
from engine.core.types import IncidentClosedManually, ManualResolution
from engine.reports.incidents.control_status import ControlStatus, OpenIncident


class IncidentClient:
    """Reads the open incidents from an engine, and submits an operator's commands about them."""

    def __init__(self, client: OperatorClient) -> None:
        self._client = client

    async def status(self, service: str = "", plan: bytes = b"") -> ControlStatus:
        """Return the open incidents, the actions on ``service`` and the progress of a requested plan.

        Raises:
            CommandError: The engine does not respond, or its reply is invalid.
        """
        reply = await self._client.ask(
            IncidentStatusRequest(*self._client.request_header(), service, plan)
        )
        try:
            return msgspec.json.decode(reply, type=ControlStatus)
        except msgspec.DecodeError as error:
            raise CommandError(
                f"the engine's reply is invalid ({error}); update the engine"
            ) from None

    async def entry_for(self, name: str) -> str:
        """Return the fleet's entry that a SERVICE argument stands for."""
        return await resolve_service(self._client, name)

    async def submit(self, make: OperationFactory) -> None:
        """Submit a command and wait until the ledger has accepted it.

        Raises:
            CommandError: The operator lacks the role, or the agents ignore the command.
        """
        await submit_and_wait(self._client, make, SUBMIT_TIMEOUT_S)

    async def close(self, incident: OpenIncident, how: ManualResolution, text: str) -> None:
        """Close ``incident``, unless it has changed since it was read."""
        await self.submit(
            lambda it: IncidentClosedManually(it, incident.key, incident.version, how, text)
        )


def find_open_incident(status: ControlStatus, wanted: str) -> OpenIncident:
    """Return the open incident with the ID or number ``wanted``.

    Raises:
        CommandError: No open incident has that ID or number.
    """
    for it in status.incidents:
        if wanted == it.key or wanted.removeprefix("#") == it.key.rpartition("#")[2]:
            return it
    known = ", ".join(it.key for it in status.incidents) or "none"
    raise CommandError(
        f"incident {wanted!r} is not open. The open incidents are: {known}", exit_code=2
    )
