"""The lighttpd web server."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="lighttpd", role=Role.PROXY, programs=r"lighttpd")
