"""How much others usually depend on a workload, by what it is and by the ports of its Services (pure)."""

import re
from collections.abc import Sequence
from enum import IntEnum

from engine._compat.kept.former_judge.objects import Service
from engine._compat.kept.former_judge.policies import DNS_PORT
from engine._compat.kept.former_judge.told import Told
from engine._compat.kept.former_judge.uses import used_by

_CLAIM = "PersistentVolumeClaim"
_STORE_PORTS = {1433, 1521, 2181, 2379, 3306, 5432, 5672, 6379, 9042, 9092, 9200, 11211, 27017}
"""Of databases, queues and caches."""
_PREPARES = re.compile(r"migrat|schema|set-?up|init|bootstrap|provision")
_RESOLVES = re.compile(r"(?:core|kube-?)dns\b")
"""In the names of what resolves those of the cluster, and of its images, whichever Service leads to it."""
_CONTROLS = re.compile(r"-(?:controller|operator)\b")
"""In the names of what makes something for others, though none of them calls it."""
_FROM_OUTSIDE = ("LoadBalancer", "NodePort")


class Layer(IntEnum):
    """How much others depend on a workload, by what it is."""

    CALLED_BY_NOBODY = 1
    SETS_UP = 2
    """Jobs, and sets without a Service."""
    FACES_USERS = 2
    IS_CALLED = 3
    PREPARES = 4
    """Jobs that make tables, users or the like, as their names say."""
    KEEPS_DATA = 6
    HELPS_PODS = 8
    """A DaemonSet beside whose pods several others fail."""
    RESOLVES_NAMES = 10
    CONNECTS = 12
    """The same with its node's own network and names, as what connects pods has it."""


def layer_of(told: Told, services: Sequence[Service]) -> Layer:
    """The layer of a workload that has these ``services``."""
    ports = {number for it in services for port in it.spec.ports for number in port.numbers}
    kind = told.workload.kind
    images = (str(it.get("image")) for pod in told.made for it in pod.spec.containers)
    names = (told.workload.metadata.name, *images)
    if DNS_PORT in ports or any(map(_RESOLVES.search, names)):
        return Layer.RESOLVES_NAMES
    if kind == "Job" and _PREPARES.search(told.workload.metadata.name):
        return Layer.PREPARES
    if not services:
        if _CONTROLS.search(told.workload.metadata.name):
            return Layer.IS_CALLED
        sets_up = kind in ("StatefulSet", "Job")
        return Layer.SETS_UP if sets_up else Layer.CALLED_BY_NOBODY
    has_claim = any(it.startswith(_CLAIM) for pod in told.made for it in used_by(pod))
    if has_claim or kind == "StatefulSet" or ports & _STORE_PORTS:
        return Layer.KEEPS_DATA
    faces_users = any(it.spec.type in _FROM_OUTSIDE for it in services)
    return Layer.FACES_USERS if faces_users else Layer.IS_CALLED
