"""The kinds of cause that a walk can name. No I/O.

A confirmed cause in ``WALK_CHECKS`` becomes a finding of its own. Any other cause travels with
the finding of its symptom: either it is only a suspicion, or another check or the service's manager
reports the same problem.
"""

from collections.abc import Mapping

from engine.core.integrations import Role
from engine.core.types import FaultKind
from engine.observe.checks.integration_checks import checks_of
from engine.observe.checks.model import Check, WalkedCause
from engine.observe.checks.sites import catalogue
from engine.observe.checks.sites.catalogue import WALK_CHECKS


def _kind(
    name: str,
    title: str,
    why: str,
    fault: FaultKind,
    *,
    restart_helps: bool = False,
    follows: tuple[str, ...] = (),
) -> Check:
    return Check(
        id=f"walk.{name}",
        title=title,
        why=why,
        condition="A walk names it as the cause of a failing request.",
        unit="",
        fault=fault,
        opens_incident=False,
        restart_helps=restart_helps,
        follows=follows,
    )


KILLED = _kind(
    "killed",
    "A service was killed",
    "A signal or the lack of memory has ended it.",
    FaultKind.CRASH,
    restart_helps=True,
    follows=("memory.host", "memory.limit", "memory.oom_kill"),
)
STOPPED = _kind(
    "stopped",
    "A service was stopped",
    "Nobody has started it again.",
    FaultKind.CRASH,
    restart_helps=True,
)
EXITED = _kind(
    "exited",
    "A service has exited without a logged error",
    "Its manager's status is all that is known.",
    FaultKind.CRASH,
    restart_helps=True,
)
SUSPENDED = _kind(
    "suspended",
    "The processes of a service are suspended or frozen",
    "It accepts connections, but answers none.",
    FaultKind.HANG,
    restart_helps=True,
)
THROTTLED = _kind(
    "throttled",
    "A memory limit slows a service down",
    "The kernel holds its processes back until they use less memory.",
    FaultKind.USED_UP,
    restart_helps=True,
    follows=("memory.limit",),
)
NO_LISTENER = _kind(
    "no_listener",
    "Nothing accepts connections on an address",
    "Its server has ended or has moved, or the caller's setting is wrong.",
    FaultKind.CRASH,
    restart_helps=True,
)
UNREACHABLE = _kind(
    "unreachable",
    "A service cannot connect to another machine",
    "That server is down, or the network path to it is broken.",
    FaultKind.UNREACHABLE,
    follows=("host.down", "network.path", "external.unresponsive", "external.cut_off"),
)
UNRESOLVED = _kind(
    "unresolved",
    "A service cannot resolve a host name",
    "It can open no connection to that host.",
    FaultKind.UNREACHABLE,
    follows=("dns.lookup",),
)
FILE_SYSTEM = _kind(
    "file_system",
    "A service writes to a file system that is full or read-only",
    "Its writes fail until the file system is repaired.",
    FaultKind.USED_UP,
    follows=("disk.full", "disk.read_only"),
)
RUNTIME_PATH = _kind(
    "runtime_path",
    "A temporary file or directory of a service is gone",
    "A service usually creates such a path when it starts.",
    FaultKind.ERRORS,
    restart_helps=True,
)
CONFINED = _kind(
    "confined",
    "A service is denied an access that its user has",
    "Its sandbox or a security module probably forbids the access.",
    FaultKind.ERRORS,
)
WAITING = _kind(
    "waiting",
    "The workers of a service wait or are all busy",
    "New requests get no worker.",
    FaultKind.HANG,
    restart_helps=True,
)
LOGGED_ERROR = _kind(
    "logged_error",
    "A service logs an error, or its files have just changed",
    "No test has reproduced the failure, so this is the best lead.",
    FaultKind.ERRORS,
    restart_helps=True,
)
PROXY_RESPONSE = _kind(
    "proxy_response",
    "A proxy answers with a fixed error or a redirect loop",
    "Its configuration keeps the requests from the application.",
    FaultKind.ERRORS,
)
LOOPBACK = _kind(
    "loopback",
    "A proxy serves a public site only on loopback",
    "Visitors from other machines cannot connect.",
    FaultKind.UNREACHABLE,
)
REFUSED = _kind(
    "refused",
    "A proxy has refused a part of its configuration",
    "It lacks the routes that this part defines.",
    FaultKind.ERRORS,
)
PAGE_FILE = _kind(
    "page_file",
    "A file that a proxy serves or needs is gone, incomplete or was unreadable",
    "The proxy cannot deliver the page without it.",
    FaultKind.ERRORS,
)

