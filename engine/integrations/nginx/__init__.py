"""The nginx and OpenResty web servers."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="nginx", role=Role.PROXY, programs=r"nginx|nginx-debug|openresty")
