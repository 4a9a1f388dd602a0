"""The Envoy proxy."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="Envoy", role=Role.PROXY, programs=r"envoy")
