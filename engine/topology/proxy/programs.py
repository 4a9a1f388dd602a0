"""Where each proxy looks for its configuration, and the parser for it. No I/O."""

import posixpath
import re
from collections.abc import Callable
from typing import NamedTuple

from engine.integrations.apache import configuration as apache
from engine.integrations.caddy import configuration as caddy
from engine.integrations.envoy import configuration as envoy
from engine.integrations.haproxy import configuration as haproxy
from engine.integrations.nginx import configuration as nginx
from engine.integrations.traefik import configuration as traefik
from engine.topology.proxy.directives import ConfigSource
from engine.topology.proxy.model import ProxyConfig


class ProxyProgram(NamedTuple):
    """The conventions of one proxy."""

    parse: Callable[[ConfigSource], ProxyConfig]
    file_options: tuple[str, ...]
    defaults: tuple[str, ...]
    prefix_option: str = ""
    in_prefix: str = ""
    """The default file below the prefix, for a program whose own prefix is compiled in."""

    def locate(self, source: ConfigSource, is_file: Callable[[str], bool]) -> ConfigSource:
        """Return ``source``, which has the working directory, with its main files and its prefix."""
        prefix = "".join(source.options(self.prefix_option)[-1:]) if self.prefix_option else ""
        home = source.environment.get("HOME", "")
        config = source.environment.get("XDG_CONFIG_HOME") or f"{home}/.config"
        named = source.options(*self.file_options)
        if "--resume" in source.words and is_file(saved := f"{config}/caddy/autosave.json"):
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


_NGINX_FILES = (
    "/etc/nginx/nginx.conf",
    "/usr/local/nginx/conf/nginx.conf",
    "/usr/local/openresty/nginx/conf/nginx.conf",
)
_APACHE_FILES = (
    "/etc/apache2/apache2.conf",
    "/etc/httpd/conf/httpd.conf",
    "/etc/apache2/httpd.conf",
    "/usr/local/apache2/conf/httpd.conf",
)
_HAPROXY_FILES = ("/etc/haproxy/haproxy.cfg", "/usr/local/etc/haproxy/haproxy.cfg")
_TRAEFIK_FILES = tuple(
    f"{base}traefik.{it}" for base in ("/etc/traefik/", "~/", "") for it in ("toml", "yaml", "yml")
)
UNSUPPORTED_SERVERS = frozenset({
    "lighttpd", "litespeed", "openlitespeed", "lshttpd", "varnishd", "h2o", "angie", "unitd",
    "hiawatha", "pound", "frankenphp", "kamal-proxy", "traffic_server",
})  # fmt: skip
"""The process names of web servers for whose configuration there is no parser."""
_PROGRAMS = {
    "nginx(?:-debug)?": ProxyProgram(nginx.parse, ("-c",), _NGINX_FILES, "-p", "conf/nginx.conf"),
    "openresty": ProxyProgram(nginx.parse, ("-c",), _NGINX_FILES[::-1], "-p", "conf/nginx.conf"),
    # The kernel cuts the name "/usr/sbin/apache2" at 15 characters.
    "apach(?:e2?)?|httpd(?:-prefork)?": ProxyProgram(
        apache.parse, ("-f",), _APACHE_FILES, "-d", "conf/httpd.conf"
    ),
    "caddy(?:_linux.*)?": ProxyProgram(
        caddy.parse, ("--config", "-config", "-c"), ("Caddyfile", "/etc/caddy/Caddyfile")
    ),
    "haproxy": ProxyProgram(haproxy.parse, ("-f",), _HAPROXY_FILES, "-C"),
    "traefik": ProxyProgram(traefik.parse, ("--configfile",), _TRAEFIK_FILES),
    "envoy": ProxyProgram(envoy.parse, ("-c", "--config-path"), ("/etc/envoy/envoy.yaml",)),
}


def program_named(name: str) -> ProxyProgram | None:
    """Return the proxy whose process has this name, or None."""
    return next(
        (it for key, it in _PROGRAMS.items() if re.fullmatch(key, name.rpartition("/")[2])), None
    )
