"""The Pound load balancer."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="Pound", role=Role.PROXY, programs=r"pound")
