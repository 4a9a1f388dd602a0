"""Parses the configuration of Apache httpd, whose own dumps omit the log formats. No I/O.

``IfModule`` and ``IfDefine`` are evaluated. ``IfVersion`` and ``IfFile`` apply unless they are
negated or ask for an older version. ``.htaccess`` files are not read.
"""

import posixpath
import re
from collections.abc import Iterator

from msgspec.structs import replace

from engine.integrations.apache.routes import ApacheRoutes
from engine.observe.topology.proxy.directives import (
    ConfigSource,
    Directive,
    HoldsFiles,
    require_depth,
)
from engine.observe.topology.proxy.model import (
    AccessLog,
    Binding,
    ProxyConfig,
    VirtualHost,
    binding_of,
    root_paths,
    tls_paths,
    with_names,
)

MAX_VARIABLE_CHARS, MAX_VARIABLES_PER_LINE = 256, 8
_WORD = re.compile(r""""((?:[^"\\]|\\.)*+)"?|'((?:[^'\\]|\\.)*+)'?|(\S+)""")
_VARIABLE = re.compile(r"\$\{(\w+)\}")
_FIELD = re.compile(r"%[<>!\d,]*(?:\{([^}]{0,100})\})?[<>]?(\^\w\w|[A-Za-z%])")
_CONDITIONS = frozenset({"<ifmodule", "<ifdefine", "<ifversion", "<iffile"})
_BUILT_IN = frozenset({"core", "so", "watchdog", "http", "log_config", "logio", "version", "unixd"})
_INHERITED = (
    "customlog",
    "errorlog",
    "sslcertificatefile",
    "remoteipproxyprotocol",
    "sslengine",
    "sslverifyclient",
)
_FIELDS = {
    "h": "${remote_addr}", "a": "${remote_addr}", "t": "[${time_local}]", "r": "${request}",
    "s": "${status}", "m": "${request_method}", "U": "${uri}", "v": "${server_name}",
    "V": "${host}", "D": "${duration_us}", "T": "${request_time}", "us T": "${duration_us}",
    "ms T": "${duration_ms}", "s T": "${request_time}", "sec t": "${msec}", "msec t": "${msec}",
    "user-agent i": "${http_user_agent}", "host i": "${host}", "c a": "${remote_addr}",
    "x-forwarded-for i": "${http_x_forwarded_for}", "%": "%",
    "cf-connecting-ip i": "${http_cf_connecting_ip}", "x-real-ip i": "${http_x_real_ip}",
}  # fmt: skip


def parse(source: ConfigSource) -> ProxyConfig:
    """Return the virtual hosts, and the main server if it has a port of its own.

    Raises:
        Malformed: The syntax is invalid.
    """
    root, parser = Directive("", [], []), _Parser(source)
    parser.include(source.main_files[0], root, 0)
    problems = ("Sites that mod_macro defines are not read.",) if root.blocks("use") else ()
    base = parser.server_root
    hosts = tuple(_hosts(root, base, source.holds))
    return ProxyConfig(
        hosts=hosts,
        problems=problems,
        tls_files=tls_paths(base, root.all_words(), (it for at in hosts for it in at.certificates)),
        document_roots=root_paths(base, root.all_words("documentroot")),
    )


def _hosts(root: Directive, server_root: str, holds: HoldsFiles) -> Iterator[VirtualHost]:
    shared, routes = root.values("logformat"), ApacheRoutes(root, holds)
    inherited = {it: root.values(it) for it in _INHERITED}
    for host, addresses in _servers(root):
        own = {it: host.values(it) or inherited[it] for it in _INHERITED}
        formats = {it[-1]: it[0] for it in (*shared, *host.values("logformat"))}
        words = (
            it for key in ("servername", "serveralias") for each in host.values(key) for it in each
        )
        named = with_names(
            VirtualHost(),
            (it.rpartition("://")[2].partition(":")[0].replace("?", "*") for it in words),
        )
        front = (it for it in host.blocks("<location") if it.arguments == ["/"])
        levels = own["sslverifyclient"] + [
            it for each in front for it in each.values("sslverifyclient")
        ]
        verifies = any(it[0].lower() == "require" for it in levels[-1:])
        is_tls, is_proxied = (
            any(it[0].lower() == "on" for it in own[key])
            for key in ("sslengine", "remoteipproxyprotocol")
        )
        certificates = own["sslcertificatefile"] if is_tls else host.values("sslcertificatefile")
        yield replace(
            named,
            bindings=tuple(
                Binding(it.host, it.port, is_tls, is_proxied, is_tls and verifies)
                for it in addresses
            ),
            access_logs=tuple(
                AccessLog(it[0], _log_format(formats.get(it[1], it[1])))
                for it in own["customlog"]
                if len(it) > 1
            ),
            locations=routes.locations(host, named.names, is_tls=is_tls),
            error_logs=tuple(
                posixpath.join(server_root, it[0])
                for it in own["errorlog"][-1:]
                if not it[0].startswith(("|", "syslog", "/dev/", "/proc/"))
            ),
            certificates=tuple(posixpath.join(server_root, it[0]) for it in certificates),
        )


