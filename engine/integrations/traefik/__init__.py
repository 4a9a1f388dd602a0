"""The Traefik proxy."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="Traefik", role=Role.PROXY, programs=r"traefik")
