"""Names a suspect from a service's error and its recently changed files, if no test has failed. No I/O."""

import errno
import math
import posixpath
import re
import shlex
from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites import walk_causes
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.telemetry.external_causes import EXTERNAL_PHRASES
from engine.observe.telemetry.known_causes import CAUSES, cause_in
from engine.observe.topology.proxy.model import RouteKind
from engine.observe.walk.errors import LoggedError, errors_in, quoted
from engine.observe.walk.model import (
    NEW_S,
    Cause,
    ChangedFile,
    PathProblem,
    Response,
    System,
    WalkedService,
)
from engine.observe.walk.paths import path_cause

MAX_NAMED = 2
SAME_CHANGE_S = 5
"""Files that have changed within this time of each other belong to one change."""
JUST_CHANGED_S = 600
_OF_OTHER_SERVERS = {*EXTERNAL_PHRASES, *(key for key, it in CAUSES.items() if it.is_of_statement)}
_INVALID_CONTENT = re.compile(
    r"(?i)syntax|pars(?:e|ing)|unexpected|invalid|unknown|not allowed here"
)
_LIBRARIES = re.compile(r".*?/(?:node_modules|nodejs|(?:site|dist)-packages|gems|vendor|php)(?=/)")
"""The directory of a language's packages. An error in one of them may be due to another."""
_PROXY_SETTINGS = re.compile(r"^/etc/|\.(?:conf|cfg|htaccess)$")
_UNREADABLE = (PathProblem.NOT_READ, PathProblem.NOT_ENTERED)


def suspected(cause: Cause | None) -> Cause | None:
    """Return ``cause`` without its confirmation."""
    return cause and replace(cause, is_confirmed=False)


def nearby_changes(
    service: WalkedService, error: LoggedError | None, system: System, directory: str = ""
) -> Sequence[ChangedFile]:
    """Return the newest changes among a service's files, and around the files that its error names."""
    named = (error.source, *error.paths) if error is not None else ()
    near = [posixpath.dirname(it) for it in named if it]
    near += (found[0] for it in named if (found := _LIBRARIES.match(it)))
    return system.changed_files(service.name, list(filter(None, (directory, *near))))


def unproven_cause(
    service: WalkedService, error: LoggedError | None, system: System, directory: str = ""
) -> Cause | None:
    """Return a recently changed file of a failing service, or else its error, as the suspect."""
    name, changed = service.name, nearby_changes(service, error, system, directory)
    # If the error arose in a file that has changed, no earlier change is a better guess.
    source_s = next((it.age_s for it in changed if error and it.path == error.source), math.inf)
    for file in (it for it in changed if it.age_s < source_s + SAME_CHANGE_S):
        test = None if file.is_missing else system.test_path(name, file.path, writes=False)
        if test is None or test.problem not in _UNREADABLE or test.age_s >= NEW_S:
            continue
        if file.path in system.manager_files(name) and not _is_denied(error):
            continue
        # A server may have read a key that was always private before it gave up root.
        if test.was_restricted or not service.is_running or test.age_s < system.uptime_s(name):
            return path_cause(name, test, is_tied=False)
    sentences = [f"{name} reports {quoted(error)}."] if error is not None else []
    subject = CheckedObject("service", name)
    if error is not None and (source := blamed_file(name, error, system)):
        subject = CheckedObject("path", source.path)
        sentences.append(f"The error is in {source.path} ({source.attributes}).")
        changed = [it for it in changed if it.age_s < source.age_s and it.path != source.path]
    if error is not None and (known := cause_in(error.line)) in _OF_OTHER_SERVERS:
        # Another server has sent the error, so only a change that has just taken effect can matter.
        is_loaded = system.uptime_s(name) < JUST_CHANGED_S
        changed = [it for it in changed if is_loaded or it.age_s < JUST_CHANGED_S]
        changed = changed if CAUSES[known].may_come_with_release else []
    lead = newest_changes(name, changed)
    if lead and error is None and service.is_running:
        lead = f"No test or error shows why {name} fails, and t{lead[1:]}"
    statement, *evidence = *sentences, lead
    kind = walk_causes.LOGGED_ERROR.id
    cause = Cause(False, subject, statement, service.log_command, (name,), check=kind)
    return cause.with_evidence(*evidence) if statement else None


def _is_denied(error: LoggedError | None) -> bool:
    return error is not None and error.number == errno.EACCES


def _proxy_response(proxy: str, summary: str, changed: Sequence[ChangedFile]) -> Cause:
    subject, kind = CheckedObject("service", proxy), walk_causes.PROXY_RESPONSE.id
    cause = Cause(False, subject, summary, services=(proxy,), check=kind)
    return cause.with_evidence(newest_changes(proxy, changed))


def page_file_cause(proxy: str, path: str, summary: str, command: str = "") -> Cause:
    """Return a file that a proxy serves or needs as the suspect."""
    subject = CheckedObject("path", path)
    return Cause(False, subject, summary, command, (proxy,), check=walk_causes.PAGE_FILE.id)


def _new_settings(proxy: str, system: System) -> list[ChangedFile]:
    settings = (it for it in system.changed_files(proxy) if _PROXY_SETTINGS.search(it.path))
    return [it for it in settings if it.age_s < NEW_S]


