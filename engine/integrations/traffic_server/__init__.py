"""Apache Traffic Server."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="Traffic Server", role=Role.PROXY, programs=r"traffic_server")
