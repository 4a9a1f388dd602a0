"""Answers to questions about incidents: `ask`, the MCP tools and investigations by a language model."""
