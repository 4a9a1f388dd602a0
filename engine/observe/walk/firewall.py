"""Evaluation of iptables and nftables rules for the first packet of a TCP connection. No I/O.

A match is true, false or unknown (None). A verdict is certain only if it holds whatever the unknown
matches turn out to be.
"""

import json
import re
import shlex
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import partial
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from typing import Any, NamedTuple

MAX_RULES = 20_000
"""The limit for the rules in one dump, and for the rules that one base chain visits."""
MAX_JUMP_DEPTH = 16
"""The size of the jump stack of nftables."""

Address = IPv4Address | IPv6Address

_NOT_PUBLIC = tuple(
    ip_network(it)
    for it in (
        *("0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16"),
        *("172.16.0.0/12", "192.168.0.0/16", "224.0.0.0/3", "::/127", "fc00::/7", "fe80::/10"),
        "ff00::/8",
    )
)
_WORD = re.compile(r'"((?:[^"\\]|\\.)*)"|(\S+)')
_KNOWN_MODULES = {"tcp", "multiport", "conntrack", "state", "owner", "addrtype", "iprange"}
_PASSIVE_TARGETS = {
    "", "LOG", "NFLOG", "ULOG", "AUDIT", "MARK", "CONNMARK", "SET", "TCPMSS", "TOS", "DSCP",
    "CHECKSUM", "CLASSIFY", "SECMARK", "CONNSECMARK", "TRACE",
}  # fmt: skip
_PASSIVE_STATEMENTS = {"counter", "log", "comment", "continue", "ct helper", "flow"}
_ORDINARY_OPTIONS = {
    "recent --set": True, "recent --update": False, "recent --rcheck": False,
    "limit --limit": True, "hashlimit --hashlimit-upto": True, "hashlimit --hashlimit-above": False,
    "connlimit --connlimit-upto": True, "connlimit --connlimit-above": False,
    "set --match-set": False, "rt --rt-type": False, "rpfilter --invert": False,
}  # fmt: skip
"""The result of each match for a client that is on no list and within all rate limits."""
_ORDINARY_SOURCE_PORT = 49_999
_LIST_PREFIX_BITS = 8
"""A list names networks up to this size. A larger one may contain an ordinary client."""
_OPTION_FIELDS = {
    "-s": "saddr",
    "-d": "daddr",
    "--src-range": "saddr",
    "--dst-range": "daddr",
    "-p": "l4proto",
    "-i": "iifname",
    "-o": "oifname",
    "--dport": "dport",
    "--dports": "dport",
    "--sport": "sport",
    "--sports": "sport",
    "--ctorigdstport": "original port",
    "--ctstate": "state",
    "--state": "state",
    "--uid-owner": "skuid",
    "--dst-type": "daddr type",
    "--src-type": "saddr type",
}
_PRIORITIES = {"raw": -300, "mangle": -150, "nat": -100, "filter": 0, "security": 50}
_TCP_FLAGS = {"fin": 1, "syn": 2, "rst": 4, "psh": 8, "ack": 16, "urg": 32, "ecn": 64, "cwr": 128}
_ICMP_VERSIONS = {"icmp": "ipv4", "icmpv6": "ipv6"}
_SYN = _TCP_FLAGS["syn"]


class BlockingRule(NamedTuple):
    text: str
    """The rule as the tool prints it, with its chain, or "the policy DROP of chain INPUT"."""
    list_command: str
    """A read-only command that shows the rule."""
    handle: int = 0
    """The number of an nftables rule in that listing, or 0."""


class Packet(NamedTuple):
    """The SYN packet of a new TCP connection."""

    version: int
    source: Address | None
    destination: Address | None
    port: int
    uid: int | None = None
    interface: str | None = None
    """None stands for an unknown interface other than ``lo``."""
    is_inbound: bool = False
    """Whether the packet comes from an arbitrary public client."""
    is_ordinary: bool = False
    """Whether that client is on no list of addresses, and within all rate limits."""
    original_port: int = 0
    """The port before a NAT rule has changed the destination, or 0 if none has."""
    out_interface: str | None = ""
    """The interface to which the packet is forwarded. Empty if it is not, and None if unknown."""
    may_be_private: bool = False
    """Whether an inbound packet may also come from a private network."""


