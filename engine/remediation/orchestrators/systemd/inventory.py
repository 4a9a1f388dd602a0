"""Conversion of ``systemctl show`` output to the services that users have added. No I/O."""

import re
from collections.abc import Iterator

import msgspec

from engine.remediation.orchestrators.discovered import DATASTORE_PROGRAMS, DiscoveredService

__all__ = ["PROPERTIES", "services"]

PROPERTIES = (
    "Id", "LoadState", "ActiveState", "SubState", "Result", "Type", "MainPID", "FragmentPath",
    "UnitFileState", "Requires", "Wants", "BindsTo", "TriggeredBy",
)  # fmt: skip
"""The properties to query. The command line is left out because it may contain passwords."""
_PACKAGE_UNIT_DIRS = ("/lib/", "/usr/lib/", "/run/")
_WEB = {
    "nginx", "apache", "httpd", "caddy", "haproxy", "traefik", "varnish", "envoy", "tomcat", "php-fpm",
    "php", "squid", "lighttpd", "jetty", "grafana-server",
}  # fmt: skip
_DATA = {name for names in DATASTORE_PROGRAMS.values() for name in names}
_INFRASTRUCTURE_UNITS = re.compile(
    r"(?:snap|cloud-|google-|amazon-|walinuxagent|systemd-|dbus|getty|ssh|cron|docker|containerd"
    r"|supervisor|kubelet|k3s|incident-commander)[\w.@-]*\.service"
)


def services(printed: str, *, of_user: bool = False) -> tuple[DiscoveredService, ...]:
    """Return the services in the output of ``systemctl show --property=… '*.service'``."""
    found = (_service(unit) for unit in _units(printed) if _is_user_added(unit))
    return tuple(_as_user_unit(it) for it in found) if of_user else tuple(found)


def _as_user_unit(service: DiscoveredService) -> DiscoveredService:
    resource = {**service.resource, "user": True}
    return msgspec.structs.replace(service, place="systemd --user", resource=resource)


def _units(printed: str) -> Iterator[dict[str, str]]:
    for block in re.split(r"\n\s*\n", printed.strip()):
        yield dict(line.split("=", 1) for line in block.splitlines() if "=" in line)


def _is_user_added(unit: dict[str, str]) -> bool:
    name, path = unit.get("Id", ""), unit.get("FragmentPath", "")
    if unit.get("LoadState") != "loaded" or not path or _INFRASTRUCTURE_UNITS.fullmatch(name):
        return False
    if unit.get("Type") == "oneshot":
        # A one-shot unit that only sets up the machine is not a job to monitor.
        return _is_timed(unit) and not path.startswith(_PACKAGE_UNIT_DIRS)
    if _is_disabled(unit) or _is_one_connection(unit):
        return False
    if not path.startswith(_PACKAGE_UNIT_DIRS):
        return True
    # A web server or a database comes from a package but was still installed on purpose.
    stem = name.removesuffix(".service").partition("@")[0]
    words = set(re.split(r"[^a-z]+", stem))
    return stem in _WEB or bool(words & (_WEB | _DATA))


def _is_one_connection(unit: dict[str, str]) -> bool:
    """Check for the instance that a socket with ``Accept=yes`` starts, and numbers, for one client."""
    numbered = re.fullmatch(r"([^@]+)@\d+(?:-.+)?\.service", unit["Id"])
    return numbered is not None and f"{numbered[1]}.socket" in unit.get("TriggeredBy", "").split()


def _is_timed(unit: dict[str, str]) -> bool:
    return ".timer" in unit.get("TriggeredBy", "")


def _is_disabled(unit: dict[str, str]) -> bool:
    is_off = unit.get("UnitFileState") in {"disabled", "masked"}
    return is_off and unit.get("ActiveState") == "inactive"


def _service(unit: dict[str, str]) -> DiscoveredService:
    name, pid = unit["Id"], unit.get("MainPID", "")
    wanted = " ".join(unit.get(it, "") for it in ("Requires", "Wants", "BindsTo")).split()
    return DiscoveredService(
        name=name.removesuffix(".service"),
        place="systemd",
        resource={"type": "systemd", "unit": name},
        state=_state(unit),
        job=unit.get("Type") == "oneshot",
        pid=int(pid) if pid.isdigit() else 0,
        program=name.removesuffix(".service"),
        after=tuple(it.removesuffix(".service") for it in wanted if it.endswith(".service")),
    )


def _state(unit: dict[str, str]) -> str:
    match unit.get("ActiveState"):
        case "active" | "reloading":
            return ""
        case "inactive" if unit.get("Type") == "oneshot":
            return "completed"
        case "inactive":
            return "stopped"
        case "activating" if unit.get("Result", "success") != "success":
            return "restarting"
        case "failed":
            return f"down ({unit.get('Result', 'failed')})"
        case other:
            return str(other)
