"""The agent processes, and their replacement."""
