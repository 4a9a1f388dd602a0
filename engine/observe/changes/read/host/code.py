"""Reads code that is copied or edited in place, and the packages of virtual environments."""

import hashlib
import os
import posixpath
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from msgspec.structs import replace

from engine.core.types import ChangeKind
from engine.observe.changes.host.references import is_within
from engine.observe.changes.host.releases import CODE_SUFFIXES, EDITED_CODE, is_migration
from engine.observe.changes.host.servers import Loading
from engine.observe.changes.observer import MAX_CONTENT_BYTES, Part
from engine.observe.changes.read.files import FileSignature, signature_of, user_name
from engine.observe.changes.read.host.processes import has_loaded
from engine.observe.changes.read.host.scan import PartKey, ServiceScan
from engine.observe.changes.read.host.trees import list_tree
from engine.observe.changes.read.host.watched_paths import WatchedPaths
from engine.observe.checks.collector import CheckContext
from engine.observe.checks.host.read import proc
from engine.observe.host import files as host_files

MIN_RELIST_MS = 5_000
REST_FACTOR = 1_000
"""A directory is listed again after this multiple of the time that listing took: 0.1 % of a CPU."""
MAX_RELIST_MS = 60_000
DEEP_SPEEDUP = 50
"""While something is wrong, listings may take this many times as much of a CPU."""
CHECKOUT_MS = 3_000
MAX_FILES = 8_000
"""A listing of more files would exceed the size limit of a part."""
_SUFFIXES = (*(it for it in CODE_SUFFIXES if it != ".js"), ".twig", ".erb")
"""Web applications generate JavaScript files by themselves, so these count only beside a package.json."""


@dataclass
class _Listing:
    digests: dict[str, tuple[FileSignature, str]] = field(default_factory=dict)
    releases: object = None
    """The service's releases when ``released`` was listed."""
    released: dict[str, str] | None = None
    """The digests of the files as they were released. None for a plain directory."""
    is_edited: bool = False
    due_ms: int = 0
    deep_due_ms: int = 0
    """When the directory is listed again while something is wrong."""
    changed_ms: int = 0
    author: str = ""
    part: tuple[ServiceScan, Part] | None = None


class CodeReader:
    """Lists the source files of a plain directory, and those of a release that were edited in place."""

    def __init__(self) -> None:
        self._listings: dict[tuple[str, str], _Listing] = {}
        self._environments: dict[str, tuple[ServiceScan, list[Part]]] = {}
        self._pids: dict[str, Sequence[int]] = {}

    def parts(
        self,
        scan: ServiceScan,
        own: Sequence[Part],
        known: Mapping[PartKey, Part],
        context: CheckContext,
    ) -> list[Part]:
        """Return the listings of a service's code and Python packages, without the files in ``own``."""
        now_ms = context.now_ms
        is_restarted = self._pids.get(scan.name) != scan.pids
        self._pids[scan.name] = scan.pids
        if self._environments.get(scan.name, (None,))[0] is not scan:
            self._environments[scan.name] = (scan, _virtual_environments(scan))
        found = list(self._environments[scan.name][1])
        releases = [it.content for it in own if it.kind is ChangeKind.RELEASE and it.restore]
        for directory, is_released in scan.code_directories.items():
            listing = self._listings.setdefault((scan.name, directory), _Listing())
            is_due = is_restarted or not 0 < listing.due_ms - now_ms <= MAX_RELIST_MS
            is_due |= context.deep and now_ms >= listing.deep_due_ms
            if is_released and listing.releases != releases:
                # The listing waits for the next reading, so that the release is reported at once.
                self._listings[scan.name, directory] = _Listing(listing.digests, releases)
                continue
            if is_due:
                _update(listing, directory, now_ms)
            if is_released and listing.released is None:
                listing.released = {path: it[1] for path, it in listing.digests.items()}
            if listing.part is None or listing.part[0] is not scan:
                listing.part = (scan, _part(scan.name, directory, listing, own, known))
            part = listing.part[1]
            # git writes the files of a new commit before it records the commit.
            if is_released and abs(now_ms - listing.changed_ms) < CHECKOUT_MS:
                continue
            listing.is_edited |= is_released and bool(part.content)
            is_emptied = bool(listing.digests) and not is_released and part.key in known
            is_listed = part.content or listing.is_edited or is_emptied
            if is_listed and len(part.content) <= MAX_CONTENT_BYTES:
                found.append(part)
        loading = Loading.AT_ONCE if scan.server else Loading.UNKNOWN
        return [
            it
            if _was_loaded(it, known) or has_loaded(scan.pids, loading, it.changed_ms)
            else replace(it, is_loaded=False)
            for it in found
        ]


