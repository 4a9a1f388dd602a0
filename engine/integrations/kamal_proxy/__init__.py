"""Kamal's proxy."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="kamal-proxy", role=Role.PROXY, programs=r"kamal-proxy")
