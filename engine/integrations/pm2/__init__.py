"""Applications that a PM2 daemon manages."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="PM2", role=Role.PLATFORM)
