"""Services that look for pods by labels or ports that no pod has (pure)."""

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from functools import lru_cache

from engine._compat.kept.former_judge.objects import Service, Things
from engine.integrations.kubernetes.diagnosis.state import Pod

MAX_NAMES = 8_192
"""Whose spellings are remembered from look to look."""
_ROLES = re.compile(
    r"[-._]?\b(?:app|service|svc|server|deployment|deploy|lb|loadbalancer|nodeport|v\d+"
    r"|ingress|hpa|autoscaler|pdb|config|configmap|conf|settings|secrets?|cm)$"
)
"""How names end that say what kind of thing somebody made."""


class Selections:
    """Which Services find which pods, worked out once for a look at a namespace."""

    def __init__(self, things: Things) -> None:
        """Find the pods of each Service."""
        self._services: defaultdict[str, list[Service]] = defaultdict(list)
        self._found: dict[str, list[Pod]] = {}
        self.empty: list[Service] = []
        """Those that look for pods, and there are none of that kind."""
        self._called: defaultdict[str, set[int]] = defaultdict(set)
        """Places of these, by each way to write how they are called and what they look for."""
        self._valued: defaultdict[str, set[int]] = defaultdict(set)
        """By the first value that they look for."""
        self._wanted: defaultdict[tuple[str, str], set[int]] = defaultdict(set)
        """By each label that they look for."""
        for it in things.services:
            if not it.spec.selector:
                continue
            found = self._found[it.metadata.name] = found_by(it, things)
            for pod in found:
                self._services[pod.metadata.name].append(it)
            if not found and not things.has_endpoints(it):
                self._remember(it)

    def _remember(self, empty: Service) -> None:
        place = len(self.empty)
        self.empty.append(empty)
        wanted = empty.spec.selector
        for said in (empty.metadata.name, *wanted.values()):
            for it in spellings(said):
                self._called[it].add(place)
        self._valued[next(iter(wanted.values()))].add(place)
        for label in wanted.items():
            self._wanted[label].add(place)

    def found_by(self, service: Service) -> Sequence[Pod]:
        """The pods that a Service leads to."""
        return self._found.get(service.metadata.name, ())

    def services_of(self, pods: Iterable[Pod]) -> list[Service]:
        """Those that lead to any of ``pods``."""
        found = {
            it.metadata.name: it for pod in pods for it in self._services.get(pod.metadata.name, ())
        }
        return list(found.values())

    def without_pods(self, workload: str, pods: Sequence[Pod]) -> list[Service]:
        """Those that are meant for the ``pods`` of ``workload``, where none finds them.

        Meant is one that has the workload's name, looks for it, or looks for values that the pods have under
        other keys.
        """
        if self.services_of(pods):
            return []
        values = {value for pod in pods for value in pod.metadata.labels.values()}
        alike = (it for value in values for it in self._valued.get(value, ()))
        found = {it for it in alike if values.issuperset(self.empty[it].spec.selector.values())}
        found |= {it for name in spellings(workload) for it in self._called.get(name, ())}
        return [self.empty[it] for it in sorted(found)]


def found_by(service: Service, things: Things) -> list[Pod]:
    """The pods that a Service leads to, once they are ready."""
    return [it for it in things.pods_by_label.having(service.spec.selector) if finds(service, it)]


def finds(service: Service, pod: Pod) -> bool:
    """Whether the Service leads to the pod, once that is ready."""
    if not service.spec.selector.items() <= pod.metadata.labels.items():
        return False
    wanted = [it.target_port for it in service.spec.ports]
    containers = (*pod.spec.containers, *pod.spec.init_containers)
    named = {port.get("name") for it in containers for port in it.get("ports") or ()}
    if not wanted or not containers:
        return True
    return any(isinstance(it, int) or it in named for it in wanted)


def is_of(workload: str, name: str) -> bool:
    """Whether something is called as a workload is, but for what kind of thing it is."""
    return not spellings(workload).isdisjoint(spellings(name))


@lru_cache(MAX_NAMES)
def spellings(name: str) -> frozenset[str]:
    """``webservice`` and ``web`` of ``web-service``."""
    found = {name.lower()}
    stem = name.lower()
    while (shorter := _ROLES.sub("", stem)) and shorter != stem:
        found.add(stem := shorter)
    return frozenset(re.sub("[-_.]", "", it) for it in found)