class Redirect(NamedTuple):
    """A NAT rule that changes the destination of a packet."""

    rule: BlockingRule
    host: str = ""
    """Empty for the machine itself."""
    port: int = 0
    """0 if the destination, or whether the rule applies, is unknown."""


class _Action(Enum):
    CONTINUE = auto()
    PASS = auto()
    UNKNOWN = auto()
    """A program or an unsupported statement decides."""
    REDIRECT = auto()
    ALTER = auto()
    """The packet may be rewritten or exempted from connection tracking, which later chains see."""
    BLOCK = auto()
    RETURN = auto()
    JUMP = auto()
    GOTO = auto()


_Match = Callable[[Packet], bool | None]


class _Rule(NamedTuple):
    matches: Sequence[_Match]
    action: _Action
    target: str
    report: BlockingRule


@dataclass
class Chain:
    hook: str = ""
    is_nat: bool = False
    priority: int = 0
    drop_policy: BlockingRule | None = None
    rules: list[_Rule] = field(default_factory=list)


@dataclass
class Table:
    family: str
    name: str
    chains: dict[str, Chain] = field(default_factory=dict)


def find_blocking_rule(tables: Iterable[Table], packet: Packet) -> BlockingRule | None:
    """Return the rule that certainly blocks a packet, or None.

    The result is also None if a NAT rule may redirect the packet, as for a port that Docker
    publishes, because the filter chains then see another destination. The same holds for a rule
    that may alter the packet.
    """
    tables = list(tables)
    rule, is_certain = filter_verdict(tables, packet, packet)
    return rule if is_certain and find_redirect(tables, packet) is None else None


def find_redirect(tables: Sequence[Table], packet: Packet) -> Redirect | None:
    """Return the first NAT rule that may give a packet another destination."""
    hook = "prerouting" if packet.is_inbound else "output"
    for table, chain in _base_chains(tables, packet, hook, is_nat=True):
        outcomes = _Traversal(table, packet).run(chain)
        for rule in (it for it in outcomes if it.action not in (_Action.RETURN, _Action.BLOCK)):
            found = re.fullmatch(r"(?:\[(.*)\]|([\d.]*))(?::(\d+))?", rule.target)
            if found is None or rule.action is not _Action.REDIRECT or outcomes[1:]:
                return Redirect(rule.report)
            return Redirect(rule.report, found[1] or found[2] or "", int(found[3] or packet.port))
    return None


def is_public_address(host: str) -> bool:
    """Check whether clients on the internet can connect to an IP address."""
    return not any(ip_address(host) in it for it in _NOT_PUBLIC)


def filter_verdict(
    tables: Sequence[Table], packet: Packet, routed: Packet
) -> tuple[BlockingRule | None, bool]:
    """Return the rule that may block a packet, or None if none can, and whether that is certain.

    ``routed`` is the packet after the NAT chains.
    """
    hooks = ["ingress"] if packet.is_inbound else ["output"]
    if packet.is_inbound or packet.interface == "lo":
        hooks += ("prerouting", "input" if routed.out_interface == "" else "forward")
    doubtful, is_altered = None, False
    # An accept verdict ends only its own base chain. Every other base chain can still block.
    for hook in hooks:
        for table, chain in _base_chains(tables, packet, hook, is_nat=False):
            is_early = hook == "ingress" or (
                hook == "prerouting" and chain.priority < _PRIORITIES["nat"]
            )
            seen = packet if is_early else routed
            # The sender's user is known only on the way out.
            outcomes = [
                _Rule((), _Action.BLOCK, "", chain.drop_policy)
                if it.action is _Action.RETURN and chain.drop_policy
                else it
                for it in _Traversal(
                    table, seen if hook == "output" else seen._replace(uid=None)
                ).run(chain)
            ]
            actions = {it.action for it in outcomes}
            # Older versions of nft do not print the device of an ingress chain.
            if actions == {_Action.BLOCK} and not is_altered and hook != "ingress":
                return outcomes[-1].report, True
            is_altered |= _Action.ALTER in actions
            if not actions <= {_Action.PASS, _Action.RETURN}:
                doubtful = doubtful or next(
                    it.report for it in outcomes if it.action not in (_Action.PASS, _Action.RETURN)
                )
    return doubtful, doubtful is None


