"""Provides the restorer of Helm releases."""

from engine.integrations.kubernetes.changes.restorer import HelmRestorer

RESTORER = HelmRestorer
