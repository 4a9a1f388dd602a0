"""The HAProxy load balancer."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="HAProxy", role=Role.PROXY, programs=r"haproxy")