def _base_chains(
    tables: Sequence[Table], packet: Packet, hook: str, *, is_nat: bool
) -> list[tuple[Table, Chain]]:
    families = ("inet", "netdev", "ip" if packet.version == 4 else "ip6")
    chains = (
        (table, it) for table in tables if table.family in families for it in table.chains.values()
    )
    return sorted(
        (it for it in chains if (it[1].hook, it[1].is_nat) == (hook, is_nat)),
        key=lambda it: it[1].priority,
    )


class _Traversal:
    """The paths of one packet through a base chain and the chains to which it jumps."""

    def __init__(self, table: Table, packet: Packet) -> None:
        self._table, self._packet, self._rules_left = table, packet, MAX_RULES

    def run(self, chain: Chain, depth: int = 0) -> list[_Rule]:
        """Return each rule that may end the chain. With RETURN, the calling chain has to decide."""
        outcomes: list[_Rule] = []
        for rule in (it for it in chain.rules if it.action is not _Action.CONTINUE):
            self._rules_left -= 1
            if self._rules_left < 0:
                return [*outcomes, rule._replace(action=_Action.UNKNOWN)]
            matched = _all(it(self._packet) for it in rule.matches)
            if matched is False:
                continue
            possible = self._apply(rule, depth)
            final = [
                it for it in possible if (rule.action, it.action) != (_Action.JUMP, _Action.RETURN)
            ]
            outcomes += final
            if matched and len(final) == len(possible):
                return outcomes
        return [*outcomes, _Rule((), _Action.RETURN, "", BlockingRule("", ""))]

    def _apply(self, rule: _Rule, depth: int) -> list[_Rule]:
        if rule.action not in (_Action.JUMP, _Action.GOTO):
            return [rule]
        if depth >= MAX_JUMP_DEPTH or rule.target not in self._table.chains:
            return [rule._replace(action=_Action.UNKNOWN)]
        return self.run(self._table.chains[rule.target], depth + 1)


def _all(results: Iterable[bool | None]) -> bool | None:
    found = set(results)
    return False if False in found else None if None in found else True


def _any(results: Iterable[bool | None]) -> bool | None:
    found = set(results)
    return True if True in found else None if None in found else False


def _unknown(_: Packet) -> None:
    return None


def _if_ordinary(result: bool) -> _Match:
    return lambda packet: result if packet.is_ordinary else None


def _match(name: str, values: Sequence[str], is_negated: bool, packet: Packet) -> bool | None:
    try:
        result = _any(_has_value(packet, name, it) for it in values)
    except ValueError:
        return None
    return None if result is None else result != is_negated


