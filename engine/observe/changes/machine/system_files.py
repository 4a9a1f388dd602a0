"""The extension point through which a system's manager names its own files on a machine. No I/O."""

from collections.abc import Mapping
from typing import NamedTuple

from engine.core.integrations import ExtensionPoint


class SystemFiles(NamedTuple):
    """One technology's share of a machine's files. Patterns may contain wildcards."""

    resolver: tuple[str, ...]
    """The patterns of the files that affect name resolution."""
    jobs: tuple[str, ...]
    """The patterns of the files that schedule jobs."""
    before_command: Mapping[str, str]
    """By directory, a regular expression for the text before a job's command in the files there."""
    definitions: Mapping[str, tuple[str, ...]]
    """The patterns of the files that define services, by the subject under which a change is shown."""
    state_directories: tuple[str, ...]
    """The directories that the technology itself fills at run time, each with a final slash."""


SYSTEM_FILES = ExtensionPoint[SystemFiles]("system_files")
