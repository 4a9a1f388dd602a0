"""Recognises release links and migration files, and describes how two releases differ. No I/O."""

import posixpath
import re
from collections.abc import Sequence

MAX_LISTED_FILES = 40
EDITED_CODE = "the code in "
"""Begins the name of the list of a release's edited files, which exists only after the first edit."""
CODE_SUFFIXES = (
    ".py", ".php", ".rb", ".js", ".mjs", ".cjs", ".ts", ".pl", ".lua", ".sh", ".jar", ".war", ".dll",
)  # fmt: skip
GENERATED_DIRECTORIES = frozenset({
    ".git", "__pycache__", "node_modules", "venv", ".venv", "cache", ".cache", "tmp", "temp", "log",
    "logs", "storage", "uploads", "var", "upgrade", "sessions", "templates_c", "compiled",
})  # fmt: skip
"""Directories with dependencies or with files that an application writes by itself."""
_SYSTEM = re.compile(
    r"/(?:usr(?!/local/.|/share/nginx/.|/src/.)|s?bin|lib\w*|etc|proc|sys|dev|run|var/run|snap|nix)(?:/|$)"
)
_SHARED_DIRECTORY = re.compile(r"/(?:\w+|home/[^/]+|var/\w+(?<!www)|usr/local(?:/s?bin)?)?")
_LINK_NAME = re.compile(r"(?i)(?:.*[-_.])?(?:current|live|active|latest|release|prod|production)")
_RELEASES_NAME = re.compile(r"(?i)\.?(?:releases?|versions|deploys|deployments|builds|revisions)")
_VERSION = re.compile(r"\d[._-]\d|(?:^|[-_])(?:[vr]?\d+|[0-9a-f]{7,40}|blue|green)(?:\.[a-z]+)?$")
SCHEMA_STATEMENT = r"(alter|create|drop|rename) +(table|index|unique +index)"
"""A POSIX expression for the SQL with which an application can migrate its database when it starts."""
_SCHEMA_STATEMENT = re.compile(SCHEMA_STATEMENT, re.IGNORECASE)
_MIGRATION = re.compile(
    r"(?i)(?:^|/)(?:migrations?|migrate|alembic/versions|db/changelog|flyway|liquibase)/"
    r"(?:.*/)?(?!__init__\.)[^/.][^/]*\.(?:sql|py|rb|php|[cm]?[jt]s|exs|go|java|cs|xml|ya?ml)$"
    r"|(?:^|/)V\d[\d._]*__[^/]+\.sql$|\.up\.sql$|\.prisma$|(?:^|/)(?:schema\.(?:rb|sql)|structure\.sql)$"
)


def is_system_path(path: str) -> bool:
    """Check whether a path is in a directory that the operating system or its packages manage."""
    return _SYSTEM.match(path) is not None


def is_application_directory(path: str) -> bool:
    """Check that a directory may belong to one application, unlike ``/``, ``/opt`` or a home directory."""
    is_shared = _SHARED_DIRECTORY.fullmatch(path) is not None and path != "/app"
    return path.startswith("/") and not is_shared and not is_system_path(path)


def is_release_link(link: str, target: str) -> bool:
    """Check whether a symbolic link selects a release, given its path and its absolute target."""
    if is_system_path(link) or is_system_path(target):
        return False
    parent, name = posixpath.split(target)
    return bool(
        _LINK_NAME.fullmatch(posixpath.basename(link))
        or any(_RELEASES_NAME.fullmatch(it) for it in parent.split("/")[-2:])
        or (_VERSION.search(name) and not name.startswith(("python", "pypy")))
    )


def schema_statements(text: str) -> set[str]:
    """Return the lines of a source file that change a database's schema."""
    return {line.strip() for line in text.splitlines() if _SCHEMA_STATEMENT.search(line)}


def is_migration(path: str) -> bool:
    """Check whether a file in a release is a database migration of a common framework."""
    return _MIGRATION.search(path) is not None


def describe_files(files: Sequence[tuple[str, str]], *, is_complete: bool = True) -> str:
    """Return a list of changed files with migrations first. Each file is a status word and a path."""
    ordered = sorted(files, key=lambda it: (not is_migration(it[1]), it[1]))
    lines = [f"{status}: {path}" for status, path in ordered[:MAX_LISTED_FILES]]
    if len(files) > MAX_LISTED_FILES:
        lines.append(f"{len(files) - MAX_LISTED_FILES} more files differ.")
    if not is_complete:
        lines.append("Not all files were compared.")
    return "\n".join(lines or ["No source file differs."])
