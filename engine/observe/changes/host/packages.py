"""Parses the package database of dpkg and the history of apt. No I/O."""

import re
from collections.abc import Iterator

_FIELD = re.compile(r"^(Package|Status|Version|Architecture): (.*)$", re.MULTILINE)
_NOT_CONFIGURATION = re.compile(
    r"/etc/(?:init\.d|init|cron\.\w+|logrotate\.d|logcheck|pam\.d|apparmor\.d|ufw|profile\.d"
    r"|bash_completion\.d|rsyslog\.d|systemd|network|ppp)/"
)


def installed_versions(status: str) -> dict[str, str]:
    """Return the version of each package in dpkg's status file, as ``name`` and as ``name:architecture``."""
    versions: dict[str, str] = {}
    for block in status.split("\n\n"):
        fields = dict(_FIELD.findall(block))
        is_gone = fields.get("Status", "").endswith(("not-installed", "config-files"))
        if "Package" in fields and "Version" in fields and not is_gone:
            versions[fields["Package"]] = fields["Version"]
            versions[f"{fields['Package']}:{fields.get('Architecture')}"] = fields["Version"]
    return versions


def spellings(path: str) -> Iterator[str]:
    """Yield the paths under which a package may list a file, since ``/lib`` is a link to ``/usr/lib``."""
    yield path
    yield path.removeprefix("/usr") if path.startswith("/usr/") else f"/usr{path}"


def is_own_configuration(path: str) -> bool:
    """Check whether a package's conffile configures its program, rather than cron or logrotate."""
    return path.startswith("/etc/") and _NOT_CONFIGURATION.match(path) is None


def installer_of(history: str, package: str, version: str) -> str:
    """Return who installed a version according to apt's history, or "" if the history does not say."""
    name = re.escape(package.partition(":")[0])
    entry = re.compile(rf" {name}:\w+ \((?:[^ ,)]+, )?{re.escape(version)}(?:, automatic)?\)")
    for block in reversed(history.split("\n\n")):
        if entry.search(block):
            if user := re.search(r"^Requested-By: (\S+)", block, re.MULTILINE):
                return user[1]
            return "unattended-upgrades" if "unattended-upgrade" in block else "root"
    return ""
