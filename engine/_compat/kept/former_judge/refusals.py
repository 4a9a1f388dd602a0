"""Whose fault it is that the cluster refuses a pod, where its words name nobody (pure).

Whoever asks for something may have to do without it, or somebody may have to allow it. That is told apart by what is
refused, and by who asked for it: the workload itself, or somebody who adds something to all pods.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from engine.consensus.cluster.findings import OrchestratorFindingKind
from engine._compat.kept.former_judge.messages import MAX_CHARACTERS
from engine._compat.kept.former_judge.mounts import Found
from engine._compat.kept.former_judge.objects import Things, Workload
from engine._compat.kept.former_judge.told import (
    NO_CHOICE,
    account_of,
    pattern_of,
)

_OF_NAMESPACE = re.compile(
    r'violates PodSecurity "[^"]{1,60}": .*(?:host namespaces|hostPath|privileged \(|hostPort|hostProcess'
    r"|non-default capabilities|forbidden sysctls)"
)
"""What a program that looks after its node cannot do without; the rest it need only promise."""
_DENIED = re.compile(r'admission webhook "([a-z0-9][a-z0-9.-]{0,252})" denied the request')
_NOT_ADDED = re.compile(r"operation does not apply|attempted to modify the object")
"""How the cluster says that it could not add to a pod what it was told to."""
_FAULTY = re.compile(
    r"(\w{1,20}AdmissionPolicy) '([a-z0-9][a-z0-9.-]{0,252})'.{0,400} resulted in error"
)
_UNUSABLE = "against any security context constraint"
MUTATES = "MutatingWebhookConfiguration"


class Refusals:
    """One look at a namespace."""

    def __init__(self, things: Things) -> None:
        """Begin with who has a say in what pods are made."""
        self._things = things
        self._adding = [it for it in things.others if it.kind == MUTATES]

    def blamed(self, message: str, maker: Workload) -> Found | None:
        """Who has to allow what a workload asks for, or has asked for it in its place; None for itself."""
        text = message[:MAX_CHARACTERS]
        denied = _DENIED.search(text)
        if denied:
            return self._denied_by(denied[1], maker)
        faulty = _FAULTY.search(text)
        if faulty:
            return OrchestratorFindingKind.REFUSED, f"{faulty[1]} {faulty[2]}", ""
        if _NOT_ADDED.search(text):
            adding = [it.title for it in self._adding if any(map(may_refuse_pods, it.webhooks))]
            return (OrchestratorFindingKind.REFUSED, adding[0], "") if len(adding) == 1 else None
        if _OF_NAMESPACE.search(text):
            return OrchestratorFindingKind.NOT_ALLOWED, f"Namespace {maker.metadata.namespace}", ""
        if _UNUSABLE in text:
            return self._confined(maker)
        return None

    def _denied_by(self, name: str, maker: Workload) -> Found | None:
        """What should only add something to pods, and refuses those that never asked for it.

        Whoever judges pods is right to refuse some, and so is who was asked for something in wrong words.
        """
        for it in self._adding:
            if any(one.get("name") == name for one in it.webhooks):
                domain = name.split(".")[-2:]
                marks = {
                    **pattern_of(maker).metadata.labels,
                    **pattern_of(maker).metadata.annotations,
                }
                asked = any(key.partition("/")[0].split(".")[-2:] == domain for key in marks)
                return None if asked else (OrchestratorFindingKind.REFUSED, it.title, "")
        return None

    def _confined(self, maker: Workload) -> Found | None:
        """The constraint that is about an account and allows too little, or an account that may use none that does."""
        account = account_of(maker)
        constraints = [it for it in self._things.others if it.kind == "SecurityContextConstraints"]
        own = (
            it.title
            for it in constraints
            if any(one.endswith(f":{account}") for one in it.users or ())
        )
        named = next(own, "")
        if named:
            return OrchestratorFindingKind.NOT_ALLOWED, named, ""
        if account != NO_CHOICE:
            return OrchestratorFindingKind.NO_RIGHT, f"ServiceAccount {account}", ""
        return None


def may_refuse_pods(webhook: Mapping[str, Any]) -> bool:
    """Whether it is asked about pods, and none are made where it does not answer."""
    resources = {
        name for rule in webhook.get("rules") or () for name in rule.get("resources") or ()
    }
    is_asked = not resources or not resources.isdisjoint(("pods", "*", "*/*"))
    return is_asked and webhook.get("failurePolicy") != "Ignore"


def texts_in(value: object) -> Iterator[str]:
    """All texts in a part of a ``spec``."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, Mapping):
        yield from (word for one in value.values() for word in texts_in(one))
    elif isinstance(value, Sequence):
        yield from (word for one in value for word in texts_in(one))
