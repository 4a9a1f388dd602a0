"""The Caddy web server."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="Caddy", role=Role.PROXY, programs=r"caddy|caddy_linux.*")
