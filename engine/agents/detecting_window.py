"""Construction of an agent's telemetry window with a detector attached. No I/O."""

from engine.analysis.detection.live_detector import LiveDetector
from engine.consensus.cluster.fleet_manifest import Manifest
from engine.telemetry.sliding_window import SlidingWindow


def create_window(manifest: Manifest, *, awaits_all: bool = True) -> SlidingWindow:
    """Return an empty window. See ``SlidingWindow`` for ``awaits_all``."""
    calls = [(call.caller, call.callee) for call in manifest.call]
    watch = LiveDetector([spec.name for spec in manifest.service], calls)
    window = SlidingWindow(manifest, awaits_all=awaits_all, watch=watch)
    watch.read_along(window.history)
    return window
