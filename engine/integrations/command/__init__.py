"""Services that are managed by user-defined commands."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="User-defined commands", role=Role.PLATFORM)
