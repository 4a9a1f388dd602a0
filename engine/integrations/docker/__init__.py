"""Docker containers and Compose services."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="Docker", role=Role.PLATFORM)
