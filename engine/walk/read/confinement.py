"""Reads what restricts a service besides its user: security modules, its unit's sandbox and its cgroups."""

import os
import shlex
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from engine.checks.host.read import cgroups
from engine.checks.model import CheckedObject
from engine.checks.sites import walk_causes
from engine.host.processes import proc_text, process_tree, status_numbers
from engine.host.units import read_unit
from engine.walk.denials import parse_denials
from engine.walk.model import Cause, Denial, WalkedService
from engine.walk.read import logs

AUDIT_LOGS = ("/var/log/audit/audit.log", "/var/log/kern.log")
MAX_AUDIT_BYTES, MAX_RECORDS = 1 << 20, 2_000
_RESTRICTIONS = (
    *("SystemCallFilter", "RestrictAddressFamilies", "IPAddressDeny", "SocketBindDeny"),
    *("AppArmorProfile", "SELinuxContext"),
)
_MOUNTS = ("ProtectSystem", "ProtectHome", "ReadOnlyPaths", "InaccessiblePaths", "PrivateTmp")


def read_denials() -> list[Denial] | None:
    """Return the recent denials, newest first, or None if no log of the kernel can be read."""
    sources: list[list[str]] = []
    for path in AUDIT_LOGS:
        with suppress(OSError), Path(path).open("rb") as file:
            file.seek(max(0, os.fstat(file.fileno()).st_size - MAX_AUDIT_BYTES))
            sources.append(file.read(MAX_AUDIT_BYTES).decode(errors="replace").splitlines())
    with suppress(OSError):
        sources.append(list(_journal_records()))
    found = parse_denials((it for lines in sources for it in lines), time.time())
    return sorted(found, key=lambda it: it.age_s) if sources else None


def _journal_records() -> Iterator[str]:
    matches = ("--since=-1h", "_TRANSPORT=audit", "_TRANSPORT=kernel")
    for it in logs.read_journal(matches, MAX_RECORDS):
        # journald removes the header of a record that it gets from the audit socket.
        is_bare = it.text.startswith("AVC ")
        yield f"audit({it.at_s:.3f}:0): {it.text[4:]}" if is_bare else it.text


def restrictions(pids: Sequence[int], unit: Mapping[str, str]) -> list[str]:
    """Return the known restrictions of a service that a test as its user does not have."""
    keys = _RESTRICTIONS if pids else (*_RESTRICTIONS, *_MOUNTS)
    found = [f"{it}=" for it in keys if unit.get(it, "") not in ("", "no", "~", "[unprintable]")]
    for pid in pids[:1]:
        label = proc_text(pid, "attr/current").strip("\0\n ")
        if label not in ("", "kernel") and "unconfined" not in label:
            found.append(f"the security label {label}")
        if not found and any(status_numbers(pid, "Seccomp")):
            found.append("a system call filter")
    return found


def cgroup_cause(service: WalkedService) -> Cause | None:
    """Return the cgroup that freezes a service, or the memory limit that slows it down."""
    name, subject = service.name, CheckedObject("service", service.name)
    frozen = [cgroups.freezing_files(it) for it in service.pids]
    if frozen and all(frozen):
        files = list(dict.fromkeys(it for own in frozen for it in own))
        summary = f"The processes of {name} are frozen by the cgroup {Path(files[0]).parent.name}."
        command = " && ".join(dict.fromkeys(_unfreeze_command(it, service) for it in files))
        return Cause(
            True, subject, summary, command, (name,), True, walk_causes.SUSPENDED.id, is_repair=True
        )
    for pid in service.pids[:1]:
        directory = cgroups.cgroup_of(pid, "memory")
        memory = cgroups.read_memory(name, directory)
        if memory.is_throttling and memory.used_bytes >= 0.9 * memory.limit_bytes:
            is_held = any("over_high" in proc_text(it, "wchan") for it in process_tree(pid))
            command = shlex.join(("cat", f"{directory}/memory.pressure"))
            limit, kind = CheckedObject("limit", "memory"), walk_causes.THROTTLED.id
            return Cause(is_held, limit, memory.summary, command, (name,), check=kind)
    return None


def _unfreeze_command(file: str, service: WalkedService) -> str:
    """Use the manager that has frozen a cgroup, because it would otherwise keep the wrong state."""
    group = Path(file).parent.name
    if service.containers and not group.endswith(".slice"):
        return shlex.join(("docker", "unpause", *service.containers))
    if read_unit(group).get("FreezerState", "running") != "running":
        return shlex.join(("systemctl", "thaw", group))
    return f"echo {'THAWED' if file.endswith('.state') else 0} >{shlex.quote(file)}"
