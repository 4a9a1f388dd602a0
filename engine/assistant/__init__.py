"""The read-only MCP tools that Incident Commander offers to a user's AI assistant.

``engine.assistant.offers`` defines the tools, ``engine.assistant.looking`` reads their data from
the data directory, and ``engine.mcp.server`` implements the protocol.
"""
