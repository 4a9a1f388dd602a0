"""Finds the configuration files, variable files and certificates that a service reads."""

import posixpath
import re
from collections.abc import Callable, Iterable, Sequence

import msgspec

from engine.observe.changes.host import references
from engine.observe.changes.host.references import absolute
from engine.observe.changes.host.servers import Loading, Server, check_arguments, options_in
from engine.observe.changes.read.host.watched_paths import WatchedPaths
from engine.observe.host import files as host_files
from engine.observe.host import identity
from engine.observe.host.as_user import SYSTEM_PATH
from engine.observe.host.users import User, controller_of, user_with_id
from engine.observe.host.whole_files import FileContent

MAX_FILES = 200
"""Maximum number of configuration files of one service."""
MAX_TOTAL_BYTES = 4 << 20
"""No more files are added once those of one service have this size."""
MAX_CERTIFICATES = 64
MAX_DOCUMENT_ROOTS = 16
_CODE = (".py", ".php", ".js", ".rb", ".exs", ".lua", ".json")


class FoundFile(msgspec.Struct, frozen=True, kw_only=True):
    """How a service uses one file."""

    loading: Loading = Loading.UNKNOWN
    validate: tuple[str, ...] = ()
    activate: str = ""
    named_by: int = 0
    """The owner of the file that refers to this one."""
    is_optional: bool = False
    """Whether a wildcard or a convention selects the file, so that the service also runs without it."""
    is_variables: bool = False
    chosen_by: User | None = None
    """The user who could have named any other path instead. None for root."""
    validate_as: User | None = None


