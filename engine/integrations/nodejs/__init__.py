"""The Node.js runtime."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="Node.js", role=Role.SERVER)
