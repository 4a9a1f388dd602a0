"""What is around pods of a namespace, found by name: events and nodes (pure)."""

import re
from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Sequence, Set
from functools import cached_property

from engine._compat.kept.former_judge.events import Event
from engine._compat.kept.former_judge.messages import is_of_network
from engine._compat.kept.former_judge.noise import says_something
from engine._compat.kept.former_judge.objects import MAKERS, Node, Things, Workload
from engine._compat.kept.former_judge.once import once_a_look
from engine._compat.kept.former_judge.others import Other
from engine._compat.kept.former_judge.services import spellings
from engine._compat.kept.former_judge.supplies import Supplies
from engine._compat.kept.former_judge.uses import used_by
from engine.integrations.kubernetes.diagnosis.state import ContainerStatus, Pod, Terminated, unix_ms

OF_LATE_MS = 600_000
"""What happened longer ago to pods that work is history."""
GOES_ON_MS = 60_000
"""An autoscaler complains for so long of every new pod."""
MANY_AT_ONCE = 3
"""So many pods of a node do not end in the same moment by themselves."""
MOST = 0.75
"""Of a node's pods, of several programs, do not end in one moment for what one of them did."""
MOMENT_MS = 5_000
KILLED = (137, 143)
_LOST = 255
"""What is told of a container that nobody watched when it ended."""
_AT_ONCE = (*KILLED, _LOST, 0)
"""How containers end with their node; those that are asked to end may do so without an error."""
_SOURCE = re.compile(r"[A-Z][a-z].*Secret|Certificate")
"""Kinds from which others make Secrets: ``ExternalSecret``, ``SealedSecret``."""
_OF_CLUSTER = "kubernetes.io/"
"""In the names of taints that nobody has thought of for his own pods."""
_KIND_OF_NODE = ("kubernetes.io/os", "kubernetes.io/arch")
"""Labels by which a program may work on one node and never on another."""
_FOR_ONE_POD = re.compile(r"/compute-type|virtual-(?:kubelet|node)")
"""In the names of taints of what is a node for a single pod that was made for it, as Fargate's are."""
_PARTS = ("Pod", "Node", *MAKERS)
REBOOTED = "Rebooted"
"""What a node tells that is back: it has ended what ran there, and is not why something fails since."""
_PASSES = re.compile(rf"OOM|SpaceFailed|{REBOOTED}")
"""What a node tells of a moment: it has ended something, or looked for what it can throw away."""
_NO_RANGE = "CIDRNotAvailable"
"""What is told of a node that has no addresses for pods; many network plugins have their own."""
_NODE_AILS = re.compile(
    rf"OOM|{REBOOTED}|NotReady|NotAvailable|Evict|SpaceFailed|Hung|Oops|Corrupt|ReadOnly|Shutdown"
    r"|(?<!No)(?:Disk|Memory|PID)Pressure"
)
"""What is in the reasons of events about nodes that do not work well."""


