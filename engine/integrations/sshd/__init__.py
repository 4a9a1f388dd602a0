"""The OpenSSH server."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="OpenSSH", role=Role.SERVER, programs=r"sshd")
