"""Parses the configuration of HAProxy. No I/O.

Of a conditional block, the first branch applies. HAProxy writes no log files by itself.
"""

import posixpath
import re
from collections.abc import Iterator, Mapping
from itertools import count, pairwise
from typing import NamedTuple

from msgspec.structs import replace

from engine.observe.topology.proxy.audience import Audience, audience_of
from engine.observe.topology.proxy.directives import ConfigSource, Directive, require_count
from engine.observe.topology.proxy.guards import Guard
from engine.observe.topology.proxy.host_rules import HostGuard, HostRule, hosts_of
from engine.observe.topology.proxy.model import (
    ALL_CLIENTS,
    MAX_LOCATIONS,
    Address,
    Binding,
    Location,
    ProxyConfig,
    RouteKind,
    VirtualHost,
    addresses_of,
    binding_of,
    host_names,
    tls_paths,
)

MAX_VARIABLES_PER_WORD, MAX_WORD_CHARS = 8, 1_024
_SECTIONS = frozenset({
    "global", "defaults", "frontend", "backend", "listen", "peers", "resolvers", "userlist", "ring",
    "mailers", "program", "cache", "http-errors", "fcgi-app", "log-forward", "crt-store",
})  # fmt: skip
_WORD = re.compile(r"""#.*|(?:"[^"]*+"?|'[^']*+'?|\\.|[^\s#])++""")
_VARIABLE = re.compile(r"\$\{(\w+)(?:-([^{}]*))?\}|\$(\w+)")
_HOST = re.compile(
    r"(?i)(?:req\.)?hdr(?:_dom|_str|_end|_beg|_sub|_reg)?\(host\)|ssl_fc_sni|var\(\w+\.host\)"
)
_MAP = re.compile(r"map(?:_str|_dom)?\(([^,()]+)(?:,([^()]+))?\)")
_CLIENT = re.compile(r"(?i)src(?:,.*)?|(?:req\.)?hdr(?:_ip\(.*|\(x-forwarded-for.*)")
_PATH = re.compile(r"(?:path|url)(?:_(?:beg|end|sub|dir|reg))?(?:,.*)?")
_REFUSALS = ("deny", "reject", "tarpit", "silent-drop")


class _Condition(NamedTuple):
    """One alternative of a rule's condition."""

    hosts: tuple[str, ...]
    path: str
    is_plain: bool
    """Whether it tests only the host name and the path."""
    is_listed: bool | None
    """Whether it holds for the clients on a list of addresses, or for all others. None without a list."""
    listed: tuple[str, ...] = ()


class _Backend(NamedTuple):
    section: Directive
    location: Location


def parse(source: ConfigSource) -> ProxyConfig:
    """Return a virtual host for each name that a frontend tells apart, and one for all other names.

    Raises:
        Malformed: The configuration exceeds a limit.
    """
    root = _sections(source)
    sections = list(_with_defaults(root))
    backends = {
        "".join(it.arguments[:1]): _Backend(it, _served_by(it))
        for it in sections
        if it.name in ("backend", "listen")
    }
    base = posixpath.join(source.directory, root.at("global").value("crt-base"))
    hosts, tcp, counter = list[VirtualHost](), list[Address](), count()
    for section in (it for it in sections if it.name in ("frontend", "listen")):
        frontend = _Frontend(section, backends, source, counter)
        if section.value("mode") == "http":
            hosts += frontend.hosts(base)
        else:
            tcp += (
                it
                for _, name in frontend.choices(is_tls=False)
                if name in backends
                for it in backends[name].location.upstreams
            )
    sockets = (it[1:] for it in root.at("global").values("stats") if it[:1] == ["socket"])
    admin = (it[0].removeprefix("unix@") for it in sockets if ("level", "admin") in pairwise(it))
    return ProxyConfig(
        admin_socket=next((it for it in admin if it.startswith("/")), ""),
        hosts=tuple(hosts),
        tcp_upstreams=tuple(dict.fromkeys(tcp)),
        named_servers=tuple(
            (f"{''.join(it.arguments[:1])}/{words[0]}", address)
            for it in root.children
            if it.name in ("backend", "listen")
            for words in it.values("server")
            for address in _addresses([words])
        ),
        tls_files=tls_paths(base, root.all_words(), (it for at in hosts for it in at.certificates)),
    )


