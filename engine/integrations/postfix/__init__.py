"""The Postfix mail server."""

from engine.core.integrations import Integration, Role

# Its main process is named "master", which identifies no program.
INTEGRATION = Integration(title="Postfix", role=Role.SERVER)
