"""Whom network policies let through, as far as labels and ports say so (pure)."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from engine._compat.kept.former_judge.others import Other
from engine.integrations.kubernetes.diagnosis.state import Pod

DNS_PORT = 53


def keeping_from(callee: Sequence[Other], caller: Sequence[Other], pod: Pod) -> Iterator[str]:
    """Policies that keep ``pod`` from what it calls: those about that, or about the pod itself.

    Whoever may call others, but may not ask for their addresses, reaches none by name.
    """
    rules = [rule for it in callee for rule in it.spec.get("ingress") or ()]
    if callee and not any(_lets_in(it, [pod]) for it in rules):
        yield callee[0].title
    out = [it for it in caller if "Egress" in (it.spec.get("policyTypes") or ())]
    if out and not any(_lets_ask(rule) for it in out for rule in it.spec.get("egress") or ()):
        yield out[0].title


def _lets_ask(rule: Mapping[str, Any]) -> bool:
    ports = rule.get("ports") or ()
    return not ports or any(it.get("port") in (None, DNS_PORT, "dns") for it in ports)


def guards(policy: Other) -> bool:
    """Whether it says who may call the pods that it is about."""
    return policy.kind == "NetworkPolicy" and "Ingress" in (
        policy.spec.get("policyTypes") or ("Ingress",)
    )


def labels_asked_by(policy: Other) -> Iterator[tuple[str, str]]:
    """Labels without which no pod is what a policy or a budget is about."""
    selector = policy.spec.get("podSelector", policy.spec.get("selector"))
    labels = selector.get("matchLabels") if isinstance(selector, Mapping) else None
    if isinstance(labels, Mapping):
        yield from ((key, value) for key, value in labels.items() if isinstance(value, str))


def is_about(policy: Other, pod: Pod) -> bool:
    """Whether a policy or a budget is about a pod, as far as labels alone say so."""
    selector = policy.spec.get("podSelector", policy.spec.get("selector"))
    return isinstance(selector, Mapping) and _fits(selector, pod) is True


def _fits(selector: Mapping[str, Any], pod: Pod) -> bool | None:
    """Whether a pod has the labels that are asked for; None where more than labels is."""
    if selector.get("matchExpressions"):
        return None
    return (selector.get("matchLabels") or {}).items() <= pod.metadata.labels.items()


def shutting_out(policies: Sequence[Other], pods: Sequence[Pod]) -> Sequence[Other]:
    """Those by which none of ``pods`` may call the pods that all of ``policies`` are about."""
    about = list(filter(guards, policies))
    rules = [rule for it in about for rule in it.spec.get("ingress") or ()]
    return () if any(_lets_in(it, pods) for it in rules) else about


def _lets_in(rule: Mapping[str, Any], pods: Sequence[Pod]) -> bool:
    """Whether a rule of a policy lets anybody in; of other namespaces and machines it is assumed."""
    peers = rule.get("from") or ()
    own = [it.get("podSelector") for it in peers if it.keys() == {"podSelector"}]
    if len(own) < len(peers) or not peers:
        return True
    return any(_fits(it or {}, pod) is not False for it in own for pod in pods)
