"""Judges a page of a Kubernetes Ingress by its probe or, without one, by its endpoints. No I/O."""

from http import HTTPStatus

from engine.observe.checks.sites.history import ProbeResult
from engine.observe.checks.sites.targets import PageTarget


def ingress_result(
    target: PageTarget, probe: ProbeResult | None, *, has_served: bool
) -> ProbeResult:
    """Return the result for a page. Ready pods alone never show that it is up.

    ``probe`` is None if no request was sent. ``has_served`` tells whether an earlier one got a page.
    """
    route = target.route
    has_endpoint = route.has_endpoint if route else None
    # The controller may redirect or refuse a request by itself, whatever the pods do.
    is_decisive = probe and (
        has_endpoint is not False or probe.is_failure or probe.status == HTTPStatus.OK
    )
    if probe is not None and probe.is_connected and is_decisive:
        return probe
    if route is not None and has_endpoint is False:
        return ProbeResult(f"{route.upstreams[0]} has no ready endpoint", is_failure=True)
    # If the cluster cannot be read either, this machine may have lost its own connection.
    if probe is not None and has_served and has_endpoint:
        return probe
    if probe is not None:
        why = f"{target.site.address} cannot be reached from here: {probe.detail}"
    elif target.site.address is None:
        why = "a wildcard is not probed" if "*" in target.site.name else "no address to probe"
    else:
        why = "not probed"
    return ProbeResult(f"pods are ready, but {why}" if has_endpoint else why)
