"""Why the cluster does not even make pods: whom it asks, what limits them, who may do so (pure)."""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence

from engine._compat.kept.former_judge.around import Around
from engine._compat.kept.former_judge.messages import limit_in, may_use_none, not_made_in
from engine._compat.kept.former_judge.mounts import Found
from engine._compat.kept.former_judge.objects import Service, Things, Workload
from engine._compat.kept.former_judge.once import once_a_look
from engine._compat.kept.former_judge.refusals import Refusals, may_refuse_pods, texts_in
from engine._compat.kept.former_judge.services import found_by
from engine._compat.kept.former_judge.sources import certificates_among
from engine._compat.kept.former_judge.told import account_of
from engine._compat.kept.former_judge.uses import used_by
from engine.consensus.cluster.findings import OrchestratorFindingKind
from engine.integrations.kubernetes.diagnosis.state import Pod, unix_ms

_NOT_MADE = ("FailedCreate", "ReplicaSetCreateError", "FailedPlacement", "FailedDaemonPod")
_WEBHOOKS = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
"""Left over, where the Service that they name is gone."""
_EXPIRED = re.compile(r"certificate has expired")
_GAVE_UP = ("BackoffLimitExceeded", "DeadlineExceeded", "PodFailurePolicy")
"""Of Jobs, whose pods may be gone by then."""


