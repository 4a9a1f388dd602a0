"""Diagnosis of Services, Ingresses, autoscalers and network policies. No I/O."""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from engine.consensus.cluster.findings import OrchestratorFindingKind
from engine.remediation.orchestrators.kubernetes.diagnose.cluster import NamespaceSnapshot
from engine.remediation.orchestrators.kubernetes.diagnose.dependencies import (
    called_services,
    containers,
)
from engine.remediation.orchestrators.kubernetes.diagnose.messages import ObjectFault
from engine.remediation.orchestrators.kubernetes.diagnose.objects import KubernetesObject
from engine.remediation.orchestrators.kubernetes.state import Pod

MAX_DEPTH = 12
"""Maximum nesting depth that is searched in an Ingress or a similar object."""
DNS_PORT = 53
MIN_PORT = 80
"""A smaller number after a name may be an image version rather than a port."""
_BACKEND_FIELDS = ("service", "services", "backendRefs", "defaultBackend")
"""Fields that contain a Service name and a port."""
_PORT = ("containerPort", "name")
_AUXILIARY_PORT_NAME = re.compile(r"metric|prom|admin|health|debug")
_WORKING = ("ScalingActive", "AbleToScale")
"""Conditions that are true for a working autoscaler."""


class RouteDiagnoser:
    """Diagnoses how traffic reaches the pods in a snapshot of a namespace."""

    def __init__(self, cluster: NamespaceSnapshot, makers: Sequence[KubernetesObject]) -> None:
        """Build the call graph of the given top-level workloads."""
        self._cluster = cluster
        self.services = {it.metadata.name: it for it in cluster.kinds["Service"]}
        entries = (*cluster.kinds["Ingress"], *cluster.kinds["HTTPRoute"])
        self._entries = [(it, *self._led_to(it)) for it in entries]
        self.behind: dict[str, list[KubernetesObject]] = {name: [] for name in self.services}
        """For each Service, the workloads that it selects, even if they have no pods yet."""
        self.leading: defaultdict[str, list[KubernetesObject]] = defaultdict(list)
        """For each workload, the Services that select its pods."""
        self.calls: dict[str, dict[str, int]] = {}
        """For each workload, the host names in its settings, with the port if one is given."""
        self.callers: defaultdict[str, list[KubernetesObject]] = defaultdict(list)
        """For each Service, the workloads whose settings mention it."""
        by_label: defaultdict[tuple[str, str], list[KubernetesObject]] = defaultdict(list)
        for it in self.services.values():
            for label in list(it.selector.items())[:1]:
                by_label[label].append(it)
        for it in makers:
            made = [it.pattern, *cluster.pods[it.title][:1]]
            self.calls[it.title] = called_services(it.pattern) | called_services(made[-1])
            labels = (it.pattern.metadata.labels or made[-1].metadata.labels).items()
            for one in (one for label in labels for one in by_label.get(label, ())):
                if one.selector.items() <= labels:
                    self.behind[one.metadata.name].append(it)
                    self.leading[it.title].append(one)
            for name in self.calls[it.title]:
                if name in self.services and it not in self.behind[name]:
                    self.callers[name].append(it)

    def leads_nowhere(self, service: KubernetesObject) -> bool:
        """Check whether a Service has no working pod."""
        return not any(map(self._cluster.works, self._cluster.found_by(service)))

    def astray(self, maker: KubernetesObject, well: Sequence[Pod]) -> Iterator[ObjectFault]:
        """Yield the reasons why traffic to or from a workload fails, most certain first.

        The caller passes the workload and its healthy pods.
        """
        leading = self.leading[maker.title]
        if not leading:
            meant = self._meant_for(maker, well[0])
            yield from (ObjectFault(OrchestratorFindingKind.FINDS_NO_POD, it.title) for it in meant)
        for it in leading:
            if any(targets_wrong_port(it, pod) for pod in well):
                yield ObjectFault(OrchestratorFindingKind.LEADS_ASTRAY, it.title)
        callers = [one for it in leading for one in self.callers[it.metadata.name]]
        if leading and (policy := self._closing(well, "Ingress", callers)):
            yield ObjectFault(OrchestratorFindingKind.SHUTS_OUT, policy)
        if policy := self.cutting_off(maker, well):
            yield ObjectFault(OrchestratorFindingKind.CUTS_OFF, policy)
        yield from self._beside(maker)
        for name, port in self.calls[maker.title].items() if self.services else ():
            if port >= MIN_PORT and not self._has(name, port):
                yield ObjectFault(OrchestratorFindingKind.CALLS_NOBODY, "", f"Service {name}")

    def _beside(self, maker: KubernetesObject) -> Iterator[ObjectFault]:
        """Yield findings for a workload's broken Ingresses, Services and autoscalers."""
        kinds, leading = self._cluster.kinds, self.leading[maker.title]
        names = {maker.metadata.name, *(it.metadata.name for it in leading)}
        for it, there, is_whole in self._entries:
            is_its = not there or it.metadata.name in names or not names.isdisjoint(there)
            if is_its and not is_whole:
                yield ObjectFault(OrchestratorFindingKind.LEADS_ASTRAY, it.title)
        scaled = {"name": maker.metadata.name}.items()
        scalers = kinds["HorizontalPodAutoscaler"]
        own = [it for it in scalers if scaled <= (it.spec.get("scaleTargetRef") or {}).items()]
        for it in (*leading, *own):
            ails = any(one.type in _WORKING and one.status == "False" for one in it.conditions)
            if ails or self._cluster.said_of_late(it.title):
                yield ObjectFault(OrchestratorFindingKind.AILS_BESIDE, it.title)

    def _meant_for(self, maker: KubernetesObject, pod: Pod) -> Iterator[KubernetesObject]:
        """Yield Services that select no pod but match the workload's name or label values."""
        own = maker.metadata.name
        values = {*pod.metadata.labels.values(), own}
        entries = (there for it, there, _ in self._entries if it.title == f"Ingress {own}")
        pointed = {name for there in entries for name in there}
        for name, it in self.services.items():
            is_its = name in (own, f"{own}-svc", f"{own}-service") or name in pointed
            is_meant = is_its or not values.isdisjoint(it.selector.values())
            if is_meant and it.selector and not self.behind[name] and self.leads_nowhere(it):
                yield it

    def _led_to(self, route: KubernetesObject) -> tuple[set[str], bool]:
        """Return the existing Services that an Ingress names, and whether all its backends exist."""
        named = [*_service_references(route.spec)]
        there = {name for name, _ in named if name in self.services}
        return there, all(self._has(*it) for it in named)

    def _has(self, name: str, port: object) -> bool:
        """Check whether the named Kubernetes Service exists and exposes ``port``.

        A headless or ExternalName Service counts as exposing every port.
        """
        it = self.services.get(name)
        if it is None:
            return False
        is_any = not port or "externalName" in it.spec or it.spec.get("clusterIP") == "None"
        return is_any or any(port in one.values() for one in it.spec.get("ports") or ())

    def cutting_off(self, maker: KubernetesObject, pods: Sequence[Pod]) -> str:
        """Return the NetworkPolicy that blocks ``pods`` from their dependencies or DNS, or ""."""
        called = [one for name in self.calls[maker.title] for one in self.behind.get(name, ())]
        return self._closing(pods, "Egress", called) if called else ""

    def _closing(self, pods: Sequence[Pod], way: str, others: Sequence[KubernetesObject]) -> str:
        """Return the NetworkPolicy that blocks traffic between ``pods`` and the given other workloads.

        Return an empty string if there is none. The direction is given as ``Ingress`` or
        ``Egress``. A policy that allows no traffic at all also counts.
        """
        there = self._cluster.kinds["NetworkPolicy"] if pods else ()
        there = [it for it in there if way in (it.spec.get("policyTypes") or ("Ingress",))]
        about = [it for it in there if it.selects(pods[0].metadata.labels)]
        rules = [rule for it in about for rule in it.spec.get(way.lower()) or ()]
        ports = [it for rule in rules for it in rule.get("ports") or [{"port": DNS_PORT}]]
        asks = way == "Ingress" or any(it.get("port") in (None, DNS_PORT, "dns") for it in ports)
        is_open = rules and all(
            any(_rule_allows(rule, it.pattern) for rule in rules) for it in others
        )
        return about[0].title if about and not (asks and is_open) else ""