def _has_value(packet: Packet, name: str, value: str) -> bool | None:
    """Compare a field, by its nftables name, with a value, a network or a range ``low-high``."""
    match name:
        case "saddr":
            is_public = packet.is_inbound and not packet.may_be_private
            return _has_address(
                packet.source, value, is_public=is_public, is_unlisted=packet.is_ordinary
            )
        case "daddr":
            return _has_address(packet.destination, value, is_public=False)
        case "dport" | "sport" | "original port" | "skuid":
            number = {
                "dport": packet.port,
                "sport": _ORDINARY_SOURCE_PORT if packet.is_ordinary else None,
                "original port": packet.original_port or packet.port,
                "skuid": packet.uid,
            }[name]
            low, _, high = value.partition("-")
            return None if number is None else int(low) <= number <= int(high or low)
        case "iif" | "oif" | "iifname" | "oifname":
            own = packet.out_interface if packet.is_inbound and name[0] == "o" else packet.interface
            if own is None:
                return False if value == "lo" else None
            return own == value or (value.endswith("*") and own.startswith(value[:-1]))
        case "l4proto":
            return value in ("tcp", "6", "all")
        case "nfproto":
            return value == f"ipv{packet.version}"
        case "protocol":
            return value == ("ip" if packet.version == 4 else "ip6")
        case "state":
            return value.lower() == "new" or (value.lower() == "dnat" and packet.original_port > 0)
        case "daddr type" | "saddr type":
            is_source = name == "saddr type"
            is_local = packet.interface == "lo" or packet.is_inbound != is_source
            is_local &= packet.out_interface == ""
            return value.lower() == ("local" if is_local else "unicast")
        case "syn":
            return value == "true"
        case _:
            return None


def _has_address(
    address: Address | None, value: str, *, is_public: bool, is_unlisted: bool = False
) -> bool | None:
    first, is_range, last = value.partition("-")
    if is_range:
        low, high = ip_address(first), ip_address(last)
    else:
        network = ip_network(value, strict=False)
        if network.prefixlen == 0:
            return True
        low, high = network[0], network[-1]
    if address is not None:
        return address.version == low.version and int(low) <= int(address) <= int(high)
    if is_unlisted and int(high) - int(low) < 1 << (low.max_prefixlen - _LIST_PREFIX_BITS):
        return False
    is_excluded = any(low in it and high in it for it in _NOT_PUBLIC if is_public or it.is_loopback)
    return False if is_excluded else None


def parse_iptables(dump: str, program: str = "iptables") -> list[Table]:
    """Parse the tables in the output of ``iptables-save`` or ``ip6tables-save``.

    ``program`` is the command that manages these rules, such as ``ip6tables-legacy``.

    Raises:
        ValueError: The dump has too many rules or is malformed.
    """
    if dump.count("\n-A ") > MAX_RULES:
        raise ValueError(f"The rule set has more than {MAX_RULES} rules")
    tables: list[Table] = []
    for name, body in re.findall(r"(?ms)^\*(raw|mangle|nat|filter|security)\n(.*?)^COMMIT$", dump):
        table = Table("ip6" if program.startswith("ip6") else "ip", name)
        show = shlex.join([program, *(() if name == "filter" else ("-t", name)), "-S"])
        for chain, policy in re.findall(r"(?m)^:(\S+) (\S+)", body):
            text = f"the policy DROP of chain {chain}"
            report = BlockingRule(text, f"{show} {shlex.quote(chain)}")
            hook = "" if policy == "-" else chain.lower()
            table.chains[chain] = Chain(
                hook, name == "nat", _PRIORITIES[name], report if policy == "DROP" else None
            )
        for line, chain in re.findall(r"(?m)^(-A (\S+).*)$", body):
            rule = _iptables_rule(
                BlockingRule(line.rstrip(), f"{show} {shlex.quote(chain)}"), table
            )
            table.chains.setdefault(chain, Chain()).rules.append(rule)
        tables.append(table)
    return tables


def _iptables_rule(report: BlockingRule, table: Table) -> _Rule:
    words = [bare or re.sub(r"\\(.)", r"\1", it) for it, bare in _WORD.findall(report.text)]
    matches: list[_Match] = []
    module = "tcp"
    options = _options(words[2:])
    for option, values, is_negated in options:
        if option in ("-j", "-g"):
            break
        if option == "-m":
            module = "".join(values)
            if module not in _KNOWN_MODULES and module != "comment":
                matches.append(_unknown)
        elif (result := _ORDINARY_OPTIONS.get(f"{module} {option}")) is not None:
            if module != "set" or values[1:] == ["src"]:
                matches[-1] = _if_ordinary(result != is_negated)
        elif option == "-f":
            matches.append(_if_ordinary(is_negated))
        elif module in _KNOWN_MODULES:
            matches.append(_iptables_match(option, values, is_negated))
    given = {option: "".join(values) for option, values, _ in options}
    return _Rule(matches, *_iptables_verdict(given, table), report)


