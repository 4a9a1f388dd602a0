"""Decides from a unit's origin and behaviour whether it is a service to monitor. No I/O."""

import re
from collections.abc import Mapping

import msgspec

from engine.core.integrations import Role, integration_of
from engine.observe.platforms.discovered import SocketUse, kind_of

Unit = Mapping[str, str]
"""A unit's properties, from ``systemctl show``."""

OPERATING_SYSTEM = "It is part of the operating system."
MANAGER = "It runs other services, which are discovered individually."
PRODUCT = "It is part of Incident Commander."
TEMPORARY = "It exists only for one connection or one command."
DISABLED = "It is neither enabled nor running."
CONTROL_ONLY = "It listens only on a private control socket."
PACKAGED_JOB = "It is a packaged job, and the package manager does not show what it is for."
HIDDEN = "Only root can see whether it listens. Run the command with sudo to find out."
IDLE = "It neither listens nor calls a data store."

LAUNCHERS = re.compile(
    r"sshd?|dropbear|crond?|cronie|anacron|atd|rc-local|cloud-final|(?:serial-|console-)?getty"
)
"""Units that start other people's programs and do not manage them."""
_SCHEDULERS = re.compile(r"crond?|cronie")
_MANAGERS = re.compile(
    r"docker|containerd|podman|crio|supervisord?|kubelet|k3s(?:-agent)?|rke2-(?:agent|server)"
)
_SYSTEM_AGENTS = re.compile(
    r"snapd(?:\.[\w.-]+)?|dbus|cups(?:-browsed)?|cloud-(?:init(?:-local|-hotplugd)?|config)"
    r"|wa(?:linux)?agent|(?:snap\.amazon-ssm-agent\.)?amazon-(?:ssm|cloudwatch)-agent|droplet-agent"
    r"|google-(?:(?:guest|osconfig)-agent(?:-manager)?|oslogin-cache|(?:startup|shutdown)-scripts)"
    r"|tailscaled|openvpn(?:-server|-client)?"
)
"""The whole names of system units that neither their package nor their properties give away."""
_WEB_APPLICATIONS = re.compile(r"(?:tomcat|squid|jetty)\d*|(?:.*-)?php[\d.]*-fpm|grafana-server")
"""Like proxies, these count even if their sockets cannot be seen: while stopped, or without root."""
_PACKAGE_DIRECTORIES = ("/lib/", "/usr/lib/", "/etc/init.d/", "/etc/rc.d/")
_BASE_PRIORITIES = frozenset({"required", "important", "standard"})
_SYSTEM_SECTIONS = frozenset(
    {"admin", "kernel", "utils", "doc", "otherosfs", "x11", "gnome", "kde"}
)
_EARLY_TARGETS = frozenset({"network-pre.target", "network.target", "time-sync.target"})


class Package(msgspec.Struct, frozen=True):
    """The package that installed a file. The name is empty if no package did."""

    name: str = ""
    section: str = ""
    priority: str = ""


class UnitFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What the machine shows about a unit, beyond its properties."""

    pids: tuple[int, ...] = ()
    """Its main processes, oldest first."""
    sockets: SocketUse = SocketUse()
    package: Package | None = None
    """None if the package manager cannot be asked."""
    is_hidden: bool = False
    """Whether this user may not see the sockets of its processes."""
    is_manager: bool = False
    is_user_unit: bool = False
    with_schedulers: bool = False
    """Whether a running scheduler counts as a service."""


def stem_of(name: str) -> str:
    """Return a unit's name without its instance and its type."""
    return name.removesuffix(".service").partition("@")[0]


def definition_of(unit: Unit) -> str:
    """Return the unit file, or the init script or other file from which it was generated."""
    return unit.get("SourcePath") or unit.get("FragmentPath", "")


