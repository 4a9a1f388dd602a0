"""Services that this machine manages through a supervisor, an orchestrator or user commands.

The package covers their bindings, reading their state and changing them. Only the actuator process
uses it. Other processes get the state from the actuator (``engine.remediation.actuator.status_socket``).
"""
