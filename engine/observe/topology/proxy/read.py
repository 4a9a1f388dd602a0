"""Finds and reads the configuration of a running reverse proxy."""

import os
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from threading import Lock

from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.core.integrations import Role, integration_of, is_namesake
from engine.observe.host.files import read_bytes, read_link
from engine.observe.host.processes import proc_path
from engine.observe.host.readings import current_host
from engine.observe.topology.proxy.containers import ContainerList
from engine.observe.topology.proxy.contents import ServedContents
from engine.observe.topology.proxy.directives import MAX_DEPTH, ConfigSource
from engine.observe.topology.proxy.files import ConfigFiles
from engine.observe.topology.proxy.model import ProxyConfig
from engine.observe.topology.proxy.programs import ProxyProgram, program_named

MAX_CACHED = 64
_cache: dict[object, tuple[ConfigFiles, ContainerList, ServedContents, ProxyConfig]] = {}
"""The least recently used configuration comes first. A recording has entries of its own."""
_cache_lock = Lock()


def config_of_processes(pids: Iterable[int]) -> ProxyConfig:
    """Return the configuration of the first reverse proxy among ``pids``, or an empty one."""
    unsupported = ""
    for process in (Path(proc_path(it)) for it in pids):
        try:
            program = _text(process / "comm").strip()
            if (proxy := program_named(program)) is None:
                unsupported = program if integration_of(program, Role.PROXY) else unsupported
                continue
            words = _text(process / "cmdline").split("\0")
            if is_namesake(program, words.copy):
                continue
            variables = (it.partition("=") for it in _text(process / "environ").split("\0"))
            directory = read_link(str(process / "cwd"))
            jail = Path(read_link(str(process / "root")))
        except PermissionError:
            return ProxyConfig(
                problems=("Only root can locate the files of another user's proxy.",)
            )
        except OSError:
            continue  # The process has exited.
        if not words[0] or words[0].startswith(proxy.helper_titles):
            continue  # Only the main process has the arguments.
        environment = {name: value for name, _, value in variables}
        # A proxy reads its files before it calls chroot, so they may be above its present root.
        roots = (
            Path(process, "root", *[".."] * it) for it in range(min(len(jail.parts), MAX_DEPTH))
        )
        configs = (read_config(program, words, directory, environment, it) for it in roots)
        first = next(configs)
        return (
            first if first.files or first.hosts else next((it for it in configs if it.files), first)
        )
    return ProxyConfig(unsupported_program=unsupported)


def read_config(
    program: str, words: Sequence[str], directory: str, environment: Mapping[str, str], root: Path
) -> ProxyConfig:
    """Read the files below ``root`` of a ``program`` that was started with ``words`` in ``directory``."""
    if (proxy := program_named(program)) is None:
        return ProxyConfig()
    if proxy.title and words and words[0].startswith(proxy.title):
        words = words[0].split()
    key = (current_host(), program, tuple(words), directory, frozenset(environment.items()), root)
    with _cache_lock:
        entry = _cache.get(key)
    if entry is None or not all(it.is_current() for it in entry[:3]):
        containers = ContainerList(files := ConfigFiles(root))
        source = ConfigSource(
            (), files.include, words, environment, directory, files.find, containers.read
        )
        contents = ServedContents(root)
        config = _parse(proxy, source._replace(holds=contents.holds), files)
        entry = files, containers, contents, replace(config, program=program)
    with _cache_lock:
        _cache.pop(key, None)
        _cache[key] = entry
        if len(_cache) > MAX_CACHED:
            del _cache[next(iter(_cache))]
    return entry[3]


def _parse(program: ProxyProgram, source: ConfigSource, files: ConfigFiles) -> ProxyConfig:
    source = program.locate(source, files.is_file)
    try:
        found = program.parse(source)
    except Malformed as error:
        found = ProxyConfig(
            problems=(f"The configuration {source.main_files[0]!r} was not read: {error}.",)
        )
    return replace(
        found, files=tuple(dict.fromkeys(files.read)), problems=(*files.problems, *found.problems)
    )


def _text(path: Path) -> str:
    return os.fsdecode(read_bytes(str(path)))
