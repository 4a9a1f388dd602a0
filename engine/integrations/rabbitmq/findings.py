"""The check of RabbitMQ's alarms. No I/O."""

from collections.abc import Sequence

import msgspec

from engine.core.quantities import format_size
from engine.integrations.rabbitmq.checks import ALARM
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.wording import MAX_FINDINGS_PER_CHECK

HIGH_SHARE = 0.9
SETTLE_MS = 10_000
"""A memory alarm that ends sooner is ordinary flow control."""


class BrokerNode(msgspec.Struct, frozen=True):
    """A node, with the field names of the management API's ``/api/nodes``."""

    name: str
    running: bool = True
    mem_alarm: bool | None = None
    mem_used: int = 0
    mem_limit: int = 0
    disk_free_alarm: bool = False
    disk_free: int | str = ""
    """A text if the node cannot measure it."""
    disk_free_limit: int | str = ""


def alarm_findings(store: Store, nodes: Sequence[BrokerNode]) -> list[CheckFinding]:
    """Return findings for RabbitMQ's active and imminent alarms. The caller delays them by ``SETTLE_MS``."""
    findings: list[CheckFinding] = []
    for it in nodes:
        if it.mem_alarm or it.mem_used >= HIGH_SHARE * it.mem_limit > 0:
            state = f"uses {format_size(it.mem_used)} of memory with a limit of {format_size(it.mem_limit)}"
            amounts = (it.mem_used, it.mem_limit)
            findings.append(_finding(store, it, "memory", state, amounts, bool(it.mem_alarm)))
        free, needed = (n if isinstance(n, int) else 0 for n in (it.disk_free, it.disk_free_limit))
        if it.disk_free_alarm or 0 < free < 2 * needed:
            state = f"has {format_size(free)} of free disk space and requires {format_size(needed)}"
            findings.append(_finding(store, it, "disk", state, (free, needed), it.disk_free_alarm))
    return sorted(findings, key=lambda it: -it.severity)[:MAX_FINDINGS_PER_CHECK]


def _finding(
    store: Store,
    node: BrokerNode,
    resource: str,
    state: str,
    amounts: tuple[int, int],
    is_alarm: bool,
) -> CheckFinding:
    return store.finding(
        ALARM,
        FindingSeverity.CRITICAL if is_alarm else FindingSeverity.WARNING,
        f"The node {node.name} of {store.service} {state}, so "
        f"{'its alarm blocks' if is_alarm else 'an alarm may soon block'} all publishers.",
        about=CheckedObject(resource, node.name),
        command=store.command("status"),
        value=amounts[0],
        limit=amounts[1],
    )
