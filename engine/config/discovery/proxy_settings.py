"""The host names and certificates in the configuration of a reverse proxy. Files are only read.

The names are candidates: discovery uses one only after the proxy has answered a request for it.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from engine.config.discovery.settings_files import MAX_FILES, MAX_SITES, lines_in
from engine.core.codec import Malformed
from engine.observe.topology.proxy.files import ConfigFiles
from engine.observe.topology.proxy.programs import program_named
from engine.observe.topology.proxy.read import read_config

MAX_CERTIFICATES = 32


class ProxyProcess(NamedTuple):
    """The program, arguments, environment and directories of a running reverse proxy."""

    program: str
    arguments: Sequence[str]
    environment: Mapping[str, str]
    directory: Path
    """Its working directory."""
    root: Path = Path("/")
    """Where its file system is visible from this process."""


class ProxySettings(NamedTuple):
    """The lines, site names and certificate paths in a reverse proxy's configuration."""

    lines: tuple[str, ...] = ()
    """They may contain passwords."""
    sites: tuple[str, ...] = ()
    certificates: tuple[str, ...] = ()
    """The paths of the certificates that it names or has stored."""


def read_proxy_settings(process: ProxyProcess) -> ProxySettings:
    """Read a reverse proxy's configuration, from the files on its command line or the default ones."""
    program = next(filter(program_named, re.split(r"[^a-z]+", process.program.lower())), "")
    config = read_config(
        program, process.arguments, str(process.directory), process.environment, process.root
    )
    files = ConfigFiles(process.root)
    certificates = [it for host in config.hosts for it in host.certificates]
    # Sites that were added through a proxy's API are in no file.
    if (proxy := program_named(program)) and proxy.stored_certificates:
        with suppress(Malformed):
            certificates += files.find(proxy.stored_certificates(process.environment))
    lines = [
        it for path in islice(_visible(files, config.files), MAX_FILES) for it in lines_in(path)
    ]
    # The files may have only a variable in the place of an address.
    upstreams = (it for host in config.hosts for each in host.locations for it in each.upstreams)
    return ProxySettings(
        (*lines, *map(str, dict.fromkeys(upstreams))),
        tuple(dict.fromkeys(it for host in config.hosts for it in host.names))[:MAX_SITES],
        tuple(
            str(process.root / it.lstrip("/"))
            for it in islice(filter(files.is_file, dict.fromkeys(certificates)), MAX_CERTIFICATES)
        ),
    )


def _visible(files: ConfigFiles, paths: Iterable[str]) -> Iterator[Path]:
    for path in filter(files.is_file, paths):
        with suppress(OSError):
            yield files.resolve(path)
