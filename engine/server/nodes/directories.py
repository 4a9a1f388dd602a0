"""Locations of this machine's node data directories, one for each swarm that it has joined."""

from pathlib import Path

import platformdirs

__all__ = ["place_folder", "places_here"]


def place_folder(swarm: str) -> Path:
    """Return the node data directory for the swarm named ``swarm``."""
    return platformdirs.user_state_path("incident-commander") / "places" / swarm


def places_here() -> list[Path]:
    """Return the node data directories of all swarms that this machine has joined, sorted by name."""
    return sorted(it.parent for it in place_folder("*").parent.glob("*/place.json"))
