"""The NGINX Unit application server."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="NGINX Unit", role=Role.PROXY, programs=r"unitd")
