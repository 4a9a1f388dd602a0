"""The first process of a sandbox. It reads a request in JSON, and prints the result in JSON.

``sandbox.py`` runs this file as root in a new interpreter, so it imports only the standard library.
Each file system is covered by an overlay in memory. A socket or a FIFO has another inode there, and
therefore leads to no process of the machine. ``confined_init.py`` shares the public functions.
"""

import ctypes
import errno
import fcntl
import json
import mmap
import os
import re
import resource
import signal
import socket
import stat
import struct
import subprocess
import sys
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Any

MAX_MOUNTS, MAX_LOGS, MAX_ATTEMPTS = 256, 20_000, 32
MAX_OUTPUT_BYTES, MAX_WRITTEN_BYTES, LARGE_BYTES = 1 << 20, 64 << 20, 64 << 10
_NAMESPACES = 0x0002_0000 | 0x0400_0000 | 0x0800_0000 | 0x2000_0000 | 0x4000_0000
"""The flags of unshare(2) for mounts, the host name, IPC, processes and the network."""
_READ_ONLY, _NO_SUID, _NO_DEVICES, _NO_EXEC, _REMOUNT = 1, 2, 4, 8, 32
_BIND, _MOVE, _ALL_PRIVATE = 0x1000, 0x2000, 0x4_4000
_SET_DEATH_SIGNAL, _SET_SECCOMP, _DROP_CAPABILITY, _NO_NEW_PRIVILEGES = 1, 22, 24, 38
_SET_DUMPABLE = 4
_LOAD, _EQUALS, _AT_LEAST, _RETURN = 0x20, 0x15, 0x35, 0x06
_ALLOW, _FAIL_WITH = (_RETURN, 0, 0, 0x7FFF_0000), 0x5_0000
_SET_INTERFACE_FLAGS, _CAPABILITY_VERSION = 0x8914, 0x2008_0522
_SYSTEM_CALLS = {
    "x86_64": (0xC000_003E, 41, (248, 249, 250, 425)),
    "aarch64": (0xC000_00B7, 198, (217, 218, 219, 425)),
}
"""The audit architecture, the number of socket(2), and those of the keyrings and of io_uring."""
_STAGE = Path("/dev")
_VIEW = _STAGE / "view"
_NOT_SHOWN = re.compile(
    r"/(?:proc|sys|dev)(?:/|$)|/(?:var/lib|run)/(?:docker|container[ds]|kubelet|netns)/"
)
_DEVICES = ("null", "zero", "random", "urandom")
_ACL = "system.posix_acl_access"


def _call(name: str, *arguments: object) -> None:
    values = (ctypes.c_ulong(it) if isinstance(it, int) else it for it in arguments)
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*values):
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


def _mount(source: str, target: Path, flags: int, options: str = "") -> None:
    """Mount the path ``source``, or a new file system of that type."""
    name = os.fsencode(source)
    _call("mount", name, bytes(target), name, flags, options.encode())


def _mount_points() -> list[tuple[str, str]]:
    """Return the path and the type of each mount with files, parents first."""
    found = {"/": ""}
    for line in os.fsdecode(Path("/proc/self/mounts").read_bytes()).split("\n")[:-1]:
        _, path, kind, *_ = line.split(" ")
        found[re.sub(r"\\([0-7]{3})", lambda it: chr(int(it[1], 8)), path)] = kind
    shown = (it for it in found.items() if not _NOT_SHOWN.match(it[0]))
    return sorted(shown, key=lambda it: len(Path(it[0]).parts))


def _cover(path: str, layer: Path) -> None:
    """Show one mount of the machine in the view."""
    target, descriptor = _VIEW / path.lstrip("/"), os.open(path, os.O_PATH | os.O_NOFOLLOW)
    source, status = f"/proc/self/fd/{descriptor}", os.fstat(descriptor)
    flags = _NO_SUID | _NO_DEVICES | (os.fstatvfs(descriptor).f_flag & _NO_EXEC)
    if stat.S_ISDIR(status.st_mode):
        (upper := layer / "upper").mkdir(parents=True)
        (layer / "work").mkdir()
        os.chown(upper, status.st_uid, status.st_gid)
        upper.chmod(stat.S_IMODE(status.st_mode))
        with suppress(OSError):
            os.setxattr(upper, _ACL, os.getxattr(source, _ACL))
        _mount("overlay", target, flags, f"lowerdir={source},upperdir={upper},workdir={layer}/work")
    elif stat.S_ISREG(status.st_mode) and status.st_size <= MAX_OUTPUT_BYTES:
        layer.write_bytes(Path(source).read_bytes())
        os.chown(layer, status.st_uid, status.st_gid)
        layer.chmod(status.st_mode & 0o777)
        _mount(str(layer), target, _BIND)
    else:
        raise OSError(errno.ENOTSUP, "the mount cannot be copied")


