"""The Apache HTTP server."""

from engine.core.integrations import Integration, Role

# The kernel cuts the name "/usr/sbin/apache2" at 15 characters, which leaves "apach".
INTEGRATION = Integration(
    title="Apache",
    role=Role.PROXY,
    programs=r"apache|apache2|httpd|httpd-prefork|apach",
    foreign_options=("-p", "-h"),
)
