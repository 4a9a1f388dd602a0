"""Functions by which Kubernetes' words were read, and which nothing here uses any more.

What was parted from the module that had it is offered here, too, for whoever imports that under its former name.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import msgspec

from engine._compat.kept.former_judge.claims import Claim
from engine._compat.kept.former_judge.machine_words import (
    is_of_machine,
    is_of_runtime,
    is_starved,
    lacks_driver,
)
from engine._compat.kept.former_judge.messages import MAX_CHARACTERS, NAME
from engine._compat.kept.former_judge.objects import Service, Things
from engine._compat.kept.former_judge.others import Other
from engine._compat.kept.former_judge.syntax import REMARK
from engine.integrations.kubernetes.diagnosis.state import Pod
from engine.integrations.kubernetes.releases import release_of, without_template_hash
from engine.integrations.kubernetes.rollouts import (
    Rollout,
    WorkloadList,
    rollouts_in,
    state_from_kubernetes,
)

__all__ = [
    "ClaimSpec",
    "Reference",
    "Rollout",
    "WorkloadList",
    "cannot_lead",
    "gives_memory",
    "is_filled_in",
    "is_of_machine",
    "is_of_runtime",
    "is_starved",
    "is_unanswered",
    "lacks_driver",
    "lets_none_go",
    "lets_only_pods_in",
    "marked_by",
    "names_absent",
    "ports_of_node",
    "quota_in",
    "release_of",
    "rollouts_in",
    "services_without_pods",
    "skipped_in",
    "state_from_kubernetes",
    "volume_in",
    "without_template_hash",
]

_SKIPPED = re.compile(
    rf"from the EnvFrom (?i:(Secret|ConfigMap)) [a-z0-9-]{{1,63}}/{NAME} were skipped"
)


_UNANSWERED = re.compile(
    r"probe failed: .*(?:Client\.Timeout|deadline exceeded|i/o timeout|no route to host)"
)


_OLD_QUOTA = re.compile(rf"exceeded quota: {NAME}", re.IGNORECASE)
_VOLUME = re.compile(rf'\bvolume "{NAME}"')


_UNFILLED = re.compile(
    r"<no value>|%!\w\(|<nil>|\{\{-? ?\.(?:Values|Release|Chart)\.|:[ \t]+\d(?:\.\d{1,20})?e\+\d\d\b"
    r"|\b(?:CHANGE|REPLACE)[_-]?(?:ME|THIS)\b|<[Yy][Oo][Uu][Rr][ _-][^<>\n]{1,60}>"
)
"""What Helm leaves of a value that there is not, or of a large number, and people of one that they forgot."""


_BROKEN_LINES = re.compile(r"^#!\S{1,200}[^\n]{0,200}\r\n")
"""A script whose lines end as those of Windows do: no interpreter of that name is found."""


_ANY = "*"


_ELECTION = re.compile(r"leader|election")


_BY_DRIVER = "/storage-provisioner"
"""How the annotation of a claim ends that names who makes its volume."""


class Reference(msgspec.Struct, frozen=True):
    """What an event is about."""

    kind: str = ""
    name: str = ""
    uid: str = ""


class ClaimSpec(msgspec.Struct, frozen=True, rename="camel"):
    """``spec`` of a claim."""

    volume_name: str = ""


def quota_in(message: str) -> str:
    """The quota that is used up; empty for none."""
    found = _OLD_QUOTA.search(message[:MAX_CHARACTERS])
    return f"ResourceQuota {found[1]}" if found else ""


def volume_in(message: str) -> str:
    """The volume that a message is about, as the pod calls it; empty for none."""
    found = _VOLUME.search(message[:MAX_CHARACTERS])
    return found[1] if found else ""


def skipped_in(message: str) -> str:
    """The object whose keys are no names of variables, so that a program goes without; empty for none."""
    found = _SKIPPED.search(message[:MAX_CHARACTERS])
    kinds = {"secret": "Secret", "configmap": "ConfigMap"}
    return f"{kinds[found[1].lower()]} {found[2]}" if found else ""


def is_unanswered(message: str) -> bool:
    """Whether a probe got no answer at all, be it a bad one."""
    return bool(_UNANSWERED.search(message[:MAX_CHARACTERS]))


def is_filled_in(text: str) -> bool:
    """Whether nothing was forgotten in it when it was made."""
    return not _BROKEN_LINES.search(text) and not _UNFILLED.search(REMARK.sub("", text))


def names_absent(told: Iterable[object]) -> bool:
    """Whether it sends on to a part of itself that there is not, as Alertmanager and collectors of telemetry do."""
    return any(isinstance(it, Mapping) and (_no_receiver(it) or _no_part(it)) for it in told)


def _no_receiver(told: Mapping[str, Any]) -> bool:
    route = told.get("route")
    if not isinstance(route, Mapping) or not isinstance(told.get("receivers"), list):
        return False
    there = {str(it.get("name")) for it in _parts(told["receivers"])}
    routes = (route, *_parts(route.get("routes")))
    return not {str(it["receiver"]) for it in routes if "receiver" in it} <= there


def _no_part(told: Mapping[str, Any]) -> bool:
    service = told.get("service")
    pipelines = service.get("pipelines") if isinstance(service, Mapping) else None
    connectors = _names(told.get("connectors"))
    return isinstance(pipelines, Mapping) and any(
        not _names(it.get(field)) <= _names(told.get(field)) | connectors
        for it in _parts(list(pipelines.values()))
        for field in ("receivers", "processors", "exporters")
    )


def _parts(value: object) -> list[Mapping[str, Any]]:
    return [it for it in value if isinstance(it, Mapping)] if isinstance(value, list) else []


def _names(value: object) -> set[str]:
    return set(map(str, value)) if isinstance(value, list | Mapping) else set()


def lets_none_go(budget: Other) -> bool:
    """Whether a disruption budget keeps every pod where it is, so that its node cannot be emptied."""
    return budget.kind == "PodDisruptionBudget" and budget.status.get("disruptionsAllowed") == 0


def lets_only_pods_in(policies: Sequence[Other]) -> bool:
    """Whether none but pods may call those that all of ``policies`` are about: no machine, and nobody from outside."""
    peers = [rule.get("from") or () for it in policies for rule in it.spec.get("ingress") or ()]
    return bool(policies) and all(it and not any("ipBlock" in one for one in it) for it in peers)


def cannot_lead(others: Sequence[Other], namespace: str, account: str) -> Iterator[str]:
    """Roles of a program that has to be elected, where none of them lets it write down who is.

    That was a ConfigMap once, and is a Lease: whoever updates a program may forget its role.
    """
    subject = {"kind": "ServiceAccount", "name": account, "namespace": namespace}
    bound = [
        it.role_ref
        for it in others
        if it.role_ref and any(one.items() <= subject.items() for one in it.subjects or ())
    ]
    titles = {f"{it.get('kind')} {it.get('name')}" for it in bound}
    own = [it for it in others if it.title in titles]
    resources = {
        name for it in own for rule in it.rules or () for name in rule.get("resources") or ()
    }
    if len(own) == len(titles) and resources.isdisjoint(("leases", _ANY)):
        yield from (it.title for it in own if _ELECTION.search(it.metadata.name))


def ports_of_node(pod: Pod) -> set[int]:
    """Those that it has of its node, where nobody else can have them, too."""
    own = [port for it in pod.spec.containers for port in it.get("ports") or ()]
    asked = (
        it.get("hostPort") or (pod.spec.host_network and it.get("containerPort")) for it in own
    )
    return {it for it in asked if isinstance(it, int) and it}


def gives_memory(limits: Other) -> bool:
    """Whether a LimitRange says how much memory containers may have that say nothing."""
    return any("memory" in (it.get("default") or {}) for it in limits.spec.get("limits") or ())


def marked_by(claim: Claim) -> Iterator[str]:
    """Whom the cluster itself has asked for a claim's volume."""
    marks = claim.metadata.annotations
    yield from (text for key, text in marks.items() if key.endswith(_BY_DRIVER))


def services_without_pods(things: Things, workload: str, pods: Sequence[Pod]) -> list[Service]:
    """Those that are meant for the ``pods`` of ``workload``, where none finds them.

    Meant is one that has the workload's name, or looks for values that the pods have under other keys.
    """
    labels = {item for pod in pods for item in pod.metadata.labels.items()}
    values = {value for _, value in labels}
    looking = [it for it in things.services if it.spec.selector]
    if any(it.spec.selector.items() <= labels for it in looking):
        return []
    there = [it.metadata.labels.items() for it in things.pods]
    return [
        it
        for it in looking
        if (it.metadata.name == workload or values.issuperset(it.spec.selector.values()))
        and not any(it.spec.selector.items() <= labels for labels in there)
    ]
