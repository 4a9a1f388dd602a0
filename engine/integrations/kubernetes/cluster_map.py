"""Provides the map of the watched namespaces."""

from engine.integrations.kubernetes.watch.mapping import ClusterMapper

CLUSTER_MAP = ClusterMapper
