"""Diagnosis of Services, Ingresses, autoscalers and network policies. No I/O."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches
from functools import cached_property, partial
from typing import Any, NamedTuple

from engine.integrations.kubernetes.diagnosis.cluster import NamespaceSnapshot
from engine.integrations.kubernetes.diagnosis.dependencies import (
    MAX_SCANNED_CHARS,
    called_services,
    containers,
    referenced_objects,
    services_in,
    urls_in,
    volume_source,
)
from engine.integrations.kubernetes.diagnosis.messages import ObjectFault
from engine.integrations.kubernetes.diagnosis.objects import KubernetesObject
from engine.integrations.kubernetes.diagnosis.quotes import labels_text, valid_name
from engine.integrations.kubernetes.diagnosis.state import Pod
from engine.observe.fleet.findings import OrchestratorFindingKind

MAX_SETTINGS = 512
"""Number of variables, commands and files of one workload that are searched for addresses."""

MAX_DEPTH = 12
"""Maximum nesting depth that is searched in an Ingress or a similar object."""
DNS_PORT = 53
MIN_PORT = 80
"""A smaller number after a name may be an image version rather than a port."""
EDIT_SLACK_MS = 5_000
"""A change so soon after an object's creation is part of its installation."""
TYPO_SIMILARITY = 0.85
"""An unknown host name that is this similar to the name of a Service is taken for a typing error."""
_BACKEND_FIELDS = ("service", "services", "backendRefs", "defaultBackend")
"""Fields that contain a Service name and a port."""
_PORT = ("containerPort", "name")
_AUXILIARY_PORT_NAME = re.compile(r"metric|prom|admin|health|debug")
_WORKING = ("ScalingActive", "AbleToScale")
"""Conditions that are true for a working autoscaler."""


class ServiceAddress(NamedTuple):
    """A host name in a workload's configuration that may be the name of a Service."""

    name: str
    port: int
    """The port, or 0 if none is given."""
    field: str
    """The field that contains the address, such as ``env DB_URL`` or ``data.DB_URL``."""
    config_map: str = ""
    """The title of the ConfigMap that has the field. Empty if the pod template has it."""


def configured_addresses(
    pod: Pod, namespace: str, objects: Mapping[str, KubernetesObject]
) -> list[ServiceAddress]:
    """Return the addresses in a pod's variables and commands, and in the ConfigMaps that it uses.

    ``objects`` holds the namespace's objects by title. In a mounted file, only URLs count.
    """
    settings = zip(range(MAX_SETTINGS), _settings(pod, objects), strict=False)
    return [
        ServiceAddress(name, port, field, config_map)
        for _, (field, text, config_map) in settings
        for name, port in services_in(text, namespace)
    ]


def _settings(pod: Pod, objects: Mapping[str, KubernetesObject]) -> Iterator[tuple[str, str, str]]:
    """Yield the field, the text and the ConfigMap of each setting of a pod."""

    def entries(title: str) -> Mapping[str, object]:
        return (objects[title].data or {}) if title in objects else {}

    for container in containers(pod):
        for variable in container.get("env") or ():
            yield f"env {variable.get('name')}", str(variable.get("value") or ""), ""
            if source := (variable.get("valueFrom") or {}).get("configMapKeyRef"):
                title, key = f"ConfigMap {source.get('name')}", str(source.get("key"))
                yield f"data.{key}", str(entries(title).get(key, "")), title
        for field in ("command", "args"):
            yield field, " ".join(map(str, container.get(field) or ())), ""
        for source in container.get("envFrom") or ():
            title = f"ConfigMap {(source.get('configMapRef') or {}).get('name')}"
            yield from ((f"data.{key}", str(it), title) for key, it in entries(title).items())
    for volume in pod.spec.volumes:
        if (title := volume_source(pod, volume)).startswith("ConfigMap "):
            for key, it in entries(title).items():
                yield f"data.{key}", urls_in(str(it)[:MAX_SCANNED_CHARS]), title