def reason_to_omit(unit: Unit, facts: UnitFacts) -> str:
    """Return why a loaded unit is not a service, or an empty string if it is one."""
    stem, is_packaged = stem_of(unit["Id"]), came_with_package(unit, facts)
    if unit.get("Description", "").startswith("Incident Commander: "):
        return PRODUCT
    if facts.is_manager or _MANAGERS.fullmatch(stem):
        return MANAGER
    if facts.with_schedulers and facts.pids and _SCHEDULERS.fullmatch(stem):
        return ""
    is_named = LAUNCHERS.fullmatch(stem) or _SYSTEM_AGENTS.fullmatch(stem)
    if is_named or (is_packaged and _is_operating_system(unit, facts)):
        return OPERATING_SYSTEM
    if _is_temporary(unit):
        return TEMPORARY
    if _is_started_by(unit, ".timer") and is_packaged and facts.package is None:
        return "" if facts.sockets.is_service else PACKAGED_JOB
    if facts.sockets.is_service or _is_started_by(unit, ".timer", ".socket"):
        return ""
    return _reason_without_behaviour(unit, facts)


def is_noteworthy(unit: Unit, facts: UnitFacts) -> bool:
    """Check whether a unit runs, has failed or has a timer, so that its omission is reported."""
    is_active = facts.sockets != SocketUse() or facts.is_hidden or bool(facts.pids)
    return is_active or _has_failed(unit) or _is_started_by(unit, ".timer", ".socket")


def is_job(unit: Unit, facts: UnitFacts) -> bool:
    """Check whether a unit runs to completion."""
    if unit.get("Type") == "oneshot":
        return not (unit.get("ActiveState") == "active" and facts.sockets.is_service)
    is_server = facts.sockets.ports or facts.sockets.paths or unit.get("Restart", "no") != "no"
    return _is_started_by(unit, ".timer") and not is_server


def _reason_without_behaviour(unit: Unit, facts: UnitFacts) -> str:
    stem, state = stem_of(unit["Id"]), unit.get("UnitFileState", "")
    if _has_failed(unit) and state.startswith(("enabled", "generated")):
        return ""
    if state in ("disabled", "masked") and unit.get("ActiveState") == "inactive":
        return DISABLED
    is_script = state == "generated" and unit.get("SubState") == "exited"
    is_wanted = not came_with_package(unit, facts) or _is_web_server(stem) or kind_of(stem)[1]
    if is_wanted and unit.get("Type") != "oneshot" and not is_script:
        return ""
    if _has_failed(unit):
        return DISABLED
    return HIDDEN if facts.is_hidden else CONTROL_ONLY if facts.sockets.has_control_socket else IDLE


def _is_web_server(stem: str) -> bool:
    is_proxy = any(integration_of(it, Role.PROXY) for it in (stem, stem.rstrip("0123456789")))
    return is_proxy or _WEB_APPLICATIONS.fullmatch(stem) is not None


def came_with_package(unit: Unit, facts: UnitFacts) -> bool:
    """Check whether a unit came with other software, and was not written for this machine."""
    path = definition_of(unit)
    if unit["Id"].startswith("snap.") or path.startswith("/run/"):
        return True
    if unit.get("SourcePath") and unit.get("DefaultDependencies") == "no":
        return True  # A generator made it from a file such as /etc/crypttab.
    return path.startswith(_PACKAGE_DIRECTORIES) and facts.package != Package()


def _is_operating_system(unit: Unit, facts: UnitFacts) -> bool:
    package = facts.package or Package()
    if unit.get("DefaultDependencies") == "no" or unit.get("BusName"):
        return True
    if unit.get("Delegate") == "yes" or _EARLY_TARGETS.intersection(unit.get("Before", "").split()):
        return True
    # Some applications are filed under "admin", and vendors choose their own priority.
    is_basic = package.priority in _BASE_PRIORITIES or package.section in _SYSTEM_SECTIONS
    is_application = facts.sockets.ports or facts.sockets.calls_store
    return (is_basic or facts.is_user_unit) and not is_application


def _is_temporary(unit: Unit) -> bool:
    """Check for a unit that ``systemd-run`` has named, or that a socket started for one client."""
    if unit.get("UnitFileState") == "transient":
        return bool(re.match(r"run-[a-z][\da-f]+\b|[\da-f]{64}", unit["Id"]))
    numbered = re.fullmatch(r"([^@]+)@\d+(?:-.+)?\.service", unit["Id"])
    return numbered is not None and f"{numbered[1]}.socket" in unit.get("TriggeredBy", "").split()


def _is_started_by(unit: Unit, *types: str) -> bool:
    return any(it.endswith(types) for it in unit.get("TriggeredBy", "").split())


def _has_failed(unit: Unit) -> bool:
    return unit.get("ActiveState") == "failed" or unit.get("SubState") == "auto-restart"
