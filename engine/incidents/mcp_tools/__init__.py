"""The read-only MCP tools that Incident Commander offers to a user's AI assistant.

``engine.incidents.mcp_tools.definitions`` defines the tools, ``engine.incidents.mcp_tools.backend`` reads their data from
the data directory, and ``engine.llm.mcp.server`` implements the protocol.
"""