class RouteDiagnoser:
    """Diagnoses how traffic reaches the pods in a snapshot of a namespace."""

    def __init__(
        self,
        cluster: NamespaceSnapshot,
        makers: Sequence[KubernetesObject],
        deleted_ms: Mapping[str, int] | None = None,
    ) -> None:
        """Build the call graph of the given top-level workloads.

        ``deleted_ms`` gives the time at which each Service that is known to have existed was deleted.
        """
        self._deleted_ms = deleted_ms or {}
        self._workloads = {it.metadata.name: it for it in makers}
        self._addresses: dict[str, list[ServiceAddress]] = {}
        users = Counter(title for it in makers for title in referenced_objects(it.pattern))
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
        """For each Service, the running workloads whose settings mention it."""
        by_label: defaultdict[tuple[str, str], list[KubernetesObject]] = defaultdict(list)
        for it in self.services.values():
            for label in list(it.selector.items())[:1]:
                by_label[label].append(it)
        for it in makers:
            made = [it.pattern, *cluster.pods[it.title][:1]]
            found = configured_addresses(it.pattern, it.metadata.namespace, cluster.named)
            self._addresses[it.title] = found
            # A shared ConfigMap lists the dependencies of all its users, not those of each one.
            own = {one.name: one.port for one in found if users[one.config_map] <= 1}
            self.calls[it.title] = own | called_services(made[-1])
            labels = (it.pattern.metadata.labels or made[-1].metadata.labels).items()
            for one in (one for label in labels for one in by_label.get(label, ())):
                if one.selector.items() <= labels:
                    self.behind[one.metadata.name].append(it)
                    self.leading[it.title].append(one)
            for name in {*self.calls[it.title], *(one.name for one in found)}:
                if name in self.services and it not in self.behind[name] and it.replicas != 0:
                    self.callers[name].append(it)

    def leads_nowhere(self, service: KubernetesObject) -> bool:
        """Check whether a Service has no working pod."""
        return not any(map(self._cluster.works, self._cluster.found_by(service)))

    def is_called(self, service: KubernetesObject) -> bool:
        """Check whether a workload's settings or an Ingress refer to a Service."""
        name = service.metadata.name
        return bool(self.callers[name]) or any(name in there for _, there, _ in self._entries)

    def astray(self, maker: KubernetesObject, healthy_pods: Sequence[Pod]) -> Iterator[ObjectFault]:
        """Yield the reasons why traffic to or from a workload fails, most certain first.

        The caller passes the workload and its healthy pods.
        """
        leading, named = self.leading[maker.title], self._cluster.named
        ready_ms = min(map(self._cluster.since_ms, healthy_pods))
        for it in () if leading else self._meant_for(maker, healthy_pods[0]):
            unmatched = it.selector.items() - healthy_pods[0].metadata.labels.items()
            detail = f"spec.selector {labels_text(unmatched)}"
            since_ms = max(it.edited_ms, ready_ms)
            yield ObjectFault(OrchestratorFindingKind.FINDS_NO_POD, it.title, detail, since_ms)
        for it in leading:
            if detail := next(filter(None, (_wrong_port(it, pod) for pod in healthy_pods)), ""):
                released_ms = self._cluster.introduced_ms(maker, partial(targets_wrong_port, it))
                since_ms = max(it.edited_ms, released_ms)
                yield ObjectFault(OrchestratorFindingKind.LEADS_ASTRAY, it.title, detail, since_ms)
        callers = [one for it in leading for one in self.callers[it.metadata.name]]
        if leading and (policy := self._closing(healthy_pods, "Ingress", callers)):
            since_ms = named[policy].edited_ms
            yield ObjectFault(OrchestratorFindingKind.SHUTS_OUT, policy, "spec.ingress", since_ms)
        if policy := self.cutting_off(maker, healthy_pods):
            since_ms = named[policy].edited_ms
            yield ObjectFault(OrchestratorFindingKind.CUTS_OFF, policy, "spec.egress", since_ms)
        yield from self._beside(maker, ready_ms)
        yield from self.wrong_addresses(maker)

    def wrong_addresses(self, maker: KubernetesObject) -> Iterator[ObjectFault]:
        """Yield a fault for each address in a workload's configuration that leads to no pod."""
        for it in self._addresses[maker.title] if self._cluster.is_listed("Service") else ():
            service = self.services.get(it.name)
            is_address = it.port >= MIN_PORT
            if service is None and it.name in self._deleted_ms:
                yield self._missing_service(it)
            elif is_address and not self.has_port(it.name, it.port):
                yield self._wrong_address(maker, it)
            elif is_address and service and (fault := self._without_endpoints(service)):
                yield fault

    def _wrong_address(self, maker: KubernetesObject, address: ServiceAddress) -> ObjectFault:
        """Return whether the caller or the Service is at fault for an address that does not exist.

        The object that was changed last is at fault.
        """
        name, port = address.name, address.port
        source, service = self._cluster.named.get(address.config_map), self.services.get(name)
        namespace = maker.metadata.namespace
        since_ms = self._cluster.introduced_ms(
            maker, lambda it: address in configured_addresses(it, namespace, self._cluster.named)
        )
        if source is not None and source.edited_ms - source.made_ms > EDIT_SLACK_MS:
            since_ms = max(since_ms, source.edited_ms)
        if service is not None:
            is_edited = service.edited_ms > max(since_ms, maker.made_ms) + EDIT_SLACK_MS
            pods = (pod for it in self.behind[name] for pod in containers(it.pattern))
            listens = any(
                it.get("containerPort") == port for c in pods for it in c.get("ports") or ()
            )
            if is_edited or (listens and not since_ms):
                detail = f"spec.ports lacks port {port}, which {maker.title} calls"
                return ObjectFault(
                    OrchestratorFindingKind.LEADS_ASTRAY, service.title, detail, service.edited_ms
                )
        elif not since_ms and name in self._workloads and not self._is_routed(name, maker):
            return self._missing_service(address)
        if service or get_close_matches(name, self.services, 1, TYPO_SIMILARITY):
            since_ms = since_ms or maker.made_ms
        kind, _, key = address.field.partition("." if source else " ")
        # The values of a ConfigMap are never shown.
        detail = f"data.{valid_name(key)}"
        if source is None:
            detail = f"{kind}{f' {valid_name(key)}' if key else ''} has {name}:{port}"
        return ObjectFault(
            OrchestratorFindingKind.CALLS_NOBODY, address.config_map, detail, since_ms
        )

    def _is_routed(self, name: str, caller: KubernetesObject) -> bool:
        """Check whether the workload ``name`` has a Service, or is the caller and so needs none."""
        workload = self._workloads[name]
        return workload is caller or bool(self.leading[workload.title])

    def _missing_service(self, address: ServiceAddress) -> ObjectFault:
        since_ms, title = self._deleted_ms.get(address.name, 0), f"Service {address.name}"
        if full := self._cluster.exhausted_quota("services", "count/services"):
            return full._replace(detail=f"{full.detail}; {title} does not exist")
        return ObjectFault(OrchestratorFindingKind.NO_SERVICE, title, "", since_ms)

    def _without_endpoints(self, service: KubernetesObject) -> ObjectFault | None:
        """Return a fault if a Service selects no pod and belongs to no workload, or else None."""
        is_unused = not self.behind[service.metadata.name] and not self._cluster.found_by(service)
        if not service.selector or not is_unused or service.title in self._mismatched:
            return None
        detail = f"no endpoints; spec.selector {labels_text(service.selector.items())}"
        return ObjectFault(
            OrchestratorFindingKind.LEADS_ASTRAY, service.title, detail, service.edited_ms
        )

    @cached_property
    def _mismatched(self) -> set[str]:
        """The Services that select no pod, and are reported for the workload that they are meant for."""
        return {
            service.title
            for it in self._workloads.values()
            if not self.leading[it.title]
            for pod in self._cluster.pods[it.title][:1]
            for service in self._meant_for(it, pod)
        }

    def _beside(self, maker: KubernetesObject, ready_ms: int) -> Iterator[ObjectFault]:
        """Yield findings for a workload's broken Ingresses, Services and autoscalers."""
        kinds, leading = self._cluster.kinds, self.leading[maker.title]
        names = {maker.metadata.name, *(it.metadata.name for it in leading)}
        for it, there, _ in self._entries:
            is_unclaimed = not any(self.behind[name] for name in there)
            if is_unclaimed or it.metadata.name in names or not names.isdisjoint(there):
                yield from self._of_entry(it)
        scaled = {"name": maker.metadata.name}.items()
        scalers = kinds["HorizontalPodAutoscaler"]
        own = [it for it in scalers if scaled <= (it.spec.get("scaleTargetRef") or {}).items()]
        for it in (*leading, *own):
            failed = [
                one for one in it.conditions if one.type in _WORKING and one.status == "False"
            ]
            reasons = [one.reason for one in failed]
            reasons += [one.reason for one in self._cluster.recent_warning_events(it.title)]
            if reasons:
                detail = valid_name(reasons[0]) if reasons[0] else ""
                yield ObjectFault(OrchestratorFindingKind.AILS_BESIDE, it.title, detail, ready_ms)

    def _of_entry(self, entry: KubernetesObject) -> Iterator[ObjectFault]:
        """Yield the faults of an Ingress or HTTPRoute: an unknown class, or a backend without pods."""
        name = entry.spec.get("ingressClassName")
        if name and self._cluster.lacks(f"IngressClass {name}"):
            detail = f"spec.ingressClassName {valid_name(name)}"
            yield ObjectFault(
                OrchestratorFindingKind.NO_CLASS, entry.title, detail, entry.edited_ms
            )
        for name, port in _service_references(entry.spec):
            service = self.services.get(name)
            if not self.has_port(name, port):
                detail = f"backend {valid_name(name)}{f':{valid_name(port)}' if port else ''}"
                changed_ms = service.edited_ms if service else self._deleted_ms.get(name, 0)
                since_ms = max(entry.edited_ms, changed_ms)
                yield ObjectFault(
                    OrchestratorFindingKind.LEADS_ASTRAY, entry.title, detail, since_ms
                )
            elif service and (fault := self._without_endpoints(service)):
                yield fault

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
        return there, all(self.has_port(*it) for it in named)

    def has_port(self, name: str, port: object) -> bool:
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

    def _closing(
        self, pods: Sequence[Pod], direction: str, others: Sequence[KubernetesObject]
    ) -> str:
        """Return the NetworkPolicy that blocks traffic between ``pods`` and the given other workloads.

        Return an empty string if there is none. The direction is given as ``Ingress`` or
        ``Egress``. A policy that allows no traffic at all also counts.
        """
        there = self._cluster.kinds["NetworkPolicy"] if pods else ()
        there = [it for it in there if direction in (it.spec.get("policyTypes") or ("Ingress",))]
        about = [it for it in there if it.selects(pods[0].metadata.labels)]
        rules = [rule for it in about for rule in it.spec.get(direction.lower()) or ()]
        ports = [it for rule in rules for it in rule.get("ports") or [{"port": DNS_PORT}]]
        asks = direction == "Ingress" or any(
            it.get("port") in (None, DNS_PORT, "dns") for it in ports
        )
        is_open = rules and all(
            any(_rule_allows(rule, it.pattern) for rule in rules) for it in others
        )
        return about[0].title if about and not (asks and is_open) else ""