def _with_defaults(root: Directive) -> Iterator[Directive]:
    """Yield each section with the directives that it inherits."""
    defaults: dict[str, list[Directive]] = {}
    for section in root.children:
        parent = dict(pairwise(section.arguments)).get("from", "")
        inherited = defaults.get(parent, []) if parent or section.name != "defaults" else []
        whole = section._replace(children=inherited + section.children)
        if section.name == "defaults":
            defaults[""] = defaults["".join(section.arguments[:1])] = whole.children[
                -MAX_LOCATIONS:
            ]
        else:
            yield whole


def _served_by(backend: Directive) -> Location:
    if not (servers := _servers(backend)):
        return Location("/", RouteKind.RESPONSE)
    options = [
        it for key in ("default-server", "server", "server-template") for it in backend.words(key)
    ]
    protocol = {"fcgi": "fastcgi", "h2": "h2c"}.get(
        dict(pairwise(options)).get("proto", ""), "http"
    )
    method = path = ""
    for name, *words in backend.values("option") + backend.values("http-check"):
        if name == "httpchk":
            method, path = words[:2] if words[1:] else ("", "".join(words))
        elif name == "send":
            method, path = (dict(pairwise(words)).get(it, "") for it in ("meth", "uri"))
    is_plain = method in ("", "GET", "HEAD") and {"port", "addr"}.isdisjoint(
        options + backend.words("http-check")
    )
    rewrites = (
        it[-1]
        for it in backend.values("http-request")
        if it[0] in ("set-path", "set-uri", "replace-path", "replace-uri") and not it[3:]
    )
    has_header = any(it.startswith("send-proxy") for it in options)
    return Location(
        "/",
        RouteKind.UPSTREAM,
        servers,
        # A server that expects the PROXY protocol rejects a plain request.
        protocol="" if has_header else "https" if "ssl" in options else protocol,
        upstream_path=next(rewrites, "").partition("?")[0],
        health_path=path if is_plain and path.startswith("/") else "",
    )


def _method(fetch: str, words: list[str]) -> str:
    """Return how a test compares its values, such as ``beg`` for a prefix."""
    suffix = re.match(r"[\w.]+_(beg|end|sub|dir|dom|reg)\b", fetch)
    return dict(pairwise(words)).get("-m") or (suffix[1] if suffix else "str")


def _host_pattern(value: str, method: str) -> str:
    if method == "reg":
        return f"~{value}"
    if method == "str" or host_names([value.partition(":")[0]]):
        return value
    return {"beg": f"{value}*", "end": f"*{value}"}.get(method, f"*{value}*")


def _path_pattern(value: str, method: str) -> str:
    forms = {
        "str": f"= {value}",
        "beg": value,
        "reg": f"~ {value}",
        "end": f"~ {re.escape(value)}$",
    }
    return forms.get(method, f"~ {re.escape(value)}")


def _sections(source: ConfigSource) -> Directive:
    root, skipping = Directive("", [], []), 0
    paths = (it for each in source.main_files for it in source.find(f"{each}/*.cfg") or [each])
    for name, *words in (it for path in paths for it in _lines(source, path)):
        if skipping:
            skipping += (name == ".if") - (name == ".endif")
        elif name in (".else", ".elif"):
            skipping = 1
        elif name in _SECTIONS:
            root.children.append(Directive(name, words, []))
        elif root.children:
            root.children[-1].children.append(Directive(name, words, []))
    return root


def _lines(source: ConfigSource, path: str) -> Iterator[list[str]]:
    def expand(word: str) -> str:
        word = _VARIABLE.sub(
            lambda it: source.environment.get(it[1] or it[3], it[2] or it[0]),
            word,
            MAX_VARIABLES_PER_WORD,
        )
        return word.replace('"', "").replace("'", "")[:MAX_WORD_CHARS]

    for text in source.include(posixpath.join(source.directory, path)):
        for line in text.splitlines():
            if words := [expand(it) for it in _WORD.findall(line) if not it.startswith("#")]:
                yield words


def _servers(backend: Directive) -> tuple[Address, ...]:
    templates = [it[1:] for it in backend.values("server-template")]
    return _addresses(backend.values("server") + templates)


def _addresses(lines: list[list[str]]) -> tuple[Address, ...]:
    targets = (it[1].rpartition("@")[2] for it in lines if it[1:] and "disabled" not in it[2:])
    return addresses_of(f"unix:{it}" if it.startswith("/") else _bracketed(it) for it in targets)


