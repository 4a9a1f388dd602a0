"""Whether a workload asks for room or for a volume that it cannot get by its own doing (pure)."""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from engine._compat.kept.former_judge.around import MOST
from engine._compat.kept.former_judge.claims import Claim
from engine._compat.kept.former_judge.objects import Node, Service, Workload
from engine._compat.kept.former_judge.once import once
from engine._compat.kept.former_judge.told import pattern_of
from engine._compat.kept.former_judge.uses import used_by
from engine.integrations.kubernetes.diagnosis.state import Pod

_QUANTITY = re.compile(r"(\d{1,18}(?:\.\d{1,9})?)(m|[kKMGTPE]i?)?")
_STEPS = "kMGTPE"


def asks_too_much(pod: Pod, nodes: Sequence[Node]) -> bool:
    """Whether it asks for more than each of ``nodes`` has in all; no where that is not told."""
    there = [it.status.allocatable for it in nodes]
    asked = _asked_by(pod)
    return bool(there) and all(
        any(name in has and amount(str(has[name])) < wanted for name, wanted in asked.items())
        for has in there
    )


def too_much_of(pod: Pod, nodes: Sequence[Node], others: Iterable[Pod], lacks: str) -> str:
    """How much it asks for, where that is more than any of ``nodes`` has, or has beside what runs everywhere.

    Empty where it does not, where that is not told, or where the known ``others`` take so much that it would fit
    without them.
    """
    if asks_too_much(pod, nodes):
        return "more than any node has"
    asked = _asked_by(pod)
    resource = lacks.rpartition(" ")[2]
    wanted = asked.get(resource, 0.0)
    has_all = {it.metadata.name: amount(str(it.status.allocatable.get(resource))) for it in nodes}
    if not nodes or any(wanted <= has * MOST for has in has_all.values()):
        return ""
    taken = dict.fromkeys(has_all, 0.0)
    for it in others:
        if it.spec.node_name in taken:
            taken[it.spec.node_name] += _asked_by(it).get(resource, 0.0)
    has_room = all(wanted <= has - taken[name] for name, has in has_all.items())
    return "nearly all that a node has" if has_room else ""


def only_place(
    workload: Workload, made: Iterable[Pod], nodes: Sequence[Node], has_others: bool
) -> str:
    """The only node that its next pod may have: the cluster's, or that on which a DaemonSet has none yet."""
    if workload.kind == "DaemonSet":
        taken = {it.spec.node_name for it in made}
        left = [it for it in nodes if it.metadata.name not in taken]
    else:
        left = [] if has_others else [*nodes]
    return left[0].title if len(left) == 1 else ""


def outgrows(pod: Pod, before: Pod, others: Iterable[Pod], lacks: str) -> bool:
    """Whether it asks for more than the release ``before`` of what nodes lack, while all ``others`` have room."""
    now, then = _asked_by(pod), _asked_by(before)
    has_grown = any(lacks.endswith(f" {it}") and now[it] > then.get(it, 0.0) for it in now)
    return has_grown and all(it.spec.node_name for it in others)


def holder_of_ports(
    workload: Workload, running: Iterable[Workload], services: Sequence[Service]
) -> str:
    """What has a port of the nodes that a workload asks for; empty where that is not told.

    K3s asks for the ports of a Service by a DaemonSet that has its name; then another Service has them.
    """
    wanted = _ports_of_node(pattern_of(workload))
    found = [it.title for it in running if wanted & _ports_of_node(pattern_of(it))]
    balanced = [it for it in services if it.spec.type == "LoadBalancer"]
    name = workload.metadata.name
    own = [it for it in balanced if name.startswith(f"svclb-{it.metadata.name}")]
    asked = {port.port for it in own for port in it.spec.ports}
    found += [
        it.title
        for it in balanced
        if it not in own and not asked.isdisjoint(port.port for port in it.spec.ports)
    ]
    return next(iter(found), "")


def _ports_of_node(pod: Pod) -> set[int]:
    """Those that it has of its node, where nobody else can have them, too."""
    own = [port for it in pod.spec.containers for port in it.get("ports") or ()]
    asked = (
        it.get("hostPort") or (pod.spec.host_network and it.get("containerPort")) for it in own
    )
    return {it for it in asked if isinstance(it, int) and it}


def holds_own_volume(
    pod: Pod, well: Iterable[Pod], others: Iterable[Pod], among: Iterable[Claim] | None
) -> bool:
    """Whether pods of the same workload have on another node what ``pod`` waits for, and no ``others`` use it.

    Where nobody says that it is held, that has to be one ``among`` claims that a single node may have.
    """
    claims = {it for it in used_by(pod) if it.startswith("PersistentVolumeClaim ")}
    if among is not None:
        claims &= {it.title for it in among if it.is_for_one_node}
    elsewhere = [it for it in well if it.spec.node_name != pod.spec.node_name]
    is_sure = among is None or any(not claims.isdisjoint(used_by(it)) for it in elsewhere)
    return bool(elsewhere) and is_sure and all(claims.isdisjoint(used_by(it)) for it in others)


@once
def _asked_by(pod: Pod) -> Mapping[str, float]:
    found: dict[str, float] = {}
    for it in pod.spec.containers:
        requests: Mapping[str, Any] = (it.get("resources") or {}).get("requests") or {}
        for name, wanted in requests.items():
            found[name] = found.get(name, 0.0) + amount(str(wanted))
    return found


def amount(quantity: str) -> float:
    """Of ``500m``, ``2`` or ``8Gi``; 0 for what is none."""
    found = _QUANTITY.fullmatch(quantity)
    if found is None:
        return 0.0
    unit = found[2] or ""
    if unit == "m":
        return float(found[1]) / 1_000
    power = _STEPS.index(unit[0].replace("K", "k")) + 1 if unit else 0
    step = 1_024.0 if unit.endswith("i") else 1_000.0
    return float(found[1]) * step**power
