"""The agents' decision logic, which does no I/O, and the process that runs one agent."""
