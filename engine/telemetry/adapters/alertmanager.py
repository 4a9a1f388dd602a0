"""Alertmanager's webhook, and Grafana's: groups of alerts to records (pure).

As Alertmanager's documentation of ``webhook_config`` gives it, version 4 of the message; Grafana
sends the same form and calls it version 1 ("Configure the webhook notifier for Alerting"). What a
page says in words (annotations) is written by whoever wrote the rule and is not taken: only which
service, which rule, and whether it fires.
"""

import re
from collections.abc import Mapping
from datetime import datetime
from hashlib import blake2b

import msgspec

from engine import bounded_json
from engine.bounded_json import TooMuch
from engine.codec import Malformed
from engine.host_names import is_address
from engine.telemetry.levels import LEVEL_WORDS
from engine.telemetry.namespaces import namespace_of
from engine.telemetry.records import MAX_NAME, Alert, Batch
from engine.telemetry.redaction import redact
from engine.telemetry.service_names import ServiceNames

SERVICE_LABELS = ("service", "job", "app")
"""Which label names the service where no manifest is known: the first of these that there is."""
MORE_LABELS = (
    *("service_name", "app_kubernetes_io_name", "exported_service", "exported_job", "exported_app"),
    *("destination_service_name", "destination_service", "destination_workload"),
    *("deployment", "statefulset", "daemonset", "cronjob", "job_name", "workload", "owner_name"),
    *("exported_container", "container", "container_name", "label_app", "k8s_app"),
    *("k8s_deployment_name", "k8s_statefulset_name", "k8s_container_name", "k8s_pod_name"),
    *("container_label_com_docker_compose_service", "exported_pod", "pod", "pod_name", "name"),
    *("kubernetes_name", "kubernetes_pod_name"),
    *("horizontalpodautoscaler", "ingress", "persistentvolumeclaim", "unit", "systemd_unit"),
    *("envoy_cluster_name", "upstream", "backend", "host", "hostname", "server_name", "url"),
    *("addr", "datname", "database", "exported_instance", "target", "instance"),
)
"""Which labels name it too. ``service`` is often who was scraped (kube-state-metrics, an exporter,
a prober), and not who is ill; so the first label counts whose value the manifest knows."""
OWN_HOSTS = frozenset({"host", "hostname", "servername"})
"""Labels for the name of a machine or site of one's own; what is probed or called may be anybody's."""
URGENCY_LABELS = ("severity", "level")
NO_TROUBLE = frozenset({"debug", "info"})
UNJUDGED = {
    "DatasourceNoData": "finds no data",
    "DatasourceError": "cannot be evaluated",
}
"""What Grafana calls the alerts that it makes up where a rule cannot be judged. They tell of its source, not of
the service that the rule is about."""
VERSIONS = frozenset({"4", "1"})
"""Of the message: Alertmanager's, Grafana's."""
MAX_VALUES = 100_000
"""Of one message: 4,000 alerts of Kubernetes' usual rules, with labels, annotations and addresses."""
MOST_NAMING = 16
"""Labels of an alert that are looked at for its service, the surest first."""
MOST_SHOWN = 6
"""Labels that a complaint quotes."""
MOST_CHARACTERS = 60
"""Of each of them."""
_SIGNS = re.compile(r"[^a-z0-9]")

FORM = "the webhook of Alertmanager, or of Grafana's unified alerting"


class _Alert(msgspec.Struct):
    status: str
    startsAt: datetime | None = None  # noqa: N815 - as it stands on the wire
    labels: dict[str, str | float | bool | None] = {}
    """Texts in all that Alertmanager sends; what goes between may write numbers."""
    fingerprint: str | None = None
    endsAt: datetime | None = None  # noqa: N815 - as it stands on the wire


class _Message(msgspec.Struct):
    alerts: list[_Alert]
    version: str = "4"
    truncatedAlerts: int = 0  # noqa: N815 - as it stands on the wire


