"""Decides whether the firewall lets an ordinary visitor reach a proxy. No I/O."""

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from enum import IntEnum
from ipaddress import ip_address
from typing import NamedTuple

from msgspec.structs import replace

from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites.catalogue import BLOCKED_CONNECTION
from engine.observe.checks.sites.walk_causes import LOOPBACK
from engine.observe.topology.model import Site
from engine.observe.walk.firewall import (
    Address,
    BlockingRule,
    Packet,
    Table,
    filter_verdict,
    find_redirect,
)
from engine.observe.walk.model import Cause, FirewallTest, Step, StepResult

_STEP = "visitors → firewall"


class Passage(IntEnum):
    """What happens to a visitor's connection, from best to worst."""

    OPEN, UNCERTAIN, DIVERTED, LIMITED, DEAD_END, BLOCKED = range(6)


class InboundResult(NamedTuple):
    """The passage of a visitor, and the rule that decides it."""

    passage: Passage
    rule: BlockingRule | None = None
    is_forwarded: bool = False
    """Whether a NAT rule passes the connection to the proxy's container."""


class Receivers(NamedTuple):
    """Where a NAT rule may send a connection."""

    own_addresses: Collection[str]
    listening_ports: Collection[int]
    """The ports on which any process accepts connections from outside."""
    proxy_ports: Collection[int]
    container_addresses: Collection[str] = ()
    """The proxy's addresses, if it has a network of its own."""
    interface_to: Callable[[Address], str | None] = lambda _: None


def judge_inbound(tables: Sequence[Table], packet: Packet, receivers: Receivers) -> InboundResult:
    """Follow a visitor's first packet through the NAT and filter chains."""
    ordinary = packet._replace(is_ordinary=True)
    routed, redirect = packet, find_redirect(tables, ordinary)
    is_forwarded = False
    if redirect is not None:
        if not redirect.port:
            return InboundResult(Passage.UNCERTAIN, redirect.rule)
        is_forwarded = redirect.host in receivers.container_addresses
        is_local = not redirect.host or redirect.host in receivers.own_addresses
        if is_local and redirect.port not in receivers.listening_ports:
            return InboundResult(Passage.DEAD_END, redirect.rule)
        if not (is_local or is_forwarded) or redirect.port not in receivers.proxy_ports:
            return InboundResult(Passage.DIVERTED, redirect.rule, is_forwarded)
        routed = packet._replace(port=redirect.port, original_port=packet.port)
        if redirect.host:
            target = ip_address(redirect.host)
            leaving = receivers.interface_to(target) if is_forwarded else ""
            routed = routed._replace(destination=target, out_interface=leaving)
    rule, is_certain = filter_verdict(tables, ordinary, routed._replace(is_ordinary=True))
    if rule is None or not is_certain:
        return InboundResult(Passage.UNCERTAIN if rule else Passage.OPEN, rule, is_forwarded)
    general, is_certain = filter_verdict(tables, packet, routed)
    is_closed = general and is_certain and find_redirect(tables, packet) == redirect
    return InboundResult(Passage.BLOCKED if is_closed else Passage.LIMITED, rule, is_forwarded)


def unread_firewall(reason: str) -> FirewallTest:
    """Return the result for rules that cannot be read."""
    step = Step(_STEP, StepResult.UNKNOWN, f"not checked: {reason}")
    return FirewallTest(step, "responds on this server, but its firewall was not checked")


def loopback_only(site: Site) -> FirewallTest:
    """Return the warning about a site whose name leads to an address on which nothing listens."""
    fact = f"{site.proxy} listens only on loopback ({site.address})"
    summary = f"{fact}, but {site.name} leads to another address of this machine."
    subject, kind = CheckedObject("address", str(site.address)), LOOPBACK.id
    cause = Cause(False, subject, summary, "ss -ltnp", (site.proxy,), check=kind)
    step = Step(f"visitors → {site.proxy}", StepResult.FAILED, "no listener")
    return FirewallTest(step, f"responds on this server, but {fact}", cause)


def bypassed(test: FirewallTest, sign: str) -> FirewallTest:
    """Weaken the verdict on a closed port by a ``sign`` that visitors have another way to it."""
    if test.cause is None or not test.cause.is_confirmed:
        return test
    cause = test.cause.with_evidence(f"{sign}, so a tunnel may bypass the rule.")
    summary = "responds on this server, but is closed to direct visitors"
    return test._replace(summary=summary, cause=replace(cause, is_confirmed=False))


def describe_inbound(
    site: Site, results: Mapping[str, InboundResult], reached: Sequence[str], *, is_elsewhere: bool
) -> FirewallTest:
    """Describe the worst of the ``results`` by address. DNS sends visitors to the own addresses ``reached``.

    ``is_elsewhere`` is whether the site's name leads only to other machines, such as a CDN.
    """
    host, (passage, rule, _) = max(results.items(), key=lambda it: it[1].passage)
    if rule is None or site.address is None:
        return FirewallTest()
    best = min(it.passage for it in results.values())
    version = "" if best is passage else f" over IPv{ip_address(host).version}"
    port = f"port {site.address.port}{version}"
    fact = {
        Passage.UNCERTAIN: f"has a rule whose effect on {port} is unknown",
        Passage.DIVERTED: f"redirects {port} to another server than {site.proxy}",
        Passage.LIMITED: f"admits only some addresses on {port}",
        Passage.DEAD_END: f"redirects {port} to a port on which nothing listens",
        Passage.BLOCKED: f"blocks new visitors on {port}",
    }[passage]
    # A server behind a CDN or a load balancer often admits nothing else.
    if passage < (Passage.LIMITED if reached else Passage.DEAD_END):
        step = Step(_STEP, StepResult.UNKNOWN, rule.text)
        return FirewallTest(step, f"responds on this server, but the firewall {fact}")
    is_closed = best >= Passage.DEAD_END
    # Behind a tunnel, a general rule may close all ports on purpose.
    is_aimed = re.search(rf"ports? (?:\{{ )?(?:\d+, ?)*{site.address.port}\b", rule.text)
    cause = Cause(
        is_closed and bool(reached or (is_aimed and not is_elsewhere)),
        CheckedObject("rule", rule.text),
        f"The firewall {fact}: {rule.text}.",
        rule.list_command,
        (site.proxy,),
        check=BLOCKED_CONNECTION.id,
    )
    summary = f"responds on this server, but is closed to {'' if is_closed else 'some '}visitors"
    return FirewallTest(Step(_STEP, StepResult.FAILED, rule.text), summary, cause)
