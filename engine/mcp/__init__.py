"""Model Context Protocol (MCP) server and client.

``engine.mcp.server`` offers the tools of ``engine.assistant`` to a user's AI assistant.
``engine.mcp.foreign`` queries external servers and calls only the tools listed in the settings. The
official SDK is not used because it would add 30 dependencies for what ``engine.mcp.messages`` does.
"""
