"""Finds a replica that fails while the probe reaches another one. No I/O."""

import shlex
from collections.abc import Iterable

from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites import walk_causes
from engine.observe.checks.sites.browsing import is_server_error
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.walk.inquiry import Inquiry
from engine.observe.walk.model import Cause, Step, StepResult, System


def failing_replica(pages: Iterable[PageTarget], system: System, inquiry: Inquiry) -> Cause | None:
    """Return a replica that hangs or fails on one of the working ``pages``, while another serves it.

    It is only suspected, because the proxy may have stopped using it. A replica that refuses
    connections does not count, because the proxy then tries the next one.
    """
    for page in {it.upstreams: it for it in pages if it.upstreams}.values():
        replies, proxy = system.replicas(page), page.site.proxy
        failing = [it for it in replies if it.is_timeout or is_server_error(it.status)]
        if not failing or not any(it.status for it in replies if it not in failing):
            continue
        address, status, is_timeout = failing[0]
        what = "does not respond" if is_timeout else f"answers HTTP {status}"
        inquiry.steps.append(Step(f"GET {page.path} at {address}", StepResult.FAILED, f"it {what}"))
        names = tuple(it.name for it in inquiry.listening_at(address, proxy))[:1]
        ports = ("-tanp", f"sport = :{address.port}") if address.port else ("-xap",)
        return Cause(
            False,
            CheckedObject("address", str(address)),
            f"The replica {address}{''.join(f' ({it})' for it in names)} accepts connections, but "
            f"{what}. That affects the visitors whom {proxy} sends to it.",
            shlex.join(("ss", *ports)),
            names or page.callees[:1],
            check=(walk_causes.WAITING if is_timeout else walk_causes.LOGGED_ERROR).id,
        )
    return None
