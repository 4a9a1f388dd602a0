"""Kubernetes workloads."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="Kubernetes", role=Role.PLATFORM)