def _servers(root: Directive) -> Iterator[tuple[Directive, list[Binding]]]:
    listening = [it for each in root.values("listen") if (it := binding_of(each[0], is_tls=False))]
    hosts, ports = root.blocks("<virtualhost"), set[int]()
    for host in hosts:
        addresses = []
        for word in host.arguments:
            has_port = word.rpartition(":")[2].isdecimal()
            addresses += (
                [word] if has_port else [f"{word.removesuffix(':*')}:{it.port}" for it in listening]
            )
        bindings = [it for each in addresses if (it := binding_of(each, is_tls=False))]
        ports.update(it.port for it in bindings)
        yield host, bindings
    # Debian listens on 443 as soon as mod_ssl is enabled, also without a site there.
    rest = [it for it in listening if it.port not in ports and not (hosts and it.port == 443)]
    if not hosts or (rest and (root.value("documentroot") or root.value("proxypass"))):
        yield root, rest


def _module(name: str) -> str:
    return re.sub(r"^(?:mod_)?(?:mpm_)?|(?:_module|\.c)$", "", name)


def _log_format(text: str) -> str:
    """Translate a ``LogFormat`` to nginx's variables."""
    return _FIELD.sub(
        lambda it: _FIELDS.get(f"{(it[1] or '').lower()} {it[2]}".strip(), "${other}"),
        text.replace("\\t", "\t"),
    )


class _Parser:
    def __init__(self, source: ConfigSource) -> None:
        self._read, self._reject = source.include, source.reject
        self._variables = dict(source.environment)
        self._defined = set(re.findall(r" -D ?(\S+)", " ".join(source.words)))
        self._modules: set[str] = set()
        self._skipped = Directive("", [], [])
        self.server_root = source.directory or posixpath.dirname(source.main_files[0])

    def include(self, pattern: str, parent: Directive, depth: int) -> None:
        for text in self._read(posixpath.join(self.server_root, pattern)):
            stack = [parent]
            for line in map(str.strip, re.sub(r"\\\r?\n", "", text).splitlines()):
                require_depth(depth + len(stack))
                if not line.startswith("#") and (words := self._words(line)):
                    self._add(Directive(words[0].lower(), words[1:], []), stack, depth)
            if len(stack) > 1:
                self._reject("a section is not closed")

    def _words(self, line: str) -> list[str]:
        line = _VARIABLE.sub(
            lambda it: self._variables.get(it[1], it[0])[:MAX_VARIABLE_CHARS],
            line.removesuffix(">") if line.startswith("<") else line,
            MAX_VARIABLES_PER_LINE,
        )
        return ["".join(it).replace('\\"', '"') for it in _WORD.findall(line)]

    def _holds(self, section: str, condition: str) -> bool:
        name = condition.removeprefix("!")
        if section == "<ifdefine":
            holds = name in self._defined
        elif section == "<ifmodule" and self._modules:  # A static build loads no modules.
            holds = _module(name) in self._modules or _module(name) in _BUILT_IN
        else:
            holds = not name.startswith("<")
        return holds == (name == condition)

    def _add(self, directive: Directive, stack: list[Directive], depth: int) -> None:
        match directive.name, directive.arguments:
            case name, _ if name.startswith("</") and len(stack) == 1:
                self._reject("a section is closed that was not opened")
            case name, _ if name.startswith("</"):
                stack.pop()
            case name, _ if stack[-1] is self._skipped:
                stack += [self._skipped] * name.startswith("<")
            case name, [condition, *_] if name in _CONDITIONS:
                stack.append(stack[-1] if self._holds(name, condition) else self._skipped)
            case "loadmodule", [name, _]:
                self._modules.add(_module(name))
            case "include" | "includeoptional", [pattern]:
                self.include(pattern, stack[-1], depth + len(stack))
            case "serverroot", [path]:
                self.server_root = path
            case "define", [name, *values]:
                self._defined.add(name)
                self._variables.update((name, it) for it in values)
            case _:
                stack[-1].children.append(directive)
                if directive.name.startswith("<"):
                    stack.append(directive)
