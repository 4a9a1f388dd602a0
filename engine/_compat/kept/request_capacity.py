"""Checks one request for its load. The monitor now classifies each path only once. No I/O."""

from engine.checks.traffic.formats import Request
from engine.checks.traffic.load import can_occupy_worker
from engine.checks.traffic.routes import is_asset, path_of


def takes_capacity(request: Request) -> bool:
    """Check whether ``request`` can occupy a worker, unlike a static file or a refusal."""
    return can_occupy_worker(request) and not is_asset(path_of(request.target))
