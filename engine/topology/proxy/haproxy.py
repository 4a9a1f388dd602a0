"""Parses the configuration of HAProxy. No I/O.

Of a conditional block, the first branch applies. HAProxy writes no log files by itself.
"""

import posixpath
import re
from collections.abc import Iterator, Mapping
from itertools import count, pairwise

from engine.topology.proxy.directives import ConfigSource, Directive, require_count
from engine.topology.proxy.host_rules import HostRule, hosts_of
from engine.topology.proxy.model import (
    Address,
    Binding,
    Location,
    ProxyConfig,
    RouteKind,
    VirtualHost,
    addresses_of,
    binding_of,
    tls_paths,
)

MAX_VARIABLES_PER_WORD, MAX_WORD_CHARS = 8, 1_024
_SECTIONS = frozenset({
    "global", "defaults", "frontend", "backend", "listen", "peers", "resolvers", "userlist", "ring",
    "mailers", "program", "cache", "http-errors", "fcgi-app", "log-forward", "crt-store",
})  # fmt: skip
_WORD = re.compile(r"""#.*|(?:"[^"]*+"?|'[^']*+'?|\\.|[^\s#])++""")
_VARIABLE = re.compile(r"\$\{(\w+)(?:-([^{}]*))?\}|\$(\w+)")
_HOST = re.compile(r"(?i)(?:req\.)?hdr(?:_dom|_str|_end|_beg)?\(host\)|ssl_fc_sni|var\(\w+\.host\)")
_MAP = re.compile(r"map(?:_str|_dom)?\(([^,()]+)(?:,([^()]+))?\)")


def parse(source: ConfigSource) -> ProxyConfig:
    """Return a virtual host for each name that a frontend tells apart, and one for all other names.

    Raises:
        Malformed: The configuration exceeds a limit.
    """
    root = _sections(source)
    backends = {
        "".join(it.arguments[:1]): _servers(it)
        for it in root.children
        if it.name in ("backend", "listen")
    }
    base = posixpath.join(source.directory, root.at("global").value("crt-base"))
    hosts, tcp, defaults = list[VirtualHost](), list[Address](), dict[str, list[Directive]]()
    counter = count()
    for section in root.children:
        parent = dict(pairwise(section.arguments)).get("from", "")
        inherited = defaults.get(parent, []) if parent or section.name != "defaults" else []
        whole = section._replace(children=inherited + section.children)
        if section.name == "defaults":
            kept = whole.blocks("mode")[-1:] + whole.blocks("default_backend")[-1:]
            defaults[""] = defaults["".join(section.arguments[:1])] = kept
        elif section.name in ("frontend", "listen"):
            frontend = _Frontend(whole, backends, source, counter)
            if whole.value("mode") == "http":
                hosts += frontend.hosts(base)
            else:
                tcp += (
                    it for rule in frontend.rules(is_tls=False) for it in rule.location.upstreams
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
        backends: Mapping[str, tuple[Address, ...]],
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
                yield from hosts_of(shared, self.rules(is_tls=is_tls))

    def _bindings(self) -> Iterator[Binding]:
        for addresses, *options in self._section.values("bind"):
            for it in addresses.split(","):
                address = _bracketed(it.rpartition("@")[2])
                found = binding_of(
                    address, is_tls="ssl" in options, has_proxy_protocol="accept-proxy" in options
                )
                if found and ":" in address and not it.startswith("quic"):
                    yield found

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

    def rules(self, *, is_tls: bool) -> Iterator[HostRule]:
        section = self._section
        answers = section.values("http-request") + [
            ["redirect", *it] for it in section.values("redirect")
        ]
        for words in (it for it in answers if it[0] in ("redirect", "return")):
            kind = RouteKind.REDIRECT if words[0] == "redirect" else RouteKind.RESPONSE
            for hosts, path in self._matches(words, is_tls=is_tls):
                yield HostRule(hosts, Location(path, kind))
        for backend, *condition in section.values("use_backend"):
            if (table := _MAP.search(backend)) and _HOST.search(backend):
                yield from (
                    self._pass((it[0],), "/", it[-1]) for it in _lines(self._source, table[1])
                )
                yield from (self._pass((), "/", it) for it in filter(None, [table[2]]))
            else:
                for hosts, path in self._matches(condition, is_tls=is_tls):
                    yield self._pass(hosts, backend if "%[" in backend else path, backend)
        own = "".join(section.arguments[:1]) if section.blocks("server") else ""
        if default := own or section.value("default_backend"):
            yield self._pass((), "/", default)

    def _pass(self, hosts: tuple[str, ...], path: str, backend: str) -> HostRule:
        servers = self._backends.get(backend)
        kind = RouteKind.RESPONSE if servers == () else RouteKind.UPSTREAM
        return HostRule(hosts, Location(path, kind, servers or ()))

    def _matches(self, words: list[str], *, is_tls: bool) -> Iterator[tuple[tuple[str, ...], str]]:
        """Yield the host names and a path for each alternative of the condition in ``words``."""
        start = next((at for at, it in enumerate(words) if it in ("if", "unless")), len(words))
        alternatives = re.split(r" (?:\|\||or) ", " ".join(words[start + 1 :]))
        is_inverted = "unless" in words
        for text in [" ".join(alternatives)] if is_inverted else alternatives:
            hosts, paths, is_plain = list[str](), list[str](), True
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
                    if _HOST.match(fetch) and not is_negated:
                        hosts += self._values(values) or ["~"]
                    elif fetch in ("path", "path_beg", "url_beg") and not is_negated:
                        mark = "" if "beg" in fetch or "beg" in values else "= "
                        paths += (mark + it for it in self._values(values))
                    else:
                        is_plain &= fetch == "ssl_fc"
            else:
                for path in paths or ["/"]:
                    # The condition itself is not shown, because it may compare a secret.
                    yield tuple(hosts), path if is_plain else f"rule {next(self._counter)}: {path}"

    def _values(self, words: list[str]) -> list[str]:
        found: list[str] = []
        for before, word in pairwise(["", *words]):
            require_count(self._counter)
            if before == "-f":
                found += (it[0] for it in _lines(self._source, word))
            elif before != "-m" and not word.startswith("-"):
                found.append(word)
        return found
