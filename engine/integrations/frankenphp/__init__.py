"""The FrankenPHP application server."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="FrankenPHP", role=Role.PROXY, programs=r"frankenphp")