def fixed_error(page: PageTarget, status: int, system: System) -> Cause | None:
    """Return the proxy as the suspect if its route has a fixed response, such as a maintenance page."""
    proxy, route = page.site.proxy, page.route
    if route is None or route.kind is not RouteKind.RESPONSE or route.is_embedded or status < 400:
        return None
    changed = _new_settings(proxy, system)
    summary = (
        f"No application was found for {page.path} in the configuration of {proxy}, "
        f"so probably {proxy} itself answers with HTTP {status}."
    )
    return _proxy_response(proxy, summary, changed)


def redirect_loop(proxy: str, system: System) -> Cause | None:
    """Return the proxy's settings as the suspect for a redirect loop, if they have just changed."""
    changed = _new_settings(proxy, system)
    return _proxy_response(proxy, "The page redirects to itself.", changed) if changed else None


def endless_redirect(page: PageTarget) -> Cause:
    """Return the proxy as the suspect for a redirect loop that no change explains."""
    proxy, callees = page.site.proxy, ", ".join(page.callees)
    summary = "The page redirects to itself."
    if callees:
        summary += f" Compare the redirects of {proxy} with the site address that {callees} uses."
    return _proxy_response(proxy, summary, ())


def empty_response(
    name: str, services: Mapping[str, WalkedService], served: Iterable[str]
) -> Cause | None:
    """Suspect a service with an empty front page, unless its visitors are ``served`` other routes."""
    if any(it != "GET /" for it in served):
        return None
    command = services[name].log_command if name in services else ""
    summary = f"{name} answers with an empty page, and no error was found in its log."
    subject, kind = CheckedObject("service", name), walk_causes.LOGGED_ERROR.id
    cause = Cause(False, subject, summary, command, (name,), check=kind)
    return cause.with_evidence("That is normal for an API, but no log shows another route in use.")


def failing_if_logged(response: Response, names: Iterable[str]) -> Response:
    """Count a response as a failure if one of the named services has logged an error meanwhile."""
    if not any(errors_in(response.lines.get(it, ())) for it in names):
        return response
    return response._replace(result=response.result._replace(is_failure=True))


def unfinished_index(page: PageTarget, system: System) -> Cause | None:
    """Return a static page's file as the suspect, if it has just changed and is served incomplete."""
    proxy, route = page.site.proxy, page.route
    if route is None or route.upstreams or not route.directory or page.path != "/":
        return None
    file = system.test_path(proxy, posixpath.join(route.directory, "index.html"), writes=False)
    if file is None or file.problem or file.age_s >= NEW_S:
        return None
    if not system.request(page).result.is_unfinished:
        return None
    summary = f"{file.path} ({file.attributes}) ends in the middle of its HTML."
    command = shlex.join(("tail", "-c", "200", file.path))
    return page_file_cause(proxy, file.path, summary, command)


def lost_index(proxy: str, directory: str, system: System, *, is_static: bool) -> Cause | None:
    """Return a site's directory, if it has just gone, or has no index file and has just lost a file."""
    root = system.test_path(proxy, directory, writes=False) if "$" not in directory else None
    if root is not None and root.problem is PathProblem.MISSING:
        ages = (root.age_s, *(it.age_s for it in system.changed_files(proxy)))
        # A site may be given a directory such as /nonexistent on purpose.
        is_new = min(ages) < NEW_S and root.path.count("/") > 1
        return path_cause(proxy, root, is_tied=is_static) if is_new else None
    paths = [posixpath.join(directory, it) for it in ("index.html", "index.php")]
    tests = [system.test_path(proxy, it, writes=False) for it in paths]
    missing = [it for it in tests if it and it.problem is PathProblem.MISSING and it.age_s < NEW_S]
    if root is None or len(missing) < len(paths):
        return None
    changed = system.changed_files(proxy, [directory])
    parent = posixpath.dirname(paths[0])
    own = (it for it in changed if parent in (it.path, posixpath.dirname(it.path)))
    if (newest := next(own, None)) is None or not newest.is_missing:
        return None
    summary = f"{proxy} finds neither {paths[0]} nor index.php."
    cause = page_file_cause(proxy, parent, summary, shlex.join(("ls", "-la", directory)))
    return cause.with_evidence(f"The last change there is {newest.path} ({newest.attributes}).")


def blamed_file(name: str, error: LoggedError, system: System) -> ChangedFile | None:
    """Return the file in which an error arose, if it has just changed or cannot be parsed."""
    test = system.test_path(name, error.source, writes=False) if error.source else None
    # A frame only shows who made the call, but a server may name the setting with the address.
    if (
        test is None
        or not test.attributes
        or (error.is_network and error.source not in error.paths)
    ):
        return None
    is_blamed = test.age_s < NEW_S or _INVALID_CONTENT.search(error.line) is not None
    return ChangedFile(test.path, test.attributes, test.age_s) if is_blamed else None


def newest_changes(name: str, changed: Sequence[ChangedFile]) -> str:
    """Return a sentence on the last change to a service's files, or an empty string."""
    if not changed:
        return ""
    together = [it for it in changed if it.age_s < changed[0].age_s + SAME_CHANGE_S]
    files = ", ".join(f"{it.path} ({it.attributes})" for it in together[:MAX_NAMED])
    others = " and others" if len(together) > MAX_NAMED else ""
    return f"The newest change among the files of {name} is {files}{others}."