class Around:
    """One look at a namespace."""

    def __init__(self, things: Things, now_ms: int) -> None:
        """Sort what was told."""
        self._now_ms = now_ms
        self._things = things
        self._events: defaultdict[tuple[str, str], list[Event]] = defaultdict(list)
        for event in filter(says_something, things.events):
            about = event.involved_object
            self._events[about.kind, about.name].append(event)
        self.supplies = Supplies(things, self.about)
        self._nodes: defaultdict[str, list[Node]] = defaultdict(list)
        for node in things.nodes:
            self._nodes[node.metadata.name].append(node)
        self._ails = {it.metadata.name: it.ails for it in things.nodes if it.ails}
        self._ends: defaultdict[str, list[tuple[str, int, int]]] = defaultdict(list)
        """By node, of each pod who made it, when it was killed, and when it ended at all."""
        for it in things.pods:
            maker = next((one.uid for one in it.metadata.owner_references), "")
            ends = (maker, _ended_ms(it, _AT_ONCE), _ended_ms(it))
            self._ends[it.spec.node_name].append(ends)

    def about(self, kind: str, name: str) -> list[Event]:
        """What happened to an object."""
        return self._events.get((kind, name), [])  # And adds nothing to what others go through.

    def complains(self, it: Other | Workload) -> bool:
        """Whether something goes wrong with an object of late."""
        said = self.about(it.kind, it.metadata.name)
        return any(self.is_late(one.last_ms) for one in said if one.type != "Normal")

    def sources_of(self, name: str) -> list[str]:
        """What complains of late and has the name of a Secret that should be made from it."""
        return [
            f"{kind} {name}"
            for kind, events in self._named[name]
            if _SOURCE.fullmatch(kind) and self.is_late(events[-1].last_ms)
        ]

    @cached_property
    def _named(self) -> defaultdict[str, list[tuple[str, list[Event]]]]:
        """By a name, the kinds of what is called so, each with what happened to it."""
        found = defaultdict(list)
        for (kind, name), events in self._events.items():
            found[name].append((kind, events))
        return found

    def beside(self) -> Iterator[tuple[str, str, Event]]:
        """What goes on about objects that are neither pods nor a part of them: kind, name and event."""
        for (kind, name), events in self._events.items():
            for it in events if kind not in _PARTS else ():
                if self.goes_on(it) and it.type != "Normal":
                    yield kind, name, it

    def beside_of(self, workload: str, titles: Set[str]) -> Iterator[tuple[str, str, Event]]:
        """The same about what has the name of a workload, or is one of ``titles``."""
        told, places = self._beside
        named = {*spellings(workload), *titles}
        yield from (told[it] for it in sorted({one for it in named for one in places.get(it, ())}))

    @cached_property
    def _beside(self) -> tuple[list[tuple[str, str, Event]], dict[str, list[int]]]:
        """All of it, and where in that something is told, by titles and by each way to write a name."""
        told = list(self.beside())
        places: dict[str, list[int]] = {}
        for place, (kind, name, _) in enumerate(told):
            for it in (f"{kind} {name}", *spellings(name)):
                places.setdefault(it, []).append(place)
        return told, places

    def goes_on(self, it: Event) -> bool:
        """Whether something happens again and again, also of late."""
        return self.is_late(it.last_ms) and it.last_ms - it.first_ms >= GOES_ON_MS

    def is_late(self, at_ms: int) -> bool:
        """Whether something that happened then may still be why things are as they are."""
        return self._now_ms - at_ms <= OF_LATE_MS

    # --- nodes ----------------------------------------------------------------------------------

    def is_lost(self, pod: Pod) -> bool:
        """Whether nobody hears of the pod's node any more."""
        node, ready = pod.spec.node_name, pod.condition("Ready")
        if self.waits_for_network(node) and not pod.is_ready:
            return False  # It tells itself of what its pods lack.
        # A node says why its pod is not ready; whoever gives it up in the node's place does not.
        given_up = ready is not None and ready.status != "True" and not ready.reason
        return (
            self._ails.get(node) == "not ready"
            or pod.status.reason == "NodeLost"
            or pod.status.phase == "Unknown"
            or (given_up and pod.is_ready)
        )

    @once_a_look
    def ails(self, node: str) -> str:
        """What is wrong with a node by its own words; empty for nothing."""
        of_late = (it for it in self.about("Node", node) if self.is_late(it.last_ms))
        told = (it.reason for it in of_late if _NODE_AILS.search(it.reason or ""))
        return self._ails.get(node) or next(filter(None, told), "")

    def is_broken(self, node: str, *, of_network: bool = False) -> bool:
        """Whether a node is why pods fail there that nobody has killed; ``of_network`` are those that connect others."""
        ails = self.ails(node)
        return bool(ails) and not (_PASSES.search(ails) or (ails == _NO_RANGE and not of_network))

    def kills(self, node: str) -> bool:
        """Whether a node is why containers are killed there."""
        return self.is_broken(node) or "OOM" in self.ails(node)

    def waits_for_network(self, node: str, *, says_so: bool = False) -> bool:
        """Whether a node answers and is not ready, because nothing connects its pods yet or for no reason told."""
        return any(
            is_of_network(it.message or "")
            or (it.status == "False" and not it.message and not says_so)
            for one in self._nodes.get(node, ())
            for it in one.status.conditions
            if it.type == "Ready" and it.status != "True"
        )

    @once_a_look
    def nodes_at_fault(self, detail: str) -> list[str]:
        """The nodes that are meant where the scheduler holds ``detail`` against some."""
        cordoned = [it.metadata.name for it in self._things.nodes if it.spec.unschedulable]
        meant = [it.metadata.name for it in self._things.nodes if it.is_meant_by(detail)]
        found = cordoned if detail.lower() == "unschedulable" else meant or list(self._ails)
        return found or list(filter(None, [self.only_node()]))

    @cached_property
    def choosy_nodes(self) -> list[str]:
        """The cluster's nodes, where each takes only some pods; or the only one that there is.

        None where others work there by asking for them: then so should whoever finds no place.
        """
        nodes = self._things.nodes
        wishes = {one.get("key") for it in nodes for one in it.spec.taints or ()}
        placed = (it.spec.tolerations or () for it in self._things.pods if it.spec.node_name)
        accepted = {str(one.get("key")) for it in placed for one in it} & wishes
        is_for_one = any(_FOR_ONE_POD.search(str(it)) for it in wishes)
        if is_for_one or any(_OF_CLUSTER not in it for it in accepted):
            return []
        if nodes and all(it.spec.taints for it in nodes):
            return [it.metadata.name for it in nodes]
        return list(filter(None, [self.only_node()]))

    def is_choosy(self, node: str) -> bool:
        """Whether a node takes only pods that say so."""
        return any(it.spec.taints for it in self._nodes.get(node, ()))

    def is_like_any(self, node: str, pods: Iterable[Pod]) -> bool:
        """Whether a node has the system and the processor of one where any of ``pods`` is."""
        return self._kind_of(node) in [self._kind_of(it.spec.node_name) for it in pods]

    def _kind_of(self, node: str) -> Sequence[str | None]:
        """Its system and its processor; empty for a node of which nothing is told."""
        labels = (it.metadata.labels for it in self._nodes.get(node, ())[-1:])
        return [it.get(key) for it in labels for key in _KIND_OF_NODE]

    def only_node(self) -> str:
        """The cluster's node; empty where it has several, or none is known."""
        there = {it.metadata.name for it in self._things.nodes}
        there = there or {it.spec.node_name for it in self._things.pods if it.spec.node_name}
        return "".join(there) if len(there) == 1 else ""

    @property
    def has_ill_nodes(self) -> bool:
        """Whether any node says that it is not well."""
        return bool(self._ails)

    @property
    def has_cordoned_nodes(self) -> bool:
        """Whether somebody wants no more pods on any node."""
        return any(it.spec.unschedulable for it in self._things.nodes)

    def lost_node(self, claim: str) -> str:
        """The node of which nobody hears any more where a pod has a claim; else the only such node."""
        lost = [name for name, ails in self._ails.items() if ails == "not ready"]
        holders = self._holders[claim] if lost else []
        if holders:
            return next((it for it in holders if it in lost), "")
        return lost[0] if len(lost) == 1 else ""

    @cached_property
    def _holders(self) -> defaultdict[str, list[str]]:
        """By what is used, the nodes of the pods that use it and run."""
        found = defaultdict(list)
        for pod in filter(lambda it: it.alive, self._things.pods):
            for thing in used_by(pod):
                found[thing].append(pod.spec.node_name)
        return found

    def ended_with_others(self, pod: Pod) -> bool:
        """Whether many containers of the pod's node were killed in the same moment, and run again.

        Of most of what runs there, and is not one program, the way in which it ended does not matter.
        """
        there = self._ends[pod.spec.node_name]
        killed_ms, ended_ms = _ended_ms(pod, _AT_ONCE), _ended_ms(pod)
        if not ended_ms:
            return False
        killed = sum(abs(at_ms - killed_ms) <= MOMENT_MS for _, at_ms, _ in there)
        if killed_ms and killed >= MANY_AT_ONCE:
            return True
        ended = [maker for maker, _, at_ms in there if abs(at_ms - ended_ms) <= MOMENT_MS]
        is_most = len(ended) >= MOST * len(there)
        return len(set(ended)) >= MANY_AT_ONCE and is_most


def _ended_ms(pod: Pod, codes: Container[int] | None = None) -> int:
    """When a container ended once, and not for its memory; with one of ``codes``, where any are given; else 0.

    What ends again and again does so by itself, or by its probe.
    """
    ends = filter(None, map(_only_end, pod.status.container_statuses))
    told = (it.finished_at or "" for it in ends if codes is None or it.exit_code in codes)
    return max(map(unix_ms, told), default=0)


def _only_end(status: ContainerStatus) -> Terminated | None:
    """How a container ended that has been started again once, or was lost with its node."""
    now, before = status.state.terminated, status.last_state.terminated
    if now is not None:
        return now if now.exit_code == _LOST and not status.restart_count else None
    runs_again = status.state.running is not None and status.restart_count == 1
    return before if before and runs_again and before.reason != "OOMKilled" else None