def _bracketed(address: str) -> str:
    host, _, port = address.rpartition(":")
    return f"[{host}]:{port}" if ":" in host and "[" not in host else address


class _Frontend:
    def __init__(
        self,
        section: Directive,
        backends: Mapping[str, _Backend],
        source: ConfigSource,
        counter: Iterator[int],
    ) -> None:
        self._section = section
        self._backends = backends
        self._source = source
        self._counter = counter
        self._acls: dict[str, list[list[str]]] = {}
        for name, *test in section.values("acl"):
            self._acls.setdefault(name, []).append(test)

    def hosts(self, certificate_base: str) -> Iterator[VirtualHost]:
        for is_tls in (False, True):
            if bindings := tuple(it for it in self._bindings() if it.is_tls == is_tls):
                certificates = tuple(self._certificates(certificate_base)) if is_tls else ()
                shared = VirtualHost(bindings=bindings, certificates=certificates)
                yield from hosts_of(shared, self._rules(is_tls=is_tls), self._guards(is_tls=is_tls))

    def _bindings(self) -> Iterator[Binding]:
        for addresses, *options in self._section.values("bind"):
            for it in addresses.split(","):
                address = _bracketed(it.rpartition("@")[2])
                found = binding_of(
                    address, is_tls="ssl" in options, has_proxy_protocol="accept-proxy" in options
                )
                if found and ":" in address and not it.startswith("quic"):
                    values = dict(pairwise(options))
                    yield replace(
                        found,
                        needs_client_certificate=values.get("verify") == "required",
                        is_http2_only="h2" in (values.get("proto"), values.get("alpn")),
                    )

    def _certificates(self, base: str) -> Iterator[str]:
        for option, value in pairwise(self._section.words("bind")):
            listed = [it[0] for it in _lines(self._source, value)] if option == "crt-list" else []
            for path in (
                posixpath.join(base, it) for it in ([value] if option == "crt" else listed)
            ):
                found = self._source.find(path) or [path]
                yield from (
                    it for it in found if not it.endswith((".key", ".ocsp", ".issuer", ".sctl"))
                )

    def _actions(self) -> list[list[str]]:
        section = self._section
        early = [it[1:] for it in section.values("tcp-request") if it[1:]]
        return (
            early
            + section.values("http-request")
            + [["redirect", *it] for it in section.values("redirect")]
        )

    def _rules(self, *, is_tls: bool) -> Iterator[HostRule]:
        for words in (it for it in self._actions() if it[0] in ("redirect", "return")):
            kind = RouteKind.REDIRECT if words[0] == "redirect" else RouteKind.RESPONSE
            yield from (
                self._rule(it, Location("/", kind)) for it in self._matches(words, is_tls=is_tls)
            )
        for it, name in self.choices(is_tls=is_tls):
            backend = self._backends.get(name)
            yield self._rule(it, backend.location if backend else Location("/", RouteKind.UPSTREAM))

    def _rule(self, condition: _Condition, served: Location) -> HostRule:
        # The condition itself is not shown, because it may compare a secret.
        label = "" if condition.is_plain else f"rule {next(self._counter)}: "
        return HostRule(condition.hosts, replace(served, path=label + condition.path))

    def choices(self, *, is_tls: bool) -> Iterator[tuple[_Condition, str]]:
        """Yield each condition with the name of the backend that it selects."""
        section, always = self._section, _Condition((), "/", is_plain=True, is_listed=None)
        for backend, *condition in section.values("use_backend"):
            if (table := _MAP.search(backend)) and _HOST.search(backend):
                yield from (
                    (always._replace(hosts=(it[0],)), it[-1])
                    for it in _lines(self._source, table[1])
                )
                yield from ((always, it) for it in filter(None, [table[2]]))
            else:
                for it in self._matches(condition, is_tls=is_tls):
                    yield it._replace(path=backend) if "%[" in backend else it, backend
        own = "".join(section.arguments[:1]) if section.blocks("server") else ""
        if default := own or section.value("default_backend"):
            yield always, default

    def _guards(self, *, is_tls: bool) -> Iterator[HostGuard]:
        """Yield the rules of each backend for the paths that lead to it, and then the frontend's own."""
        choices = list(self.choices(is_tls=is_tls))
        for choice, name in reversed(choices):  # An earlier choice takes requests from a later one.
            if choice.is_plain:
                yield HostGuard(
                    choice.hosts,
                    Guard(choice.path, is_restricted=False, needs_login=False, is_cached=False),
                )
            if name not in self._backends or (choice.path == "/" and not choice.is_plain):
                continue
            backend = _Frontend(self._backends[name].section, {}, self._source, self._counter)
            for hosts, guard in backend.own_guards(is_tls=is_tls):
                path = choice.path if guard.path == "/" else guard.path
                yield HostGuard(hosts or choice.hosts, guard._replace(path=path))
        for choice, name in choices:
            admits = name not in self._backends or bool(self._backends[name].location.upstreams)
            if choice.is_listed is admits:
                yield HostGuard(
                    choice.hosts,
                    Guard(choice.path, is_restricted=True, audience=audience_of(choice.listed)),
                )
        yield from self.own_guards(is_tls=is_tls)

    def own_guards(self, *, is_tls: bool) -> Iterator[HostGuard]:
        """Yield the access and cache rules of this section."""
        has_exceptions, admitted = False, set[str]()
        for action, *words in self._actions():
            for it in self._matches(words, is_tls=is_tls):
                if action in ("allow", "accept") and it.is_listed:
                    has_exceptions = True
                    admitted.update(it.listed)
                elif action == "auth" or action.startswith("lua.auth"):
                    yield HostGuard(
                        it.hosts,
                        Guard(
                            it.path,
                            has_exceptions or it.is_listed is False or None,
                            needs_login=True,
                        ),
                    )
                elif action == "cache-use":
                    yield HostGuard(it.hosts, Guard(it.path, is_cached=True))
                elif (action in _REFUSALS and it.is_plain) or (
                    action in (*_REFUSALS, "redirect", "return") and it.is_listed is False
                ):
                    is_closed = it.is_plain and not has_exceptions
                    audience = (
                        Audience.NOBODY if is_closed else audience_of((*admitted, *it.listed))
                    )
                    yield HostGuard(it.hosts, Guard(it.path, is_restricted=True, audience=audience))

    def _matches(self, words: list[str], *, is_tls: bool) -> Iterator[_Condition]:
        """Yield each alternative of the condition in ``words``, once for each of its paths."""
        start = next((at for at, it in enumerate(words) if it in ("if", "unless")), len(words))
        alternatives = re.split(r" (?:\|\||or) ", " ".join(words[start + 1 :]))
        is_inverted = "unless" in words
        for text in [" ".join(alternatives)] if is_inverted else alternatives:
            hosts, paths, is_plain = list[str](), list[str](), True
            is_listed, is_limit, listed = None, False, list[str]()
            for sign, inline, name in re.findall(r"(?:(!) ?)?(?:\{ ([^{}]*) \}|(\S+))", text):
                is_negated = bool(sign) != is_inverted
                tests = [
                    it
                    for it in ([inline.split()] if inline else self._acls.get(name, [[name]]))
                    if it
                ]
                if tests == [["ssl_fc"]] and is_tls == is_negated:
                    break
                for fetch, *values in tests:
                    require_count(self._counter)
                    method = _method(fetch, values)
                    if _HOST.match(fetch) and not is_negated:
                        hosts += [_host_pattern(it, method) for it in self._values(values)] or ["~"]
                    elif _PATH.fullmatch(fetch) and not is_negated:
                        paths += (_path_pattern(it, method) for it in self._values(values))
                    else:
                        is_plain &= fetch == "ssl_fc"
                        is_limit |= bool(re.match(r"sc\d?_|src_", fetch))
                        if _CLIENT.fullmatch(fetch) or fetch == "LOCALHOST":
                            is_listed = is_listed or not is_negated
                            # A file is not read, because it may list whole countries.
                            listed += ALL_CLIENTS if "-f" in values else (fetch, *values)
            else:
                # A limit from which some addresses are exempt reserves no path for them.
                is_listed = None if is_limit else is_listed
                yield from (
                    _Condition(tuple(hosts), it, is_plain, is_listed, tuple(listed))
                    for it in paths or ["/"]
                )

    def _values(self, words: list[str]) -> list[str]:
        found: list[str] = []
        for before, word in pairwise(["", *words]):
            require_count(self._counter)
            if before == "-f":
                found += (it[0] for it in _lines(self._source, word))
            elif before != "-m" and not word.startswith("-"):
                found.append(word)
        return found