def _iptables_verdict(given: dict[str, str], table: Table) -> tuple[_Action, str]:
    target = given.get("-j") or given.get("-g", "")
    if target in table.chains:
        action = _Action.GOTO if "-g" in given else _Action.JUMP
    elif target == "RETURN" or (target == "ACCEPT" and table.name == "nat"):
        action = _Action.RETURN
    elif target in ("DROP", "REJECT"):
        action = _Action.BLOCK
    elif target in ("CT", "NOTRACK"):
        action = _Action.ALTER
    elif target in ("DNAT", "REDIRECT"):
        action = _Action.REDIRECT
        target = (
            f":{given['--to-ports']}"
            if "--to-ports" in given
            else given.get("--to-destination", "")
        )
    elif target == "ACCEPT":
        action = _Action.PASS
    else:
        action = _Action.CONTINUE if target in _PASSIVE_TARGETS else _Action.UNKNOWN
    return action, target


def _options(words: Sequence[str]) -> list[tuple[str, list[str], bool]]:
    """Group words into options, each with its values and whether it is negated."""
    found: list[tuple[str, list[str], bool]] = []
    is_negated = False
    for word in words:
        is_comment = bool(found) and found[-1][:2] == ("--comment", [])
        if word == "!" and not is_comment:
            is_negated = True
        elif found and (is_comment or not word.startswith("-")):
            found[-1][1].append(word)
        else:
            found.append((word, [], is_negated))
            is_negated = False
    return found


def _iptables_match(option: str, values: Sequence[str], is_negated: bool) -> _Match:
    if option == "--tcp-flags" and len(values) == 2:
        mask, expected = (set(it.split(",")) - {"NONE"} for it in values)
        return partial(_match, "syn", [str(mask & {"SYN"} == expected).lower()], is_negated)
    if option not in _OPTION_FIELDS or len(values) != 1:
        return _unknown
    name, value = _OPTION_FIELDS[option], values[0]
    value = value.replace(":", "-") if name.endswith("port") else re.sub(r"\+$", "*", value)
    return partial(_match, name, value.split(","), is_negated)


def parse_nftables(dump: str, known: Collection[Table] = ()) -> list[Table]:
    """Parse the output of ``nft -j list ruleset``.

    ``known`` has the tables that were read from iptables-nft. Their chains are left out, because
    nft does not print the details of their matches.

    Raises:
        ValueError: The dump has too many rules or is malformed.
    """
    try:
        return _nft_tables(json.loads(dump)["nftables"], known)
    except (LookupError, TypeError, AttributeError, RecursionError) as error:
        raise ValueError(f"The output of nft is malformed: {error!r}") from error


