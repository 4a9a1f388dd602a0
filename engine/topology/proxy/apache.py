"""Parses the configuration of Apache httpd, whose own dumps omit the log formats. No I/O.

Conditional sections such as ``IfModule`` are not evaluated. Those that are not negated apply.
"""

import posixpath
import re
from collections.abc import Iterator, Mapping

from engine.core.codec import Malformed
from engine.topology.proxy.directives import Directive, Include, require_depth
from engine.topology.proxy.model import AccessLog, VirtualHost, binding_of, host_names

MAX_VARIABLE_CHARS, MAX_VARIABLES_PER_LINE = 256, 8
_WORD = re.compile(r""""((?:[^"\\]|\\.)*+)"?|'((?:[^'\\]|\\.)*+)'?|(\S+)""")
_VARIABLE = re.compile(r"\$\{(\w+)\}")
_FIELD = re.compile(r"%[<>!\d,]*(?:\{([^}]{0,100})\})?[<>]?(\^\w\w|[A-Za-z%])")
_CONDITIONS = frozenset({"<ifmodule", "<ifdefine", "<ifversion", "<iffile"})
_FIELDS = {
    "h": "${remote_addr}", "a": "${remote_addr}", "t": "[${time_local}]", "r": "${request}",
    "s": "${status}", "m": "${request_method}", "U": "${uri}", "v": "${server_name}",
    "V": "${host}", "D": "${duration_us}", "T": "${request_time}", "us T": "${duration_us}",
    "ms T": "${duration_ms}", "s T": "${request_time}", "sec t": "${msec}", "msec t": "${msec}",
    "user-agent i": "${http_user_agent}", "host i": "${host}", "c a": "${remote_addr}",
    "x-forwarded-for i": "${http_x_forwarded_for}", "%": "%",
}  # fmt: skip


def virtual_hosts(
    main_file: str, include: Include, environment: Mapping[str, str], server_root: str
) -> Iterator[VirtualHost]:
    """Yield the virtual hosts of the configuration in ``main_file``, or else its main server.

    Raises:
        Malformed: The syntax is invalid.
    """
    root = Directive("", [], [])
    _Parser(include, environment, server_root).include(main_file, root, 0)
    shared, inherited = root.values("logformat"), root.values("customlog")
    for host in root.blocks("<virtualhost") or [root]:
        formats = {it[-1]: it[0] for it in (*shared, *host.values("logformat"))}
        names = (
            it for key in ("servername", "serveralias") for each in host.values(key) for it in each
        )
        is_tls = any(it[0].lower() == "on" for it in host.values("sslengine"))
        yield VirtualHost(
            names=host_names(it.rpartition("://")[2].partition(":")[0] for it in names),
            bindings=tuple(filter(None, (binding_of(it, is_tls=is_tls) for it in host.arguments))),
            access_logs=tuple(
                AccessLog(it[0], _log_format(formats.get(it[1], it[1])))
                for it in host.values("customlog") or inherited
                if len(it) > 1
            ),
        )


def _log_format(text: str) -> str:
    """Translate a ``LogFormat`` to nginx's variables."""
    return _FIELD.sub(
        lambda it: _FIELDS.get(f"{(it[1] or '').lower()} {it[2]}".strip(), "${other}"),
        text.replace("\\t", "\t"),
    )


class _Parser:
    def __init__(self, include: Include, environment: Mapping[str, str], server_root: str) -> None:
        self._read = include
        self._variables = dict(environment)
        self._server_root = server_root

    def include(self, pattern: str, parent: Directive, depth: int) -> None:
        for text in self._read(posixpath.join(self._server_root, pattern)):
            stack = [parent]
            for line in map(str.strip, re.sub(r"\\\r?\n", "", text).splitlines()):
                require_depth(depth + len(stack))
                if not line.startswith("#") and (words := self._words(line)):
                    self._add(Directive(words[0].lower(), words[1:], []), stack, depth)
            if len(stack) > 1:
                raise Malformed("a section is not closed")

    def _words(self, line: str) -> list[str]:
        line = _VARIABLE.sub(
            lambda it: self._variables.get(it[1], it[0])[:MAX_VARIABLE_CHARS],
            line.removesuffix(">") if line.startswith("<") else line,
            MAX_VARIABLES_PER_LINE,
        )
        return ["".join(it).replace('\\"', '"') for it in _WORD.findall(line)]

    def _add(self, directive: Directive, stack: list[Directive], depth: int) -> None:
        match directive.name, directive.arguments:
            case name, _ if name.startswith("</"):
                if len(stack) == 1:
                    raise Malformed("a section is closed that was not opened")
                stack.pop()
            case name, [condition, *_] if name in _CONDITIONS:
                stack.append(directive if condition.startswith("!") else stack[-1])
            case "include" | "includeoptional", [pattern]:
                self.include(pattern, stack[-1], depth + len(stack))
            case "serverroot", [path]:
                self._server_root = path
            case "define", [name, value]:
                self._variables[name] = value
            case _:
                stack[-1].children.append(directive)
                if directive.name.startswith("<"):
                    stack.append(directive)
