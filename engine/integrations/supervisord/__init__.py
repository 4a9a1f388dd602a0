"""Programs that supervisord manages."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="supervisord", role=Role.PLATFORM)
