"""The RabbitMQ message broker."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="RabbitMQ", role=Role.STORE, ports=(5672,))
