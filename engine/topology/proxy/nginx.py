"""Parses the configuration of nginx. No I/O.

``nginx -T`` would only join the files, and it creates the log files that they name.
"""

import posixpath
import re
from collections.abc import Iterator

from engine.core.codec import Malformed
from engine.topology.proxy.directives import Directive, Include, require_depth
from engine.topology.proxy.model import AccessLog, Binding, VirtualHost, binding_of, host_names

COMBINED = (
    '$remote_addr - $remote_user [$time_local] "$request" $status $body_bytes_sent '
    '"$http_referer" "$http_user_agent"'
)
_QUOTED = r""""(?:[^"\\]|\\.)*+"?|'(?:[^'\\]|\\.)*+'?"""
_TOKEN = re.compile(rf"#[^\n]*|[;{{}}]|{_QUOTED}|(?:\$\{{|\\.|[^\s;{{])++", re.DOTALL)
_LUA_TOKEN = re.compile(rf"(?:--)?\[\[.*?(?:\]\]|\Z)|--[^\n]*|{_QUOTED}|[{{}}]", re.DOTALL)
_ESCAPE = re.compile(r"""\\(["'\\trn])""")
_CONTROLS = {"t": "\t", "r": "\r", "n": "\n"}


def virtual_hosts(main_file: str, include: Include) -> Iterator[VirtualHost]:
    """Yield the HTTP servers of the configuration in ``main_file``.

    Raises:
        Malformed: The syntax is invalid.
    """
    root, base = Directive("", [], []), posixpath.dirname(main_file)
    for text in include(main_file):
        _parse(text, root, lambda it: include(posixpath.join(base, it)), 0)
    for http in root.blocks("http"):
        formats = {"combined": COMBINED} | {
            name: "".join(it for it in parts if not it.startswith("escape="))
            for name, *parts in http.values("log_format")
        }
        servers = http.blocks("server") or [Directive("server", [], [])]
        # One server's "ssl" applies to all servers on that address.
        secure = {(it.host, it.port) for each in servers for it in _bindings(each) if it.is_tls}
        for server in servers:
            logs = server.values("access_log") or http.values("access_log")
            logs += (it for inner in server.descendants() for it in inner.values("access_log"))
            names = (it.removeprefix(".") for each in server.values("server_name") for it in each)
            yield VirtualHost(
                names=host_names(names),
                bindings=tuple(
                    Binding(it.host, it.port, (it.host, it.port) in secure)
                    for it in _bindings(server)
                ),
                access_logs=tuple(
                    AccessLog(path, formats.get(options[0], "") if options else COMBINED)
                    for path, *options in logs
                    if path != "off"
                ),
            )


def _bindings(server: Directive) -> Iterator[Binding]:
    for address, *options in server.values("listen") or [["80"]]:
        if "quic" not in options and (found := binding_of(address, is_tls="ssl" in options)):
            yield found


def _parse(text: str, parent: Directive, include: Include, depth: int) -> None:
    """Add the directives in ``text``, and in the files that it includes, to ``parent``."""
    stack = [parent]
    for words, end in _statements(text):
        require_depth(depth + len(stack))
        if end == "}" and not words and len(stack) > 1:
            stack.pop()
        elif end == "}" or not words:
            raise Malformed(f"a file has an unexpected {end!r}")
        elif words[0] == "include" and len(words) == 2:
            for included in include(words[1]):
                _parse(included, stack[-1], include, depth + len(stack))
        else:
            stack[-1].children.append(directive := Directive(words[0], words[1:], []))
            if end == "{":
                stack.append(directive)
    if len(stack) > 1:
        raise Malformed("a block is not closed")


def _statements(text: str) -> Iterator[tuple[list[str], str]]:
    """Yield the words of each statement, and the character that ends it."""
    words, position = list[str](), 0
    while found := _TOKEN.search(text, position):
        token, position = found[0], found.end()
        if token == "{" and words and words[0].endswith("_by_lua_block"):  # noqa: S105
            words, position = [], _end_of_lua(text, position)
        elif token in (";", "{", "}"):
            yield words, token
            words = []
        elif not token.startswith("#"):
            word = token[1:-1] if token[0] in "\"'" else token
            words.append(_ESCAPE.sub(lambda it: _CONTROLS.get(it[1], it[1]), word))
    if words:
        raise Malformed("a file ends within a statement")


def _end_of_lua(text: str, start: int) -> int:
    depth = 1
    for found in _LUA_TOKEN.finditer(text, start):
        depth += (found[0] == "{") - (found[0] == "}")
        if not depth:
            return found.end()
    raise Malformed("a block of Lua is not closed")
