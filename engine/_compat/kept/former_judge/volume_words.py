"""Reads what Kubernetes and its drivers write of volumes: which are meant, and whose fault it can be (pure)."""

import re

from engine._compat.kept.former_judge.messages import MAX_CHARACTERS, NAME

_VOLUME = re.compile(rf'(?:\bvolume(?:Mount)?|\bspec\.Name:) "{NAME}"')
_UNMOUNTED = re.compile(r"\bunmounted volumes=\[([a-z0-9. -]{1,1000})\]")
_HELD = re.compile(
    r"^Multi-Attach error|VolumeInUse|RESOURCE_IN_USE|already (?:being used by|attached to) "
    r"|\b[Vv]olume (?:\S{1,253} )?is attached\b|status is in-use|\bis in use\b|is still being used"
)
_ILL_VOLUME = re.compile(
    r"\b[Vv]olume \S{1,253} (?:is not ready for workloads|is faulted|not found|does not exist)"
    r"|InvalidVolume\.NotFound|NewMounter initialization failed for volume \S{1,253} : path \S{1,500} does not exist"
)
_LATE = re.compile(
    r"timeout expired waiting|timed out waiting|[dD]eadline ?[eE]xceeded"
    r"|operation with the given Volume ID \S{1,253} already exists"
)


def volumes_in(message: str) -> list[str]:
    """The volumes that a message is about, as the pod or the cluster calls them."""
    text = message[:MAX_CHARACTERS]
    listed = _UNMOUNTED.search(text)
    return [*_VOLUME.findall(text), *(listed[1].split() if listed else ())]


def is_held(message: str) -> bool:
    """Whether another node has the volume."""
    return bool(_HELD.search(message))


def is_of_volume(message: str) -> bool:
    """Whether a driver says that the volume itself is ill or gone, so that no claim and no node can be at fault."""
    return bool(_ILL_VOLUME.search(message[:MAX_CHARACTERS]))


def is_late(message: str) -> bool:
    """Whether a node waited for volumes in vain, which says nothing of why."""
    names_node = "Attach failed" not in message or "failed to attach to node" in message
    return names_node and bool(_LATE.search(message[:MAX_CHARACTERS]))
