"""The cron daemons of Debian and Red Hat."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="cron", role=Role.SERVER)
