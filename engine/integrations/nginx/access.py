"""Finds out who may request a block of nginx, and whether its responses are cached. No I/O.

Conditions are evaluated for an arbitrary outside client, which tells an allow list from a block list.
"""

import re
from collections.abc import Iterable, Mapping
from itertools import takewhile
from typing import NamedTuple

from engine.observe.topology.patterns import search_pattern
from engine.observe.topology.proxy.audience import Audience, audience_of
from engine.observe.topology.proxy.directives import Directive
from engine.observe.topology.proxy.model import ALL_CLIENTS, MAX_LOCATIONS

MAX_CHAINED_MAPS, MAX_VALUE_CHARS = 4, 256
_OUTSIDER = "198.19.231.87"
"""An address from the range for benchmarks, which no list names."""
_VARIABLE = re.compile(r"\$\{?(\w+)\}?")
_CLIENT = re.compile(
    r"(?:binary_|realip_)?remote_addr|proxy_protocol_addr|geoip\w+"
    r"|http_(?:x_forwarded_for|x_real_ip|cf_connecting_ip|cf_ipcountry)"
)
_LOGINS = ("auth_basic", "auth_request", "auth_jwt", "auth_pam", "auth_ldap", "auth_digest", "auth_gss")  # fmt: skip
_SWITCHES = frozenset(
    {"satisfy", *_LOGINS, *(f"{it}_cache" for it in ("proxy", "fastcgi", "uwsgi", "scgi"))}
)


class NginxAccess(NamedTuple):
    """The access rules that apply in a block."""

    values: Mapping[str, str | None] = {}
    """The variables for an outside client. None is a value that depends on the request."""
    by_address: Mapping[str, frozenset[str]] = {}
    """The variables that depend on the client's address, with the texts that it is compared to."""
    switches: Mapping[str, str] = {}
    has_allow_list: bool = False
    has_address_condition: bool = False
    is_internal: bool = False
    list_audience: Audience = Audience.LISTED
    condition_audience: Audience = Audience.LISTED

    @property
    def audience(self) -> Audience:
        admits_users = self.needs_login and self.switches.get("satisfy") == "any"
        if self.has_allow_list and not admits_users:
            return max(self.list_audience, self.condition_audience)
        return self.condition_audience

    @property
    def is_restricted(self) -> bool:
        is_exempt = any(self._uses_address(self.switches.get(it, "")) for it in _LOGINS)
        return self.has_allow_list or self.has_address_condition or is_exempt

    @property
    def needs_login(self) -> bool:
        return any(map(self.is_on, _LOGINS))

    def is_on(self, name: str) -> bool:
        """Check whether a directive for logins or for a cache applies."""
        return self.switches.get(name, "off") != "off"

    def enter(self, block: Directive) -> NginxAccess:
        """Return the rules within ``block``, which inherits those that it does not replace."""
        limits = (it for it in block.blocks("limit_except") if "GET" not in it.arguments)
        own = [it for each in (block, *limits) for it in each.children if it.arguments]
        found = self._replace(
            switches={
                **self.switches,
                **{it.name: it.arguments[0] for it in own if it.name in _SWITCHES},
            },
            is_internal=self.is_internal or bool(block.blocks("internal")),
        )
        if rules := [it for it in own if it.name in ("allow", "deny")]:
            general = (it.name for it in rules if it.arguments[0] in ALL_CLIENTS)
            reached = takewhile(lambda it: it.arguments[0] not in ALL_CLIENTS, rules)
            allowed = [it.arguments[0] for it in reached if it.name == "allow"]
            found = found._replace(
                has_allow_list=next(general, "") == "deny",
                list_audience=audience_of(allowed) if allowed else Audience.NOBODY,
            )
        tables = [it for it in own if it.name in ("geo", "map")][:MAX_LOCATIONS]
        for it in tables * MAX_CHAINED_MAPS:  # A table may use one that follows it.
            found = found.after_table(it)
        for it in [it for it in own if it.name in ("set", "if")][:MAX_LOCATIONS]:
            found = found.after_condition(it) if it.name == "if" else found.after_set(it.arguments)
        return found

    def _uses_address(self, text: str) -> bool:
        return any(it in self.by_address or _CLIENT.fullmatch(it) for it in _VARIABLE.findall(text))

    def _compared(self, text: str) -> frozenset[str]:
        """Return ``text`` and the texts on which its variables depend."""
        return frozenset({text}).union(
            *(self.by_address.get(it, ()) for it in set(_VARIABLE.findall(text)))
        )

    def _value(self, text: str) -> str | None:
        parts = _VARIABLE.split(text)
        for at in range(1, len(parts), 2):
            value = _OUTSIDER if _CLIENT.fullmatch(parts[at]) else self.values.get(parts[at])
            if value is None:
                return None
            parts[at] = value
        return "".join(parts)[:MAX_VALUE_CHARS]

    def _with(
        self, variable: str, value: str | None, source: str, keys: Iterable[str] = ()
    ) -> NginxAccess:
        name = variable.removeprefix("$")
        names = self.by_address
        if self._uses_address(source):
            names = {**names, name: self._compared(source).union(keys, names.get(name, ()))}
        return self._replace(values={**self.values, name: value}, by_address=names)

    def after_table(self, table: Directive) -> NginxAccess:
        """Return the rules after a ``geo`` or ``map`` block."""
        source = "".join(table.arguments[:-1]) or "$remote_addr"
        key, default = self._value(source), table.value("default") or table.value("0.0.0.0/0")
        entries = table.children[:MAX_LOCATIONS]
        matching = (
            "".join(it.arguments)
            for it in entries
            if it.name == key
            or (it.name.startswith("~") and search_pattern(it.name.lstrip("~*"), key or ""))
        )
        value = None if key is None else self._value(next(matching, default))
        keys = [" ".join(it.name for it in entries if "".join(it.arguments) != default)]
        results = (it for each in entries for it in each.arguments)
        return self._with(table.arguments[-1], value, " ".join((source, *results)), keys)

    def after_set(self, words: list[str]) -> NginxAccess:
        """Return the rules after a ``set`` directive."""
        return self._with(words[0], self._value("".join(words[1:])), "".join(words[1:]))

    def after_condition(self, block: Directive) -> NginxAccess:
        """Return the rules after an ``if`` block."""
        text = " ".join(block.arguments).removeprefix("(").removesuffix(")").strip()
        holds, found = self._holds(text), self
        for name, *words in block.values("set")[:MAX_CHAINED_MAPS]:
            value = self._value("".join(words)) if holds else self.values.get(name[1:], "")
            found = found._with(name, None if holds is None else value, " ".join((text, *words)))
        names = {it.name for it in block.children}
        admits = any(it == "break" or it.endswith("_pass") for it in names)
        refuses = not names.isdisjoint(("return", "rewrite"))
        if self._uses_address(text) and (
            (refuses and holds is not False) or (admits and not holds)
        ):
            audience = max(self.condition_audience, audience_of(self._compared(text)))
            return found._replace(has_address_condition=True, condition_audience=audience)
        return found

    def _holds(self, condition: str) -> bool | None:
        subject, operator, operand, *_ = (*condition.split(maxsplit=2), "", "", "")
        if not subject.startswith("$") or (value := self._value(subject)) is None:
            return None
        if not operator:
            return value not in ("", "0")
        result = search_pattern(operand, value) if "~" in operator else value == operand
        return None if result is None else result != operator.startswith("!")
