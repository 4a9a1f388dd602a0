"""Processes that no service manager owns. They are monitored, and never changed."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="Unmanaged processes", role=Role.PLATFORM)
