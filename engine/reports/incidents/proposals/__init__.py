"""Proposals: actions that an API client, such as an LLM, asks the agents and a person to accept."""