def _enter_view() -> list[str]:
    """Make a disposable view the root of this process, and return the mounts that the view lacks."""
    _mount("none", Path("/"), _ALL_PRIVATE)
    mounts = _mount_points()
    devices = {it: os.open(f"/dev/{it}", os.O_PATH) for it in _DEVICES}
    _mount("tmpfs", _STAGE, _NO_SUID, f"size={MAX_WRITTEN_BYTES},nr_inodes={4 * MAX_LOGS}")
    _VIEW.mkdir()
    _cover("/", _STAGE / "root")
    omitted = [path for path, _ in mounts[1:]]
    for number, (path, kind) in enumerate(mounts[1:MAX_MOUNTS]):
        with suppress(OSError):
            if kind != "autofs":  # An access would mount it on the machine.
                _cover(path, _STAGE / str(number))
                omitted.remove(path)
    _mount("tmpfs", _VIEW / "dev", _NO_SUID, f"size={MAX_WRITTEN_BYTES},mode=755")
    for name, descriptor in devices.items():
        (device := _VIEW / "dev" / name).touch()
        _mount(f"/proc/self/fd/{descriptor}", device, _BIND)
        _mount("none", device, _BIND | _REMOUNT | _READ_ONLY)
    for name, entry in (("fd", ""), ("stdin", "0"), ("stdout", "1"), ("stderr", "2")):
        (_VIEW / "dev" / name).symlink_to(f"/proc/self/fd/{entry}")
    (_VIEW / "dev/shm").mkdir()
    (_VIEW / "dev/shm").chmod(0o1777)
    _mount("proc", _VIEW / "proc", _NO_SUID | _NO_DEVICES)
    os.chdir(_VIEW)
    _mount(".", Path("/"), _MOVE)
    os.chroot(".")
    os.closerange(3, 2 * MAX_MOUNTS)
    return [*omitted, "/dev/shm/"]  # noqa: S108 - Only reported.


def _start_network() -> mmap.mmap:
    """Let a server bind any address and resolve any name, because ``nginx -t`` does both.

    Return a shared byte that is set once a name has been looked up.
    """
    was_queried = mmap.mmap(-1, 1)
    settings = {"4/ip_nonlocal_bind": 1, "6/ip_nonlocal_bind": 1, "4/ip_unprivileged_port_start": 0}
    for name, value in settings.items():
        with suppress(OSError):
            Path(f"/proc/sys/net/ipv{name}").write_text(str(value))
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        fcntl.ioctl(server, _SET_INTERFACE_FLAGS, struct.pack("16sH22x", b"lo", 1))
        server.bind(("127.0.0.1", 53))
        with suppress(OSError):
            Path("/etc/resolv.conf").write_text("nameserver 127.0.0.1\n")
        if os.fork() == 0:
            try:
                while True:
                    query, client = server.recvfrom(512)
                    was_queried[0] = 1
                    server.sendto(_placeholder_answer(query), client)
            finally:
                os._exit(0)
    return was_queried


def _placeholder_answer(query: bytes) -> bytes:
    """Answer a DNS query for an IPv4 address with 192.0.2.1, and any other with no record."""
    question = query[12 : query.find(b"\0", 12) + 5]
    count = int(question.endswith(b"\0\1\0\1"))
    record = struct.pack("!HHHIH4B", 0xC00C, 1, 1, 0, 4, 192, 0, 2, 1)
    return query[:2] + struct.pack("!5H", 0x8180, 1, count, 0, 0) + question + record * count


def _empty_large(paths: Iterable[Path]) -> int:
    """Empty large files in the view, because an overlay copies a log as soon as a server opens it."""
    count = 0
    for path in islice(paths, MAX_LOGS):
        with suppress(OSError):
            if path.is_file() and path.stat().st_size > LARGE_BYTES:
                os.close(os.open(path, os.O_WRONLY | os.O_TRUNC))
                count += 1
    return count


def is_supported_cpu() -> bool:
    """Check whether the numbers of this interpreter's system calls are known."""
    return os.uname().machine in _SYSTEM_CALLS and sys.maxsize >= 1 << 32


def _install_filter(rules: list[tuple[int, int, int, int]], error: int) -> None:
    """Apply seccomp ``rules`` to a call's number. A call that they do not decide fails with ``error``."""
    deny = (_RETURN, 0, 0, _FAIL_WITH | error)
    head = [(_LOAD, 0, 0, 4), (_EQUALS, 1, 0, _SYSTEM_CALLS[os.uname().machine][0]), deny]
    head += [(_LOAD, 0, 0, 0), (_AT_LEAST, 0, 1, 0x4000_0000), deny]
    program = [*head, *rules, deny]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *it) for it in program))
    _call("prctl", _SET_SECCOMP, 2, struct.pack("HP", len(program), ctypes.addressof(code)), 0, 0)


def allow_only(numbers: Iterable[int]) -> None:
    """Make every system call fail from now on, except those with these numbers."""
    rules = [it for number in numbers for it in ((_EQUALS, 0, 1, number), _ALLOW)]
    _install_filter(rules, errno.EPERM)


