"""Reads the release, unit, variables, configuration and certificates of one service."""

import json
import os
import posixpath
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from functools import cache

from msgspec.structs import replace

from engine.core.types import ChangeKind
from engine.observe.changes.access_rules import has_restriction
from engine.observe.changes.certificates import describe_certificates
from engine.observe.changes.host import references
from engine.observe.changes.host.launch import (
    HostService,
    expand_words,
    format_variables,
    parse_variables,
    process_variables,
)
from engine.observe.changes.host.references import absolute, is_within
from engine.observe.changes.host.releases import (
    CODE_SUFFIXES,
    is_application_directory,
    is_system_path,
)
from engine.observe.changes.host.servers import Loading, Server, is_general_program, server_of
from engine.observe.changes.host.sqlite_format import database_names
from engine.observe.changes.ini_sections import sections_of
from engine.observe.changes.observer import ContentFormat, Part, WriteAccess
from engine.observe.changes.read.files import digest_text, ownership_of, real_path, user_name
from engine.observe.changes.read.host import git, releases
from engine.observe.changes.read.host.configuration import (
    MAX_FILES,
    ConfigurationSearch,
    FoundFile,
    find_program,
    server_check,
)
from engine.observe.changes.read.host.definitions import (
    SERVICE_MANAGERS,
    Definition,
    manager_of,
    manager_user,
)
from engine.observe.changes.read.host.dpkg import configuration_files
from engine.observe.changes.read.host.path_origins import PathOrigins
from engine.observe.changes.read.host.processes import (
    CLOCK_STEP_MS,
    MIN_CHILD_AGE_MS,
    Process,
    has_loaded,
    program_processes,
    read_only_files,
)
from engine.observe.changes.read.host.programs import program_part
from engine.observe.changes.read.host.proxies import ProxyLaunch, ProxySearch, proxy_of
from engine.observe.changes.read.host.watched_paths import WatchedPaths
from engine.observe.changes.read.host.writers import ServiceWriters, only_reads
from engine.observe.changes.store.program_copies import ProgramCopies
from engine.observe.changes.undo_risks import UNTESTED_CONFIGURATION
from engine.observe.host import clock as host_clock
from engine.observe.host import files as host_files
from engine.observe.host.as_user import is_other, permits
from engine.observe.host.processes import proc_text, process_tree, status_numbers
from engine.observe.host.users import (
    NOBODY,
    User,
    controller_of,
    format_users,
    parse_user,
    user_with_name,
)

PartKey = tuple[str, ChangeKind, str]
PROCESS_VARIABLES = "process environment"
REPLACE_WAIT_S = 0.1
"""An editor that replaces a file leaves it missing for less than this."""
_FILE_KINDS = (ChangeKind.CONFIG, ChangeKind.ENVIRONMENT, ChangeKind.UNIT, ChangeKind.CERTIFICATE)
_VENDOR_DIRECTORIES = (
    *("/usr/lib/", "/lib/", "/usr/share/"),
    *(path for it in SERVICE_MANAGERS.all.values() for path in it.generated_paths),
)
"""Files in these directories come from a package or a generator, and are not restored."""


@dataclass
class ServiceMemory:
    """What earlier scans have found out about a service, which its processes may no longer show."""

    definition: Definition = field(default_factory=Definition)
    processes: Sequence[Process] = ()
    user: str = ""
    declared: set[str] = field(default_factory=set[str])
    """The names of all variables that a file has set."""
    uses: dict[str, FoundFile] = field(default_factory=dict[str, FoundFile])
    scanned_ms: int = 0
    created: set[str] = field(default_factory=set[str])
    """The files that have appeared between two scans."""
    missing: set[str] = field(default_factory=set[str])
    """The paths that the last scan looked for and did not find."""


