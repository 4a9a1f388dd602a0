"""Units that systemd manages."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="systemd", role=Role.PLATFORM)
