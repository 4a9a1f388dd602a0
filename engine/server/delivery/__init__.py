"""The transport of a machine's findings, changes and evidence to the agents and the engine."""
