"""Adds, lists and removes blocks of clients that the kernel itself lets expire."""

import json
import re
import shlex
from datetime import UTC, datetime
from pathlib import Path
from typing import Protocol

from engine.core.clock import Clock
from engine.observe.checks.fix_readings import ClientBlock
from engine.observe.checks.traffic.read.network import firewall_tool
from engine.observe.platforms.tools import ActionRefusedError, run, tool_stdout

NAME = "incident-commander"
"""The name of the nftables table, and the comment of each iptables rule."""
_TABLE = f"inet {NAME}"
_TIME_FORMAT = "%Y-%m-%dT%H:%M:%S"
_RULE = re.compile(
    rf"-A INPUT -s (\S+)/\d+ .*--dports ([\d,]+) .*--datestop (\S+) .*--comment \"?{NAME}\"? -j DROP"
)


class Firewall(Protocol):
    """The product's own blocks in one kind of firewall. No other rule is touched."""

    async def blocked(self) -> dict[str, set[int]]:
        """Return the ports of each address whose block has not expired."""
        ...

    async def block(self, block: ClientBlock, seconds: int) -> None:
        """Drop the client's packets to the web ports, also those of open connections."""
        ...

    async def unblock(self, address: str) -> None:
        """Remove the block of ``address``."""
        ...


def host_firewall(clock: Clock) -> Firewall:
    """Return this machine's firewall.

    Raises:
        ActionRefusedError: There is none that this process can change.
    """
    if not (tool := firewall_tool()):
        raise ActionRefusedError("a block needs root, and nftables or iptables")
    return Nftables(tool) if Path(tool).name == "nft" else Iptables(tool, clock)


class Nftables(Firewall):
    """Blocks as elements with a timeout, in the sets of a separate table."""

    def __init__(self, tool: str) -> None:
        self._tool = tool

    async def blocked(self) -> dict[str, set[int]]:
        """Return the elements of the table's sets."""
        found: dict[str, set[int]] = {}
        if f"table {_TABLE}" in (await tool_stdout((self._tool, "list", "tables"))).splitlines():
            listed = await tool_stdout((self._tool, "-j", "list", "table", *_TABLE.split()))
            for entry in json.loads(listed)["nftables"]:
                for element in entry.get("set", {}).get("elem", ()):
                    address, port = element.get("elem", {}).get("val", element)["concat"]
                    found.setdefault(address, set()).add(port)
        return found

    async def block(self, block: ClientBlock, seconds: int) -> None:
        """Create the table if a reload of the firewall has removed it, and add the elements."""
        elements = ", ".join(f"{block.address} . {it} timeout {seconds}s" for it in block.ports)
        script = (
            f"add table {_TABLE}",
            *(
                f"add set {_TABLE} blocked{it} {{ type ipv{it}_addr . inet_service; flags timeout; }}"
                for it in (4, 6)
            ),
            f"add chain {_TABLE} input {{ type filter hook input priority -10; }}",
            f"flush chain {_TABLE} input",
            f"add rule {_TABLE} input ip saddr . tcp dport @blocked4 drop",
            f"add rule {_TABLE} input ip6 saddr . tcp dport @blocked6 drop",
            f"add element {_set_of(block.address)} {{ {elements} }}",
        )
        await tool_stdout((self._tool, "; ".join(script)))

    async def unblock(self, address: str) -> None:
        """Delete the address's elements."""
        if ports := (await self.blocked()).get(address):
            elements = ", ".join(f"{address} . {it}" for it in ports)
            await tool_stdout((self._tool, f"delete element {_set_of(address)} {{ {elements} }}"))


def _set_of(address: str) -> str:
    return f"{_TABLE} blocked{6 if ':' in address else 4}"


class Iptables(Firewall):
    """Blocks as rules that match only until a date. The next block deletes the expired rules."""

    def __init__(self, tool: str, clock: Clock) -> None:
        self._tools = (tool, str(Path(tool).with_name("ip6tables")))
        self._clock = clock

    async def blocked(self) -> dict[str, set[int]]:
        """Return the rules whose date has not passed."""
        rules, now = await self._rules(), self._time_in(0)
        return {it[1]: set(map(int, it[2].split(","))) for it in rules if it[3] > now}

    async def block(self, block: ClientBlock, seconds: int) -> None:
        """Insert the rule before all others."""
        for expired in [it for it in await self._rules() if it[3] <= self._time_in(0)]:
            await self._delete(expired)
        rule = (
            *("-s", block.address, "-p", "tcp"),
            *("-m", "multiport", "--dports", ",".join(map(str, block.ports))),
            *("-m", "time", "--datestop", self._time_in(seconds)),
            *("-m", "comment", "--comment", NAME, "-j", "DROP"),
        )
        await tool_stdout((self._tools[":" in block.address], "-w", "5", "-I", "INPUT", *rule))

    async def unblock(self, address: str) -> None:
        """Delete the address's rules."""
        for rule in [it for it in await self._rules() if it[1] == address]:
            await self._delete(rule)

    async def _rules(self) -> list[re.Match[str]]:
        listing = ("-w", "5", "-S", "INPUT")
        text = await tool_stdout((self._tools[0], *listing))
        text += (await run((self._tools[1], *listing), 10)).output  # IPv6 may be disabled.
        return list(filter(None, map(_RULE.fullmatch, text.splitlines())))

    async def _delete(self, rule: re.Match[str]) -> None:
        await tool_stdout((self._tools[":" in rule[1]], "-w", "5", "-D", *shlex.split(rule[0])[1:]))

    def _time_in(self, seconds: int) -> str:
        at = datetime.fromtimestamp(self._clock.unix_ms() // 1_000 + seconds, UTC)
        return at.strftime(_TIME_FORMAT)
