"""Parser for Alertmanager and Grafana webhook messages. No I/O.

It follows version 4 of Alertmanager's ``webhook_config`` message. Grafana sends the same format as
version 1 ("Configure the webhook notifier for Alerting"). Annotations are free text and are
ignored; only the service, the rule, the firing state and digests of the labels are kept.
"""

import re
from collections.abc import Mapping
from datetime import datetime
from hashlib import blake2b

import msgspec

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.core.io.bounded_json import JsonLimitExceeded
from engine.core.net.host_names import is_address
from engine.core.redaction import redact
from engine.observe.telemetry.levels import LEVEL_WORDS
from engine.observe.telemetry.namespaces import namespace_of
from engine.observe.telemetry.records import MAX_NAME, AlertRecord, Batch, label_digests
from engine.observe.telemetry.service_names import ServiceNames

SERVICE_LABELS = ("service", "job", "app")
"""Labels that name the service when there is no manifest. The first one present is used."""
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
"""Further labels that may name the service. The first whose value is in the manifest is used.

``service`` often names the scrape target (kube-state-metrics, an exporter, a prober), not the
failing service.
"""
OWN_HOSTS = frozenset({"host", "hostname", "servername"})
"""Labels that name one of the user's own hosts, unlike probe or call targets, which may be external."""
URGENCY_LABELS = ("severity", "level")
INFORMATIONAL_LEVELS = frozenset({"debug", "info"})
DATASOURCE_ALERTS = {
    "DatasourceNoData": "returns no data",
    "DatasourceError": "cannot be evaluated",
}
"""Alerts that Grafana generates when it cannot evaluate a rule.

They concern the rule's data source, not the service that the rule monitors.
"""
VERSIONS = frozenset({"4", "1"})
"""Supported message versions: Alertmanager's and Grafana's."""
MAX_VALUES = 100_000
"""Maximum number of JSON values per message: enough for 4,000 typical Kubernetes alerts."""
MAX_SERVICE_LABELS = 16
"""Maximum number of labels per alert that are checked for a service name."""
MAX_SHOWN_LABELS = 6
"""Maximum number of labels quoted in a rejection message."""
MAX_CHARACTERS = 60
"""Maximum length of each quoted label value."""
_NON_ALPHANUMERIC = re.compile(r"[^a-z0-9]")

FORM = "an Alertmanager webhook or a Grafana unified alerting webhook"


class _Alert(msgspec.Struct):
    status: str
    startsAt: datetime | None = None  # noqa: N815 - as it stands on the wire
    labels: dict[str, str | float | bool | None] = {}
    """Alertmanager always sends strings, but intermediaries may send numbers."""
    fingerprint: str | None = None
    endsAt: datetime | None = None  # noqa: N815 - as it stands on the wire


class _Message(msgspec.Struct):
    alerts: list[_Alert]
    version: str = "4"
    truncatedAlerts: int = 0  # noqa: N815 - as it stands on the wire


def read(body: bytes, names: ServiceNames | None = None) -> Batch:
    """Parse one webhook message into alerts with their current state.

    With ``names``, each alert is assigned to the service that one of its labels matches. An alert
    without a match is rejected, with a reason that lists its labels and the known services.

    Raises:
        JsonLimitExceeded: The message has more than ``MAX_VALUES`` values.
        Malformed: ``body`` is not a message of a supported version.
    """
    try:
        message = bounded_json.read(body, _Message, MAX_VALUES)
    except JsonLimitExceeded as error:
        raise JsonLimitExceeded(
            f"Alertmanager: {error}; set max_alerts, or group by more labels"
        ) from None
    except Malformed as error:
        raise Malformed(f"Alertmanager: {error}; send {FORM}") from None
    if message.version not in VERSIONS:
        raise Malformed(
            f"Alertmanager: message version {message.version[:8]!r} is not supported; use "
            "version '4'"
        )
    alerts, rejected, why = [], message.truncatedAlerts, ""
    unknown_service_alerts: list[AlertRecord] = []
    warning = ""
    for found in message.alerts:
        labels = {key: str(value) for key, value in found.labels.items() if value is not None}
        if _is_informational(labels):
            continue
        if (problem := DATASOURCE_ALERTS.get(labels.get("alertname", ""))) is not None:
            if found.status == "firing":
                rejected, why = rejected + 1, why or _datasource_error(labels, problem)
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
            why = why or _rejection_reason(labels, service, names)
            unknown_service_alert = (
                None if service else _alert(found, labels, _service(labels, None)[0])
            )
            unknown_service_alerts += (
                [unknown_service_alert]
                if unknown_service_alert is not None and unknown_service_alert.firing
                else []
            )
        else:
            alerts.append(alert)
    if message.truncatedAlerts and not why:
        why = "the sender truncated its list of alerts; raise its max_alerts"
    return Batch(
        tuple(alerts),
        rejected,
        why,
        unknown_service_records=tuple(unknown_service_alerts),
        warning=warning,
    )


