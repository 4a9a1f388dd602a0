"""Remediation: the actuator and the executors that carry out its actions."""
