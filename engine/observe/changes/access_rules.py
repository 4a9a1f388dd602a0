"""Compares the access rules and maintenance switches in two versions of a configuration. No I/O.

These rules complement the agents' test of the effect, which sees only the requests that were made.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from enum import Enum, auto
from typing import NamedTuple

from engine.observe.changes.statements import Statement, normalized, statements_of


class _Effect(Enum):
    RESTRICTS = auto()
    ADMITS = auto()
    SELECTS = auto()
    """It selects clients in a way that may do either."""


class _Rule(NamedTuple):
    effect: _Effect
    block: tuple[str, ...]
    text: str


def _names(*patterns: str) -> re.Pattern[str]:
    """Match whole words of a name. Each underscore stands for any separator, or none."""
    return re.compile(rf"(?<![a-z])(?:{'|'.join(patterns).replace('_', '[_.-]?')})(?![a-z])")


_REFUSAL = r"(?:40[13457]|410|423|429|444|451|503)\b"
_ADMITTING = re.compile(
    r"allow |require all granted|satisfy any|(?:http|tcp)-request (?:\w+ )?(?:allow|accept)"
    r"|auth_(?:basic|request) off|auth_type none|ip_?address_allow |read_write_paths "
    # pg_hba.conf
    r"|(?:local|host(?:no)?(?:ssl|gssenc)?)(?: \S+){2,4} "
    r"(?:trust|md5|password|scram-sha-256|peer|ident|cert|ldap|gss|pam|radius)\b"
)
_RESTRICTING = re.compile(
    # nginx and Apache
    r"deny |internal$|limit(?:_except|_req|_conn)? (?!\d)|satisfy all|order (?:allow|deny)"
    r"|require (?:all|not|valid-user)\b"
    r"|auth_(?:basic|request|jwt|pam|type|user_file|group_file)\b|secure_link|valid_referers"
    r"|ssl_?(?:require|crl|protocols?)|options .*-indexes"
    rf"|(?:return|redirect\w*|respond|error)(?: .*)? {_REFUSAL}|status_code {_REFUSAL}"
    rf"|rewrite_?rule \S+ .* (?:f|g|forbidden|r {_REFUSAL})(?: |$)"
    # Caddy, HAProxy, pg_hba.conf, Redis and OpenSSH
    r"|abort\b|respond |disabled$|stats auth |bind .* verify required|server .* disabled\b"
    r"|(?:http|tcp)-re\w+ (?:\w+ )?(?:deny|reject|tarpit|auth|silent-drop|return)\b"
    r"|(?:local|host\w*) .* reject$|rename-command |user \S+ (?:on|off)\b|aclfile "
    r"|permit_root_login (?!yes)|password_authentication no"
    # A maintenance page, or a login, in place of the site
    r"|(?:return|rewrite\w*|redir\w*|try_files|(?:document_?)?root|if|\w+_backend|service|http-request"
    r"|proxy_pass|reverse_proxy) .*(?:maint(?:enance)?|offline|construction|(?<!/)/(?:log|sign)in)(?![a-z])"
)
_CLIENT_TEST = re.compile(
    r"(?:if|map|rewrite_?cond|set_env_if) .*remote_addr|geo |acl \S+ (?:src|http_auth)"
    r"|require (?:ip|host|local|user|group|expr|env|method|claim|ldap-\w+)(?: |$)"
    r"|(?:@\S+ )?(?:not )?(?:remote|client)_ip\b|\S*rule .*client_ip|\S.* (?:if|unless) .*\{ src "
)
_CLIENT_LIST = _names(
    r"(?:ip_)?(?:allow|white|deny|black|block)_list(?:ed)?|source_ranges?",
    r"(?:allow(?:ed)?|den(?:y|ied)|blocked|banned|trusted)_(?:ips?|hosts|clients|origins?|users"
    r"|groups|networks|cidrs?|domains|addresses|from)|cors_origins?|capability_bounding_set",
)
_PROTECTION = _names(
    r"(?:basic|digest|forward|client|admin|http)_auth|(?:require|enable|use|force)_auth\w*",
    r"auth(?:entication|orization)?(?:$|_(?:enabled?|required|type|mode|method))|io/auth_url",
    r"(?:require|force)_(?:log_in|sign_in|ssl|tls|https|secure|2fa|mfa)|login_required",
    r"maintenance(?:$|_(?:mode|enabled?|page|on))|offline$|read_only$|rate_limit|private_mode",
    r"disable_(?:registration|sign_ups?)|(?:ssl_)?verify_client|protected_mode|skip_networking",
    r"security_enabled|modsecurity$|sec_rule(?:_engine)?",
    # The sandbox of a unit or a container
    r"ip_address_deny|protect_(?:system|home|proc)|private_(?:network|tmp|devices|users)|cap_drop",
    r"no_new_privileges|(?:inaccessible|read_only)_paths|restrict_\w+|system_call_filter",
    r"dynamic_user|socket_bind_deny|read_only_root_(?:fs|filesystem)|run_as_non_root|security_opt",
)
_PERMISSION = _names(
    r"(?<!disable.)(?:anonymous|guests?|registrations?|sign_ups?)(?:$|_(?:enabled?|allowed|access|open))",
    r"(?:no|disable|skip)_auth\w*|auth_disabled|skip_grant_tables|public(?:_access)?$",
    r"autoindex$|privileged$|cap_add",
)
_LISTENER = re.compile(
    r"(?:^|[ _.-])(?:listen\w*|bind\w*|(?:listen|bind)-address|http_addr|host_ip|ui_host|(?<= -)b"
    r"|(?<=--)host|^host|(?:server|network|http)[._](?:host|address)) (?=((?:(?!-)\S+ ?){1,8}))"
)
_ADDRESS = re.compile(r"\d+(?:\.\d+){3}|localhost|[\da-f:]{0,39}::[\da-f:]*|\*|unix:|/|:?\d+$")
_EVERYWHERE, _LOOPBACK = "*", "localhost"
_UNIT_SECTIONS = ("service", "program")
_OFF = frozenset({"0", "false", "no", "off", "none", "null", "disabled"})
_PREFIX = re.compile(r"^(?:export|define|const|environment|env|labels) ")
_REFERENCE = re.compile(r"(?:include\w*|import|use|\w+_backend|\S*middlewares)(?: |$)")
_GUARD_NAME = _names(r"o?auth(?:elia|entik)?|sso|allow|deny|acl|maintenance|(?:allow|white)_list")
_CONDITION = re.compile(r"(?:if|else|limit|require)\w*(?: |$)")
_NAME = re.compile(r"@?[\w*/-]+")
_SITE_BLOCK = re.compile(r"server$|virtual_?host |(?:https?://)?(?:[\w*-]+(?:\.[\w-]+)+|\w*:\d+)")
_SITE_NAME = re.compile(r"(?:server_?name|listen) ")
_LISTED_CLIENT = re.compile(
    rb"(?m)^[ \t]*+((?:\d{1,3}(?:\.\d{1,3}){3}|[\da-fA-F]{0,4}:[\da-fA-F]{0,4}:[\da-fA-F:]*+)[\d./-]*+)"
    rb"""(?:[ \t]++("[^"\n]*+"|[^\s;]++)[ \t]*+;|[ \t\r]*+(?:#|$))"""
)
"""A line of a file that a ``geo`` block includes, or of a plain list of addresses."""


