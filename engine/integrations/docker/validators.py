"""The commands with which well-known servers check their own configuration. No I/O."""

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple


class _Check(NamedTuple):
    arguments: tuple[str, ...]
    options: tuple[str, ...] = ()
    """The server's options that the check also needs, such as the path of the configuration."""
    program: str = ""
    """The program that checks, if it is not the server's own."""


_NGINX = _Check(("-t",), ("-c", "-p", "-g"))
_CHECKS = {
    "nginx": _NGINX,
    "openresty": _NGINX,
    "haproxy": _Check(("-c",), ("-f",)),
    "httpd": _Check(("-t",), ("-f", "-d")),
    "httpd-foreground": _Check(("-t",), ("-f", "-d"), "httpd"),
    "apache2-foreground": _Check(("-t",), ("-f", "-d"), "apache2ctl"),
    "apache2ctl": _Check(("-t",), ("-f", "-d")),
    "caddy": _Check(("validate",), ("--config", "--adapter", "--envfile")),
    "php-fpm": _Check(("-t",), ("-y", "--fpm-config", "-c")),
    "envoy": _Check(("--mode", "validate"), ("-c", "--config-path")),
}


def validation_command(entrypoint: Sequence[str], command: Sequence[str]) -> tuple[str, ...]:
    """Return the command that checks the configuration of a container's server, or ``()``.

    The entry point stays in front of the server, because it may generate files from templates.
    """
    words = [*entrypoint, *command]
    for index in dict.fromkeys((0, len(entrypoint))):
        check = _CHECKS.get(words[index].rpartition("/")[2]) if index < len(words) else None
        if check is None:
            continue
        options: list[str] = []
        for word, value in pairwise((*words[index + 1 :], "")):
            if word.partition("=")[0] in check.options:
                options += (word,) if "=" in word else (word, value)
        return (*words[:index], check.program or words[index], *check.arguments, *options)
    return ()
