"""The H2O web server."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="H2O", role=Role.PROXY, programs=r"h2o")
