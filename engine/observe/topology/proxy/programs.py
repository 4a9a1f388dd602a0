"""Where each proxy looks for its configuration, and the parser for it. No I/O."""

import posixpath
from collections.abc import Callable, Mapping
from typing import NamedTuple

from engine.core.integrations import ExtensionPoint
from engine.observe.topology.proxy.directives import ConfigSource
from engine.observe.topology.proxy.model import ProxyConfig


class ProxyProgram(NamedTuple):
    """The conventions of one proxy."""

    parse: Callable[[ConfigSource], ProxyConfig]
    file_options: tuple[str, ...]
    defaults: tuple[str, ...]
    """The files that it tries if no option names one. ``~`` is the user's configuration directory."""
    prefix_option: str = ""
    in_prefix: str = ""
    """The default file below the prefix, for a program whose own prefix is compiled in."""
    program_defaults: Mapping[str, tuple[str, ...]] = {}
    """The ``defaults`` of each of its programs that has other ones."""
    saved_files: Mapping[str, str] = {}
    """The options with which it prefers a file that it has saved itself, each with that file."""
    title: str = ""
    """The start of its processes' title, into which it joins its arguments."""
    helper_titles: tuple[str, ...] = ()
    """The starts of the titles of those processes that lack the arguments."""
    stored_certificates: Callable[[Mapping[str, str]], str] | None = None
    """Returns, for its environment, the pattern of the certificates that it has obtained itself."""
    service_names: tuple[str, ...] = ()
    """The names under which packages install it as a service. Each is also a name of its program."""

    def locate(self, source: ConfigSource, is_file: Callable[[str], bool]) -> ConfigSource:
        """Return ``source``, which has the working directory, with its main files and its prefix."""
        prefix = "".join(source.options(self.prefix_option)[-1:]) if self.prefix_option else ""
        home = source.environment.get("HOME", "")
        config = source.environment.get("XDG_CONFIG_HOME") or f"{home}/.config"
        named = source.options(*self.file_options)
        for option, file in self.saved_files.items():
            if option in source.words and is_file(saved := file.replace("~", config)):
                named = [saved]
        defaults = [self.in_prefix] if prefix and self.in_prefix else []
        defaults += (it.replace("~", config) for it in self.defaults)
        # A daemon may have left the directory in which it was started.
        starts = (source.directory, source.environment.get("PWD", source.directory))
        candidates = [
            (posixpath.join(start, prefix), it) for it in named[:1] or defaults for start in starts
        ]
        base, first = next((it for it in candidates if is_file(posixpath.join(*it))), candidates[0])
        return source._replace(
            main_files=[posixpath.join(base, it) for it in named or [first]],
            directory=base if prefix or not self.in_prefix else "",
        )


PROXIES = ExtensionPoint[ProxyProgram]("proxy")


def program_named(name: str) -> ProxyProgram | None:
    """Return the proxy whose process has this name, or None."""
    if (found := PROXIES.for_program(name)) is None:
        return None
    defaults = found.program_defaults.get(posixpath.basename(name))
    return found._replace(defaults=defaults) if defaults else found
