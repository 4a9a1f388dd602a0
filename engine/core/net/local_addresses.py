"""This machine's non-loopback IPv4 addresses, read from the kernel's routing table."""

import re
from pathlib import Path

MAX_CHARACTERS = 1 << 20
"""Maximum amount read from the table. A machine with thousands of containers has about 200 kB."""
_LOCAL = re.compile(r"\|-- (\d+\.\d+\.\d+\.\d+)\n\s+/32 host LOCAL")


def own_addresses(table: Path = Path("/proc/net/fib_trie")) -> list[str]:
    """Return this machine's non-loopback addresses, or none if ``table`` cannot be read."""
    try:
        with table.open() as file:
            return addresses_in(file.read(MAX_CHARACTERS))
    except OSError:
        return []


def addresses_in(table: str) -> list[str]:
    """Return the local, non-loopback addresses in the text of ``/proc/net/fib_trie``."""
    found = dict.fromkeys(_LOCAL.findall(table))
    return [it for it in found if not it.startswith("127.")]