def _was_loaded(part: Part, known: Mapping[PartKey, Part]) -> bool:
    earlier = known.get(part.key)
    return earlier is not None and earlier.is_loaded and earlier.content == part.content


def _update(listing: _Listing, directory: str, now_ms: int) -> None:
    started = time.thread_time()
    is_node = host_files.exists(
        f"{directory}/package.json", follow=False
    ) and not host_files.exists(f"{directory}/index.php", follow=False)
    tree = list_tree(directory, (*_SUFFIXES, ".js") if is_node else _SUFFIXES)
    rest_ms = int((time.thread_time() - started) * 1000 * REST_FACTOR)
    listing.due_ms = now_ms + min(max(rest_ms, MIN_RELIST_MS), MAX_RELIST_MS)
    listing.deep_due_ms = now_ms + rest_ms // DEEP_SPEEDUP
    # In a partial listing, files would seem to come and go.
    files = tree.files if tree.is_complete and len(tree.files) <= MAX_FILES else {}
    digests: dict[str, tuple[FileSignature, str]] = {}
    for path, status in files.items():
        digests[path] = listing.digests.get(path, ((), ""))
        if digests[path][0] != signature_of(status):
            text = f"{status.st_size} {proc.read_regular(f'{directory}/{path}')}"
            digests[path] = (signature_of(status), hashlib.sha256(text.encode()).hexdigest()[:8])
    if digests != listing.digests:
        newest = max(files.values(), key=lambda it: it.st_ctime_ns, default=None)
        is_removal = not digests.items() - listing.digests.items()
        listing.changed_ms = now_ms if is_removal or not newest else newest.st_ctime_ns // 1_000_000
        listing.author = "" if is_removal or not newest else user_name(newest.st_uid)
        listing.digests = digests
        listing.part = None


def _part(
    service: str,
    directory: str,
    listing: _Listing,
    own: Sequence[Part],
    known: Mapping[PartKey, Part],
) -> Part:
    name, separate = f"code in {directory}", {it.name for it in own}
    digests = {path: it[1] for path, it in listing.digests.items()}
    if (released := listing.released) is not None:
        name = EDITED_CODE + directory
        # An empty listing means that the directory is too large.
        both = dict.fromkeys(released, "removed") | digests if released and digests else {}
        digests = {path: it for path, it in both.items() if released.get(path) != it}
    paths = sorted(it for it in digests if f"{directory}/{it}" not in separate)
    content = os.fsencode("".join(f"{it} ({digests[it]})\n" for it in paths))
    earlier = known.get((service, ChangeKind.RELEASE, name))
    return Part(
        service=service,
        kind=ChangeKind.RELEASE,
        name=name,
        content=content,
        author=listing.author,
        changed_ms=listing.changed_ms,
        has_migration=earlier is not None
        and any(
            os.fsencode(f"{it} (") not in earlier.content for it in filter(is_migration, paths)
        ),
    )


def _virtual_environments(scan: ServiceScan) -> list[Part]:
    """Return the packages of the Python environments that a service uses outside its releases."""
    parts: list[Part] = []
    for root in dict.fromkeys(posixpath.dirname(posixpath.dirname(it)) for it in scan.programs):
        if host_files.exists(f"{root}/pyvenv.cfg", follow=False) and not any(
            is_within(root, it) for it in scan.links
        ):
            with suppress(OSError, ValueError):
                parts.append(_python_packages(scan.name, root, scan.paths))
    return parts


def _python_packages(service: str, root: str, paths: WatchedPaths) -> Part:
    sites = paths.glob(f"{root}/lib/python*/site-packages")
    names = (name for it in sites for name in paths.names(it) if name.endswith(".dist-info"))
    lines = sorted(it.removesuffix(".dist-info").replace("-", "==", 1) for it in names)
    return Part(
        service=service,
        kind=ChangeKind.PACKAGE,
        name=f"Python packages in {root}",
        content=os.fsencode("".join(f"{it}\n" for it in lines)),
        changed_ms=max(host_files.status(it, follow=False).st_ctime_ns for it in sites)
        // 1_000_000,
    )