NO_CONTAINER = _kind(
    "no_container",
    "A service has no running container",
    "It was removed, or was never started.",
    FaultKind.CRASH,
)
UNUSED_VOLUME = _kind(
    "unused_volume",
    "A container keeps its data outside its volume",
    "It runs without its earlier data, and may lose the new data at its next deploy.",
    FaultKind.ERRORS,
)
STARTING = _kind(
    "starting",
    "A container has not yet passed its health check",
    "Its proxy has no route to it until then.",
    FaultKind.ERRORS,
)
UNHEALTHY = _kind(
    "unhealthy",
    "A container fails its health check",
    "Its proxy has dropped the route to it.",
    FaultKind.ERRORS,
    restart_helps=True,
)

WALK_CAUSES: Mapping[str, Check] = {
    it.id: it
    for it in (
        *(*WALK_CHECKS, KILLED, STOPPED, EXITED, SUSPENDED, UNUSED_VOLUME, REFUSED, LOOPBACK),
        *(THROTTLED, NO_LISTENER, UNREACHABLE, UNRESOLVED, NO_CONTAINER, STARTING, UNHEALTHY),
        *(FILE_SYSTEM, RUNTIME_PATH, CONFINED, WAITING, LOGGED_ERROR, PROXY_RESPONSE, PAGE_FILE),
        *(it for it in checks_of(Role.PLATFORM) if it.is_reproduced),
    )
}
"""All kinds by id. A walk can also end at the finding of another check, and then has that id."""

_ADVICE = {
    (catalogue.DENIED_PATH.id, "path"): "give {service} access to {object}",
    (catalogue.MISSING_PATH.id, "path"): "restore {object}, or correct the setting that names it",
    (catalogue.BLOCKED_CONNECTION.id, ""): "remove that firewall rule, or add an exception to it",
    (
        catalogue.LOST_LISTENER.id,
        "",
    ): "free the address of {service} if it is taken, and restart it",
    (
        catalogue.LOST_LISTENER.id,
        "container",
    ): "restart {service}, so that it joins the new network",
    (catalogue.INVALID_CONFIGURATION.id, "path"): "correct {object}, and start {service}",
    (catalogue.INVALID_CONFIGURATION.id, "account"): "create {object}, or correct the unit",
    (catalogue.FILE_LOCK.id, ""): "end the process that holds the lock, or let it finish",
    (catalogue.SECURITY_DENIAL.id, ""): "allow that access in the security policy of {service}",
    (
        catalogue.NO_NETWORK.id,
        "",
    ): "put both containers into one network, and deploy {service} again",
    (
        catalogue.AMBIGUOUS_NAME.id,
        "",
    ): "take the other {object} out of the shared network, or use the container's full name",
    (catalogue.WRONG_ADDRESS.id, ""): "make the caller's address and the listen address agree",
    (catalogue.WRONG_LABEL.id, ""): "correct the label {object}, and deploy its container again",
    (catalogue.WRONG_LABEL.id, "container"): "correct the labels of {object}, and deploy it again",
    (
        catalogue.BROKEN_HEALTH_CHECK.id,
        "",
    ): "use a health check whose program is in the image of {service}",
    (
        catalogue.REJECTED_LOGIN.id,
        "",
    ): "give {service} the login that {object} has, or change it there",
    (catalogue.STALE_ADDRESS.id, ""): "reload {service}",
    (UNUSED_VOLUME.id, ""): "save the new files, and mount {object} where {service} keeps its data",
    (NO_CONTAINER.id, ""): "deploy {object} again",
    (NO_LISTENER.id, ""): "start the server for that address, or correct the address",
    (UNRESOLVED.id, ""): "correct the host name in the configuration of {service} or in DNS",
    (FILE_SYSTEM.id, "path"): "make the file system of {object} writable, or free space on it",
    (RUNTIME_PATH.id, "path"): "restart {service}, so that it creates {object} again",
    (LOGGED_ERROR.id, "path"): "correct the error in {object}",
    (PROXY_RESPONSE.id, ""): "correct this site in the configuration of {service}",
    (REFUSED.id, ""): "correct the error that {service} has logged",
    (PAGE_FILE.id, "path"): "restore {object}",
    ("aws.deleted", ""): "restore {object}, or correct the setting of {service} that names it",
    (
        "aws.store_exhausted",
        "",
    ): "log in to {service}, and find the sessions that are idle or block others",
    ("aws.store_exhausted", "elasticache"): "let keys of {service} expire, or give it more memory",
}
"""How a person removes a cause, by its kind and by the kind of its object. "" stands for any object."""


def advice_for(cause: WalkedCause) -> str:
    """Return how a person removes ``cause``, or "" if that is not known."""
    advice = _ADVICE.get((cause.check, cause.object.kind)) or _ADVICE.get((cause.check, ""), "")
    return advice.format(
        service=next(iter(cause.services), "the service"), object=cause.object.name
    )
