"""Assignment of a Prometheus server's series to services. No I/O.

One service appears under several names: a job, a pod, a proxy's backend, a host in another
service's calls. Each series is named by its own labels, and the names that occur together on a
service's request metrics become aliases.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence

from engine.core.net.host_names import internal_host_label, is_address
from engine.observe.telemetry.environments import EnvironmentFilter
from engine.observe.telemetry.metric_conventions import any_of, conventions
from engine.observe.telemetry.namespaces import namespace_of
from engine.observe.telemetry.promql import labels
from engine.observe.telemetry.promql.answers import Labels
from engine.observe.telemetry.records import MAX_NAME
from engine.observe.telemetry.service_names import ServiceNames

_FORWARDER = re.compile(
    r"otel|opentelemetry|pushgateway|alloy|vmagent|statsd|grafana-agent|federat|telegraf"
)
"""Programs that expose the metrics of other services."""
_INFRASTRUCTURE = any_of(
    lambda it: it.infrastructure,
    r"prometheus|alertmanager|grafana|thanos|victoria-?metrics|cadvisor|coredns"
    r"|ingressgateway|istiod|linkerd|cert-manager|blackbox"
    r"|metrics-server|promtail|fluent-?bit|node[-_]exporter|calico|cilium"
    r"|\A(?:nodes?|loki|tempo|mimir|etcd|vm(?:select|insert|storage|alert|auth|single))\Z",
)
_GENERIC = any_of(
    lambda it: it.generic_names,
    r"apps?|applications?|(?:micro)?services|pods|default|unknown(?:_service.*)?"
    r"|consul|file_sd|spring(?:-boot|-actuator)?|(?:istio|linkerd)-proxy|POD|none|-",
)
_EXPORTER_WORDS = re.compile(r"\Aprometheus[-_]|[-_](?:prometheus|exporters?|metrics|headless)")
_STORE_WORDS = {
    name: re.compile(it.store_words) for name, it in conventions().items() if it.store_words
}
_POD_SUFFIX = re.compile(
    r"-(?:(?:(?=[a-z]*\d)[a-z\d]{6,10}|[b-df-hj-np-tv-xz]{6,10})-[a-z\d]{5}"
    r"|\d{1,4}|(?=[a-z]*\d)[a-z\d]{5}|[b-df-hj-np-tv-xz]{5})\Z"
)
"""The ending that a Deployment, a StatefulSet or a DaemonSet adds to a pod's name."""
_JOB_POD = re.compile(r"-\d{8,10}-[a-z\d]{5}\Z")
_BACKEND_ENDING = re.compile(r"(?:[-_./](?:\d{2,5}|https?|web|grpc|[0-9a-f]{20}|svc|service))+\Z")
_QUALIFIED_BACKEND = any_of(lambda it: it.qualified_backends)
_SYSTEM_NAMESPACE = any_of(
    lambda it: it.namespace,
    r"monitoring|observability|logging|ingress|linkerd|cert-manager|argocd|-system\Z",
)
_NON_PRODUCTION = EnvironmentFilter()


def first_value(row: Labels, keys: Iterable[str]) -> str:
    """Return the value of the first of ``keys`` that ``row`` has, unless it is "unknown"."""
    return next((row[it] for it in keys if row.get(it, "unknown") != "unknown"), "")


def host_of(address: str) -> str:
    """Return the host of a URL or of ``HOST:PORT``."""
    authority = address.rpartition("://")[2].partition("/")[0].rpartition("@")[2]
    if authority.startswith("["):
        return authority[1:].partition("]")[0]
    return authority.partition(":")[0]


def short_host(address: str) -> str:
    """Return the first DNS label of an address, or the whole IP address."""
    host = host_of(address)
    return host if is_address(host) else host.partition(".")[0]


def is_non_production(row: Labels) -> bool:
    """Check whether the environment label or the namespace of a series has a name such as staging."""
    label_sets = (row, {"env": first_value(row, labels.NAMESPACE)})
    return any(_NON_PRODUCTION.warning("", it) for it in label_sets)


def store_kind(text: str) -> str:
    """Return the kind of data store that a word in ``text`` names, or an empty string."""
    words = re.split(r"[^a-z]+", text.lower())
    return next((it for it, form in _STORE_WORDS.items() if any(map(form.fullmatch, words))), "")


