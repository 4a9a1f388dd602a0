"""Finds the ports on which this machine has lately served clients."""

import re
from collections.abc import Collection

from engine.host.processes import proc_text

_ANSWERED = re.compile(r" tcp [^=]*src=\S+ dst=(\S+) sport=\d+ dport=(\d+) src=.*\[ASSURED\]")


def answered_ports(own_addresses: Collection[str]) -> frozenset[int]:
    """Return the ports of the connections that the kernel tracks, which it does for two minutes after their end."""
    found = _ANSWERED.findall(proc_text("self", "net/nf_conntrack"))
    return frozenset(
        int(port) for host, port in found if host in own_addresses or host.startswith("127.")
    )
