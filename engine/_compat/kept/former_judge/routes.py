"""What leads to pods that work, and leads astray: wrong names and ports, or a policy that shuts all out (pure)."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence

from engine._compat.kept.former_judge.around import OF_LATE_MS
from engine._compat.kept.former_judge.containers import is_gated
from engine._compat.kept.former_judge.mounts import Found
from engine._compat.kept.former_judge.objects import MAKERS, Service, Things
from engine._compat.kept.former_judge.once import once_a_look
from engine._compat.kept.former_judge.others import Other
from engine._compat.kept.former_judge.policies import is_about, labels_asked_by, shutting_out
from engine._compat.kept.former_judge.services import Selections, is_of, spellings
from engine._compat.kept.former_judge.sources import root_of
from engine._compat.kept.former_judge.uses import used_by
from engine.consensus.cluster.findings import OrchestratorFindingKind
from engine.integrations.kubernetes.diagnosis.state import Metadata, Pod, unix_ms

MADE_IN_MS = 60_000
"""Whoever makes something may touch it again within this time."""
_SETTINGS = (
    *("ConfigMap", "Secret", "ServiceAccount"),
    *("Role", "RoleBinding", "ClusterRole", "ClusterRoleBinding"),
)
"""What a program may depend on that its pods do not name."""
_LEADING = ("Ingress", "NetworkPolicy", "HorizontalPodAutoscaler", "PodDisruptionBudget")
"""What leads to pods or looks after them, whatever it names; of other kinds, what names such."""
_SELECTING = ("NetworkPolicy", "PodDisruptionBudget")
_LED_TO = ("Service", *MAKERS)


class Index:
    """What leads to pods and what they may use, by the names by which it is told to belong to them."""

    def __init__(self, things: Things) -> None:
        """Look into each object once."""
        self._by_title = {it.title: it for it in things.others}
        self._policies = [it for it in things.others if it.kind in _SELECTING]
        self._asking: defaultdict[tuple[str, str] | None, list[int]] = defaultdict(list)
        """By a label that they ask for, if any, the places of those."""
        for place, policy in enumerate(self._policies):
            self._asking[next(iter(labels_asked_by(policy)), None)].append(place)
        self._called: defaultdict[str, list[Other]] = defaultdict(list)
        """By each way to write its own name, or a name in it."""
        self._names: defaultdict[str, list[Other]] = defaultdict(list)
        """By a name in it."""
        self._settings: defaultdict[str, list[Other]] = defaultdict(list)
        makers = [it.metadata.name for it in things.workloads if not it.metadata.owner_references]
        known = {one for name in makers for one in spellings(name)}
        services = {it.metadata.name for it in things.services}
        beginnings: dict[str, int] = {}
        """Of names, each with the place of the first that has it."""
        for place, name in enumerate(makers):
            for end in range(len(name) + 1):
                beginnings.setdefault(name[:end], place)
        for it in things.others:
            if it.kind in _SETTINGS:
                for one in spellings(it.metadata.name):
                    self._settings[one].append(it)
            named = [one.name for one in it.pointers if one.kind in _LED_TO]
            if it.kind not in _LEADING and not named and "selector" not in it.spec:
                continue
            names = (*named, it.metadata.name)
            written = {one for name in names for one in spellings(name)}
            if makers and services.isdisjoint(named) and known.isdisjoint(written):
                # Whom it was meant for can only be guessed.
                written |= spellings(makers[_most_alike(beginnings, names)])
            for name in named:
                self._names[name].append(it)
            for one in written:
                self._called[one].append(it)

    def leading_to(
        self, workload: str, services: Iterable[str], pods: Sequence[Pod]
    ) -> list[Other]:
        """What leads to pods, or was meant to."""
        found = [it for one in spellings(workload) for it in self._called[one]]
        found += [it for name in services for it in self._names[name]]
        found += self.policies_of(pods)
        return list({it.title: it for it in found}.values())

    def policies_of(self, pods: Sequence[Pod]) -> list[Other]:
        """Policies and budgets that are about any of ``pods``."""
        return [
            self._policies[it] for it in sorted({it for pod in pods for it in self._about(pod)})
        ]

    @once_a_look
    def _about(self, pod: Pod) -> Sequence[int]:
        """The places of the policies that are about a pod."""
        labels = (None, *pod.metadata.labels.items())
        asking = (place for it in labels for place in self._asking.get(it, ()))
        return [it for it in asking if is_about(self._policies[it], pod)]

    def settings_of(self, workload: str, pods: Iterable[Pod]) -> list[Other]:
        """What pods use, or may read by themselves, as its name says."""
        used = {thing for pod in pods for thing in used_by(pod)}
        found = {title: self._by_title[title] for title in used & self._by_title.keys()}
        named = (it for one in spellings(workload) for it in self._settings[one])
        return list((found | {it.title: it for it in named}).values())


class Routes:
    """What leads to the pods of a namespace."""

    def __init__(self, things: Things, selections: Selections, index: Index, now_ms: int) -> None:
        """Look which names there are."""
        self._things = things
        self._selections = selections
        self._index = index
        self._now_ms = now_ms
        self._services = {it.metadata.name: it for it in things.services}
        self._led = {it.metadata.name: it.lead_anywhere for it in things.endpoints}
        self._there: dict[str, set[str]] = {"Service": set(self._services)}
        own = {it.metadata.namespace for it in things.workloads} | {""}
        for other in things.others:
            if other.metadata.namespace in own:
                self._there.setdefault(other.kind, set()).add(other.metadata.name)
        for maker in things.workloads:
            self._there.setdefault(maker.kind, set()).add(maker.metadata.name)
        self._ailing_titles = {it.title for it in things.others if it.ails}
        blind = (it for it in things.services if not it.spec.selector)
        self._blind = [it for it in blind if it.spec.type != "ExternalName"]

    def astray(self, workload: str, well: Sequence[Pod]) -> Iterator[tuple[Found, int]]:
        """What is wrong on the way to pods that work, and since when; what merely changed comes last."""
        leading = self._services_of(workload, well)
        others = self._others_of(workload, well)
        policies = [it for it in others if it.kind == "NetworkPolicy"] if leading else []
        services = [(f"Service {it.metadata.name}", it.metadata) for it in leading]
        pods = [it for it in well if it.metadata.name]  # Not what they are made from.
        for service, (title, metadata) in zip(leading, services, strict=True):
            if not self._leads_anywhere(service) and all(map(is_gated, pods)):
                held = "waits for its readiness gate"
                yield (OrchestratorFindingKind.AILS_BESIDE, "", held), _made_ms(metadata)
            elif self._leads_astray(service, well):
                yield (OrchestratorFindingKind.LEADS_ASTRAY, title, ""), _made_ms(metadata)
            elif service.awaits_address:
                yield (
                    (OrchestratorFindingKind.AILS_BESIDE, title, "has no address"),
                    _made_ms(metadata),
                )
        for one in self._unfounded(others):
            yield (OrchestratorFindingKind.LEADS_ASTRAY, one.title, ""), _made_ms(one.metadata)
        for it in filter(self._points_nowhere, others):
            yield (OrchestratorFindingKind.LEADS_ASTRAY, it.title, ""), _made_ms(it.metadata)
        for it in shutting_out(policies, self._things.pods):
            yield (OrchestratorFindingKind.SHUTS_OUT, it.title, ""), _made_ms(it.metadata)
        yield from self._ailing(others)
        others += self._index.settings_of(workload, well)
        for title, metadata in (*services, *((it.title, it.metadata) for it in others)):
            changed_ms = metadata.changed_ms
            is_change = changed_ms > _made_ms(metadata) + MADE_IN_MS
            if is_change and self._now_ms - changed_ms <= OF_LATE_MS:
                yield (OrchestratorFindingKind.CHANGED_BESIDE, title, ""), changed_ms

    def _ailing(self, others: Sequence[Other]) -> Iterator[tuple[Found, int]]:
        """What complains of itself, or names something that does, as a route does its gateway."""
        for it in others:
            if it.ails:
                yield (
                    (OrchestratorFindingKind.AILS_BESIDE, it.title, it.ails),
                    _made_ms(it.metadata),
                )
            for named in {f"{one.kind} {one.name}" for one in it.pointers} & self._ailing_titles:
                root = root_of(named, self._things.listed, lambda _: False)
                yield (OrchestratorFindingKind.AILS_BESIDE, root, ""), _made_ms(it.metadata)

    def leading_to(self, workload: str, well: Sequence[Pod]) -> set[str]:
        """What leads to pods, or looks after them: ``Service orders``."""
        services = {f"Service {it.metadata.name}" for it in self._services_of(workload, well)}
        return services | {it.title for it in self._others_of(workload, well)}

    def _services_of(self, workload: str, well: Sequence[Pod]) -> list[Service]:
        """Those that find the pods, and those of their name that look for nothing."""
        own = [it for it in self._blind if is_of(workload, it.metadata.name)]
        return [*self._selections.services_of(well), *own]

    def _others_of(self, workload: str, well: Sequence[Pod]) -> list[Other]:
        names = (it.metadata.name for it in self._selections.services_of(well))
        return self._index.leading_to(workload, names, well)

    def _leads_astray(self, service: Service, well: Sequence[Pod]) -> bool:
        """Whether a Service leads to none of the pods that it finds, or to a wrong port."""
        is_wrong = any(misses(service, pod) for pod in well)
        return is_wrong or not self._leads_anywhere(service)

    def _leads_anywhere(self, service: Service) -> bool:
        return self._led.get(service.metadata.name, True)

    def _unfounded(self, others: Sequence[Other]) -> Iterator[Service]:
        """Services to which something leads, and that look for labels that nothing gives to its pods."""
        named = {one.name for it in others for one in it.pointers if one.kind == "Service"}
        made = self._things.workloads_by_label
        for it in self._selections.empty if named else ():
            if it.metadata.name in named and not made.having(it.spec.selector):
                yield it

    @once_a_look
    def _points_nowhere(self, it: Other) -> bool:
        """Whether it names something that is not among others of that kind."""
        for one in it.pointers:
            there = self._there.get(one.kind)
            if one.namespace not in ("", it.metadata.namespace):
                continue
            if there and one.name not in there:
                return True
            service = self._services.get(one.name) if one.kind == "Service" else None
            if service is not None and one.port is not None and not _has_port(service, one.port):
                return True
        return False


def _most_alike(beginnings: Mapping[str, int], names: Iterable[str]) -> int:
    """The place of what begins with the most letters of any of ``names``, the first of several."""
    shared = (name[:end] for name in names for end in range(len(name) + 1))
    known = (it for it in shared if it in beginnings)
    return beginnings[min(known, key=lambda it: (-len(it), beginnings[it]))]


def _made_ms(metadata: Metadata) -> int:
    return unix_ms(metadata.creation_timestamp)


def _has_port(service: Service, port: int | str) -> bool:
    ports = service.spec.ports
    return not ports or any(str(port) in (str(it.port), it.name) for it in ports)


def misses(service: Service, pod: Pod) -> bool:
    """Whether the Service sends to another port than the pod has for that.

    A pod need not say which ports it has. But where one of them is the Service's own, or none is what the
    Service sends to, that is seldom meant so.
    """
    listed = [port for it in pod.spec.containers for port in it.get("ports") or ()]
    known = {port.get(field) for port in listed for field in ("containerPort", "name")} - {None}
    sent = ((it.port, it.target_port or it.port) for it in service.spec.ports)
    return bool(known) and any(
        target not in known or (own != target and own in known and isinstance(target, int))
        for own, target in sent
    )