def _nft_tables(items: Sequence[Any], known: Collection[Table]) -> list[Table]:
    def objects(kind: str) -> list[Any]:
        return [it[kind] for it in items if kind in it]

    if len(objects("rule")) > MAX_RULES:
        raise ValueError(f"The rule set has more than {MAX_RULES} rules")
    tables = {
        (it["family"], it["name"]): Table(it["family"], it["name"]) for it in objects("table")
    }
    # nft 1.0.6 prints arbitrary text for a table's only flag, so an unknown one may be "dormant".
    dormant = {
        (it["family"], it["name"])
        for it in objects("table")
        if it.get("flags", []) not in ([], "owner", ["owner"], ["owner", "persist"])
    }
    skipped = {(it.family, it.name, chain) for it in known for chain in it.chains}
    sets: dict[tuple[str, str], dict[str, Any]] = {key: {} for key in tables}
    for it in objects("set") + objects("map"):
        sets[it["family"], it["table"]][f"@{it['name']}"] = it.get("elem", [])
    for it in objects("chain"):
        path = (it["family"], it["table"], it["name"])
        text = f"the policy drop of chain {' '.join(path)}"
        policy = BlockingRule(text, shlex.join(["nft", "-a", "list", "chain", *path]))
        tables[path[:2]].chains[it["name"]] = Chain(
            "" if path in skipped or path[:2] in dormant else it.get("hook", ""),
            it.get("type") == "nat",
            int(it.get("prio", 0)),
            policy if it.get("policy") == "drop" else None,
        )
    for it in objects("rule"):
        path, handle = (it["family"], it["table"], it["chain"]), int(it["handle"])
        report = BlockingRule(
            f"the rule with handle {handle} in chain {' '.join(path)}",
            shlex.join(["nft", "-a", "list", "chain", *path]),
            handle,
        )
        chain = tables[path[:2]].chains[it["chain"]]
        chain.rules += _nft_rules(it["expr"], sets[path[:2]], report, is_nat=chain.is_nat)
    return list(tables.values())


def _nft_rules(
    statements: Sequence[Any], sets: dict[str, Any], report: BlockingRule, *, is_nat: bool
) -> Iterator[_Rule]:
    """Translate one rule. A verdict map becomes one rule for each of its elements."""
    matches: list[_Match] = []
    for statement in statements:
        kind, body = next(iter(statement.items()))
        if kind == "match":
            matches += _nft_matches(body["left"], body["op"], body["right"], sets)
        elif kind == "vmap":
            data = body["data"]
            for key, verdict in sets[data] if isinstance(data, str) else data["set"]:
                condition = _nft_matches(body["key"], "==", key, sets)
                yield _Rule([*matches, *condition], *_nft_verdict(verdict, is_nat), report)
        elif kind in ("limit", "meter", "set", "ct count") and not isinstance(statement[kind], str):
            # With "inv", a limit matches the packets that exceed it.
            matches.append(_if_ordinary('"inv": true' not in json.dumps(body)))
        elif kind in ("limit", "quota", "ct count") or (
            kind == "xt" and body and body.get("type") == "match"
        ):
            matches.append(_unknown)
        elif kind == "mangle" and "payload" not in body["key"]:
            continue  # A match on a mark is unknown anyway.
        elif kind not in _PASSIVE_STATEMENTS:
            # nft omits the match on the IP version that the type of a rejection implies.
            if kind == "reject" and (version := _ICMP_VERSIONS.get((body or {}).get("type", ""))):
                matches.append(partial(_match, "nfproto", [version], False))
            yield _Rule(tuple(matches), *_nft_verdict(statement, is_nat), report)


def _nft_verdict(statement: Any, is_nat: bool) -> tuple[_Action, str]:  # noqa: ANN401
    kind, body = next(iter(statement.items()))
    if kind in ("jump", "goto"):
        return _Action[kind.upper()], body["target"]
    if kind == "return" or (kind == "accept" and is_nat):
        return _Action.RETURN, ""
    if kind in ("drop", "reject"):
        return _Action.BLOCK, ""
    if kind in ("notrack", "mangle"):
        return _Action.ALTER, ""
    if kind in ("dnat", "redirect"):
        host, port = ((body or {}).get(it, "") for it in ("addr", "port"))
        if isinstance(host, str):
            return _Action.REDIRECT, f"[{host}]:{port}".removesuffix(":")
    return {"continue": _Action.CONTINUE, "accept": _Action.PASS}.get(kind, _Action.UNKNOWN), ""


