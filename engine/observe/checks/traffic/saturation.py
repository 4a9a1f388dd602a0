"""The finding that names the client, user agent or route that takes a site's capacity. No I/O."""

import re
from collections.abc import Callable, Sequence

from engine.core.types import FaultKind
from engine.observe.checks.fix_readings import ClientBlock
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.traffic import blocking
from engine.observe.checks.traffic.findings import LogContext
from engine.observe.checks.traffic.load import CLIENT, ROUTE, USER_AGENT, WINDOW_MS, Surge
from engine.observe.checks.wording import recent_and_past

SATURATION = Check(
    id="traffic.saturation",
    title="One client, user agent or route takes a site's capacity",
    why="Its requests occupy the workers, so other users wait or get errors.",
    condition="The finding is informational if a client, a user agent or a route has surged to most "
    "of a site's requests (at least 60 in 30 s) or of its request time. Crawlers count. A user agent or "
    "a route that does no harm needs 300 requests. The finding "
    "is critical if, within two minutes of that surge, the share of other requests that fail or "
    "take 2 s has risen by 30 percentage points. Quick errors count only within 30 s of a surge to 300 requests. "
    "A smaller surge is critical only within 30 s, and only if it is one client's or a crawler's.",
    unit="requests in 30 s",
    permission="read access to the access log",
    fault=FaultKind.OVERLOADED,
    opens_incident=False,
)
RULE_PREFIX = "To reject "
"""The start of the detail that has the rule for the web server."""
MAX_SHOWN_CHARS = 160
MIN_SHARED_REQUESTS = 300
"""Ordinary visitors share browsers and routes, so a smaller surge of one counts only if it does harm."""
_UNSHOWN = re.compile(r"[^A-Za-z0-9 /.,;:()+_-]")

BlockFinder = Callable[[str], ClientBlock | str]
"""Returns the block for an address, or the reason why there can be none."""


def main_surge(surges: Sequence[Surge], trusted_proxies: Sequence[str]) -> Surge | None:
    """Return the most specific source, and a harmful one if there is any."""

    def rank(it: Surge) -> tuple[bool, int, int]:
        kind = (
            2
            if it.kind == CLIENT and it.is_shared
            else (CLIENT, USER_AGENT, "", ROUTE).index(it.kind)
        )
        return not it.is_harmful, kind, -it.own.requests

    def can_be_blamed(it: Surge) -> bool:
        if it.kind != CLIENT:
            return it.is_harmful or it.own.requests >= MIN_SHARED_REQUESTS
        address = blocking.parse_address(it.name)
        return bool(address) and not blocking.is_known_proxy(address, trusted_proxies)

    return min(filter(can_be_blamed, surges), key=rank, default=None)


def saturation_finding(
    surges: Sequence[Surge],
    site: str,
    log: LogContext,
    server: str,
    trusted_proxies: Sequence[str],
    find_block: BlockFinder,
) -> CheckFinding | None:
    """Return the finding for the ``surges`` of a site. ``server`` is the web server's program."""
    if (surge := main_surge(surges, trusted_proxies)) is None:
        return None
    own, others, shown = surge.own, surge.others, _UNSHOWN.sub("?", surge.name[:MAX_SHOWN_CHARS])
    source = {
        CLIENT: f"The client {shown} sent",
        USER_AGENT: f'The user agent "{shown}" sent',
        ROUTE: f"The route {shown} received",
    }[surge.kind]
    block, details, harm = None, list[str](), ""
    if surge.is_harmful:
        harm = f" Meanwhile, {others.bad} of {others.requests} other requests failed or were slow."
        found = _block_of(surge, find_block)
        block = found if isinstance(found, ClientBlock) else None
        details = _advice(surge, surges, server, "" if block else str(found))
    summary, past = (
        f"{source} {own.requests} of the {surge.total.requests} requests to {site or log.service} "
        f"{period}.{harm}"
        for period in recent_and_past(WINDOW_MS // 1_000)
    )
    service = log.resolve(own.upstream).service or log.service
    return CheckFinding(
        check=SATURATION.id,
        severity=FindingSeverity.CRITICAL if surge.is_harmful else FindingSeverity.INFO,
        object=CheckedObject(surge.kind, surge.name),
        summary=summary,
        past_summary=past,
        next_command=log.command,
        service=service,
        affected=() if service == log.service else (log.service,),
        value=own.requests,
        details=(*details, *_context(surge, surges)),
        site=site,
        client_block=block,
    )


def _block_of(surge: Surge, find_block: BlockFinder) -> ClientBlock | str:
    if surge.kind != CLIENT:
        return ""
    if surge.own.is_forwarded:
        return "its requests came through a proxy"
    if surge.is_shared:
        return "it may be a proxy that several users share"
    return find_block(blocking.parse_address(surge.name))


def _advice(surge: Surge, surges: Sequence[Surge], server: str, objection: str) -> list[str]:
    """Return the rule for the web server, and why the firewall is not used."""
    lines = [f"The address is not blocked, because {objection}."] if objection else []
    agent = next((it.name for it in surges if it.kind == USER_AGENT), "")
    may_be_proxy = surge.kind != CLIENT or surge.is_shared or blocking.is_internal(surge.name)
    if not may_be_proxy:
        what = "the address"
        rule = blocking.address_rule(server, surge.name, is_forwarded=surge.own.is_forwarded)
    else:
        what = "everybody with this user agent"
        rule = blocking.agent_rule(server, agent) if agent else ""
    return [rule_detail(what, server, rule), *lines] if rule else lines


def rule_detail(what: str, server: str, rule: str) -> str:
    """Return the detail of a finding that gives the rule by which ``server`` rejects a flood."""
    return f"{RULE_PREFIX}{what} in {server}: {rule}"


def rules_in(details: Sequence[str]) -> list[str]:
    """Return those of a finding's ``details`` that ``rule_detail`` has written."""
    return [it for it in details if it.startswith(RULE_PREFIX)]


def _context(surge: Surge, surges: Sequence[Surge]) -> list[str]:
    lines = [
        f"The busiest {it.kind.replace('-', ' ')} is {_UNSHOWN.sub('?', it.name[:MAX_SHOWN_CHARS])}, "
        f"with {it.own.requests} requests."
        for it in surges
        if it.kind != surge.kind
    ]
    return [*lines, f"The surge began about {surge.age_ms // 1_000} s ago."]