class ServiceNamer:
    """Finds the service that a series is about. An empty name means that there is none."""

    def __init__(self, known: ServiceNames | None = None, label: str = "") -> None:
        """Prefer the names of the monitored services in ``known``, and the user's choice of ``label``."""
        self._known = known
        self.service_labels = tuple(dict.fromkeys((*filter(None, [label]), *labels.SERVICE)))
        self._chosen = label
        self._shared = set[tuple[str, str]]()
        self.aliases: dict[str, str] = {}
        self.services = set[str]()
        """The services found so far."""
        self.kinds: dict[str, str] = {}
        """The kind of each service that is a data store."""
        self.namespaces = set[str]()
        self.skips_non_production = False
        self.label_counts = Counter[str]()
        """How many label sets each label has named."""
        self._stores: dict[tuple[str, str], str] = {}
        self._entries = defaultdict[str, set[str]](set)

    def learn_applications(self, requests: Sequence[Labels], targets: Sequence[Labels]) -> None:
        """Learn the services and their aliases from the label sets of request metrics and of ``up``."""
        rows = [*requests, *targets]
        self.skips_non_production = self._known is None and not all(
            map(is_non_production, requests or rows)
        )
        self._shared = _shared_values(requests) | _shared_values(targets)
        owners = defaultdict[str, set[str]](set)
        named = [(row, *self._application(row)) for row in requests if not self.objection(row)]
        for row, key, name in named:
            if name:
                self.label_counts[key] += 1
                self.add(name, row)
                for _, value in self._candidates(row, is_thorough=True):
                    owners[value].add(name)
        self.aliases |= {
            value: min(names)
            for value, names in owners.items()
            if len(names) == 1 and value not in self.services
        }

    def add(self, service: str, row: Labels) -> None:
        """Record that ``service`` exists, and its namespace."""
        if service:
            self.services.add(service)
            self.namespaces.update(filter(None, [namespace_of(row)]))

    def add_entry(self, service: str, host: str) -> None:
        """Record that an ingress controller passes requests for ``host``, if it is known, to ``service``."""
        if service:
            self._entries[host].add(service)

    def entry_for(self, host: str) -> str:
        """Return the only service that receives the requests for ``host``, if there is one."""
        found = self._entries.get(host) or self._entries.get("", set())
        return min(found) if len(found) == 1 else ""

    def reason_to_skip(self, service: str, row: Labels) -> str:
        """Return why a series that was assigned to ``service``, which may be empty, is not used."""
        if service:
            return "the settings have no service with that name or alias"
        return self.objection(row) or (
            "the labels name no service, a part of the platform, or a copy in another namespace"
        )

    def objection(self, row: Labels) -> str:
        """Return why a series is not about the monitored environment, or an empty string."""
        if self._known is not None:
            return self._known.environments.objection(row)
        is_other = self.skips_non_production and is_non_production(row)
        return "the environment or namespace is not production" if is_other else ""

    def scoped(self, service: str, row: Labels) -> str:
        """Return ``service``, or an empty string if the series is about a copy of it elsewhere."""
        if not 0 < len(service) <= MAX_NAME or self.objection(row):
            return ""
        if self._known is not None and self._known.qualify(service, namespace_of(row)) != service:
            return ""
        return service

    def is_monitored(self, service: str) -> bool:
        """Check whether ``service`` is in the settings or, without settings, has been found."""
        return bool(self._known.match(service)) if self._known else service in self.services

    def application(self, row: Labels) -> str:
        """Return the service that reports a series about itself."""
        return self.scoped(self._resolved(self._application(row)[1]), row)

    def needs_replica(self, row: Labels) -> bool:
        """Check whether only the pod or the instance shows which service reports a series."""
        coarse = {key: value for key, value in row.items() if key not in labels.REPLICA}
        return self.application(coarse) != self.application(row)

    def _application(self, row: Labels) -> tuple[str, str]:
        """Return the label that names the service of a series, and the name."""
        if row.get(self._chosen):
            return self._chosen, self._match(row[self._chosen]) or row[self._chosen]
        for key, value in self._candidates(row, is_thorough=True) if self._known else ():
            if name := self._match(value):
                return key, name
        if _SYSTEM_NAMESPACE.search(row.get("namespace", "")) and not _is_forwarded(row):
            return "", ""
        key, value = next(self._candidates(row), ("", ""))
        return ("", "") if _INFRASTRUCTURE.search(value) else (key, value)

    def _candidates(self, row: Labels, *, is_thorough: bool = False) -> Iterator[tuple[str, str]]:
        """Yield the labels that may name the service of a series, with their values, best first.

        ``is_thorough`` leaves out the values that several services share.
        """
        is_forwarded, shared = _is_forwarded(row), list[tuple[str, str]]()
        for key in labels.SERVICE:
            # OpenTelemetry and PodMonitors write a job as NAMESPACE/NAME.
            value = row.get(key, "").rpartition("/")[2]
            if not value or _GENERIC.fullmatch(value) or _FORWARDER.search(value):
                continue
            if (key, row[key]) in self._shared:
                shared.append((key, value))
            elif not (is_forwarded and key == "container"):
                yield key, value
        pod = first_value(row, labels.POD)
        if pod and not _FORWARDER.search(pod):
            yield "pod", _POD_SUFFIX.sub("", pod)
        if not is_thorough:
            yield from shared
        host = short_host(row.get("instance", ""))
        if host and not is_forwarded and not is_address(host) and host != "localhost":
            yield "instance", _POD_SUFFIX.sub("", host)

    def _match(self, text: str) -> str:
        return (self._known.match(text) or "") if self._known else ""

    def _resolved(self, text: str) -> str:
        return self._match(text) or self.aliases.get(text, text)

    def _existing(self, texts: Iterable[str]) -> str:
        """Return the first service that one of ``texts`` names."""
        names = (self._resolved(it) for it in texts if it)
        return next((it for it in names if it in self.services or self._match(it)), "")

    def workload(self, row: Labels) -> str:
        """Return the service of a container, a pod or a workload, from cAdvisor or kube-state-metrics."""
        pod = first_value(row, labels.POD)
        name = first_value(row, labels.WORKLOAD)
        if name:
            others = [name]
        elif pod:
            name = "" if _JOB_POD.search(pod) else _POD_SUFFIX.sub("", pod)
            container = first_value(row, labels.CONTAINER)
            others = [name, pod, container if container and container in pod else ""]
            others = others if name and not store_kind(name) else [name]
        else:
            # Docker Compose names a container PROJECT-SERVICE-NUMBER.
            label = first_value(row, (*labels.CONTAINER_SERVICE, "name"))
            name = re.sub(r"[-_]\d+\Z", "", label)
            others = [name, *(() if label == name else _endings(name))]
        is_system = _SYSTEM_NAMESPACE.search(first_value(row, labels.NAMESPACE))
        is_tool = _INFRASTRUCTURE.search(name) or _FORWARDER.search(name) or "exporter" in name
        if is_system or is_tool:
            return self.scoped(self._match(name), row)
        return self.scoped(self._existing(others) or name, row)

    def backend(self, row: Labels, keys: Sequence[str]) -> str:
        """Return the service that a proxy's series is about. ``keys`` are the labels that name it."""
        values = [row[it] for it in keys if row.get(it, "unknown") != "unknown"]
        if not values or values[0].endswith("@internal"):
            return ""
        if _INFRASTRUCTURE.search(values[0]) or _GENERIC.fullmatch(values[0]):
            return ""
        if "exported_service" in keys and row.get("exported_service"):
            values = values[:1]  # The label "service" then names the proxy.
        name, _, provider = values[0].partition("@")
        bare = _BACKEND_ENDING.sub("", name)
        is_qualified = _QUALIFIED_BACKEND.match(values[0]) or (not provider and name[-1:].isdigit())
        guesses = [*values, name, re.sub(r"[-_./]\d+\Z", "", name), bare]
        if is_qualified:
            guesses += [*_endings(guesses[-2]), *_endings(bare)]
        elif provider:
            guesses.append(name.rpartition("-")[0])  # Docker: SERVICE-PROJECT
        found = self._existing(guesses)
        if is_qualified and bare != name:
            rest = found or self._without_namespace(bare)
            namespace = name.partition(rest)[0].strip("-_./") if rest in name else ""
            return self.scoped(rest, {**row, "exported_namespace": namespace} if namespace else row)
        return self.scoped(found or name, row)

    def _without_namespace(self, name: str) -> str:
        namespaces = (it for it in self.namespaces if re.match(f"{re.escape(it)}[-_./].", name))
        namespace = max(namespaces, key=len, default="")
        return name[len(namespace) + 1 :] if namespace else next(_endings(name), name)

    def peer(self, row: Labels, keys: Sequence[str]) -> str:
        """Return the service that a client's series calls, or else the callee's host name."""
        values = [row[it] for it in keys if row.get(it, "none") not in ("none", "unknown")]
        for value in values:
            host = host_of(value)
            inner = internal_host_label(host)
            if host.partition(".")[2] in self.namespaces:
                inner = host.partition(".")[0]
            of_grpc = host.rpartition(".")[2].lower() if host != host.lower() else ""
            guesses = (value, host, inner, of_grpc, of_grpc.removesuffix("service"))
            if found := self._existing(guesses) or self.only_store(store_kind(inner)):
                return found
        return host_of(values[0])[:MAX_NAME] if values else ""

    def only_store(self, *kinds: str) -> str:
        """Return the data store of one of these kinds, if there is exactly one."""
        found = [name for name, kind in self.kinds.items() if kind in kinds]
        return found[0] if len(found) == 1 else ""

    def learn_stores(self, kind: str, rows: Sequence[Labels]) -> None:
        """Name the data stores whose exporters have the given label sets."""
        rows = [it for it in rows if not self.objection(it)]
        hosts = {re.sub(r"[-_]?\d+\Z", "", it) for row in rows for it in _store_hosts(row)[:1]}
        for row in rows:
            values = (row.get(it, "").rpartition("/")[2] for it in self.service_labels)
            given = [_EXPORTER_WORDS.sub("", it) for it in values if not _GENERIC.fullmatch(it)]
            given = [it for it in given if it not in ("", "metrics", "exporter", "exporters")]
            given = [it for it in given if not _FORWARDER.search(it)]
            pod = _EXPORTER_WORDS.sub("", _POD_SUFFIX.sub("", first_value(row, labels.POD)))
            host_names = [it for it in (*_store_hosts(row), pod) if it]
            # An exporter may carry the labels of the application that owns the store.
            free = [it for it in (*given, *host_names) if self._is_free(it, kind)]
            is_vague = len(hosts) > 1 and free and _STORE_WORDS[kind].fullmatch(free[0])
            ranked = [*(it for it in host_names if is_vague and it in free), *free, kind]
            name = next(filter(None, map(self._match, ranked)), ranked[0])
            if self.scoped(name, row):
                self._stores[kind, row.get("instance", "")] = name
                self.kinds[name] = kind
                self.add(name, row)
                for alias in {*free} - self.services:
                    self.aliases.setdefault(alias, name)

    def _is_free(self, text: str, kind: str) -> bool:
        name = self._match(text) or text
        return name not in self.services or self.kinds.get(name) == kind

    def store(self, row: Labels, kind: str) -> str:
        """Return the data store that an exporter's series is about."""
        name = self._stores.get((kind, row.get("instance", "")))
        if name is None:
            # The address of an exporter in a pod changes with each restart.
            texts = (_EXPORTER_WORDS.sub("", row.get(it, "")) for it in self.service_labels)
            name = self._existing(it for it in texts if self._resolved(it) in self.kinds)
        return self.scoped(name or self.only_store(kind), row)

    def store_at(self, instance: str) -> str:
        """Return the data store whose exporter has the address ``instance``."""
        return next((it for (_, at), it in self._stores.items() if at == instance), "")

    def claimant(self, claim: str, row: Labels) -> str:
        """Return the service in the name of a volume claim, such as ``data-postgres-0``."""
        stem = re.sub(r"(?:-(?:\d+|data|pvc|claim|storage))+\Z", "", claim)
        found = self._existing((stem, *_endings(stem))) or self.only_store(store_kind(claim))
        return self.scoped(found, row)

    def target(self, address: str) -> str:
        """Return the service at a probe's target, which is a URL or ``HOST:PORT``."""
        host = host_of(address)
        path = address.rpartition("://")[2].split("/")[1:3]
        first = "" if is_address(host) else host.partition(".")[0]
        return self._existing((address, host, first, *path))