def _nft_matches(left: object, operator: str, right: object, sets: dict[str, Any]) -> list[_Match]:
    """Translate a comparison, with the protocol that its field implies."""
    implied: list[_Match] = []
    match left:
        case {"payload": {"protocol": "ip" | "ip6" as protocol, "field": str(name)}}:
            implied.append(
                partial(_match, "nfproto", ["ipv4" if protocol == "ip" else "ipv6"], False)
            )
            name = "l4proto" if name in ("protocol", "nexthdr") else name
        case {"payload": {"protocol": "tcp", "field": "flags"}} if operator == "in":
            return [_nft_flags(right, "!=", 0)]
        case {"payload": {"protocol": "tcp" | "th", "field": str(name)}}:
            pass
        case {"concat": [*fields]} if operator == "==":
            return [_nft_concatenation(fields, right, sets)]
        case {"payload": {"protocol": "udp" | "udplite" | "icmp" | "icmpv6" | "sctp" | "igmp"}}:
            return [lambda _: False]
        case {"meta": {"key": str(name)}} | {"ct": {"key": "state" as name}}:
            pass
        case {"ct": {"key": "status"}} if right == "dnat" and operator == "in":
            name = "state"
        case {"fib": {"result": "oif"}} if isinstance(right, int):  # The test of the reverse path.
            return [_if_ordinary(bool(right) == (operator == "=="))]
        case {"fib": {"result": "type", "flags": ["daddr" | "saddr" as side]}}:
            name = f"{side} type"
        case {"&": [{"payload": {"protocol": "tcp", "field": "flags"}}, mask]}:
            return [_nft_flags(mask, operator, right)]
        case _:
            return [_unknown]
    return [*implied, _nft_comparison(name, operator, right, sets)]


def _nft_comparison(name: str, operator: str, right: object, sets: dict[str, Any]) -> _Match:
    if operator in ("<", "<=", ">", ">=") and isinstance(right, int):
        limit = right + (operator in ("<=", ">"))
        return partial(_match, name, [f"{limit}-{1 << 32}"], operator.startswith("<"))
    if operator in ("==", "!=", "in", "!"):
        with suppress(ValueError):
            return partial(_match, name, list(_nft_values(right, sets)), operator.startswith("!"))
    return _unknown


def _nft_concatenation(fields: Sequence[object], right: object, sets: dict[str, Any]) -> _Match:
    match right:
        case str() if right in sets:
            return _nft_concatenation(fields, sets[right], {})
        case {"set": inner} | {"elem": {"val": inner}}:
            return _nft_concatenation(fields, inner, {})
        case [*elements]:
            options = [_nft_concatenation(fields, it, {}) for it in elements]
            return lambda packet: _any(it(packet) for it in options)
        case {"concat": [*values]}:
            parts = [
                it
                for key, value in zip(fields, values, strict=True)
                for it in _nft_matches(key, "==", value, {})
            ]
            return lambda packet: _all(it(packet) for it in parts)
        case _:
            return _unknown


def _nft_flags(mask: object, operator: str, expected: object) -> _Match:
    def bits(value: object) -> int:
        match value:
            case {"|": [*parts]} | [*parts]:
                return sum(map(bits, parts))
            case _:
                return value if isinstance(value, int) else _TCP_FLAGS[str(value)]

    try:
        is_equal = bits(mask) & _SYN == bits(expected)
        result = {"==": is_equal, "!=": not is_equal}[operator]
    except KeyError:
        return _unknown
    return lambda _: result


def _nft_values(value: object, sets: dict[str, Any]) -> Iterator[str]:
    match value:
        case str() if value in sets:
            yield from _nft_values(sets[value], {})
        case str() | int() if not str(value).startswith("@"):
            yield str(value)
        case {"set": inner} | {"elem": {"val": inner}}:
            yield from _nft_values(inner, sets)
        case [*elements]:
            for element in elements:
                yield from _nft_values(element, sets)
        case {"prefix": {"addr": address, "len": length}}:
            yield f"{address}/{length}"
        case {"range": [low, high]}:
            yield f"{low}-{high}"
        case _:
            raise ValueError(f"The expression {value!r} is not supported")
