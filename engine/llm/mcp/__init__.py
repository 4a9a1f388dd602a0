"""Model Context Protocol (MCP) server and client.

``engine.llm.mcp.server`` offers the tools of ``engine.reports.assistant.mcp_tools`` to a user's AI assistant.
``engine.llm.mcp.external_tools`` queries external servers and calls only the tools listed in the settings. The
official SDK is not used because it would add 30 dependencies for what ``engine.llm.mcp.messages`` does.
"""
