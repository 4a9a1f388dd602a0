"""Decides whether a failing request or start has met an error, or has merely logged it. No I/O."""

import errno
import posixpath
import re
from collections.abc import Iterable, Mapping, Sequence

from engine.observe.topology.proxy.model import Address
from engine.observe.walk.addresses import is_local
from engine.observe.walk.errors import (
    RELAYED,
    LoggedError,
    decisive_error,
    errors_in,
    names_address,
    severe_errors,
)
from engine.observe.walk.model import WalkedService

MIN_SHARED_WORDS, MIN_LATER_LINES = 0.75, 3
_CHAINED = re.compile(r"During handling of|The above exception|Caused by: |\[cause\]")
_NO_PROGRESS = re.compile(r"\s|$|[\]})#]|\S+\.service: |Failed to start |Stopp|Node\.js v")
_CONNECTION = re.compile(r"(?i)connect|sock|sql|\bdb\b|database")
_NO_SOCKET = (re.compile(r"(?i)no such file|ENOENT"), re.compile(r"(?i)connect|sock|\b2002\b"))
"""A missing table, class or module is "not found" too. 2002 is MySQL's failed connection."""
_CONNECTION_ERRORS = {
    # A database's "permission denied for table" comes over a working connection.
    errno.EACCES: r"permission denied(?! (?:for|to) )|EACCES|EPERM|operation not permitted",
    errno.EAFNOSUPPORT: r"address family not supported|EAFNOSUPPORT",
    errno.ECONNREFUSED: r"connection refused|ECONNREFUSED",
    errno.EADDRNOTAVAIL: r"cannot assign requested address|EADDRNOTAVAIL",
    errno.EMFILE: r"too many open files|EMFILE",
    errno.ETIMEDOUT: r"timed out\) while connecting|connect ETIMEDOUT",
}


def is_reported(tested: LoggedError, lines: Sequence[str]) -> bool:
    """Check whether a service has itself logged the error that its configuration test gives."""
    # The two differ in their prefixes, and end with the same reason.
    words = set(_words(tested.line)[-12:])
    own = errors_in(lines)
    if tested.source and any(
        (it.source, it.number) == (tested.source, tested.number) for it in own
    ):
        return True
    texts = (it.line for it in own if it.number == tested.number)
    return any(len(words & set(_words(it))) >= MIN_SHARED_WORDS * len(words) for it in texts)


def _words(line: str) -> list[str]:
    return re.findall(r"[A-Za-z/][\w./-]{2,}", line)


def rival_of(
    error: LoggedError, others: Iterable[LoggedError], lines: Sequence[str]
) -> LoggedError | None:
    """Return an error about something else, which may be the one that has ended the request or start."""
    if any(map(_CHAINED.search, lines)) and _is_severe(error):
        return None
    names = [posixpath.basename(it) for it in error.paths if it != error.source]
    for it in others:
        is_same = it.key == error.key or any(name in it.line for name in names)
        is_specific = it.number or it.is_unresolved or _is_severe(it)
        if is_specific and not (is_same or it.is_launchers or it.is_visitors):
            return it
    return None


def lines_after(error: LoggedError, lines: Sequence[str]) -> Sequence[str]:
    """Return what a service has logged after the last occurrence of an error."""
    positions = [at for at, it in enumerate(lines) if error.line in it]
    return lines[positions[-1] + 1 :] if positions else ()


def was_survived(error: LoggedError, later: Sequence[str]) -> bool:
    """Check whether a start went on after an error that does not call itself fatal."""
    return len(_progress_in(later)) >= MIN_LATER_LINES and not _is_severe(error)


def _progress_in(lines: Iterable[str]) -> list[str]:
    return [it for it in lines if not _NO_PROGRESS.match(it) and not decisive_error([it])]


def unsurvived_first(errors: Sequence[LoggedError], lines: Sequence[str]) -> list[LoggedError]:
    """Move to the end each error after which a service went on, until a severe error of the OS ended it.

    A server that fails while it runs has the errors of its clients just before the fatal one.
    """

    def was_outlived(error: LoggedError) -> bool:
        later = lines_after(error, lines)
        last = [it for it, _ in severe_errors(later) if it.number][-1:]
        if not last or last[0].number == error.number or not rival_of(error, last, lines):
            return False
        between = later[: len(later) - len(lines_after(last[0], later))]
        return len(_progress_in(between)) >= MIN_LATER_LINES

    return sorted(errors, key=was_outlived)


def _is_severe(error: LoggedError) -> bool:
    return bool(severe_errors([error.line]))


def connection_error(lines: Iterable[str], address: Address) -> LoggedError | None:
    """Return the error with which a service's own connection to ``address`` has failed."""
    for line in lines:
        # nginx adds the visitor's request, and then the upstream.
        message = line.partition(", client: ")[0]
        named = " ".join(
            (message, *re.findall(r'", upstream: "(\w+://(?:unix:[^:"]+|[^/"]+))', line))
        )
        is_named = names_address(named, address) and (is_local(address) or address.host in named)
        if is_named and re.search(r"(?i)connect|\bdial ", message) and not RELAYED.search(line):
            error = decisive_error([line])
            numbers = (
                it for it, words in _CONNECTION_ERRORS.items() if re.search(f"(?i){words}", message)
            )
            if error is not None and not error.is_visitors and (number := next(numbers, 0)):
                return error._replace(number=number)
    return None


def stopped_store(error: LoggedError, services: Mapping[str, WalkedService]) -> str:
    """Return a data store that is not running, if a connection has failed and no address is logged."""
    stores = [it.name for it in services.values() if it.is_store and not it.is_running]
    is_socket_gone = error.number == errno.ENOENT and all(
        it.search(error.line) for it in _NO_SOCKET
    )
    is_unconnected = (error.number == errno.ECONNREFUSED or is_socket_gone) and not error.addresses
    return "".join(stores[:1]) if is_unconnected and _CONNECTION.search(error.line) else ""
