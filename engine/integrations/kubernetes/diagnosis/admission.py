"""Diagnosis of pods that are not created: quotas, limits, permissions and webhooks. No I/O."""

import re
from collections.abc import Iterator

from engine.integrations.kubernetes.diagnosis.cluster import NamespaceSnapshot
from engine.integrations.kubernetes.diagnosis.messages import (
    LABEL,
    ObjectFault,
    parse_object_fault,
)
from engine.integrations.kubernetes.diagnosis.objects import KubernetesObject
from engine.integrations.kubernetes.diagnosis.pods import PodDiagnoser
from engine.integrations.kubernetes.diagnosis.quotes import quota_reason, refusal_reason
from engine.integrations.kubernetes.diagnosis.state import unix_ms
from engine.observe.fleet.findings import OrchestratorFindingKind

_CREATE_FAILED_REASONS = (
    "FailedCreate",
    "ReplicaSetCreateError",
    "FailedDaemonPod",
    "FailedNeedsStart",
)
_GAVE_UP = ("BackoffLimitExceeded", "DeadlineExceeded", "PodFailurePolicy")
"""The reasons with which a Job gives up. Its pods may be gone by then."""
_LIMITED = re.compile(r"\b(?:maximum|minimum|request ratio)\b.{0,60} per \w{1,30} is (\w*)")
_NO_POLICY = re.compile(r"against any (?:pod security policy|security context constraint)")
_HOST_ACCESS_VIOLATION = re.compile(r"violates PodSecurity [^:]+:[^:]+: (?:host|privileged)")
"""Matches a denial of host access. A workload that manages nodes cannot avoid needing it."""
_WEBHOOK_FAILURE = re.compile(
    r'failed calling (?:admission )?webhook(?: "([a-z0-9.-]{1,253})")?'
    rf"(?:.{{1,300}}?//({LABEL})\.{LABEL}\.svc)?|request did not complete within"
)
"""Matches a failed webhook call, and captures the webhook and its Service."""


class AdmissionDiagnoser:
    """Diagnoses why pods are not created in a snapshot of a namespace."""

    def __init__(self, cluster: NamespaceSnapshot, pods: PodDiagnoser) -> None:
        """Create the diagnoser. The given pod diagnoser examines the pods behind an admission webhook's Service."""
        self._cluster = cluster
        self._pods = pods

    def of(
        self, workload: KubernetesObject, newest: KubernetesObject
    ) -> Iterator[tuple[ObjectFault, int]]:
        """Yield why a workload's pods are not created, and since when.

        Events from before the newest pod was created are ignored.
        """
        for maker in {it.title: it for it in (newest, workload)}.values():
            pods = self._cluster.pods[workload.title]
            own = (it.metadata for it in pods if it.metadata.belongs_to(maker.metadata.uid))
            made_ms = max((unix_ms(it.creation_timestamp) for it in own), default=0)
            true = [it for it in maker.conditions if it.status == "True"]
            reports = [
                (it.reason, it.message, unix_ms(it.last_transition_time or "")) for it in true
            ]
            events = self._cluster.recent_warning_events(maker.title)
            reports += [(it.reason, it.text, it.first_ms) for it in events if it.last_ms >= made_ms]
            for reason, message, at_ms in reports:
                since_ms = at_ms or maker.made_ms
                if reason in _CREATE_FAILED_REASONS:
                    yield self._why(message or "", newest, since_ms), since_ms
                elif reason in _GAVE_UP:
                    yield ObjectFault(OrchestratorFindingKind.ENDS), since_ms

    def _why(self, message: str, maker: KubernetesObject, at_ms: int) -> ObjectFault:
        if webhook_match := _WEBHOOK_FAILURE.search(message):
            return self._webhook_failure_cause(
                webhook_match[1] or "", webhook_match[2] or "", message, maker
            )
        found = parse_object_fault(message)
        if found and not self._cluster.is_there(found, at_ms):
            is_quota = found.thing.startswith("ResourceQuota ")
            return self._of_quota(found, quota_reason(message), maker) if is_quota else found
        if limit := _LIMITED.search(message):
            there = self._cluster.kinds["LimitRange"]
            own = [it for it in there if f"'{limit[1]}'" in str(it.spec)] or there
            return ObjectFault(
                OrchestratorFindingKind.NOT_ALLOWED,
                own[0].title if own else "",
                refusal_reason(message),
            )
        for it in self._cluster.kinds["MutatingWebhookConfiguration"]:
            if any(f'"{one.get("name")}"' in message for one in it.webhooks):
                return ObjectFault(OrchestratorFindingKind.REFUSED, it.title)
        if _HOST_ACCESS_VIOLATION.search(message):
            return ObjectFault(
                OrchestratorFindingKind.REFUSED, f"Namespace {maker.metadata.namespace}"
            )
        if _NO_POLICY.search(message):
            account = maker.pattern.spec.service_account_name or "default"
            return ObjectFault(OrchestratorFindingKind.NO_RIGHT, f"ServiceAccount {account}")
        return ObjectFault(OrchestratorFindingKind.REFUSED, "", refusal_reason(message))

    def _of_quota(self, found: ObjectFault, reason: str, maker: KubernetesObject) -> ObjectFault:
        """Return a quota's rejection. For missing limits, the newer of quota and release is at fault."""
        quota = self._cluster.named.get(found.thing)
        is_new = quota is not None and quota.edited_ms > maker.made_ms
        if found.kind is OrchestratorFindingKind.NEEDS_LIMITS and not is_new:
            return ObjectFault(OrchestratorFindingKind.REFUSED, "", f"{found.thing}: {reason}")
        return found._replace(detail=reason)

    def _webhook_failure_cause(
        self, named: str, service: str, message: str, maker: KubernetesObject
    ) -> ObjectFault:
        """Return the cause of a failed admission webhook call: the webhook's pods or its configuration."""
        service_object = self._cluster.named.get(f"Service {service}")
        behind = self._cluster.found_by(service_object) if service_object else ()
        failing_pod = next(((it, why) for it in behind if (why := self._pods.why(it))), None)
        if behind and "certificate has expired" in message:
            return ObjectFault(
                OrchestratorFindingKind.NO_ANSWER, self._cluster.maker(behind[0].metadata, "Pod")
            )
        # A DaemonSet that makes nodes ready must not depend on a webhook that needs a ready node.
        if failing_pod and not (
            maker.kind == "DaemonSet" and failing_pod[1].kind is OrchestratorFindingKind.NODE
        ):
            own_title = self._cluster.maker(failing_pod[0].metadata, "Pod")
            return (
                failing_pod[1]
                if failing_pod[1].thing
                else ObjectFault(OrchestratorFindingKind.NO_ANSWER, own_title)
            )
        for it in (
            self._cluster.things.workloads
            if service_object and service_object.selector and not behind
            else ()
        ):
            is_top = self._cluster.maker(it.metadata, it.title) == it.title
            if (
                is_top
                and it.replicas == 0
                and service_object
                and service_object.selects(it.pattern.metadata.labels)
            ):
                return ObjectFault(
                    OrchestratorFindingKind.NO_ANSWER, it.title, "spec.replicas is 0"
                )
        kinds = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
        hooks = [it for kind in kinds for it in self._cluster.kinds[kind]]
        own = (it.title for it in hooks if any(one.get("name") == named for one in it.webhooks))
        title = next(own, f"Service {service}" if service else "")
        return ObjectFault(
            OrchestratorFindingKind.NO_ANSWER if title else OrchestratorFindingKind.REFUSED, title
        )
