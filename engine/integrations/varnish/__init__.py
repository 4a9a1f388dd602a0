"""The Varnish HTTP cache."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="Varnish", role=Role.PROXY, programs=r"varnish|varnishd")
