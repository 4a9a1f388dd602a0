"""The subjects that are compared on a machine, and the files that belong to each. No I/O."""

from engine.observe.changes.machine.system_files import SYSTEM_FILES

HOST = "@host"
"""Stands for the service in a change of a machine. Such a change is not judged or put in the ledger."""

MOUNTS = "mounts"
FIREWALL = "firewall rules"
NAME_RESOLUTION = "name resolution"
SCHEDULED_JOBS = "scheduled jobs"
LANGUAGE_PACKAGES = "language packages"
PERMISSIONS = "permissions"

RESOLVER_FILES = (
    "/etc/hosts",
    "/etc/resolv.conf",
    "/etc/nsswitch.conf",
    *(path for it in SYSTEM_FILES.all.values() for path in it.resolver),
)
USER_CRONTABS = ("/var/spool/cron/crontabs/*", "/var/spool/cron/*")
CRON_SCRIPTS = tuple(f"/etc/cron.{it}/*" for it in ("hourly", "daily", "weekly", "monthly"))
JOB_FILES = (
    "/etc/crontab",
    "/etc/anacrontab",
    "/etc/cron.d/*",
    *CRON_SCRIPTS,
    *USER_CRONTABS,
    *(path for it in SYSTEM_FILES.all.values() for path in it.jobs),
)
PACKAGE_DIRECTORIES = (
    "/usr/lib*/python3*/*-packages",
    "/usr/local/lib*/python3*/*-packages",
    "/usr/lib/node_modules",
    "/usr/local/lib/node_modules",
    "/var/lib/gems/*/specifications",
    "/usr/share/gems/specifications",
    "/usr/local/share/gems/specifications",
    "/usr/local/lib/ruby/gems/*/specifications",
)