def targets_wrong_port(service: KubernetesObject, pod: Pod) -> bool:
    """Check whether a Service targets a port that a pod lacks, by name, number or protocol."""
    programs = [it.get("ports") or () for it in containers(pod)]
    own = [{port.get("containerPort") for port in them} for them in programs]
    listed = [port for it in programs for port in it]
    ways = {(it.get(key), it.get("protocol") or "TCP") for it in listed for key in _PORT}
    # Declaring ports is optional. The list counts as complete only for a single container that
    # declares no metrics or admin port.
    is_all = len(own) == 1 and not any(map(_AUXILIARY_PORT_NAME.search, map(str, listed)))
    for it in service.spec.get("ports") or ():
        port, target = it.get("port"), it.get("targetPort") or it.get("port")
        is_sure = isinstance(target, str) or any(target == one for one, _ in ways)
        if (is_sure or (listed and is_all)) and (target, it.get("protocol") or "TCP") not in ways:
            return True
        # The Service's port belongs to a different container than its target port.
        if isinstance(target, int) and any(port in it and target not in it for it in own):
            return True
    return False


def _service_references(value: object, depth: int = 0) -> Iterator[tuple[str, object]]:
    """Yield each Service name and port that a part of a ``spec`` references."""
    if depth > MAX_DEPTH or not isinstance(value, dict | list):
        return
    if isinstance(value, dict) and "serviceName" in value:
        yield str(value["serviceName"]), value.get("servicePort")
    for key, it in value.items() if isinstance(value, dict) else enumerate(value):
        for one in (it if isinstance(it, list) else [it]) if key in _BACKEND_FIELDS else ():
            if isinstance(one, dict) and "name" in one and one.get("kind", "Service") == "Service":
                port = one.get("port")
                if isinstance(port, dict):
                    port = port.get("number", port.get("name"))
                yield str(one["name"]), port
        yield from _service_references(it, depth + 1)


def _rule_allows(rule: Mapping[str, Any], pod: Pod) -> bool:
    """Check whether a policy rule matches a pod. Namespace and IP selectors are assumed to match."""
    peers = rule.get("from") or rule.get("to") or ()
    own = [KubernetesObject(spec=it) for it in peers if it.keys() == {"podSelector"}]
    return len(own) < len(peers) or not peers or any(it.selects(pod.metadata.labels) for it in own)
