"""The exporters of a Kubernetes cluster. No I/O."""

from engine.integrations.kubernetes.container_metrics import ContainerChecks
from engine.integrations.kubernetes.volume_metrics import VolumeChecks

EXPORTERS = (VolumeChecks, ContainerChecks)