def has_restriction(content: bytes) -> bool:
    """Check whether a file restricts access for any block that includes it."""
    return any(_effect(it) not in (None, _Effect.ADMITS) for it in statements_of(content))


def lifts_restriction(current: bytes, saved: bytes, includes: Collection[str] = ()) -> bool:
    """Check whether ``saved`` may admit a client that ``current`` turns away.

    ``includes`` are the patterns by which ``current`` includes files that have restrictions.
    """
    new, old = list(statements_of(current)), list(statements_of(saved))
    effects = {it: _effect(it) for it in {*new, *old}}
    effects |= dict(_indirect_effects(effects, set(map(normalized, includes))))
    now, then = (
        [_Rule(effect, _scope(it.parents), it.text) for it in each if (effect := effects[it])]
        for each in (new, old)
    )
    added, removed = Counter(now) - Counter(then), Counter(then) - Counter(now)
    return (
        _is_stricter(added, removed)
        or (not (added or removed) and now != then)  # The first rule that matches decides.
        or _moves_rule(new, old, effects)
        or set(_LISTED_CLIENT.findall(current)) != set(_LISTED_CLIENT.findall(saved))
        or _shadows_login(now, added)
        or (bool(old) and _drops_root(new) and not _drops_root(old))
        or (bool(current and saved) and _listens_wider(_listen_hosts(new), _listen_hosts(old)))
    )


def _is_stricter(added: Collection[_Rule], removed: Collection[_Rule]) -> bool:
    return any(it.effect is not _Effect.ADMITS for it in added) or any(
        it.effect is not _Effect.RESTRICTS for it in removed
    )


def _moves_rule(
    new: Sequence[Statement], old: Sequence[Statement], effects: dict[Statement, _Effect | None]
) -> bool:
    """Check whether a virtual host has become stricter, although the file has the same rules."""
    headers = {at for it in effects for at in it.parents if _SITE_BLOCK.match(at)}
    now, then = (_rules_by_site(it, headers, effects) for it in (new, old))
    # Renamed hosts are compared as one, so that the undo of a mistyped name needs no approval.
    shared = now.keys() & then.keys()
    pairs = [(now.pop(it), then.pop(it)) for it in shared]
    pairs.append((sum(now.values(), Counter[_Rule]()), sum(then.values(), Counter[_Rule]())))
    return any(_is_stricter(after - before, before - after) for after, before in pairs)