class ServiceScan:
    """One reading of a service. It is valid until one of its ``paths`` or the main process changes."""

    def __init__(
        self,
        name: str,
        service: HostService,
        pids: Sequence[int],
        memory: ServiceMemory,
        known: Mapping[PartKey, Part],
        paths: WatchedPaths,
        copies: ProgramCopies | None = None,
    ) -> None:
        self._copies = copies
        self.name, self.pids, self.paths = name, pids, paths
        self._service, self._memory = service, memory
        self._known = {key: it for key, it in known.items() if key[0] == name}
        self._parts: dict[PartKey, tuple[Part, Loading]] = {}
        self._commands: list[tuple[str, ...]] = []
        self._variables: dict[str, str] = {}
        self._directory = ""
        self._origins = PathOrigins(paths, None)
        self._owner: User | None = None
        """The user besides root whose manager runs the service, and who chose its name and program."""
        self._launch_author: User | None = None
        """The user besides root who can edit the service's definition or its variables."""
        self._unsafe_check: tuple[str, ...] = ()
        self._writers = ServiceWriters(pids)
        self.search = ConfigurationSearch(paths)
        self.server: Server | None = None
        self.removed: list[PartKey] = []
        self.links: list[str] = []
        self.programs: list[str] = []
        """The service's executables and scripts."""
        self.code_directories: dict[str, bool] = {}
        """The directories with the service's code, each with whether it is in a release or checkout."""
        self.user: User | None = None
        """The user who runs the service, if that is known."""
        self.named_paths: list[str] = []
        """The paths in the service's commands, variables and configuration that may be databases."""
        self.is_settled = True
        """False if the processes were too young to show everything."""

    def run(
        self,
        unit_directories: Sequence[str] | None,
        php_roots: Sequence[str],
        root_choosers: Mapping[str, User] | None = None,
    ) -> None:
        """Read the service. ``php_roots`` are the document roots whose scripts the service runs.

        ``root_choosers`` has the user who chose each of them that root has not named.
        """
        started_ms = int(host_clock.time_s() * 1000)
        if self._service.discover:
            self._read_everything(unit_directories, php_roots, root_choosers or {})
        else:
            for pattern in self._service.files:
                self.search.add(pattern, FoundFile())
            self._read_files(self._read_releases((), ()))
        self._memory.scanned_ms, self._memory.missing = started_ms, self.paths.missing()

    def _read_everything(
        self,
        unit_directories: Sequence[str] | None,
        php_roots: Sequence[str],
        root_choosers: Mapping[str, User],
    ) -> None:
        self._read_launch(unit_directories)
        self._find_configuration()
        choosers = {**root_choosers, **self.search.root_choosers}
        roots = (
            list(self.search.document_roots) if self.server and self.server.is_web_server else []
        )
        if self.server and self.server.can_run_php and not self.search.passes_to_php:
            php_roots = roots
        directories = self._application_directories()
        for directory in directories:
            self.search.add_application(
                directory, is_php=False, chosen_by=self._origins.release_chooser(directory)
            )
        if self.server is None and self._directory.startswith(_VENDOR_DIRECTORIES):
            self.search.add_application(
                self._directory,
                is_php=False,
                chosen_by=self._origins.release_chooser(self._directory),
                is_wanted=lambda it: (
                    _is_linked_setting(it) and real_path(it) not in self.search.files
                ),
            )
        for root in php_roots:
            # Frameworks keep their settings above the public directory.
            is_public = posixpath.basename(root) in ("public", "web", "webroot", "pub")
            for directory in (root, posixpath.dirname(root))[: 1 + is_public]:
                self.search.add_application(
                    directory, is_php=True, chosen_by=self._owner, named_by=choosers.get(root)
                )
        for root in (*roots, *php_roots):
            self._origins.add([root], choosers.get(root) or self._owner)
        self._origins.add([self._service.release_link], None)
        checkouts = self._read_releases(directories, [*roots, *php_roots])
        listed = (it for it in php_roots if _may_list(choosers.get(it), it))
        self.code_directories = {
            it: self._is_released(it, checkouts) for it in (*directories, *listed)
        }
        self._read_programs(checkouts)
        self._read_files(checkouts)
        self._read_process_variables()
        texts = [" ".join(words) for _, words in self._started_programs()]
        texts += (*self._variables.values(), *map(self.paths.text, self.search.files))
        self.named_paths = [absolute(self._directory, it) for it in database_names(texts)]

    def parts(self) -> Iterator[Part]:
        """Yield the parts, after checking whether the service has loaded those that it had not."""
        for key, (part, loading) in self._parts.items():
            if not part.is_loaded and self._has_loaded(part, loading):
                self._parts[key] = (replace(part, is_loaded=True), loading)
            yield self._parts[key][0]

    def _has_loaded(self, part: Part, loading: Loading) -> bool:
        if "link" in part.restore and self.pids and loading is not Loading.AT_ONCE:
            family = list(process_tree(self.pids[0]))
            if releases.runs_from(family, part.name):
                return True
        path = part.name if part.kind is not ChangeKind.RELEASE else ""
        return has_loaded(self.pids, loading, part.changed_ms, path)

    def _add(self, part: Part | None, loading: Loading) -> None:
        if part is not None:
            earlier = self._known.get(part.key)
            # A file that was only touched is still loaded.
            is_loaded = bool(earlier and earlier.is_loaded and earlier.content == part.content)
            self._parts[part.key] = (replace(self._with_users(part), is_loaded=is_loaded), loading)

    def _with_users(self, part: Part) -> Part:
        """Add the service's user to a part, and check that a release's undo exceeds nobody's rights."""
        if not part.restore:
            return part
        restore = {
            **part.restore,
            **({"user": format_users(self.user)} if is_other(self.user) else {}),
        }
        if part.kind is ChangeKind.RELEASE:
            path = f"{part.name}/.git" if "checkout" in restore else part.name
            is_roots = controller_of([posixpath.dirname(path)]) is None
            chooser = self._origins.release_chooser(part.name) if is_roots else None
            if chooser:
                part = replace(part, chosen_by=format_users(chooser))
            with suppress(OSError):
                if chooser or not self.paths.reader.can_restore(path, (), self.user):
                    part = replace(part, is_read_only=True)
        return replace(part, restore=restore)

    def _read_launch(self, unit_directories: Sequence[str] | None) -> None:
        memory = self._memory
        if manager := manager_of(self._service):
            memory.definition = manager.read_definition(
                self._service, self.pids, self.paths, memory.definition, unit_directories
            )
        if running := program_processes(self.pids):
            memory.processes = running
            memory.user = "".join(map(user_name, status_numbers(running[-1].pid, "Uid")[:1]))
            self.is_settled = (
                host_clock.time_s() * 1000 - running[0].started_ms >= 2 * MIN_CHILD_AGE_MS
            )
        launch = memory.definition.launch
        self._owner = self._manager_owner()
        self.user = self.search.observed = self._owner or self._service_user()
        self._origins = PathOrigins(self.paths, self.user)
        self._writers = ServiceWriters(self.pids, self.user)
        author = self._origins.author_of(memory.definition.files) or self._owner
        self._variables = dict(launch.variables)
        for pattern in launch.variable_files:
            use = FoundFile(loading=Loading.MAIN_PROCESS, is_variables=True, chosen_by=author)
            self.search.add(absolute("", pattern), use)
        for path in self.search.files:
            self._variables |= parse_variables(self.paths.text(path))
        self._launch_author = self._origins.author_of(self.search.files) or author
        self._commands = [expand_words(it, self._variables) for it in launch.commands if it]
        self._directory = launch.directory or "".join(it.directory for it in memory.processes[-1:])
        self._origins.add_launch(launch, author, list(self.search.files), self._commands)

    def _manager_owner(self) -> User | None:
        if self._service.owner:
            owner = manager_user(self._service)
        else:  # Root's supervisord may give its socket to a user, but not its main file.
            owner = controller_of(filter(None, [self._memory.definition.supervisor_file]))
        return owner if is_other(owner) else None

    def _service_user(self) -> User | None:
        """Return the user of the service's process, or else the last known or the declared one."""
        processes, name = self._memory.processes, self._memory.definition.launch.user
        servers = [it for it in processes if server_of(it.executable)]
        seen = [it.user for it in servers[:1] or processes[-1:]]
        seen += (parse_user(it.restore.get("user", "")) for it in self._known.values())
        user = next(filter(None, seen), None)
        # A new process is root until its manager has changed the user.
        return (user_with_name(name) or NOBODY) if name and not (user and user.uid) else user

    def _started_programs(self) -> list[tuple[str, tuple[str, ...]]]:
        """Return each executable with its command. Those of the definition also hold while it is down."""
        declared = [(it[0], it) for it in self._commands if it]
        return declared + [(it.executable, it.words) for it in self._memory.processes]

    def _find_configuration(self) -> None:
        launch, started = self._memory.definition.launch, self._started_programs()
        use = FoundFile()
        for program, words in started:
            if server := server_of(program):
                can_reload = launch.can_reload and server.loading is not Loading.MAIN_PROCESS
                use = FoundFile(
                    loading=server.loading,
                    validate=server_check(server, program, words, self._directory, ""),
                    validate_as=self.user,
                    chosen_by=self._owner or self._origins.program_chooser(program),
                    activate="reload" if can_reload else "",
                )
                self.server = server
                if not proxy_of(program):
                    self.search.add_server(
                        server, program, words, self._directory, use, self._origins.chooser
                    )
                break
        self._find_proxy_files(use)
        for _, words in started:
            for token in references.settings_arguments(words):
                path = absolute(self._directory, token)
                if not (self.server and host_files.is_directory(path)):
                    self._add_named(path, use)
            for token in filter(references.is_certificate, references.tokens_of(words)):
                self.search.add_certificate(absolute(self._directory, token), use)
        for pattern in self._service.files:
            self.search.add(pattern, replace(use, chosen_by=None))
        if use.validate and not (self.user and self.user.uid):
            read = (path for path, it in self.search.files.items() if it.validate)
            if controller_of((use.validate[0], *read, *self.search.wildcard_directories)):
                self._unsafe_check = use.validate
        if self.server is None:
            self._find_by_convention([it for it, _ in started if not is_general_program(it)])

    def _find_proxy_files(self, use: FoundFile) -> None:
        if self.server and not proxy_of(self.server.name):
            return
        for program, launch in self._proxy_launches():
            if proxy := proxy_of(program):
                by = self._owner or self._origins.program_chooser(program)
                search = ProxySearch(self.search, self.paths, replace(use, chosen_by=by))
                search.add(proxy, launch, self._origins.chooser)
        for pattern in self.server.further if self.server else ():
            self.search.add(pattern, use)

    def _proxy_launches(self) -> Iterator[tuple[str, ProxyLaunch]]:
        """Yield each proxy as its definition starts it, and as it runs or last ran."""
        directory = self._memory.definition.launch.directory or "/"
        for words in (it for it in self._commands if it and proxy_of(it[0])):
            yield words[0], ProxyLaunch(words, directory, self._variables, self._launch_author)
        for it in (each for each in self._memory.processes if proxy_of(each.executable)):
            environ = proc_text(it.pid, "environ") if self.pids else ""
            variables = process_variables(environ) or self._variables
            by = it.user if is_other(it.user) else self._launch_author
            yield it.executable, ProxyLaunch(it.words, it.directory, variables, by)

    def _add_named(self, path: str, use: FoundFile) -> None:
        self.search.add(path, replace(use, chosen_by=self._origins.chooser(path)))

    def _find_by_convention(self, programs: Sequence[str]) -> None:
        use = FoundFile(chosen_by=self._owner)
        for name, value in self._variables.items():
            if value.startswith("/") and (
                references.is_certificate(value)
                or value.endswith(references.SETTINGS_SUFFIXES)
                or ("CONF" in name.upper() and references.has_settings_suffix(value))
            ):
                self._add_named(absolute("", value), use)
        for process in self._memory.processes if self.pids else ():
            for path in read_only_files(process.pid):
                if path.endswith(references.SETTINGS_SUFFIXES) and not path.startswith("/usr/"):
                    self._add_named(path, use)
        for program in programs:
            for path in configuration_files(find_program(program)):
                self.search.add(path, use)
        stem = self._service.unit.removesuffix(".service").partition("@")[0]
        names = {posixpath.basename(it): self._origins.program_chooser(it) for it in programs}
        for name, chooser in {**names, self.name: None, stem: None}.items():
            by = self._owner or chooser
            if name and not is_general_program(name):
                patterns = (f"/etc/{name}.*", f"/etc/{name}/*", f"/etc/{name}/*.d/*")
                for path in (it for pattern in patterns for it in self.paths.glob(pattern)):
                    if references.has_settings_suffix(path):
                        self.search.add(path, replace(use, is_optional=".d/" in path, chosen_by=by))

    def _code_paths(self) -> list[str]:
        """Return the absolute paths in the service's commands, and its scripts."""
        found: list[str] = []
        for program, words in self._started_programs():
            found.append(program if "/" in program else find_program(program))
            tokens = references.tokens_of(words)
            found += [it for it in tokens if it.startswith("/") or it.endswith(CODE_SUFFIXES)]
        return list(dict.fromkeys(filter(None, (absolute(self._directory, it) for it in found))))

    def _application_directories(self) -> list[str]:
        if self.server is not None:
            return []
        # Without a directory of its own, a program inherits that of supervisord.
        is_own = self._memory.definition.launch.directory or not self._service.program
        found = [self._directory] if is_own else []
        for _, words in self._started_programs():
            tokens = references.tokens_of(words)
            pairs = zip(tokens, tokens[1:], strict=False)  # noqa: RUF007
            found += [path for it, path in pairs if it in ("cd", "--chdir", "--app-dir")]
        if not any(map(is_application_directory, found)):
            scripts = [it for it in self._code_paths() if it.endswith(CODE_SUFFIXES)]
            found = [posixpath.dirname(it) for it in scripts if self.paths.watch(it)]
        found = [self._through_link(absolute(self._directory, it)) for it in found]
        return list(filter(is_application_directory, dict.fromkeys(found)))[: releases.MAX_RELEASES]

    def _through_link(self, directory: str) -> str:
        """Return a release's own directory as a path through its link, which stays the same."""
        named = references.tokens_of([word for it in self._commands for word in it])
        is_declared = directory in (*named, self._memory.definition.launch.directory)
        if directory and not is_declared and (link := releases.link_beside(directory)):
            inside = os.path.relpath(directory, posixpath.dirname(real_path(link)))
            return absolute(link, inside.partition("/")[2])
        return directory

    def _read_releases(self, directories: Sequence[str], roots: Sequence[str]) -> list[str]:
        """Read the release links and the checkouts, and return the checkouts."""
        earlier = {
            it.name: it
            for it in self._known.values()
            if it.kind is ChangeKind.RELEASE and it.restore
        }
        code = [] if self.server else self._code_paths()
        code = [it for it in code if it not in self.search.files and references.may_be_settings(it)]
        code += [it for it, _ in self._started_programs() if it.startswith("/")]
        served = releases.find_links(roots)
        configured = releases.find_links([self._service.release_link]) or [
            self._service.release_link
        ]
        found = [*filter(None, configured), *releases.find_links([*directories, *code]), *served]
        self.links = list(
            dict.fromkeys((*found, *(k for k, it in earlier.items() if "link" in it.restore)))
        )
        for link in self.links:
            self.paths.watch(link)
            self.paths.watch(posixpath.dirname(link))
            loading = Loading.AT_ONCE if link in served else Loading.MAIN_PROCESS
            self._add(releases.link_part(self.name, link, earlier.get(link), self.paths), loading)
        plain = [it for it in (*directories, *roots) if not self._is_released(it, ())]
        checkouts = releases.find_checkouts(plain, self.paths)
        if not self.pids:
            checkouts += [
                k for k, it in earlier.items() if "checkout" in it.restore and k not in checkouts
            ]
        for checkout in checkouts:
            is_served = any(is_within(real_path(it), checkout) for it in roots)
            part = releases.checkout_part(
                self.name, checkout, earlier.get(checkout), self.paths, self.user
            )
            self._add(part, Loading.AT_ONCE if is_served else Loading.UNKNOWN)
        return checkouts

    def _is_released(self, path: str, checkouts: Sequence[str]) -> bool:
        real = real_path(path)
        targets = [real_path(it) for it in self.links]
        is_older = bool(self.links) and releases.link_beside(real) in self.links
        return is_older or any(is_within(real, it) for it in (*targets, *checkouts))

    def _read_programs(self, checkouts: Sequence[str]) -> None:
        """Read the executables and scripts that belong to no package or release."""
        started = [it if "/" in it else find_program(it) for it, _ in self._started_programs()]
        if all(is_general_program(it.executable) for it in self._memory.processes):
            # A start script that has not yet run its program does not show it.
            started += filter(None, (it.restore.get("program") for it in self._known.values()))
        scripts = [it for it in self._code_paths() if it.endswith(CODE_SUFFIXES)]
        self.programs = list(
            dict.fromkeys(absolute(self._directory, it) for it in (*started, *scripts))
        )
        seen: set[str] = set()
        for path in filter(None, self.programs):
            real = real_path(path)
            if real in seen or is_system_path(real) or path in self.search.files:
                continue
            seen.add(real)
            is_tracked = any(
                is_within(real, it) and git.is_tracked(it, real, self.paths) for it in checkouts
            )
            if is_tracked or self._is_released(path, ()) or not self.paths.read(path):
                continue
            with suppress(OSError):
                part = program_part(self.name, path, self.paths.reader, self._copies)
                self._add(part, Loading.UNKNOWN)

    def _read_files(self, checkouts: Sequence[str]) -> None:
        memory, definition = self._memory, self._memory.definition
        wanted: dict[str, tuple[ChangeKind, FoundFile]] = {}
        for index, path in enumerate(() if definition.section else definition.files):
            use = FoundFile(loading=Loading.MAIN_PROCESS, is_optional=index > 0)
            wanted[path] = (ChangeKind.UNIT, use)
        for path, use in self.search.files.items():
            if path == definition.supervisor_file:
                continue  # Only the program's own section counts.
            is_variables = use.is_variables or references.is_variables_file(path)
            wanted.setdefault(
                path, (ChangeKind.ENVIRONMENT if is_variables else ChangeKind.CONFIG, use)
            )
        wanted |= {
            path: (ChangeKind.CERTIFICATE, it) for path, it in self.search.certificates.items()
        }
        for path, (kind, use) in wanted.items():
            if self._is_created((self.name, kind, path), use):
                memory.created.add(path)
            memory.uses[path] = use
            self._read_file(path, kind, use, checkouts)
        # A broken file may hide the files that it includes, and a stopped process shows none.
        for key, part in self._known.items():
            if key not in self._parts and part.kind in _FILE_KINDS and part.name.startswith("/"):
                if "section" in part.restore:
                    self._read_section(part.restore["section_file"], part.restore["section"])
                elif definition.section and part.name == definition.files[0]:
                    continue  # The file has gained another program, whose edits are not ours to undo.
                elif self._is_missing(part.name):
                    self.removed.append(key)
                    memory.uses.pop(part.name, None)
                else:
                    use = memory.uses.get(part.name) or _use_of(part)
                    self._read_file(part.name, part.kind, use, checkouts)
        if definition.section:
            self._read_section(definition.files[0], definition.section)
        self._permit_aliases()
        self._mark_restricting_includes()

    def _mark_restricting_includes(self) -> None:
        """Note the includes of files with access rules."""
        files = [it for it in self._parts.values() if it[0].kind is ChangeKind.CONFIG]
        restricts = cache(has_restriction)
        for part, loading in files:
            includes = references.references_in(part.content.decode(errors="replace")).includes
            found = tuple(
                pattern
                for pattern in dict.fromkeys(includes[:MAX_FILES])
                if any(
                    fnmatchcase(it.name, f"*/{pattern.lstrip('./')}") and restricts(it.content)
                    for it, _ in files
                )
            )
            self._parts[part.key] = (replace(part, restricting_includes=found), loading)

    def _permit_aliases(self) -> None:
        """Keep a file that root has named restorable, although a user's link leads to it too."""
        files = [it for it in self._parts.values() if "file" in it[0].restore]
        named = {it.restore["file"] for it, _ in files if not (it.chosen_by or it.is_read_only)}
        for part, loading in files:
            if part.restore["file"] in named:
                self._parts[part.key] = (replace(part, chosen_by="", is_read_only=False), loading)

    def _is_created(self, key: PartKey, use: FoundFile) -> bool:
        """Check whether a file has appeared since the last scan, rather than only been discovered."""
        path, memory = key[2], self._memory
        was_sought = use.is_optional or path in memory.missing
        if not (was_sought and memory.scanned_ms) or key in self._known or path in memory.uses:
            return False
        # A file that came with a release is removed by undoing the release.
        if any(is_within(path, it) for it in self.links):
            return False
        with suppress(OSError):
            # A file that was only edited leaves its directory as it is.
            times = (
                host_files.status(it, follow=False).st_ctime_ns
                for it in (path, f"{posixpath.dirname(path)}/")
            )
            return min(times) // 1_000_000 >= memory.scanned_ms - CLOCK_STEP_MS
        return False

    def _is_missing(self, path: str) -> bool:
        for wait_s in (0, REPLACE_WAIT_S):
            host_clock.sleep(wait_s)
            try:
                host_files.status(path)
            except FileNotFoundError:
                continue
            except OSError:
                pass
            return False
        self.paths.watch(path)
        return True

    def _read_file(
        self, path: str, kind: ChangeKind, use: FoundFile, checkouts: Sequence[str]
    ) -> None:
        file = self.paths.read(path)
        if file is None:
            return
        # The manager's user may have pointed the service to a third user's directory.
        owner = self._owner.uid if self._owner and use.chosen_by else 0
        try:
            part = self.paths.reader.part(
                self.name,
                kind,
                path,
                validate=use.validate,
                activate=use.activate,
                named_by=use.named_by or owner,
                chosen_by=use.chosen_by,
                observed=self.user,
            )
        except OSError:
            return
        restore, earlier = dict(part.restore), self._known.get(part.key)
        if kind is ChangeKind.ENVIRONMENT:
            self._memory.declared |= parse_variables(file.text).keys()
        if kind is ChangeKind.CERTIFICATE:
            text, version = describe_certificates(file.data) or ("", "")
            shown = ContentFormat.TEXT if text else ContentFormat.SECRET
            content = text.encode() or digest_text(file.data)
            part, restore = replace(part, content=content, format=shown, version=version), {}
        elif file.real_path.startswith(_VENDOR_DIRECTORIES) or any(
            is_within(file.real_path, it) and git.is_tracked(it, file.real_path, self.paths)
            for it in checkouts
        ):
            restore = {}
        if restore:
            for link in self.links:
                if is_within(file.real_path, target := real_path(link)):
                    restore["file"] = link + file.real_path[len(target) :]
                    restore["real_path"] = file.real_path
                    # Moving the link back restores the file without a write.
                    part = replace(part, is_read_only=not file.may_be_restored())
            if path in self._memory.created or (earlier and "created" in earlier.restore):
                restore["created"] = path
            if kind is not ChangeKind.UNIT and not self._only_reads(use, file.data):
                before = earlier.write_access if earlier else WriteAccess.NONE
                access = self._writers.access(path, file, before, is_variables=use.is_variables)
                part = replace(part, write_access=access)
        # A release may be built long before its link is moved, and only then do its files appear.
        moved = (it for it, _ in self._parts.values() if "link" in it.restore)
        times = [it.changed_ms for it in moved if is_within(path, it.name)]
        part = replace(part, changed_ms=max([part.changed_ms, *times]))
        if path.endswith(".php"):
            use = replace(use, loading=Loading.AT_ONCE)
        self._add(self._with_test(replace(part, restore=restore), use), use.loading)

    def _only_reads(self, use: FoundFile, content: bytes) -> bool:
        """Check whether a file configures a known server or proxy, and not an application in it."""
        programs = (it for it, _ in self._started_programs())
        return use.loading is not Loading.AT_ONCE and any(
            only_reads(it, content) for it in programs
        )

    def _with_test(self, part: Part, use: FoundFile) -> Part:
        """Add the user who tests a restored file, or replace a test that root must not run by a risk."""
        if "validate" not in part.restore:
            return part
        if use.validate == self._unsafe_check:
            restore = {**part.restore, "validate": "[]"}
            return replace(part, restore=restore, replacement_risks=(UNTESTED_CONFIGURATION,))
        return replace(part, restore={**part.restore, "validate_as": format_users(use.validate_as)})

    def _read_section(self, path: str, section: str) -> None:
        file = self.paths.read(path)
        whole = file.data.decode(errors="surrogateescape") if file else ""
        if file and (text := sections_of(whole).get(section)):
            part = Part(
                service=self.name,
                kind=ChangeKind.UNIT,
                name=f"{path} [{section}]",
                content=text.encode(errors="surrogateescape"),
                author=user_name(file.uid),
                changed_ms=file.changed_ms,
                restore={"section_file": file.real_path, "section": section, **ownership_of(file)},
                is_read_only=not file.may_be_restored(),
            )
            self._add(part, Loading.MAIN_PROCESS)

    def _read_process_variables(self) -> None:
        """Read the variables of the running program that no file sets, such as those from a wrapper."""
        memory = self._memory
        memory.declared |= self._variables.keys()
        if not (self.pids and memory.processes and self.is_settled) or self.server:
            return
        process = memory.processes[-1]
        variables = process_variables(proc_text(process.pid, "environ"))
        if variables is None:
            return
        # Until the next start, the process still has the variables of the files' earlier versions.
        sources = (ChangeKind.ENVIRONMENT, ChangeKind.UNIT)
        edits = [it.changed_ms for it, _ in self._parts.values() if it.kind in sources]
        if any(it > process.started_ms for it in edits):
            return
        from_manager = {"HOME", "USER", "LOGNAME", "SHELL", "LANG", "PATH"}
        own = {k: it for k, it in variables.items() if k not in memory.declared | from_manager}
        part = Part(
            service=self.name,
            kind=ChangeKind.ENVIRONMENT,
            name=PROCESS_VARIABLES,
            content=format_variables(own),
            format=ContentFormat.VARIABLES,
        )
        self._add(part, Loading.AT_ONCE)


def _may_list(user: User | None, directory: str) -> bool:
    """Check whether ``user`` can list a directory. None stands for root."""
    with suppress(OSError):
        return not is_other(user) or permits(user, directory, os.R_OK | os.X_OK)
    return False


def _use_of(part: Part) -> FoundFile:
    """Return how a service uses a file, according to the part that was saved before a restart."""
    return FoundFile(
        validate=tuple(json.loads(part.restore.get("validate", "[]"))),
        activate=part.restore.get("activate", ""),
        validate_as=parse_user(part.restore.get("validate_as", "")),
        # A file that was withheld stays withheld.
        chosen_by=NOBODY
        if part.format is ContentFormat.SECRET and not part.restore
        else parse_user(part.chosen_by),
    )


def _is_linked_setting(path: str) -> bool:
    """Check whether a packaged application links to local settings. Its other files change with the package."""
    return references.has_settings_suffix(path) and not real_path(path).startswith(
        _VENDOR_DIRECTORIES
    )
