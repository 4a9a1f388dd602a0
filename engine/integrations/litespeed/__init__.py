"""The LiteSpeed and OpenLiteSpeed web servers."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(
    title="LiteSpeed", role=Role.PROXY, programs=r"litespeed|openlitespeed|lshttpd"
)
