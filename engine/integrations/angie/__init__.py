"""The Angie web server."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="Angie", role=Role.PROXY, programs=r"angie")