def _filter_system_calls() -> None:
    """Deny what no namespace separates: the keyrings, and sockets such as those to a hypervisor."""
    _, socket_call, denied = _SYSTEM_CALLS[os.uname().machine]
    deny = (_RETURN, 0, 0, _FAIL_WITH | errno.ENOSYS)
    rules = [it for number in denied for it in ((_EQUALS, 0, 1, number), deny)]
    rules += [(_EQUALS, 1, 0, socket_call), _ALLOW, (_LOAD, 0, 0, 16)]
    families = (socket.AF_UNIX, socket.AF_INET, socket.AF_INET6, socket.AF_NETLINK)
    rules += (it for family in families for it in ((_EQUALS, 0, 1, int(family)), _ALLOW))
    _install_filter(rules, errno.ENOSYS)


def drop_privileges(user: tuple[int, int, Sequence[int]], capabilities: Collection[int]) -> None:
    """Take the uid, the gid and the groups in ``user`` for good, and keep at most ``capabilities``."""
    uid, gid, groups = user
    last = int(Path("/proc/sys/kernel/cap_last_cap").read_text())
    for number in set(range(last + 1)) - set(capabilities):
        _call("prctl", _DROP_CAPABILITY, number, 0, 0, 0)
    # With a limit of 1, the kernel does not start the machine's handler of core dumps either.
    with suppress(ValueError):
        resource.setrlimit(resource.RLIMIT_CORE, (1, 1))
    os.setgroups(groups)
    os.setgid(gid)
    os.setuid(uid)
    header, sets = struct.pack("Ii", _CAPABILITY_VERSION, 0), (ctypes.c_uint32 * 6)()
    _call("capget", header, sets)
    kept = sets[1] & sum(1 << it for it in capabilities)
    _call("capset", header, struct.pack("6I", kept, kept, 0, 0, 0, 0))
    _call("prctl", _NO_NEW_PRIVILEGES, 1, 0, 0, 0)


def forbid_tracing() -> None:
    """Keep other processes of the same user from reading this one's memory and descriptors."""
    _call("prctl", _SET_DUMPABLE, 0, 0, 0, 0)


def exit_with_parent() -> None:
    """Have the kernel kill this process when the thread that started it ends."""
    _call("prctl", _SET_DEATH_SIGNAL, signal.SIGKILL, 0, 0, 0)


def _drop_privileges(request: dict[str, Any]) -> None:
    drop_privileges(request["user"], request["capabilities"])
    _filter_system_calls()


def _run(request: dict[str, Any]) -> tuple[int, str]:
    reader, writer = os.pipe()
    os.fchmod(writer, 0o622)  # A server may open /dev/stderr as its log.
    process = subprocess.Popen(
        request["argv"],
        stdin=subprocess.DEVNULL,
        stdout=writer,
        stderr=writer,
        cwd=request["directory"],
        env=request["variables"],
        start_new_session=True,
        preexec_fn=lambda: _drop_privileges(request),
    )
    os.close(writer)
    with os.fdopen(reader, "rb") as pipe:
        output = pipe.read(MAX_OUTPUT_BYTES)
    return process.wait(), output.decode(errors="replace")


def _serve(request: dict[str, Any]) -> dict[str, object]:
    exit_with_parent()
    omitted = _enter_view()
    was_queried = _start_network()
    Path("/proc/self/oom_score_adj").write_text("1000")
    _mount("none", Path("/proc"), _BIND | _REMOUNT | _READ_ONLY | _NO_SUID | _NO_DEVICES)
    for path in map(Path, request["hidden"]):
        if path.is_dir():
            _mount("tmpfs", path, _READ_ONLY, "mode=0")
        elif path.exists():
            _mount("/dev/null", path, _BIND)
    _empty_large(Path("/var/log").rglob("*log"))
    for _ in range(MAX_ATTEMPTS):
        code, output = _run(request)
        full = " ".join(it for it in output.splitlines() if "no space left" in it.lower())
        if not (code and full):
            return {
                "returncode": code,
                "output": output,
                "omitted": omitted,
                "used_placeholder": bool(was_queried[0]),
            }
        if not _empty_large(map(Path, re.findall(r"/[^\s\"':()]+", full))):
            break
    raise OSError(errno.ENOSPC, f"the test writes more than {MAX_WRITTEN_BYTES >> 20} MiB")


def _main() -> None:
    request = json.load(sys.stdin)
    signal.alarm(request["lifetime_s"])  # The sandbox also ends if its caller was killed.
    try:
        if not is_supported_cpu():
            sys.exit("this CPU architecture is not supported")
        _call("unshare", _NAMESPACES)
        if pid := os.fork():
            sys.exit(bool(os.waitpid(pid, 0)[1]))
        json.dump(_serve(request), sys.stdout)
    except (OSError, ValueError, subprocess.SubprocessError) as error:
        sys.exit(getattr(error, "strerror", "") or str(error))


if __name__ == "__main__":
    _main()
