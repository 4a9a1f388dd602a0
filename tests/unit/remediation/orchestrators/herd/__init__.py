"""Orchestrator support for herd, a fictional process manager used in tests."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration("herd", Role.PLATFORM)
