"""Messages and client for the Unix socket through which drills inject faults into the demo shop.

Each connection carries one JSON request line and one reply line. The socket's token differs from
the actuator's, and neither token is valid on the other socket.
"""

import socket
from typing import Literal

import msgspec

from chaos.faults.fault import Fault, FaultEffect
from chaos.fleet.order_integrity import OrderIntegrity
from chaos.fleet.repair_client import MAX_LINE_BYTES, exchange_line
from engine.core.paths import DataPaths
from engine.observe.fleet.manifest import FleetStatus

REPLY_TIMEOUT_S = 40.0
"""Timeout for a reply. Injecting a release takes at most about 20 s."""


FleetResponder = Literal["off", "restart", "runbook", "rulebook"]
"""The baseline responders that a drill can enable.

``off`` is none and ``restart`` is a liveness supervisor. ``runbook`` adds a script that the SLO
probe triggers. ``rulebook`` is a fixed rule list with all of the swarm's actions.
"""


class FleetStateQuery(msgspec.Struct, frozen=True, tag="state", forbid_unknown_fields=True):
    """Request for the current status of the fleet."""


class InjectFault(msgspec.Struct, frozen=True, tag="inject", forbid_unknown_fields=True):
    """Request to inject a fault. The client chooses the ID, and each ID is injected only once."""

    id: str
    fault: Fault


class FaultEffectQuery(msgspec.Struct, frozen=True, tag="effect", forbid_unknown_fields=True):
    """Request for a fault's current effect, as measured by the fault's own check."""

    id: str


class UndoFault(msgspec.Struct, frozen=True, tag="undo", forbid_unknown_fields=True):
    """Request to revert a fault if it is still active."""

    id: str


class UndoAllFaults(msgspec.Struct, frozen=True, tag="undo-all", forbid_unknown_fields=True):
    """Request to revert all active faults."""


class SetResponder(msgspec.Struct, frozen=True, tag="respond", forbid_unknown_fields=True):
    """Request to choose which simple repair script, if any, handles faults in place of the agents."""

    responder: FleetResponder


class SetTraffic(msgspec.Struct, frozen=True, tag="traffic", forbid_unknown_fields=True):
    """Request to start or stop customer traffic. Orders with an unknown outcome are still retried."""

    on: bool


class OrderIntegrityQuery(msgspec.Struct, frozen=True, tag="integrity", forbid_unknown_fields=True):
    """Request to compare the responses that customers received with the database."""


DrillVerb = (
    FleetStateQuery
    | InjectFault
    | FaultEffectQuery
    | UndoFault
    | UndoAllFaults
    | SetResponder
    | SetTraffic
    | OrderIntegrityQuery
)


class DrillRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A request from a drill to the demo shop: an authentication token and the command to run."""

    token: str
    verb: DrillVerb


class Intervention(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One action taken by a simple repair script, which drills use as a comparison for the agents."""

    action: str
    """The action's wire name, the same as for the swarm's actions."""
    service: str
    at_ns: int
    """When the action ran, in CLOCK_MONOTONIC nanoseconds."""


class DrillReply(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The demo shop's reply to a drill's request. The request type determines which field is set."""

    refused: str = ""
    status: FleetStatus | None = None
    effect: FaultEffect | None = None
    integrity: OrderIntegrity | None = None
    interventions: tuple[Intervention, ...] = ()
    """The most recent actions of the baseline responders."""


class FaultSocketClient:
    """Client for the Unix socket through which drills inject faults into the demo shop.

    It sends one request at a time.
    """

    def __init__(self, paths: DataPaths) -> None:
        """Use the fault injection socket and its token in the given data directory."""
        self._socket = paths.chaos_socket
        self._token_file = paths.chaos_token

    def _request(self, verb: DrillVerb) -> bytes:
        return msgspec.json.encode(DrillRequest(self._token_file.read_text().strip(), verb))

    async def send(self, verb: DrillVerb) -> DrillReply:
        """Send a request to the demo shop's supervisor process and return its reply.

        Raises:
            OSError: The supervisor is unreachable or rejects the request.
        """
        return self._answer(await exchange_line(self._socket, self._request(verb)))

    def send_blocking(self, verb: DrillVerb, timeout_s: float = REPLY_TIMEOUT_S) -> DrillReply:
        """Send a request to the demo shop's supervisor process and block until it replies.

        This is for callers without an event loop, such as the watchdog.

        Raises:
            OSError: The supervisor is unreachable or rejects the request.
        """
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
            connection.settimeout(timeout_s)
            connection.connect(str(self._socket))
            connection.sendall(self._request(verb) + b"\n")
            line = b""
            while not line.endswith(b"\n") and len(line) < MAX_LINE_BYTES:
                data = connection.recv(65_536)
                if not data:
                    raise ConnectionError(f"{self._socket}: closed without a reply")
                line += data
        return self._answer(line)

    def _answer(self, line: bytes) -> DrillReply:
        try:
            answer = msgspec.json.decode(line, type=DrillReply)
        except msgspec.DecodeError as error:
            raise ConnectionError(f"{self._socket}: invalid reply: {error}") from None
        if answer.refused:
            raise PermissionError(f"{self._socket}: refused: {answer.refused}")
        return answer