def _rules_by_site(
    statements: Sequence[Statement],
    headers: Collection[str],
    effects: dict[Statement, _Effect | None],
) -> dict[frozenset[str], Counter[_Rule]]:
    """Group the rules by their virtual host. Each ends where the next begins, because a brace may be missing."""
    sites = [(set[str](), list[_Rule]())]
    for it in statements:
        if it.text in headers:
            sites.append(({it.text}, []))
        elif _SITE_NAME.match(it.text):
            sites[-1][0].add(it.text)
        if effect := effects[it]:
            sites[-1][1].append(_Rule(effect, _scope(it.parents), it.text))
    found: dict[frozenset[str], Counter[_Rule]] = {}
    for names, rules in sites:
        found.setdefault(frozenset(names), Counter()).update(rules)
    return found


def _scope(parents: tuple[str, ...]) -> tuple[str, ...]:
    """Return a rule's conditions and the block around them. A missing brace changes the outer blocks."""
    blocks = [at for at, it in enumerate(parents) if not _CONDITION.match(it)]
    return parents[max(blocks, default=0) :]


def _effect(statement: Statement) -> _Effect | None:
    text, parents = _PREFIX.sub("", statement.text), statement.parents
    if _ADMITTING.match(text):
        return _Effect.ADMITS
    if _RESTRICTING.match(text):
        return _Effect.RESTRICTS
    if any(map(_CLIENT_TEST.match, (text, *parents[-1:]))):
        return _Effect.SELECTS
    name, _, value = text.partition(" ")
    # A short name in a nested format takes its meaning from the key above it.
    above = "".join(it for it in parents[-1:] if " " not in it)
    options = re.findall(r" --([\w.-]+)(?: (?!-)(\S+))?", text)
    for key, setting in ((f"{above}.{name}", value), *options):
        if _CLIENT_LIST.search(key):
            return _Effect.SELECTS
        if _PERMISSION.search(key):
            return _Effect.RESTRICTS if setting in _OFF else _Effect.ADMITS
        if _PROTECTION.search(key):
            return _Effect.ADMITS if setting in _OFF else _Effect.RESTRICTS
    return None


def _indirect_effects(
    effects: dict[Statement, _Effect | None], includes: Collection[str]
) -> Iterator[tuple[Statement, _Effect]]:
    """Yield the uses of restricting files and blocks, and the conditions that restrictions name."""
    guards = [it for it, effect in effects.items() if effect not in (None, _Effect.ADMITS)]
    words = {word for it in guards for word in _NAME.findall(" ".join((it.text, *it.parents[-1:])))}
    headers = {header for it in guards for header in it.parents}
    blocks = {word for it in headers for word in _NAME.findall(it)} - {"middlewares"}
    for it in (each for each, effect in effects.items() if effect is None):
        parent, (first, _, rest) = "".join(it.parents[-1:]), it.text.partition(" ")
        if _REFERENCE.match(it.text) or parent == "middlewares":
            named = rest or first
            is_guard = named in includes or not blocks.isdisjoint(re.split(r"[ @]", named))
            if is_guard or _GUARD_NAME.search(named):
                yield it, _Effect.RESTRICTS
        elif (
            (first in ("acl", "set") and words.intersection(_NAME.findall(rest)[:1]))
            or any(name.startswith("@") and name in words for name in (first, parent))
            or (parent.startswith("map ") and parent.rpartition("$")[2] in words)
        ):
            yield it, _Effect.SELECTS


def _shadows_login(rules: Sequence[_Rule], added: Collection[_Rule]) -> bool:
    """Check whether a new line of pg_hba.conf precedes an older one, whose method it may override."""
    are_new = [it in added for it in rules if it.text.startswith(("host", "local"))]
    return are_new != sorted(are_new)


def _drops_root(statements: Sequence[Statement]) -> bool:
    own = (it.text for it in statements if "".join(it.parents).partition(":")[0] in _UNIT_SECTIONS)
    return any(re.fullmatch(r"user (?!root$|0$)\S+", it) for it in own)


def _listen_hosts(statements: Sequence[Statement]) -> Counter[str]:
    hosts = Counter[str]()
    for it in statements:
        for value in _LISTENER.findall(it.text):
            # A port that follows an IPv6 address is no listener of its own.
            for found in filter(None, map(_ADDRESS.match, value.replace(" :", " port", 1).split())):
                if found[0].startswith(("127.", "localhost", "::1", "unix:", "/")):
                    hosts[_LOOPBACK] += not it.text.startswith("host ")
                elif re.fullmatch(r"0\.0\.0\.0|[*:]*\d*", found[0]):
                    hosts[_EVERYWHERE] += 1
                elif not it.text.startswith("host "):  # That is usually a server to connect to.
                    hosts[found[0]] += 1
    return +hosts


def _listens_wider(now: Counter[str], then: Counter[str]) -> bool:
    """Check whether the earlier listeners reach more networks. Without any, a server may listen on all."""
    if not then:
        return bool(now) and _EVERYWHERE not in now
    lost, gained = (then - now).keys() - {_LOOPBACK}, (now - then).keys()
    return bool(lost) and (_EVERYWHERE not in now or bool(gained - {_EVERYWHERE}))
