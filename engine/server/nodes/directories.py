"""Locations of this machine's node data directories, one for each swarm that it has joined."""

from pathlib import Path

import platformdirs


def node_data_dir(swarm: str) -> Path:
    """Return the node data directory for the swarm named ``swarm``."""
    return platformdirs.user_state_path("incident-commander") / "places" / swarm


def local_node_dirs() -> list[Path]:
    """Return the node data directories of all swarms that this machine has joined, sorted by name."""
    return sorted(it.parent for it in node_data_dir("*").parent.glob("*/place.json"))