def _is_forwarded(row: Labels) -> bool:
    return any(_FORWARDER.search(row.get(it, "")) for it in ("job", "service"))


def _endings(name: str) -> Iterator[str]:
    """Yield what follows each separator in ``name``, longest first."""
    return (name[it.end() :] for it in re.finditer(r"[-_./]", name[:MAX_NAME]))


def _store_hosts(row: Labels) -> list[str]:
    hosts = (short_host(row.get(it, "")) for it in ("server", "addr", "instance"))
    named = (it for it in hosts if it and it != "localhost" and not is_address(it))
    return [_EXPORTER_WORDS.sub("", it) for it in named]


def _shared_values(rows: Sequence[Labels]) -> set[tuple[str, str]]:
    """Return the label values that stand for a group of services, such as ``job="backend"``.

    A value is shared if another label divides its series into parts that occur nowhere else.
    """
    keys = [it for it in labels.SERVICE if it != "container"]
    beside = defaultdict[tuple[str, str, str], set[str]](set)
    for pairs in {tuple((it, row[it]) for it in keys if it in row) for row in rows}:
        for key, value in pairs:
            for other, other_value in pairs:
                beside[key, value, other].add(other_value)
    return {
        (key, value)
        for (key, value, other), parts in beside.items()
        if sum(len(beside[other, it, key]) == 1 and not _GENERIC.fullmatch(it) for it in parts) > 1
    }
