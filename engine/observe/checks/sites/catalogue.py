"""The checks of the sites, ports and external dependencies on the map. No I/O."""

from msgspec.structs import replace

from engine.core.types import FaultKind
from engine.observe.checks.mapping import externals
from engine.observe.checks.model import Check, CheckRole

SITE_DOWN = Check(
    id="site.down",
    title="A site is down",
    why="Its visitors get an error or no response.",
    condition=(
        "Critical if for 5 s its probes have got no whole response, a server error or an error page, or a backend has accepted "
        "no connection, or a page redirects in a loop, or one that worked before is refused. A warning if visitors may not need "
        "that backend. Information if the site has never worked."
    ),
    unit="",
    permission="root, or the user of the proxy",
    role=CheckRole.SYMPTOM,
    restart_helps=True,
)
SITE_CHANGED = Check(
    id="site.changed",
    title="A page differs from its usual title, size or structure",
    why="Unless it was redesigned, its visitors get an error page or the wrong site.",
    condition="A warning until the usual page is back, or until you run `accept SITE`.",
    unit="",
    role=CheckRole.SYMPTOM,
    opens_incident=False,
)
SITE_REMOVED = Check(
    id="site.removed",
    title="A site has left its proxy's configuration",
    why="If that was not intended, its visitors get another site or an error.",
    condition="A warning for one day, from 30 s after a site that had worked has left the map, unless its backends have left the fleet too.",
    unit="",
    role=CheckRole.SYMPTOM,
    opens_incident=False,
)
PORT_UNRESPONSIVE = Check(
    id="port.unresponsive",
    title="A running service does not answer on its port",
    why="Clients that use SMTP, IMAP or another protocol cannot reach it.",
    condition=(
        "Critical if for 5 s a port refuses connections, or does not send the greeting that it sent "
        "before. Information if the port has never answered."
    ),
    unit="",
    permission="root, or the user of the service",
    role=CheckRole.SYMPTOM,
    fault=FaultKind.HANG,
    restart_helps=True,
)
_WALKED = "Critical if a walk along a failing request has reproduced the failure. It explains an incident, but opens none."
DENIED_PATH = Check(
    id="walk.permission",
    title="A service lacks the permission for a file or a directory",
    why="The requests that need the path fail, and a restart does not change that.",
    condition=_WALKED,
    unit="",
    permission="root",
    cause="permission-denied",
    opens_incident=False,
    is_reproduced=True,
)
MISSING_PATH = Check(
    id="walk.missing_path",
    title="A service needs a file or a directory that does not exist",
    why="The requests that need the path fail, and a restart does not change that.",
    condition=_WALKED,
    unit="",
    permission="root",
    opens_incident=False,
    is_reproduced=True,
)
BLOCKED_CONNECTION = Check(
    id="walk.firewall",
    title="A firewall rule blocks a connection",
    why="The server cannot be reached although it runs, so its restart does not help.",
    condition=_WALKED,
    unit="",
    permission="root",
    fault=FaultKind.UNREACHABLE,
    opens_incident=False,
    is_reproduced=True,
)
LOST_LISTENER = Check(
    id="walk.listener",
    title="A service has lost its port or the file of its socket",
    why="Its callers reach another process or nothing.",
    condition=_WALKED,
    unit="",
    permission="root",
    fault=FaultKind.CRASH,
    opens_incident=False,
    restart_helps=True,
    is_reproduced=True,
)
INVALID_CONFIGURATION = Check(
    id="walk.configuration",
    title="A service cannot start, because its configuration is invalid",
    why="Every further start fails until the file is corrected.",
    condition=_WALKED,
    unit="",
    permission="root",
    fault=FaultKind.CRASH,
    cause="settings-refused",
    opens_incident=False,
    is_reproduced=True,
)
FILE_LOCK = Check(
    id="walk.file_lock",
    title="A service waits for the lock of a file that another process holds",
    why="Its requests hang, also after a restart, until that process releases the lock.",
    condition=_WALKED,
    unit="",
    permission="root",
    fault=FaultKind.LOCKED,
    cause="locked",
    opens_incident=False,
    is_reproduced=True,
)
SECURITY_DENIAL = Check(
    id="walk.denial",
    title="SELinux or AppArmor denies a service an access",
    why="The requests that need the access fail, and a restart does not change that.",
    condition=_WALKED,
    unit="",
    permission="root",
    cause="permission-denied",
    opens_incident=False,
    is_reproduced=True,
)


def _of_containers(
    name: str, title: str, why: str, fault: FaultKind = FaultKind.UNREACHABLE
) -> Check:
    return replace(BLOCKED_CONNECTION, id=f"walk.{name}", title=title, why=why, fault=fault)


NO_NETWORK = _of_containers(
    "network", "A container lacks a network or an alias", "Its callers cannot reach it."
)
AMBIGUOUS_NAME = _of_containers(
    "ambiguous_name",
    "Containers of two projects have one host name",
    "A caller reaches the wrong one.",
)
WRONG_ADDRESS = _of_containers(
    "address",
    "A container does not listen where its caller connects",
    "A name, a port or a listen address is wrong.",
)
WRONG_LABEL = _of_containers(
    "label", "A container has a wrong label for its proxy", "The proxy has no working route to it."
)
BROKEN_HEALTH_CHECK = _of_containers(
    "health_check", "A container's health check cannot run", "The proxy drops its route."
)
REJECTED_LOGIN = replace(
    _of_containers(
        "login",
        "A data store rejects a container's login",
        "The requests that need data fail.",
        FaultKind.ERRORS,
    ),
    cause="credential-refused",
)
STALE_ADDRESS = replace(
    _of_containers(
        "stale_address",
        "A proxy uses a container's former address",
        "Requests fail until the proxy is reloaded.",
        FaultKind.ERRORS,
    ),
    restart_helps=True,
)
DEFINITION_CHECKS = (
    NO_NETWORK,
    AMBIGUOUS_NAME,
    WRONG_ADDRESS,
    WRONG_LABEL,
    BROKEN_HEALTH_CHECK,
    REJECTED_LOGIN,
)
"""The problems that a change of a container's definition or image can cause."""
WALK_CHECKS = (
    *(DENIED_PATH, MISSING_PATH, BLOCKED_CONNECTION, LOST_LISTENER),
    *(INVALID_CONFIGURATION, FILE_LOCK, SECURITY_DENIAL, *DEFINITION_CHECKS, STALE_ADDRESS),
)
CHECKS = (SITE_DOWN, SITE_CHANGED, SITE_REMOVED, PORT_UNRESPONSIVE, *externals.CHECKS, *WALK_CHECKS)
