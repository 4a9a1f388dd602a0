"""Who only suffers: pods that end by themselves, or are not ready, while something that they need is ill (pure).

Such pods say nothing of their cause. It is looked for in what they call by name, in what they use and was
changed just before, and in the machine below them. Where none of that is known, what others usually depend on
is suspected before what nobody can depend on.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property

from msgspec.structs import replace

from engine.consensus.cluster.findings import MAX_FINDINGS, OrchestratorFinding, OrchestratorFindingKind
from engine._compat.kept.former_judge.around import Around
from engine._compat.kept.former_judge.beneath import fails_beneath
from engine._compat.kept.former_judge.connectors import SEVERAL
from engine._compat.kept.former_judge.contents import Contents
from engine._compat.kept.former_judge.duties import Duties
from engine._compat.kept.former_judge.fillers import Fillers
from engine._compat.kept.former_judge.layers import Layer, layer_of
from engine._compat.kept.former_judge.objects import Service, Things
from engine._compat.kept.former_judge.once import once_a_look
from engine._compat.kept.former_judge.pods import Pods, since_ms
from engine._compat.kept.former_judge.policies import DNS_PORT
from engine._compat.kept.former_judge.routes import Index, misses
from engine._compat.kept.former_judge.services import Selections
from engine._compat.kept.former_judge.told import (
    Told,
    because,
    behind,
    is_of_node,
    maker_of,
    may_be_passed_on,
    pattern_of,
)
from engine._compat.kept.former_judge.used import JUST_BEFORE_MS, Used
from engine._compat.kept.former_judge.uses import called_by

WAITING = 2
"""By so much less others depend on what has not started: it waits for somebody itself."""
_BY_SETTINGS = (
    *(OrchestratorFindingKind.ENDS, OrchestratorFindingKind.FAILS_PROBE, OrchestratorFindingKind.CANNOT_START),
    OrchestratorFindingKind.OUT_OF_MEMORY,
)
"""What changed settings may do to a program."""
_NOT_CALLED = ("Job", "CronJob", "DaemonSet")


class Victims:
    """One look at a namespace, once each workload is judged by itself."""

    def __init__(
        self,
        things: Things,
        selections: Selections,
        index: Index,
        around: Around,
        pods: Pods,
        told: Sequence[Told],
    ) -> None:
        """Find out who is behind which Service, and who needs whom."""
        self._things = things
        self._selections = selections
        self._contents = Contents(things)
        self._used = Used(things, selections, index, around, told)
        self._around = around
        self._reader = pods
        self._told = {it.title: it for it in told}
        self._ill = [it for it in told if it.is_ill]
        self._ill_jobs = [it for it in self._ill if it.workload.kind == "Job"]
        self._ill_titles = {it.title for it in self._ill}
        self._sets = [it for it in self._told.values() if it.workload.kind == "DaemonSet"]
        self._duties = Duties(things, around, pods, told)
        self._fillers = Fillers(things, around, told)
        self._services = {it.metadata.name: it for it in things.services}
        self._well_on = [it.spec.node_name for it in things.pods if pods.is_well(it)]
        """The node of each pod that works."""
        connected = (it for it in things.pods if not is_of_node(it) and pods.is_well(it))
        self._connected_on = {it.spec.node_name for it in connected}
        suffering = [it for it in told if it.only_suffers]
        self._behind = behind(things.services, told) if suffering else {}
        self._services_of: defaultdict[Told, list[Service]] = defaultdict(list)
        for name, makers in self._behind.items():
            for it in makers:
                self._services_of[it].append(self._services[name])
        self._called = {it.title: self._calls(it) for it in suffering}
        self._needs = {it.title: list(self._needed(it)) for it in suffering}
        self._asleep = self._switched_off() if len(suffering) >= SEVERAL else ""
        self._depths = {it.title: self._depth(it) for it in self._ill} if suffering else {}

    def explained(self, title: str) -> tuple[OrchestratorFinding, ...]:
        """What is said of a workload, behind what explains it."""
        told = self._told[title]
        if not told.complaints or self._is_left(told):
            return ()
        first = told.complaints[0]
        causes = (it for it in self._causes(told, first) if may_be_passed_on(it.thing))
        cause = next(causes, None)
        if cause is not None:
            others = (it for it in told.complaints if it.thing != cause.thing)
            return (cause, *others)[:MAX_FINDINGS]
        is_above = told.only_suffers and not self._called[title] and self._is_above_others(told)
        is_past = told.workload.kind == "Job" and not self._around.is_late(self._last_ms(told))
        if is_above or (told.only_suffers and (is_past or self._runs_again(told))):
            return (replace(first, suffers=True), *told.complaints[1:])
        return told.complaints

    def _causes(self, told: Told, first: OrchestratorFinding) -> Iterator[OrchestratorFinding]:
        """The surest first."""
        maker = self._duties.neglected(told, first)
        if maker:
            is_told = maker in self._ill_titles
            is_same = first.kind in (OrchestratorFindingKind.NO_NETWORK, OrchestratorFindingKind.AILS_BESIDE)
            kind = first.kind if is_same else OrchestratorFindingKind.NEEDED
            yield because(first, kind, maker, suffers=is_told)
        for thing in self._needs.get(told.title, ()):
            if told.title not in self._needs.get(thing, ()):
                yield because(first, OrchestratorFindingKind.NEEDED, thing, suffers=thing in self._ill_titles)
        if first.thing == told.title and first.kind in _BY_SETTINGS:
            yield from self._of_settings(told, first)
        for thing in self._used.absent_for(told, first):
            yield because(first, OrchestratorFindingKind.MISSING, thing)
        for thing in self._used.stale_for(told, first):
            yield because(first, OrchestratorFindingKind.OUTDATED, thing)
        yield from self._below(told, first)
        if self._asleep and told.only_suffers and not self._called[told.title]:
            yield because(first, OrchestratorFindingKind.NEEDED, self._asleep)

    def _of_settings(self, told: Told, first: OrchestratorFinding) -> Iterator[OrchestratorFinding]:
        """What it uses and nothing could work with, or what else of that may be at fault."""
        for thing in self._contents.at_fault(told):
            yield because(first, OrchestratorFindingKind.UNREADABLE, thing)
        if told.is_same_again or not first.is_new_release:
            for kind, thing in self._used.at_fault(told, self._called.get(told.title, ())):
                yield because(first, kind, thing)

    # --- whom it calls --------------------------------------------------------------------------

    def _calls(self, told: Told) -> list[Service]:
        """Services of others that its settings or commands name."""
        names = {name for pod in told.made for name in called_by(pod)}
        names &= self._services.keys()
        return [self._services[it] for it in sorted(names) if told not in self._behind[it]]

    def _needed(self, told: Told) -> Iterator[str]:
        """Jobs that its pods wait for by name, and workloads behind Services that do not answer; else these."""
        names = {name for pod in told.made for name in called_by(pod)}
        jobs = (it for it in self._ill_jobs if it is not told)
        yield from (it.title for it in jobs if it.workload.metadata.name in names)
        for service in self._called[told.title]:
            there = self._behind[service.metadata.name]
            # Not only those of workloads that are told of: a store's may be all that is.
            well = list(filter(self._reader.is_well, self._selections.found_by(service)))
            leads = self._things.has_endpoints(service)
            if well and all(misses(service, it) for it in well):
                yield service.title
            elif service.spec.selector and not well and not leads:
                found = self._selections.found_by(service)
                yield there[0].title if there else maker_of(found[0]) if found else service.title
            else:
                yield from (it.title for it in there if it.is_killed)

    def _switched_off(self) -> str:
        """The only thing with a Service that was scaled to nothing, where nothing else works and nobody says why.

        What resolves names counts also where it is only killed again and again.

        Where anything but the nodes' own helpers works, it may well have been switched off because nobody needs it;
        only names are needed by all.
        """
        lasting = [it for it in self._told.values() if it.workload.kind not in _NOT_CALLED]
        off = [it for it in lasting if it.workload.spec.replicas == 0]
        # Of names it is enough that they are not always resolved.
        for it in lasting:
            if (it in off or it.is_killed) and self._layer(it) is Layer.RESOLVES_NAMES:
                return it.title
        for service in self._selections.empty:
            if any(DNS_PORT in it.numbers for it in service.spec.ports):
                return f"Service {service.metadata.name}"
        called = [it for it in lasting if any(it in behind for behind in self._behind.values())]
        # Of those that fail, none may be why the others do.
        is_all = all(
            it.is_ill and it.only_suffers and it not in called for it in lasting if it not in off
        )
        is_all &= not any(it.workload.kind == "Job" for it in self._ill)
        return called[0].title if is_all and len(called) == 1 else ""

    # --- what is below it -----------------------------------------------------------------------

    def _below(self, told: Told, first: OrchestratorFinding) -> Iterator[OrchestratorFinding]:
        """Who has filled its machine, or that itself."""
        filler = self._fillers.of(told, first)
        if filler is not None:
            yield because(first, *filler, detail=first.thing)
        node = self._node(told) if told.may_be_of_node else ""
        if node:
            ails = self._around.ails(node) or "its pods work elsewhere"
            yield because(first, OrchestratorFindingKind.NODE, f"Node {node}", detail=ails)

    def _node(self, told: Told) -> str:
        """The machine that is ill, or on which alone several workloads fail."""
        here = self._reader.ill_on(told.pods)
        if len(here) != 1:
            return ""
        (node,) = here
        if told.workload.kind == "DaemonSet" and self._around.waits_for_network(node):
            return ""
        is_broken = self._around.is_broken(node, of_network=told.workload.kind == "DaemonSet")
        return node if is_broken or self._fails_alone(node) else ""

    @once_a_look
    def _fails_alone(self, node: str) -> bool:
        """Whether several workloads fail on a machine and nowhere else, and none works there."""
        alike = (it for it in self._told.values() if self._reader.ill_on(it.pods) == {node})
        # Whoever waits for somebody else says nothing of the machine.
        alone = [it for it in alike if not (self._needs.get(it.title) or it.waits)]
        alone = [it for it in alone if not self._is_left(it)]
        victims = [it for it in alone if it.may_be_of_node or it.blames(f"Node {node}")]
        keeps_data = any(self._layer(it) is Layer.KEEPS_DATA for it in victims)
        if len(victims) < SEVERAL + keeps_data:
            return False
        return node not in self._well_on and len(self._well_on) >= SEVERAL

    def _runs_again(self, told: Told) -> bool:
        """Whether all its pods have got well by themselves, while others have not."""
        if not told.pods or self._reader.ill_on(told.pods):
            return False
        others = (it for it in self._told.values() if it is not told and it.complaints)
        return any(
            self._reader.ill_on(it.pods) and it.complaints[0].meaning.keeps_from_work
            for it in others
        )

    def _is_above_others(self, told: Told) -> bool:
        """Whether it rather depends on something else that is ill than the other way round."""
        if fails_beneath(told, self._sets, self._reader, self._connected_on):
            return True
        return self._deepest > self._depths.get(told.title, (0, False, 0))

    @cached_property
    def _deepest(self) -> tuple[int, ...]:
        """The most that others depend on anything that may be a cause; empty for nothing."""
        # Whoever needs somebody that is ill is no cause itself, however much depends on him.
        roots = (it for it in self._ill if not self._needs.get(it.title))
        return max((self._depths[it.title] for it in roots), default=())

    def _depth(self, told: Told) -> tuple[int, bool, int]:
        """How much others depend on such a thing, whether it was released just before it failed, and whether it ends.

        What runs and is not ready may well wait for what ends.
        """
        is_fresh = self._used.began_ms(told) - told.released_ms <= JUST_BEFORE_MS
        first = told.complaints[0]
        waits = first.kind is OrchestratorFindingKind.NOT_STARTED or told.waits
        restarts = any(
            it.restart_count for pod in told.pods for it in pod.status.container_statuses
        )
        ends = restarts + (first.kind is OrchestratorFindingKind.ENDS)
        return self._layer(told) - WAITING * waits, is_fresh, ends

    @once_a_look
    def _layer(self, told: Told) -> Layer:
        services = self._services_of[told]
        if told.workload.kind == "DaemonSet" and self._has_victims(told):
            helps = Layer.CONNECTS if is_of_node(pattern_of(told.workload)) else Layer.HELPS_PODS
            return max(helps, layer_of(told, services))
        layer = layer_of(told, services)
        return Layer.SETS_UP if layer is Layer.PREPARES and self._is_left(told) else layer

    def _is_left(self, told: Told) -> bool:
        """Whether it is a Job that failed long before anything else complained, and was just left there."""
        if told.workload.kind not in ("Job", "CronJob") or not told.only_suffers:
            return False
        return self._newest_ms - self._last_ms(told) > JUST_BEFORE_MS

    @cached_property
    def _newest_ms(self) -> int:
        """When the newest trouble began."""
        return max(self._used.began_ms(it) for it in self._told.values() if it.complaints)

    def _last_ms(self, told: Told) -> int:
        """When the last of its pods ended, as far as that is told."""
        return max(map(since_ms, told.pods), default=self._used.began_ms(told))

    def _has_victims(self, told: Told) -> bool:
        """Whether several others fail where it does."""
        here = self._reader.ill_on(told.pods)
        there = (
            self._reader.ill_on(it.pods) for it in self._ill if it.only_suffers and it is not told
        )
        return sum(bool(it) and it <= here for it in there) >= SEVERAL