class ConfigurationSearch:
    """Collects the files of one service, and follows their references to other files."""

    def __init__(self, paths: WatchedPaths) -> None:
        self._paths = paths
        self._size_bytes = 0
        self.files: dict[str, FoundFile] = {}
        self.certificates: dict[str, FoundFile] = {}
        self.document_roots: list[str] = []
        self.root_choosers: dict[str, User] = {}
        """The user who chose each document root that root has not named."""
        self.passes_to_php = False
        self.is_truncated = False
        self.observed: User | None = None
        """The user who runs the service."""
        self.wildcard_directories: set[str] = set()

    def add(self, pattern: str, use: FoundFile, bases: Sequence[str] = ()) -> None:
        """Add the files that match an absolute pattern, and the files that they include.

        ``bases`` are the directories to which the server relates relative paths.
        """
        pending = [(pattern, use)]
        for current, current_use in pending:
            for path, found in self._expand(current, current_use, is_include=current != pattern):
                if references.is_certificate(path):
                    self.add_certificate(path, found)
                elif self._is_wanted(path, found):
                    pending += self._add_file(path, found, bases)[: MAX_FILES * 4 - len(pending)]

    def add_certificate(self, path: str, use: FoundFile) -> None:
        """Add a certificate or a private key, if the file exists."""
        if path and len(self.certificates) < MAX_CERTIFICATES and self._paths.watch(path):
            self.certificates.setdefault(path, use)

    def add_file(self, path: str, use: FoundFile) -> FileContent | None:
        """Add one file without the files that it includes. Return it, unless it cannot be added."""
        if path not in self.files and (
            len(self.files) >= MAX_FILES or self._size_bytes >= MAX_TOTAL_BYTES
        ):
            self.is_truncated = True
            return None
        file = self._paths.read(path)
        if file is not None and self._is_wanted(path, use):
            self.files[path] = use
            self._size_bytes += len(file.data)
        return file

    def add_document_roots(self, roots: Iterable[str], chosen_by: User | None) -> None:
        """Add directories from which a web server serves files."""
        for root in filter(None, roots):
            if root not in self.document_roots and len(self.document_roots) < MAX_DOCUMENT_ROOTS:
                self.document_roots.append(root)
                self.root_choosers |= {root: chosen_by} if chosen_by else {}
            elif chosen_by is None:
                self.root_choosers.pop(root, None)

    def author_of(self, file: FileContent) -> User | None:
        """Return the user besides root who can edit a file, and so choose the paths in it."""
        owner = user_with_id(file.uid, self.observed) if file.uid else None
        return owner or controller_of([file.real_path], self.observed)

    def can_read(self, user: User | None, file: FileContent) -> bool:
        """Check whether ``user`` can read a file. None stands for this process."""
        try:
            return self._paths.reader.can_read(user, file)
        except OSError:
            return False

    def add_server(
        self,
        server: Server,
        program: str,
        words: Sequence[str],
        directory: str,
        use: FoundFile,
        chooser: Callable[[str], User | None] = lambda _: None,
    ) -> None:
        """Add the files of a common server that was started with ``words`` in ``directory``.

        ``chooser`` returns the user who chose a path in the command.
        """
        prefixes = [absolute(directory, it) for _, it in options_in(words, server.prefix_options)]
        prefix = prefixes[-1] if prefixes else directory
        named = [value for _, value in options_in(words, server.file_options)]
        others = list(references.settings_arguments(words))
        version = "".join(re.findall(r"\d+\.\d+", posixpath.basename(program))[:1]) or "none"
        is_named = named or any(it.endswith(references.SETTINGS_SUFFIXES) for it in others)
        defaults = [it.format(version=version) for it in server.defaults if not is_named]
        files = [absolute(prefix, it) for it in (*named, *others, *defaults)]
        files = [it for it in files if it in named or not host_files.is_directory(it)]
        main = next(filter(self._paths.watch, files), "")
        bases = list(filter(None, (posixpath.dirname(main), prefix)))
        for path in files:
            by = use.chosen_by if path in defaults else chooser(path)
            self.add(path, msgspec.structs.replace(use, chosen_by=by), bases)
        for pattern in server.further:
            self.add(pattern.format(version=version), use, bases)
        # Debian keeps PostgreSQL's files outside its data directory, except for one.
        for path in (
            absolute(base, it) for base in (*bases, directory) for it in server.prefix_files
        ):
            by = chooser(posixpath.dirname(path)) and chooser(main)
            self.add(path, msgspec.structs.replace(use, chosen_by=by), bases)

    def add_application(
        self,
        directory: str,
        *,
        is_php: bool,
        chosen_by: User | None = None,
        named_by: User | None = None,
        is_wanted: Callable[[str], bool] = references.has_settings_suffix,
    ) -> None:
        """Add the files in which applications usually keep their settings.

        They are read with the rights of ``named_by``, else of the directory's owner, else of ``chosen_by``.
        """
        try:
            owner = host_files.status(directory).st_uid
        except OSError:
            return
        by = named_by or (user_with_id(owner, self.observed) if owner else chosen_by)
        use = FoundFile(chosen_by=by, is_optional=True)
        if is_php:
            use = msgspec.structs.replace(use, loading=Loading.AT_ONCE, activate="none")
        names = self._paths.names(directory)
        for pattern in references.APPLICATION_SETTINGS:
            first = pattern.partition("/")[0]
            if "*" in first or first in names:
                for path in filter(is_wanted, self._paths.glob(f"{directory}/{pattern}")):
                    check = php_check(path) if path.endswith(".php") else ()
                    user = controller_of([path], self.observed) if check else None
                    self.add(path, msgspec.structs.replace(use, validate=check, validate_as=user))

    def _expand(
        self, pattern: str, use: FoundFile, *, is_include: bool
    ) -> Iterable[tuple[str, FoundFile]]:
        is_wanted = references.may_be_included if is_include else references.may_be_settings
        if not pattern or not is_wanted(pattern):
            return []
        if host_files.is_directory(pattern):
            # A server that includes a whole directory chooses the files by their suffix.
            pattern, is_wanted = f"{pattern}/*", references.may_be_settings
        if any(it in pattern for it in "*?["):
            self.wildcard_directories.add(before_wildcard(pattern))
            use = msgspec.structs.replace(use, is_optional=True)
        elif not self._paths.watch(pattern):
            self._paths.read(pattern)  # This records a file in a directory that may not be entered.
        return [(it, use) for it in self._paths.glob(pattern) if is_wanted(it)]

    def _is_wanted(self, path: str, use: FoundFile) -> bool:
        """Check whether a file is new, or whether root names a file that only a user had named."""
        return path not in self.files or bool(self.files[path].chosen_by and not use.chosen_by)

    def _add_file(
        self, path: str, use: FoundFile, bases: Sequence[str]
    ) -> list[tuple[str, FoundFile]]:
        """Add one file, and return the patterns that it includes."""
        file = self.add_file(path, use)
        if file is None:
            return []
        by = user_with_id(use.named_by) if use.named_by else use.chosen_by
        if path.endswith(_CODE) or not self.can_read(by, file):
            return []
        found = references.references_in(file.text)
        bases = list(filter(None, (found.server_root, *bases, posixpath.dirname(path))))
        by = self.author_of(file) or by
        inner = msgspec.structs.replace(use, named_by=0, chosen_by=by, is_optional=False)
        for name in found.certificates[:MAX_CERTIFICATES]:
            self.add_certificate(_resolve(name, bases), inner)
        roots = found.document_roots[:MAX_DOCUMENT_ROOTS]
        self.add_document_roots((_resolve(it, bases) for it in roots), by)
        self.passes_to_php |= found.passes_to_php
        return [(_resolve(it, bases), inner) for it in found.includes[:MAX_FILES]]


def before_wildcard(pattern: str) -> str:
    """Return the directory in which the first wildcard of a pattern applies, or else the pattern."""
    return re.sub(r"[^/]*[*?\[].*", "", pattern)


def _resolve(pattern: str, bases: Sequence[str]) -> str:
    """Return a path relative to the first of ``bases`` in which its part before any wildcard exists."""
    fixed = before_wildcard(pattern)
    base = next(
        (it for it in bases if host_files.exists(absolute(it, fixed), follow=False)), bases[0]
    )
    return absolute(base, pattern)


def server_check(
    server: Server, program: str, words: Sequence[str], directory: str, user: str
) -> tuple[str, ...]:
    """Return the command that checks a server's configuration as the server's ``user``, if there is one."""
    if server.packaged_check and program.startswith("/usr/sbin/"):
        program = find_program(server.packaged_check) or program
    program = find_program(program)
    if not server.check or not program:
        return ()
    command = (program, *check_arguments(server, words, directory))
    if identity.own_uid() != 0 or user in ("", "root", "0"):
        return command
    runuser = find_program("runuser")
    return (runuser, "-u", user, "--", *command) if runuser else ()


def php_check(path: str) -> tuple[str, ...]:
    """Return the command that checks the syntax of a PHP file without running it, if PHP is installed."""
    program = find_program("php")
    return (program, "-n", "-l", path) if program else ()


def find_program(name: str) -> str:
    """Return the path of an executable, or "" if it is not installed."""
    return host_files.which(name, SYSTEM_PATH) or ""
