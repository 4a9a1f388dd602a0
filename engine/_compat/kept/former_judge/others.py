"""Any object that is neither a pod nor what makes, calls or carries one, as the API has it (pure)."""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from typing import Any

import msgspec

from engine._compat.kept.former_judge.references import Pointer, pointers_in
from engine.integrations.kubernetes.diagnosis.state import Metadata

_GOOD = (
    *("Ready", "Available", "Accepted", "Programmed", "ResolvedRefs", "Synced"),
    *("ScalingActive", "AbleToScale"),
)
"""Conditions that hold for a certificate, a route or an autoscaler that works."""
_BAD = ("NotReady", "Degraded", "Stalled", "Failed", "ReconcileError", "Failure")
"""Conditions that do not."""
_WORKS = re.compile(r"(?:Ready|Available|Healthy|Succeeded|Reconciled|Installed|Released|Valid)$")
_FAILS = re.compile(r"(?:Error|Failed|Failure|Degraded|Stalled|NotReady)$")
"""How such end that operators have made up."""
_STATE = re.compile(r"(?i)(?:phase|state|status|health)$")
_ILL = re.compile(
    r"(?i)fail|error|\bwait|\bnot\b|insufficient|degraded|invalid|unhealthy|stuck|unavailable|unreachable|^red$"
)
"""How they write into the state of what they look after that it is not well."""


BUILT_IN = {
    *("Namespace", "Service", "Endpoints", "EndpointSlice", "Ingress", "NetworkPolicy"),
    *("PersistentVolumeClaim", "PersistentVolume", "StorageClass", "ConfigMap", "Secret"),
    *("HorizontalPodAutoscaler", "PodDisruptionBudget", "ServiceAccount"),
}
"""Kinds that may complain and that Kubernetes itself looks after: from none of them anything else is made."""


class Other(msgspec.Struct, frozen=True, dict=True, rename="camel"):
    """What leads to pods, limits them or is used by them: an Ingress, a ConfigMap."""

    kind: str = ""
    metadata: Metadata = Metadata()
    spec: dict[str, Any] = {}
    webhooks: tuple[dict[str, Any], ...] = ()
    """Whom the cluster asks before it makes something."""
    role_ref: dict[str, Any] = {}
    subjects: tuple[dict[str, Any], ...] | None = ()
    rules: tuple[dict[str, Any], ...] | None = ()
    """Of a binding and its role: who may do what."""
    run_as_user: dict[str, Any] = {}
    users: tuple[str, ...] | None = ()
    """Of what confines pods in OpenShift: as whom they may run, and which accounts it is about."""
    type: str = ""
    """Of a Secret: what it holds."""
    provisioner: str = ""
    """Of a storage class: the driver that makes its volumes."""
    status: dict[str, Any] = {}
    data: msgspec.Raw = msgspec.Raw()
    binary_data: msgspec.Raw = msgspec.Raw()
    """Of a ConfigMap: what it holds, which is judged and never shown."""

    @property
    def title(self) -> str:
        """``Ingress orders``."""
        return f"{self.kind} {self.metadata.name}"

    @cached_property
    def ails(self) -> str:
        """What it says itself that it is not; empty for nothing."""
        balancer = self.status.get("loadBalancer")
        if isinstance(balancer, dict) and not balancer.get("ingress"):
            return "has no address"
        said = self.status.get("conditions")
        conditions = [it for it in said if isinstance(it, dict)] if isinstance(said, list) else []
        missed = [it.get("type") for it in conditions if it.get("status") == "False"]
        held = [str(it.get("type")) for it in conditions if it.get("status") == "True"]
        wrong = [f"not {it}" for it in _GOOD if it in missed] + [it for it in held if it in _BAD]
        if self.kind not in BUILT_IN:
            wrong += [
                f"not {it}"
                for it in map(str, missed)
                if _WORKS.search(it) and not _FAILS.search(it)
            ]
            wrong += [it for it in held if _FAILS.search(it)]
            states = (it for key, it in self.status.items() if _STATE.search(key))
            wrong += ["not well" for it in states if isinstance(it, str) and _ILL.search(it)]
        return next(iter(wrong), "")

    @property
    def reasons(self) -> list[str]:
        """What its conditions say of that."""
        said = self.status.get("conditions")
        conditions = [it for it in said if isinstance(it, dict)] if isinstance(said, list) else []
        return [str(it.get("message")) for it in conditions if it.get("status") == "False"]

    @cached_property
    def pointers(self) -> tuple[Pointer, ...]:
        """What it names."""
        return tuple(pointers_in((self.spec, self.webhooks)))

    def is_left_by(self, claim: str) -> bool:
        """Whether it is a volume that still belongs to a claim of that name which there is no more."""
        owner = self.spec.get("claimRef")
        named = owner.get("name") if isinstance(owner, dict) else None
        return named == claim and self.status.get("phase") in ("Released", "Failed")

    def makes(self, name: str) -> bool:
        """Whether a Secret or ConfigMap of that name is made from it, as from a Certificate.

        Operators put their own words behind the name; what is named here has to be there before.
        """
        if self.kind in BUILT_IN:
            return False
        target = self.spec.get("target")
        named = target.get("name") if isinstance(target, dict) else self.spec.get("secretName")
        is_own = name.startswith(f"{self.metadata.name}-")
        return name in (self.metadata.name, named) or (
            is_own and all(it.name != name for it in self.pointers)
        )


class Others(tuple[Other, ...]):
    """All of them that were told of, to be found by what they are."""

    def titled(self, title: str) -> Sequence[Other]:
        """Those that are called ``Ingress orders``: one, or one in each of several namespaces."""
        return [self[it] for it in self._titles.get(title, ())]

    def among(self, titles: Iterable[str]) -> Sequence[Other]:
        """Those that are called so, in the order in which they were told."""
        places = sorted({it for title in titles for it in self._titles.get(title, ())})
        return [self[it] for it in places]

    def of_kind(self, kind: str) -> Sequence[Other]:
        """Each ``Ingress``."""
        return self._kinds.get(kind, ())

    @cached_property
    def made_by_operators(self) -> Sequence[Other]:
        """Those of kinds that Kubernetes itself does not look after."""
        return [it for it in self if it.kind not in BUILT_IN]

    @cached_property
    def _titles(self) -> Mapping[str, Sequence[int]]:
        found: defaultdict[str, list[int]] = defaultdict(list)
        for place, it in enumerate(self):
            found[it.title].append(place)
        return found

    @cached_property
    def _kinds(self) -> Mapping[str, Sequence[Other]]:
        found: defaultdict[str, list[Other]] = defaultdict(list)
        for it in self:
            found[it.kind].append(it)
        return found
