"""Reads what restricts a service besides its user: security modules, its unit's sandbox and its cgroups."""

import shlex
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from engine.observe.checks.host.read import cgroups
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites import walk_causes
from engine.observe.host import clock
from engine.observe.host.files import read_regular
from engine.observe.host.processes import proc_text, process_tree, status_numbers
from engine.observe.walk.denials import parse_denials
from engine.observe.walk.model import Cause, Denial, WalkedService
from engine.observe.walk.read.platforms import Platforms

AUDIT_LOGS = ("/var/log/audit/audit.log", "/var/log/kern.log")
MAX_AUDIT_BYTES = 1 << 20


def read_denials(platforms: Platforms) -> list[Denial] | None:
    """Return the recent denials, newest first, or None if no log of the kernel can be read."""
    sources: list[Sequence[str]] = []
    for path in AUDIT_LOGS:
        with suppress(OSError):
            end = read_regular(path, MAX_AUDIT_BYTES, offset=-MAX_AUDIT_BYTES).data
            sources.append(end.decode(errors="replace").splitlines())
    sources += (kept for it in platforms.all if (kept := it.kernel_records()) is not None)
    found = parse_denials((it for lines in sources for it in lines), clock.time_s())
    return sorted(found, key=lambda it: it.age_s) if sources else None


def restrictions(pids: Sequence[int], declared: Sequence[str]) -> list[str]:
    """Return the ``declared`` restrictions of a service, and those that the kernel shows."""
    found = list(declared)
    for pid in pids[:1]:
        label = proc_text(pid, "attr/current").strip("\0\n ")
        if label not in ("", "kernel") and "unconfined" not in label:
            found.append(f"the security label {label}")
        if not found and any(status_numbers(pid, "Seccomp")):
            found.append("a system call filter")
    return found


def cgroup_cause(service: WalkedService, platforms: Platforms) -> Cause | None:
    """Return the cgroup that freezes a service, or the memory limit that slows it down."""
    name, subject = service.name, CheckedObject("service", service.name)
    frozen = [cgroups.freezing_files(it) for it in service.pids]
    if frozen and all(frozen):
        files = list(dict.fromkeys(it for own in frozen for it in own))
        summary = f"The processes of {name} are frozen by the cgroup {Path(files[0]).parent.name}."
        command = " && ".join(
            dict.fromkeys(_unfreeze_command(it, service, platforms) for it in files)
        )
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


def _unfreeze_command(file: str, service: WalkedService, platforms: Platforms) -> str:
    """Use the manager that has frozen a cgroup, because it would otherwise keep the wrong state."""
    own = (it.unfreeze_command(service, Path(file).parent.name) for it in platforms.all)
    direct = f"echo {'THAWED' if file.endswith('.state') else 0} >{shlex.quote(file)}"
    return next(filter(None, own), direct)
