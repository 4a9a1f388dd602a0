"""Reads what runtimes, kernels and drivers write when a machine fails, not a program (pure)."""

import re

from engine._compat.kept.former_judge.messages import MAX_CHARACTERS

_ILL = re.compile(
    r"no space left on device|cannot allocate memory|input/output error|too many open files"
    r"|resource temporarily unavailable|structure needs cleaning|Thin Pool has"
    r"|driver/library version mismatch|nvidia-container-cli: initialization error|unable to apply cgroup configuration"
    r"|cgroup mountpoint does not exist|setting cgroup config for procHooks|/proc/self/attr/keycreate"
    r"|symbol lookup error: (?:\S{0,60}/)?runc|fork/exec \S{0,60}/containerd-shim\S{0,60}: "
    r"|failed to (?:extract|apply) layer|content digest \S{1,100}: not found"
    r"|failed to fetch token|\blookup \S{1,253} on \S{1,60}: (?:server misbehaving|(?:dial|read) udp)"
    r"|services have not yet been read|host IP unknown|failed to sync \w{1,20} cache|is not a shared mount"
    r"|container name \S{1,300} is already in use|mountpoint for devices not found|namespace path: lstat /proc/"
    r"|/var/lib/(?:containerd|docker|kubelet)/\S{1,500} (?:read-only file system|invalid argument)"
)
"""What the kernel, a runtime or a card's driver says of a machine, not of a program."""
_LACKS = re.compile(
    r"need a /sbin/mount|unknown filesystem type|executable file not found|command not found"
    r"|failed to modprobe|modprobe: FATAL|rpc\.statd is not running"
    r"|already mounted or mount point busy|list of registered CSI drivers|does not contain driver|DRA driver \S{1,253} is not registered|csi\.sock: connect"
    r"|(?i:csinode|instance)\S* \S{1,253} not found|apparently in use by the system|unsupported by the kernel|can't open iscsid"
    r"|no device path|find (?:device|disk)|for device to appear|mkdir \S{1,500}: read-only file system"
    r"|volume limit|[Aa]ttachment limit|maximum (?:number of )?(?:volumes|disks)|maximum_persistent_disks|attachment is being deleted"
)
"""How a machine says that it cannot mount what others can, also because something there keeps the device."""
_NO_RUNTIME = re.compile(
    r"DeadlineExceeded|context deadline exceeded|(?:failed to reserve container|error reserving ctr) name|\.sock\b|[Dd]ocker daemon"
)
_NOT_ASKED = re.compile(r"probe (?:failed|errored).{0,100}(?:runtime exec failed|failed to exec)")
_NO_SANDBOX = re.compile(
    r"sandbox image|failed pulling image|reserve sandbox name|/(?:containerd|crio|docker|cri-dockerd)\.sock"
)
"""How runtimes say that they have not what every pod begins with."""
_STARVED = re.compile(r"OOM-killed \(memory limit too low|write init-p: broken pipe")
"""How runtimes say that the kernel has ended a container before its program began."""


def is_of_machine(message: str) -> bool:
    """Whether a machine has run out of something, or has a broken disk or runtime."""
    return bool(_ILL.search(message[:MAX_CHARACTERS]))


def lacks_driver(message: str) -> bool:
    """Whether a machine has not what it takes to mount such a volume."""
    return bool(_LACKS.search(message[:MAX_CHARACTERS]))


def is_of_runtime(message: str) -> bool:
    """Whether what runs a machine's containers does not answer."""
    return bool(_NO_RUNTIME.search(message[:MAX_CHARACTERS]))


def is_not_asked(message: str) -> bool:
    """Whether a machine could not even run a probe, and not because the image has no such program."""
    text = message[:MAX_CHARACTERS]
    return bool(_NOT_ASKED.search(text)) and (is_of_machine(text) or "setns" in text)


def lacks_sandbox(message: str) -> bool:
    """Whether a machine cannot begin any pod, whatever connects it."""
    return is_of_machine(message) or bool(_NO_SANDBOX.search(message[:MAX_CHARACTERS]))


def is_starved(message: str) -> bool:
    """Whether a pod may have less memory than it takes to begin at all."""
    return bool(_STARVED.search(message[:MAX_CHARACTERS]))
