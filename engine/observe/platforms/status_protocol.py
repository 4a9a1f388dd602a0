"""What the server and the clients of the actuator's status socket must agree on. No I/O."""

FOLLOW_REQUEST = b"follow\n"
"""Asks for a line with each new status, instead of a single line."""
