"""The Apache HTTP server."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(
    title="Apache", role=Role.PROXY, programs=r"apach(?:e2?)?|apache2?ctl|httpd(?:-prefork)?"
)
