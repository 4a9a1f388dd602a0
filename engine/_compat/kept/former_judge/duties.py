"""Who should have made, mounted or prepared what a pod lacks, and has not done so (pure)."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property

from engine.consensus.cluster.findings import OrchestratorFinding, OrchestratorFindingKind
from engine._compat.kept.former_judge.around import Around
from engine._compat.kept.former_judge.beside import at_fault
from engine._compat.kept.former_judge.drivers import Drivers
from engine._compat.kept.former_judge.events import Event
from engine._compat.kept.former_judge.messages import driver_in, is_of_plugin
from engine._compat.kept.former_judge.mounts import LACKS, LATE
from engine._compat.kept.former_judge.objects import Things
from engine._compat.kept.former_judge.once import once_a_look
from engine._compat.kept.former_judge.others import Other
from engine._compat.kept.former_judge.pods import Pods
from engine._compat.kept.former_judge.servers import Servers
from engine._compat.kept.former_judge.sources import root_of
from engine._compat.kept.former_judge.told import Told
from engine._compat.kept.former_judge.uses import used_by

_CLAIM = "PersistentVolumeClaim"
_MADE = ("Secret", "ConfigMap", _CLAIM)
"""What others make: a Job, or a Certificate."""
_BY_OPERATORS = ("Secret", "ConfigMap")
_MAKES = re.compile(r"operator|injector|secrets|cert-?manager|reflector|replicator")
"""In the names of programs that make settings for others."""
_GIVEN = re.compile(r"root-c(?:a|ert)\b|service-ca\b|trust-(?:bundle|roots)")
"""In the names of settings that somebody puts into every namespace, and no person."""


class Duties:
    """One look at a namespace, once each workload is judged by itself."""

    def __init__(self, things: Things, around: Around, pods: Pods, told: Sequence[Told]) -> None:
        """Begin with who is there, and who of them is ill."""
        self._things = things
        self._around = around
        self._reader = pods
        self._told = told
        self._ill = [it for it in told if it.is_ill]
        self._off = [it for it in told if it.workload.spec.replicas == 0]
        self._drivers = Drivers(things)
        self._servers = Servers(told)

    def neglected(self, told: Told, complaint: OrchestratorFinding) -> str:
        """Who should have made what is missing, and does not work himself."""
        kind, _, _ = complaint.thing.partition(" ")
        if complaint.kind is OrchestratorFindingKind.MISSING:
            source = next(self._makers(told, complaint), "") if kind in _MADE else ""
            root = root_of(source, self._things.listed, self._around.complains)
            # It may say itself what it lacks, such as a right of who looks after it.
            own = at_fault((OrchestratorFindingKind.AILS_BESIDE, root, ""), self._around, self._things.listed)
            return root if own[1] in ("", complaint.thing) else own[1]
        if complaint.kind in (OrchestratorFindingKind.NO_VOLUME, OrchestratorFindingKind.NODE):
            return next(filter(None, self._of_volumes(told, complaint)), "")
        if complaint.kind is OrchestratorFindingKind.NO_NETWORK and kind == "Node":
            return self._connector(told, complaint)
        return ""

    def _makers(self, told: Told, complaint: OrchestratorFinding) -> Iterator[str]:
        """Who may have to make what is missing, and is not well, the surest first."""
        kind, _, name = complaint.thing.partition(" ")
        jobs = (it for it in self._ill_jobs if it is not told)
        yield from (it.title for it in jobs if it.workload.metadata.name.startswith(name))
        yield from (it.title for it in self._ailing if it.kind != kind and it.makes(name))
        yield from self._around.sources_of(name)
        if kind in _BY_OPERATORS:
            # By whom it is given, only its trouble shows.
            able = (*self._ill, *self._off) if _GIVEN.search(name) else self._looking_after
            others = (it for it in able if not it.blames(complaint.thing))
            yield from (it.title for it in others if _makes(it, name))

    @cached_property
    def _looking_after(self) -> list[Told]:
        """Who is ill or switched off and makes settings, as its name says."""
        there = (*self._ill, *self._off)
        return [it for it in there if _MAKES.search(it.workload.metadata.name)]

    @cached_property
    def _ill_jobs(self) -> list[Told]:
        return [it for it in self._ill if it.workload.kind == "Job"]

    @cached_property
    def _ailing(self) -> list[Other]:
        """From what others are made, and that is not well."""
        made = self._things.listed.made_by_operators
        return [it for it in made if it.ails or self._around.complains(it)]

    def _of_volumes(self, told: Told, complaint: OrchestratorFinding) -> Iterator[str]:
        """Who should have made or mounted a volume, the surest first."""
        named = self._named(told, complaint)
        yield self._servers.ill(told, named, self._serving(told, complaint))
        yield self._kept_from(complaint, named)
        yield self._absent(complaint)

    def _connector(self, told: Told, complaint: OrchestratorFinding) -> str:
        """Who should connect the pods of a node."""
        # What else has the plugin's name may only suffer from it, too.
        is_shut_out = any(is_of_plugin(it.text) for it in self._about_pods(told))
        there = self._told if is_shut_out else self._serving(told, complaint)
        sets = [it for it in there if it.workload.kind == "DaemonSet"]
        named = self._named(told, complaint)
        connector = self._servers.ill(told, named, sets)
        if is_shut_out and len(sets) == 1:
            connector = connector or sets[0].title
        return connector or self._kept_out(complaint)

    def _named(self, told: Told, complaint: OrchestratorFinding) -> list[str]:
        """By what names the cluster calls those who should serve a workload."""
        kind, _, name = complaint.thing.partition(" ")
        about = [*self._around.about(kind, name), *self._about_pods(told)]
        wanted = {complaint.thing}
        if complaint.detail == LATE or kind == "PersistentVolume":
            wanted |= {thing for pod in told.pods for thing in used_by(pod)}
        claims = self._drivers.claims(sorted(wanted))
        named = [name for it in claims for name in self._drivers.called(it)]
        placed = (pod.condition("PodScheduled") for pod in told.pods)
        texts = [it.text for it in about] + [it.message or "" for it in placed if it]
        return list(filter(None, (*named, *map(driver_in, texts))))

    @once_a_look
    def _about_pods(self, told: Told) -> list[Event]:
        return [it for pod in told.pods for it in self._around.about("Pod", pod.metadata.name)]

    def _serving(self, told: Told, complaint: OrchestratorFinding) -> Sequence[Told]:
        """Who may be at fault: the ill; where no node serves or several well ones do not, whoever prepares them.

        That may run and do nothing.
        """
        if complaint.kind is OrchestratorFindingKind.NO_VOLUME:
            return self._ill
        here = self._alike(complaint)
        several = len(here) > 1 and not any(map(self._around.ails, here))
        return self._told if several or not self._reader.ill_on(told.pods) else self._ill

    def _alike(self, complaint: OrchestratorFinding) -> set[str]:
        """The nodes of which the same is said, whoever suffers from it."""
        return self._nodes_by_trouble[complaint.kind, complaint.detail]

    @cached_property
    def _nodes_by_trouble(self) -> defaultdict[tuple[OrchestratorFindingKind, str], set[str]]:
        """By what is said of a node, all of which that is said."""
        found = defaultdict(set)
        for it in (one for told in self._told for one in told.complaints):
            if it.thing.startswith("Node "):
                found[it.kind, it.detail].add(it.thing.removeprefix("Node "))
        return found

    def _kept_from(self, complaint: OrchestratorFinding, names: Sequence[str]) -> str:
        """What should serve every node, by its name, and has no pod on this: it does not tolerate something."""
        node = complaint.thing.removeprefix("Node ")
        if complaint.detail not in (LACKS, LATE):
            return ""
        sets = (it for it in self._told if it.workload.kind == "DaemonSet" and it.pods)
        absent = (it for it in sets if node not in it.nodes)
        return next(iter(self._servers.called(names, absent)), "")

    def _absent(self, complaint: OrchestratorFinding) -> str:
        """The driver that says which nodes can have a claim's volume, where it is not on all.

        It has a pod on each node that has its label, and none on the others.
        """
        claims = self._drivers.claims([complaint.thing])
        keys = {key for it in claims for key in self._drivers.places(it)}
        nodes = [it.metadata for it in self._things.nodes] if keys else []
        able = {it.name for it in nodes if keys & it.labels.keys()}
        sets = (it for it in self._told if it.workload.kind == "DaemonSet")
        if not able or len(able) == len(nodes):
            return ""
        return next((it.title for it in sets if it.nodes == able), "")

    def _kept_out(self, complaint: OrchestratorFinding) -> str:
        """What has no pod on several nodes that do not connect theirs, where taints keep it out."""
        here = self._alike(complaint)
        if len(here) <= 1 or not all(map(self._around.is_choosy, here)):
            return ""
        sets = (it for it in self._told if it.workload.kind == "DaemonSet" and it.pods)
        absent = (it for it in sets if here.isdisjoint(it.nodes))
        return next((it.title for it in absent), "")


def _makes(told: Told, name: str) -> bool:
    """Whether it may have to make a Secret or ConfigMap of that name."""
    own = told.workload.metadata.name
    is_given = told.is_ill and bool(_GIVEN.search(name))
    return is_given or bool(_MAKES.search(own))
