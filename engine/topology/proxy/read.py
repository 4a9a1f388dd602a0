"""Finds and reads the configuration of a running nginx or Apache."""

import os
import posixpath
from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from threading import Lock

from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.topology.proxy import apache, nginx
from engine.topology.proxy.directives import ConfigSource
from engine.topology.proxy.files import ConfigFiles
from engine.topology.proxy.model import ProxyConfig

_NGINX = (
    "/etc/nginx/nginx.conf",
    "/usr/local/nginx/conf/nginx.conf",
    "/usr/local/openresty/nginx/conf/nginx.conf",
)
_APACHE = (
    "/etc/apache2/apache2.conf",
    "/etc/httpd/conf/httpd.conf",
    "/etc/apache2/httpd.conf",
    "/usr/local/apache2/conf/httpd.conf",
)
_DEFAULT_FILES = {
    "nginx": _NGINX, "openresty": _NGINX[::-1], "apache2": _APACHE, "httpd": _APACHE,
    "/usr/sbin/apach": _APACHE,  # The kernel cuts the name of a process at 15 characters.
}  # fmt: skip
MAX_CACHED = 64
_cache: dict[object, tuple[ConfigFiles, ProxyConfig]] = {}
"""The least recently used configuration comes first."""
_cache_lock = Lock()


def config_of_processes(pids: Iterable[int]) -> ProxyConfig:
    """Return the configuration of the first nginx or Apache among ``pids``, or an empty one."""
    for process in (Path(f"/proc/{it}") for it in pids):
        try:
            program = _text(process / "comm").strip()
            if program not in _DEFAULT_FILES:
                continue
            words = _text(process / "cmdline").split("\0")
            variables = (it.partition("=") for it in _text(process / "environ").split("\0"))
            directory = str((process / "cwd").readlink())
        except PermissionError:
            return ProxyConfig(
                problems=("Only root can locate the files of another user's proxy.",)
            )
        except OSError:
            continue  # The process has exited.
        if words[0].startswith("nginx: "):  # nginx joins its arguments into one title.
            words = words[0].split()
        environment = {name: value for name, _, value in variables}
        return read_config(program, words, directory, environment, process / "root")
    return ProxyConfig()


def read_config(
    program: str, words: Sequence[str], directory: str, environment: Mapping[str, str], root: Path
) -> ProxyConfig:
    """Read the files below ``root`` of a ``program`` that was started with ``words`` in ``directory``."""
    key = (program, tuple(words), directory, frozenset(environment.items()), root)
    with _cache_lock:
        entry = _cache.get(key)
    if entry is None or not entry[0].is_current():
        files = ConfigFiles(root)
        entry = files, _parse(program, words, directory, environment, files)
    with _cache_lock:
        _cache.pop(key, None)
        _cache[key] = entry
        if len(_cache) > MAX_CACHED:
            del _cache[next(iter(_cache))]
    return entry[1]


def _parse(
    program: str,
    words: Sequence[str],
    directory: str,
    environment: Mapping[str, str],
    files: ConfigFiles,
) -> ProxyConfig:
    options, defaults = dict(pairwise(words)), _DEFAULT_FILES[program]
    is_apache = defaults is _APACHE
    prefix, named = (options.get(it, "") for it in (("-d", "-f") if is_apache else ("-p", "-c")))
    base = posixpath.join(directory, prefix)
    in_prefix = ["conf/httpd.conf" if is_apache else "conf/nginx.conf"] if prefix else []
    candidates = [
        posixpath.join(base, it) for it in ([named] if named else [*in_prefix, *defaults])
    ]
    main_file = next(filter(files.is_file, candidates), candidates[0])
    source = ConfigSource([main_file], files.include, words, environment, base if prefix else "")
    try:
        found = apache.parse(source) if is_apache else nginx.parse(source)
    except Malformed as error:
        return ProxyConfig(problems=(f"The configuration {main_file!r} was not read: {error}.",))
    return replace(
        found, files=tuple(dict.fromkeys(files.read)), problems=(*files.problems, *found.problems)
    )


def _text(path: Path) -> str:
    return os.fsdecode(path.read_bytes())
