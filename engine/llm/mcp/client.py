"""MCP client for one external server: lists its tools and calls them sequentially."""

from contextlib import suppress
from typing import Any

import msgspec

from engine.core.codec import Malformed
from engine.llm.mcp import messages, stateless
from engine.llm.mcp.transports import McpTransport

MAX_TOOL_LIST_PAGES = 20
"""Maximum number of pages read from a server's tool list."""
_NAME = {"name": "incident-commander", "version": "1"}


class McpErrorResponse(Malformed):
    """The MCP server responded with a JSON-RPC error."""

    def __init__(self, fault: messages.JsonRpcError) -> None:
        """Use the server's error message as the exception message."""
        super().__init__(fault.message)
        self.fault = fault


class McpClient:
    """A client session with one MCP server."""

    def __init__(self, wire: McpTransport) -> None:
        """Store the transport over which this client talks to the MCP server."""
        self._wire = wire
        self._number = 0
        self._about: dict[str, Any] = {}
        """Client metadata sent with each request in the stateless revision, which has no handshake."""
        self._forms: dict[str, dict[str, Any]] = {}

    async def hello(self) -> None:
        """Open the MCP session with the ``initialize`` handshake, or without it on a newer server.

        The stateless revision of MCP has no handshake. The handshake is tried first because older
        servers may ignore unknown requests, whereas newer ones reject the handshake explicitly.

        Raises:
            Malformed: The server supports no protocol revision that this client does.
        """
        greeting = {
            "protocolVersion": messages.VERSIONS[0],
            "capabilities": {},
            "clientInfo": _NAME,
        }
        try:
            server_info = await self.ask("initialize", greeting)
        except McpErrorResponse as refusal:
            await self._without_greeting(refusal)
            return
        if server_info.get("protocolVersion") not in messages.VERSIONS:
            raise Malformed(f"the server supports only MCP {server_info.get('protocolVersion')}")
        await self._wire.send(messages.notification("notifications/initialized"))

    async def _without_greeting(self, refusal: McpErrorResponse) -> None:
        self._about = {"_meta": stateless.request_metadata(_NAME)}
        try:
            spoken = (await self.ask("server/discover", {})).get("supportedVersions")
        except McpErrorResponse as error:
            if error.fault.code != stateless.UNSUPPORTED:
                raise refusal from None
            spoken = error.fault.data.get("supported") if isinstance(error.fault.data, dict) else []
        if not isinstance(spoken, list) or stateless.REVISION not in spoken:
            known = ", ".join(map(str, spoken)) if isinstance(spoken, list) else "another revision"
            raise Malformed(f"the server supports only MCP {known}")

    async def tools(self) -> dict[str, dict[str, Any]]:
        """Return the input schema of each of the server's tools, by tool name."""
        found: dict[str, dict[str, Any]] = {}
        params: dict[str, Any] = {}
        for _ in range(MAX_TOOL_LIST_PAGES):
            page = await self.ask("tools/list", params)
            tools = page.get("tools")
            for it in tools if isinstance(tools, list) else []:
                if isinstance(it, dict) and isinstance(it.get("inputSchema"), dict):
                    with suppress(Malformed):  # Skip tools with invalid header annotations.
                        if self._about:
                            stateless.header_parameters(it["inputSchema"])
                        found[str(it.get("name"))] = it["inputSchema"]
            if not page.get("nextCursor"):
                break
            params = {"cursor": page["nextCursor"]}
        self._forms = found
        return found

    async def call(self, tool: str, arguments: dict[str, Any]) -> dict[str, Any]:
        """Call ``tool`` and return its result."""
        return await self.ask("tools/call", {"name": tool, "arguments": arguments})

    async def ask(self, method: str, params: dict[str, Any]) -> dict[str, Any]:
        """Send one request and return its result.

        Raises:
            Malformed: The server returned an error, disconnected or sent an invalid message.
        """
        self._number += 1
        request = messages.request(self._number, method, {**params, **self._about})
        form = self._forms.get(str(params.get("name")), {})
        await self._wire.send(request, stateless.headers_of(request, form))
        while True:
            message = await self._wire.receive()
            if message.method:
                await self._decline(message)
            elif message.id == self._number:
                if message.error is not None:
                    raise McpErrorResponse(message.error)
                result = message.result or {}
                if result.get("resultType", stateless.COMPLETE) != stateless.COMPLETE:
                    raise Malformed(
                        "the server asked for more input, which this client does not support"
                    )
                return result

    async def _decline(self, request: messages.JsonRpcMessage) -> None:
        """Answer a ping from the server, and reject its other requests, such as for a model or files."""
        if request.method == "ping":
            await self._wire.send(messages.success_response(request.id, {}))
        elif request.id is not msgspec.UNSET:
            await self._wire.send(
                messages.error_response(
                    request.id, messages.NO_SUCH_METHOD, "this client supports no server requests"
                )
            )
