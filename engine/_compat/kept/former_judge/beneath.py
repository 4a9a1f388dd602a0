"""What should serve the nodes on which programs fail, and fails there itself (pure)."""

from collections.abc import Iterable, Set

from engine._compat.kept.former_judge.pods import Pods
from engine._compat.kept.former_judge.told import Told, is_of_node


def fails_beneath(told: Told, among: Iterable[Told], reader: Pods, works_on: Set[str]) -> bool:
    """Whether a DaemonSet fails on all nodes where a program does, and nothing that needs it ``works_on`` them.

    It may work on other nodes, and so may the program.
    """
    here = reader.ill_on(told.pods)
    if not here or here & works_on:
        return False
    sets = (it for it in among if it is not told and it.workload.kind == "DaemonSet")
    return any(
        it.only_suffers and all(map(is_of_node, it.pods)) and here <= reader.ill_on(it.pods)
        for it in sets
    )
