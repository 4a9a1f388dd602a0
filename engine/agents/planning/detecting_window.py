"""Creation of an agent's sliding window of recent telemetry, with its anomaly detector. No I/O."""

from engine.agents.analysis.detection.live_detector import LiveDetector
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.cadence import Cadence
from engine.observe.telemetry.sliding_window import SlidingWindow


def create_window(
    manifest: Manifest,
    *,
    cadence: Cadence | None = None,
    is_rehearsal: bool = False,
) -> SlidingWindow:
    """Return an empty sliding window of telemetry, with an anomaly detector attached.

    The keyword arguments are those of ``SlidingWindow``.
    """
    calls = [(call.caller, call.callee) for call in manifest.call]
    watch = LiveDetector([spec.name for spec in manifest.service], calls)
    window = SlidingWindow(manifest, cadence=cadence, is_rehearsal=is_rehearsal, watch=watch)
    watch.read_along(window.history)
    return window
