"""The files of systemd's resolver, timers and units, for a machine's change log. No I/O."""

from engine.observe.changes.machine.system_files import SystemFiles

SYSTEM_FILES = SystemFiles(
    resolver=(
        "/etc/systemd/resolved.conf",
        "/etc/systemd/resolved.conf.d/*.conf",
        "/run/systemd/resolve/resolv.conf",
    ),
    jobs=(
        "/etc/systemd/system/*.timer",
        "/etc/systemd/system/*.timer.d/*.conf",
        "/etc/systemd/system/timers.target.wants/*.timer",
    ),
    before_command={"/etc/systemd/system/": r"Exec\w+ ?= ?"},
    definitions={
        "unit files": tuple(
            f"/etc/systemd/system/*.{it}"
            for it in ("service", "socket", "mount", "service.d/*.conf")
        ),
    },
    state_directories=("/run/systemd/",),
)