def targets_wrong_port(service: KubernetesObject, pod: Pod) -> bool:
    """Check whether a Service targets a port that a pod lacks, by name, number or protocol."""
    return bool(_wrong_port(service, pod))


def _wrong_port(service: KubernetesObject, pod: Pod) -> str:
    """Describe the target port of a Service that a pod lacks. Return "" if the pod has all."""
    programs = [it.get("ports") or () for it in containers(pod)]
    own = [{port.get("containerPort") for port in them} for them in programs]
    listed = [port for it in programs for port in it]
    container_ports = {(it.get(key), it.get("protocol") or "TCP") for it in listed for key in _PORT}
    # Declaring ports is optional. The list counts as complete only for a single container that
    # declares no metrics or admin port.
    is_all = len(own) == 1 and not any(map(_AUXILIARY_PORT_NAME.search, map(str, listed)))
    for it in service.spec.get("ports") or ():
        port, target = it.get("port"), it.get("targetPort") or it.get("port")
        is_sure = isinstance(target, str) or any(target == one for one, _ in container_ports)
        protocol = it.get("protocol") or "TCP"
        is_absent = (is_sure or (listed and is_all)) and (target, protocol) not in container_ports
        # The Service's port belongs to a different container than its target port.
        is_other = isinstance(target, int) and any(port in it and target not in it for it in own)
        if is_absent or is_other:
            declared = ",".join(valid_name(it.get("containerPort")) for it in listed[:3])
            field = f"spec.ports targetPort {valid_name(target)}/{valid_name(protocol)}"
            return f"{field}; the pods declare {declared or 'no port'}"
    return ""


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
