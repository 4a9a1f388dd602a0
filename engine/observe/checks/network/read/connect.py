"""Tests whether the TCP ports of other machines accept connections, without the servers noticing."""

import errno
from collections.abc import Iterable

from engine.observe.checks.reachability import ProbeOutcome
from engine.observe.host.local import HOST, Endpoint
from engine.observe.topology.proxy.model import Address

_OUTCOMES = {0: ProbeOutcome.CONNECTED, errno.ECONNREFUSED: ProbeOutcome.REFUSED}


def probe_ports(addresses: Iterable[Address], timeout_s: float) -> dict[Address, ProbeOutcome]:
    """Connect to all ``addresses`` at once. One for which no socket is available is left out."""
    errors = HOST.test_ports((Endpoint(host=it.host, port=it.port) for it in addresses), timeout_s)
    return {
        Address(it.host, it.port): _OUTCOMES.get(error, ProbeOutcome.NO_ANSWER)
        for it, error in errors.items()
    }
