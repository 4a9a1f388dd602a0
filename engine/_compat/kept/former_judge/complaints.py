"""Why pods of a Deployment do not work, from what Kubernetes says of them and around them (pure).

A state such as ``CrashLoopBackOff`` or ``ContainerCreating`` is a symptom. What is at fault is how the
last run ended, or the object that an event names. Pods that are ready are looked at only for how they ended
of late.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from engine._compat.kept.former_judge.admission import Admission
from engine._compat.kept.former_judge.around import Around
from engine._compat.kept.former_judge.beside import at_fault, passes
from engine._compat.kept.former_judge.connectors import Connectors, is_elsewhere, works_elsewhere
from engine._compat.kept.former_judge.gone import beside, made_up_for
from engine._compat.kept.former_judge.mounts import Found
from engine._compat.kept.former_judge.objects import Things, Workload
from engine._compat.kept.former_judge.places import Places, newest_of
from engine._compat.kept.former_judge.pods import STARTS_MS, Pods, since_ms
from engine._compat.kept.former_judge.rights import rights_at_fault
from engine._compat.kept.former_judge.routes import Index, Routes
from engine._compat.kept.former_judge.services import Selections
from engine._compat.kept.former_judge.told import Told, may_be_passed_on, pattern_of
from engine._compat.kept.former_judge.uses import used_by
from engine._compat.kept.former_judge.victims import Victims
from engine.consensus.cluster.findings import (
    FINDING_EXPLANATIONS,
    MAX_FINDINGS,
    OrchestratorFinding,
    OrchestratorFindingKind,
)
from engine.integrations.kubernetes.diagnosis.state import Metadata, Pod, unix_ms

MAX_OWNERS = 4
"""From a pod up to whoever made its makers."""
_ONLY_HERE = (
    *(OrchestratorFindingKind.NO_IMAGE, OrchestratorFindingKind.CANNOT_START),
    *(OrchestratorFindingKind.ENDS, OrchestratorFindingKind.FAILS_PROBE),
)
"""What a node may bring about a pod that works elsewhere."""
_EXPLAINS = (OrchestratorFindingKind.NODE, OrchestratorFindingKind.MISSING)
_VAGUE = (
    OrchestratorFindingKind.REFUSED,
    OrchestratorFindingKind.CANNOT_START,
    OrchestratorFindingKind.NO_NODE_FITS,
)
_OVER = {"Succeeded", "Failed"}
"""How pods of a Job end, which tries again until one succeeds."""


def complaints_in(
    things: Things, services: Mapping[str, str], now_ms: int
) -> dict[str, tuple[OrchestratorFinding, ...]]:
    """By service, what keeps its pods from working, the strongest first.

    ``services`` has the fleet's names of workloads such as ``Deployment orders``; others are left out.
    """
    cluster = _Cluster(things, now_ms)
    victims = cluster.victims()
    found = {}
    for workload in things.workloads:
        service = services.get(workload.title)
        if service is not None:
            told = victims.explained(cluster.first_maker(workload).title)
            if told:
                found[service] = told
    return found


class _Cluster:
    """One look at a namespace, by what makes its pods."""

    def __init__(self, things: Things, now_ms: int) -> None:
        self._things = things
        self._now_ms = now_ms
        self._around = Around(things, now_ms)
        self._reader = Pods(self._around, now_ms)
        self._selections = Selections(things)
        self._index = Index(things)
        self._routes = Routes(things, self._selections, self._index, now_ms)
        self._by_uid = {it.metadata.uid: it for it in things.workloads}
        self._made: defaultdict[str, list[Workload]] = defaultdict(list)
        for it in things.workloads:
            for owner in it.metadata.owner_references:
                self._made[owner.uid].append(it)
        self._pods: defaultdict[str, list[Pod]] = defaultdict(list)
        for pod in things.pods:
            for maker in self._makers(pod.metadata):
                self._pods[maker.metadata.uid].append(pod)
        self._admission = Admission(things, self._around, self._why)
        around = (self._around, self._reader, self._admission)
        self._places = Places(things, self._around, self._pods, self._made)
        self._connectors = Connectors(things, self._pods, *around)

    def _makers(self, metadata: Metadata) -> Iterator[Workload]:
        """Whoever made something, and whoever made him."""
        for _ in range(MAX_OWNERS):
            owners = (self._by_uid.get(it.uid) for it in metadata.owner_references)
            maker = next((it for it in owners if it is not None), None)
            if maker is None:
                return
            yield maker
            metadata = maker.metadata

    def _why(self, pod: Pod) -> Found | None:
        """What keeps a pod from working, with whoever made it in the place of nothing."""
        maker = [it.title for it in self._makers(pod.metadata)][-1:]
        found = next(iter(self._reader.complaints(pod)), None)
        return found and (found[0], found[1] or "".join(maker), found[2])

    def first_maker(self, workload: Workload) -> Workload:
        """Whoever made what made its pods: a CronJob, where a run of it fails."""
        return [workload, *self._makers(workload.metadata)][-1]

    def victims(self) -> Victims:
        """What is said of all that nobody else made, to find out who suffers from whom."""
        told = [
            Told(
                *(it, self._pods[it.metadata.uid], self.complaints(it)),
                *(self._released_ms(it), self._is_same_again(it)),
            )
            for it in self._things.workloads
            if not any(self._makers(it.metadata))
        ]
        around = (self._selections, self._index, self._around, self._reader)
        return Victims(self._things, *around, told)

    def _is_same_again(self, workload: Workload) -> bool:
        """Whether its newest release runs just what the one before did: somebody had it started again."""
        sets = sorted(self._made[workload.metadata.uid], key=lambda it: it.metadata.revision)
        last = [(it.spec.template or {}).get("spec") for it in sets[-2:]]
        return len(last) > 1 and last[0] == last[1]

    def _released_ms(self, workload: Workload) -> int:
        newest = self._newest(workload).metadata
        return max(unix_ms(newest.creation_timestamp), workload.metadata.changed_ms)

    def complaints(self, workload: Workload) -> tuple[OrchestratorFinding, ...]:
        """What is said of one workload; nothing of one that shall have no pods."""
        if workload.spec.replicas == 0:
            return ()
        made = self._pods[workload.metadata.uid]
        phases = {it.status.phase for it in made}
        is_done = workload.kind == "Job" and "Succeeded" in phases and phases <= _OVER
        pods = [] if is_done else [it for it in made if it.status.phase != "Succeeded"]
        well = [it for it in pods if self._reader.is_well(it)]
        newest = self._newest(workload)
        well_newest = sum(it.metadata.belongs_to(newest.metadata.uid) for it in well)
        is_new = bool(well) and not well_newest
        wanted = newest.spec.replicas
        lacks = wanted is None or well_newest < wanted
        replaced = made_up_for(pods, newest, self._around)
        told = [
            (
                beside(found) if pod.metadata.name in replaced else found,
                since_ms(pod),
            )
            for pod in pods
            if lacks or not self._reader.is_history(pod)
            for found in self._of_pod(workload, pod, well)
        ]
        if lacks:
            told += self._admission.refusals((workload, newest))
            made_ms = unix_ms(newest.metadata.creation_timestamp)
            fails = self._around.complains(workload)
            is_late = self._now_ms - made_ms >= STARTS_MS
            is_due = wanted and workload.kind != "CronJob"
            if (is_due or fails) and not made and not told and is_late:
                told.append(((OrchestratorFindingKind.NOT_STARTED, "", ""), made_ms))
        told += self._of_services(workload, well)
        if not told and (self._around.complains(workload) or workload.is_stalled):
            told.append(((OrchestratorFindingKind.AILS_BESIDE, "", ""), self._now_ms))
        if not told and any(map(self._reader.wavers, well)):
            told.append(
                (
                    (OrchestratorFindingKind.AILS_BESIDE, "", "fails its probe at times"),
                    self._now_ms,
                )
            )
        merged: dict[tuple[OrchestratorFindingKind, str], OrchestratorFinding] = {}
        for (kind, thing, detail), at_ms in told:
            thing = thing if may_be_passed_on(thing) else workload.title
            reached = bool(well) and kind is not OrchestratorFindingKind.FINDS_NO_POD
            of_release = reached and is_new and FINDING_EXPLANATIONS[kind].keeps_from_work
            weak = passes((kind, thing, detail))
            complaint = OrchestratorFinding(kind, thing, at_ms, detail, reached, of_release, weak)
            known = merged.setdefault((kind, thing), complaint)
            if at_ms < known.since_ms:
                merged[kind, thing] = complaint
        strongest = sorted(merged.values(), key=_rank)
        return tuple(strongest[:MAX_FINDINGS])

    def _newest(self, workload: Workload) -> Workload:
        """The newest release's ReplicaSet; the workload itself where it has none."""
        return newest_of(workload, self._made[workload.metadata.uid])

    def _of_pod(self, workload: Workload, pod: Pod, well: Sequence[Pod]) -> Iterator[Found]:
        """Why a pod does not work, or what is below that on its node."""
        node = pod.spec.node_name
        alone = works_elsewhere(workload, node, well) and self._around.is_like_any(node, well)
        for kind, thing, detail in self._reader.complaints(pod):
            ill = thing.removeprefix("Node ")
            if kind is OrchestratorFindingKind.NO_NETWORK:
                yield kind, self._connectors.of(node) or thing, detail
            elif kind is OrchestratorFindingKind.NODE and (
                awaited := self._connectors.awaited_by(ill)
            ):
                yield awaited
            elif kind is OrchestratorFindingKind.NOT_STARTED and node and self._connectors.of(node):
                yield OrchestratorFindingKind.NO_NETWORK, self._connectors.of(node), ""
            elif (alone and kind in _ONLY_HERE) or (
                kind is OrchestratorFindingKind.NOT_STARTED and node and is_elsewhere(node, well)
            ):
                yield OrchestratorFindingKind.NODE, f"Node {node}", "its pod works elsewhere"
            else:
                yield self._places.at_fault(workload, pod, well, (kind, thing, detail))

    def _of_services(self, workload: Workload, well: Sequence[Pod]) -> Iterator[tuple[Found, int]]:
        """Why nobody reaches pods that work, and what else complains around them."""
        if not well:
            return
        name = workload.metadata.name
        ready_ms = max(map(since_ms, well))
        for it in self._selections.without_pods(name, well):
            at_ms = max(ready_ms, unix_ms(it.metadata.creation_timestamp))
            yield (OrchestratorFindingKind.FINDS_NO_POD, f"Service {it.metadata.name}", ""), at_ms
        for node in {it.spec.node_name for it in well}:
            if self._around.is_broken(node):
                ails = self._around.ails(node)
                yield (OrchestratorFindingKind.AILS_BESIDE, f"Node {node}", ails), ready_ms
        made = (*well, pattern_of(workload))
        for account in {it.spec.service_account_name for it in made} - {""}:
            for thing in rights_at_fault(self._things.listed, workload.metadata, account):
                detail = "gives a right to nobody, or half of it"
                yield (OrchestratorFindingKind.AILS_BESIDE, thing, detail), ready_ms
        for found, at_ms in self._routes.astray(name, made):
            yield at_fault(found, self._around, self._things.listed), at_ms
        leading = self._routes.leading_to(name, well) | {it for one in made for it in used_by(one)}
        for kind, called, event in self._around.beside_of(name, leading):
            found = (OrchestratorFindingKind.AILS_BESIDE, f"{kind} {called}", "")
            yield at_fault(found, self._around, self._things.listed), event.first_ms


def _rank(complaint: OrchestratorFinding) -> tuple[bool, bool, int, int]:
    """Causes before what others bring, the oldest first; of one moment, what explains the rest."""
    explains = (complaint.kind in _EXPLAINS) - (complaint.kind in _VAGUE)
    meaning = complaint.meaning
    # What leads to pods that work may be wrong for long: there the surest has come first.
    since_ms = complaint.since_ms if meaning.keeps_from_work else 0
    is_weak = meaning.is_symptom or complaint.suffers
    return not meaning.keeps_from_work, is_weak, since_ms, -explains