def _from_elsewhere(
    labels: Mapping[str, str], service: str, subject: str, names: ServiceNames
) -> str:
    """Return why an alert belongs to another namespace or environment, or "" if it does not."""
    qualified = names.qualify(service, namespace_of(labels, subject))
    if qualified != service:
        return f"an alert is about {qualified!r}, but {service} runs in another namespace"
    return names.environments.objection(labels)


def _is_informational(labels: Mapping[str, str]) -> bool:
    """Check whether the alert's severity means that no action is needed.

    Watchdog and InfoInhibitor alerts have the severity ``none``. Info and debug alerts only provide context.
    """
    urgency = next((labels[key] for key in URGENCY_LABELS if labels.get(key)), "")
    return urgency.lower() == "none" or LEVEL_WORDS.get(urgency.lower()) in INFORMATIONAL_LEVELS


def _service(labels: Mapping[str, str], names: ServiceNames | None) -> tuple[str, str]:
    """Return the service that ``labels`` name and the label value that names it, or empty strings."""
    if names is None:
        return next((labels[key] for key in SERVICE_LABELS if labels.get(key)), ""), ""
    for label, value in _service_labels(labels).items():
        found = names.match_location(value)
        if found is None and _normalize_label(label) in OWN_HOSTS and not is_address(value):
            found = names.match_location(value.partition(".")[0])
        if found is not None:
            return found, value
    return "", ""


def _service_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return the labels that may name a service, in any spelling, most reliable first."""
    spelled = {_normalize_label(label): label for label, value in labels.items() if value}
    found = [spelled[label] for label in _NAMING if label in spelled]
    return {label: labels[label] for label in found[:MAX_SERVICE_LABELS]}


def _normalize_label(label: str) -> str:
    """Normalize a label so that ``ServiceName``, ``service.name`` and ``service_name`` are equal."""
    return _NON_ALPHANUMERIC.sub("", label.lower())


_NAMING = tuple(dict.fromkeys(_normalize_label(label) for label in (*SERVICE_LABELS, *MORE_LABELS)))


def _alert(found: _Alert, labels: Mapping[str, str], service: str) -> AlertRecord | None:
    name, began = labels.get("alertname", ""), found.startsAt
    if began is None or began.tzinfo is None:
        return None
    if not service or not name or max(len(service), len(name)) > MAX_NAME:
        return None
    firing = found.status == "firing"
    ended = found.endsAt if found.endsAt is not None and found.endsAt.tzinfo is not None else None
    # Go encodes a missing end time as the zero time, which precedes the start.
    is_over = not firing and ended is not None and ended >= began
    at = ended if is_over and ended is not None else began
    fingerprint = (found.fingerprint or "")[:MAX_NAME] or _fingerprint(labels)
    return AlertRecord(at.timestamp(), service, name, firing, fingerprint, label_digests(labels))


def _fingerprint(labels: Mapping[str, str]) -> str:
    """Return a hash of all labels, for alerts that arrive without a fingerprint."""
    return blake2b(msgspec.json.encode(sorted(labels.items())), digest_size=8).hexdigest()


def _datasource_error(labels: Mapping[str, str], problem: str) -> str:
    rule = redact(labels.get("rulename", ""))[:MAX_CHARACTERS]
    return f"the Grafana rule {rule!r} {problem}; check its query and data source"


def _rejection_reason(found: Mapping[str, str], service: str, names: ServiceNames | None) -> str:
    if service:
        return "an alert lacks alertname, startsAt or a time zone, or has a name that is too long"
    if names is None:
        return f"an alert has no label {' or '.join(SERVICE_LABELS)}"
    labels = list(_service_labels(found).items())[:MAX_SHOWN_LABELS]
    label_text = ", ".join(f"{label}={redact(value)[:MAX_CHARACTERS]!r}" for label, value in labels)
    return (
        f"an alert matches no monitored service: it has {label_text or 'no service label'}; the "
        f"monitored services are {names}"
    )
