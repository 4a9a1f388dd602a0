"""Finds the process managers that have failed. Discovery lists only the services that they run."""

from engine.observe.walk.model import WalkedService
from engine.observe.walk.read.platforms import Platforms


def failed_managers() -> list[WalkedService]:
    """Return the managers that have failed, or that start again after a failure."""
    return [manager for it in Platforms().all for manager in it.failed_managers()]