class Admission:
    """One look at a namespace."""

    def __init__(self, things: Things, around: Around, why: Callable[[Pod], Found | None]) -> None:
        """``why`` says what keeps a pod from working."""
        self._things = things
        self._around = around
        self._why = why
        self._refusals = Refusals(things)
        self._services = {f"Service {it.metadata.name}" for it in things.services}

    def refusals(self, makers: Iterable[Workload]) -> Iterator[tuple[Found, int]]:
        """Why pods are not even made; conditions say so for longer than events."""
        for maker in makers:
            made_ms = unix_ms(maker.metadata.creation_timestamp)
            said = [
                (it.reason, it.message or "", unix_ms(it.last_transition_time or "") or made_ms)
                for it in maker.status.conditions
            ]
            said += [
                (it.reason, it.text, it.first_ms)
                for it in self._around.about(maker.kind, maker.metadata.name)
                if self._around.is_late(it.last_ms)
            ]
            for reason, message, at_ms in said:
                if reason in _NOT_MADE:
                    kind, thing = not_made_in(message)
                    limit = (
                        self._limiting(message) if kind is OrchestratorFindingKind.REFUSED else ""
                    )
                    if may_use_none(message):
                        kind, thing = (
                            OrchestratorFindingKind.NO_RIGHT,
                            f"ServiceAccount {account_of(maker)}",
                        )
                    elif kind is OrchestratorFindingKind.REFUSED and not thing:
                        blamed = self._refusals.blamed(message, maker)
                        if blamed is not None:
                            kind, thing, _ = blamed
                        elif limit:
                            kind, thing = OrchestratorFindingKind.NOT_ALLOWED, limit
                    if kind is OrchestratorFindingKind.NO_ANSWER:
                        yield self._asked(message, thing, maker), at_ms
                    else:
                        yield (kind, thing, ""), at_ms
                elif reason in _GAVE_UP:
                    yield (OrchestratorFindingKind.ENDS, "", ""), at_ms

    def _limiting(self, message: str) -> str:
        """What allows too little: the only object of its kind, or the one with the very amount that is told."""
        kind = limit_in(message)
        ranges = (it for it in self._things.others if it.kind == kind == "LimitRange")
        told = set(re.findall(r" is (\d\w*)", message))
        own = (it.title for it in ranges if told & set(texts_in(it.spec)))
        return self._only(kind) or next(own, "")

    def _only(self, kind: str) -> str:
        """The only object of a kind; empty where there are several, or none may be read."""
        found = [it.title for it in self._things.others if it.kind == kind]
        return found[0] if len(found) == 1 else ""

    def _asked(self, message: str, service: str, maker: Workload) -> Found:
        """Whom the cluster asks in vain before it makes pods: a Service, or what has it asked.

        That is at fault itself where it waits for nodes that wait for those very pods.
        """
        if service in self._services:
            ill = self._why_behind(service)
            node = ill[1].removeprefix("Node ") if ill else ""
            is_circle = maker.kind == "DaemonSet" and self._around.waits_for_network(node)
            if ill is not None and not is_circle:
                return ill
            between = next(self._between(message, service), None)
            return between or (OrchestratorFindingKind.NO_ANSWER, self._asking(service), "")
        hooks = [it for it in self._things.others if it.webhooks or it.kind in _WEBHOOKS]
        named = [
            it for it in hooks if any(f'"{one.get("name")}"' in message for one in it.webhooks)
        ]
        hooks = [it for it in hooks if any(map(may_refuse_pods, it.webhooks))] or hooks
        if named or len(hooks) == 1:
            return OrchestratorFindingKind.NO_ANSWER, (named or hooks)[0].title, ""
        thing = next(filter(None, map(self._only, _WEBHOOKS)), service)
        return (
            (OrchestratorFindingKind.NO_ANSWER if thing else OrchestratorFindingKind.REFUSED),
            thing,
            "",
        )

    def _between(self, message: str, service: str) -> Iterator[Found]:
        """What keeps pods that work from answering: a certificate that has expired."""
        pods = self._behind(service)
        own = [it for it in self._things.services if it.title == service]
        if _EXPIRED.search(message):
            secrets = {it for pod in pods for it in used_by(pod) if it.startswith("Secret ")}
            secrets = certificates_among(secrets, self._things.listed)
            if any(self._is_unread(it, pods) for it in sorted(secrets)):
                makers = (one for it in own for one in self._makers(it))
                first = (it for it in makers if not it.metadata.owner_references)
                yield from ((OrchestratorFindingKind.NO_ANSWER, it.title, "") for it in first)
            if len(secrets) == 1:
                yield OrchestratorFindingKind.OUTDATED, secrets.pop(), ""

    def _is_unread(self, secret: str, pods: Sequence[Pod]) -> bool:
        """Whether a Secret was renewed after all ``pods`` had started, which go on with the old one."""
        starts = [
            unix_ms(it.state.running.started_at)
            for pod in pods
            for it in pod.status.container_statuses
            if it.state.running
        ]
        changes = (it.metadata.changed_ms for it in self._things.others if it.title == secret)
        return bool(starts) and max(starts) < max(changes, default=0)

    def _asking(self, service: str) -> str:
        """What has the cluster ask a Service; else that."""
        hooks = (it for it in self._things.others if it.webhooks)
        named = (
            it.title for it in hooks if service in {f"{one.kind} {one.name}" for one in it.pointers}
        )
        return next(named, service)

    def _behind(self, service: str) -> list[Pod]:
        """The pods that a Service leads to."""
        named = [it for it in self._things.services if it.title == service and it.spec.selector]
        found = [pod for it in named for pod in found_by(it, self._things)]
        if len(named) < 2:
            return found
        ids = set(map(id, found))  # In several namespaces.
        return [pod for pod in self._things.pods if id(pod) in ids]

    @once_a_look
    def _why_behind(self, service: str) -> Found | None:
        """Why a Service does not answer: its pods' trouble, or why it has none."""
        for it in self._things.services:
            if it.title == service and it.spec.selector:
                pods = self._behind(service)
                there = pods or self._things.has_endpoints(it)
                whys = map(self._why, pods) if there else map(self._without_pods, self._makers(it))
                return next(filter(None, whys), None)
        return None

    def _makers(self, service: Service) -> Sequence[Workload]:
        """What makes the pods that a Service looks for."""
        return self._things.workloads_by_label.having(service.spec.selector)

    def _without_pods(self, maker: Workload) -> Found | None:
        """Why something has no pods, unless it waits for an answer itself."""
        if maker.spec.replicas == 0 and not maker.metadata.owner_references:
            return OrchestratorFindingKind.NO_ANSWER, maker.title, "shall have no pods"
        said = (it for it in self._around.about(maker.kind, maker.metadata.name))
        for it in said:
            kind, thing = not_made_in(it.text) if it.reason in _NOT_MADE else (None, "")
            if kind is not None and thing and kind is not OrchestratorFindingKind.NO_ANSWER:
                return kind, thing, ""
        return None