def read(body: bytes, names: ServiceNames | None = None) -> Batch:
    """The alerts of one webhook message, each as it is now.

    With the ``names`` of a manifest an alert is about the service that one of its labels means; one
    that means none is rejected, and the reason says which names it has and which there are.

    Raises:
        TooMuch: it holds more than ``MAX_VALUES``.
        Malformed: ``body`` is no message of a known version.
    """
    try:
        message = bounded_json.read(body, _Message, MAX_VALUES)
    except TooMuch as error:
        raise TooMuch(f"Alertmanager: {error}; set max_alerts, or group by more labels") from None
    except Malformed as error:
        raise Malformed(f"Alertmanager: {error}; send {FORM}") from None
    if message.version not in VERSIONS:
        raise Malformed(f"Alertmanager: version {message.version[:8]!r} instead of '4'")
    alerts, rejected, why = [], message.truncatedAlerts, ""
    strangers: list[Alert] = []
    warning = ""
    for found in message.alerts:
        labels = {key: str(value) for key, value in found.labels.items() if value is not None}
        if _tells_of_no_trouble(labels):
            continue
        if (trouble := UNJUDGED.get(labels.get("alertname", ""))) is not None:
            if found.status == "firing":
                rejected, why = rejected + 1, why or _unjudged(labels, trouble)
            continue
        service, subject = _service(labels, names)
        if names is not None:
            if elsewhere := _from_elsewhere(labels, service, subject, names):
                rejected, why = rejected + 1, why or elsewhere
                continue
            warning = warning or names.environment_warning(service, labels)
        alert = _alert(found, labels, service)
        if alert is None:
            rejected += 1
            why = why or _objection(labels, service, names)
            stranger = None if service else _alert(found, labels, _service(labels, None)[0])
            strangers += [stranger] if stranger is not None and stranger.firing else []
        else:
            alerts.append(alert)
    if message.truncatedAlerts and not why:
        why = "alerts that their sender left out; raise its max_alerts"
    return Batch(tuple(alerts), rejected, why, strangers=tuple(strangers), warning=warning)


def _from_elsewhere(
    labels: Mapping[str, str], service: str, subject: str, names: ServiceNames
) -> str:
    """Return why an alert belongs to another namespace or environment, or "" if it does not."""
    qualified = names.qualify(service, namespace_of(labels, subject))
    if qualified != service:
        return f"an alert about {qualified!r}; {service} runs in another namespace"
    return names.environments.objection(labels)


def _tells_of_no_trouble(labels: Mapping[str, str]) -> bool:
    """Whether its own rule says that nobody has to do anything.

    ``none`` have those that only show that alerts come (Watchdog), or that hold others back (InfoInhibitor);
    what is called information is for whoever looks into something else.
    """
    urgency = next((labels[key] for key in URGENCY_LABELS if labels.get(key)), "")
    return urgency.lower() == "none" or LEVEL_WORDS.get(urgency.lower()) in NO_TROUBLE


def _service(labels: Mapping[str, str], names: ServiceNames | None) -> tuple[str, str]:
    """Return the service that ``labels`` name and the label value that names it, or empty strings."""
    if names is None:
        return next((labels[key] for key in SERVICE_LABELS if labels.get(key)), ""), ""
    for label, value in _naming(labels).items():
        found = names.match_place(value)
        if found is None and _plain(label) in OWN_HOSTS and not is_address(value):
            found = names.match_place(value.partition(".")[0])
        if found is not None:
            return found, value
    return "", ""


def _naming(labels: Mapping[str, str]) -> dict[str, str]:
    """Those of ``labels`` that may name a service, the surest first, however they are spelled."""
    spelled = {_plain(label): label for label, value in labels.items() if value}
    found = [spelled[label] for label in _NAMING if label in spelled]
    return {label: labels[label] for label in found[:MOST_NAMING]}


def _plain(label: str) -> str:
    """``ServiceName`` and ``service.name`` are ``service_name``."""
    return _SIGNS.sub("", label.lower())


_NAMING = tuple(dict.fromkeys(_plain(label) for label in (*SERVICE_LABELS, *MORE_LABELS)))


def _alert(found: _Alert, labels: Mapping[str, str], service: str) -> Alert | None:
    name, began = labels.get("alertname", ""), found.startsAt
    if began is None or began.tzinfo is None:
        return None
    if not service or not name or max(len(service), len(name)) > MAX_NAME:
        return None
    firing = found.status == "firing"
    ended = found.endsAt if found.endsAt is not None and found.endsAt.tzinfo is not None else None
    # An end before the beginning is Go's way to write that there is none.
    is_over = not firing and ended is not None and ended >= began
    at = ended if is_over and ended is not None else began
    fingerprint = (found.fingerprint or "")[:MAX_NAME] or _fingerprint(labels)
    return Alert(at.timestamp(), service, name, firing, fingerprint)


def _fingerprint(labels: Mapping[str, str]) -> str:
    """What tells an alert apart whose sender has no fingerprint for it: all of its labels."""
    return blake2b(msgspec.json.encode(sorted(labels.items())), digest_size=8).hexdigest()


def _unjudged(labels: Mapping[str, str], trouble: str) -> str:
    rule = redact(labels.get("rulename", ""))[:MOST_CHARACTERS]
    return f"Grafana's rule {rule!r} {trouble}; look at its query and data source"


def _objection(found: Mapping[str, str], service: str, names: ServiceNames | None) -> str:
    if service:
        return "an alert without alertname, startsAt or time zone, or with a name that is too long"
    if names is None:
        return f"an alert without a label {' or '.join(SERVICE_LABELS)}"
    labels = list(_naming(found).items())[:MOST_SHOWN]
    said = ", ".join(f"{label}={redact(value)[:MOST_CHARACTERS]!r}" for label, value in labels)
    return (
        f"an alert about no service of the manifest: it has {said or 'no label that names one'}; "
        f"the manifest has {names}"
    )
