"""The Hiawatha web server."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="Hiawatha", role=Role.PROXY, programs=r"hiawatha")
