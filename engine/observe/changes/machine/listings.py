"""Reduces a machine's mounts, firewall rules and files to lines that never change by themselves. No I/O."""

import re
from collections.abc import Collection, Iterator

from engine.observe.changes.host.references import is_within

_TRANSIENT_TYPES = frozenset(
    {"overlay", "nsfs", "squashfs", "autofs", "fuse.snapfuse", "fuse.fuse-overlayfs", "fuse.lxcfs"}
)
_TRANSIENT_PATH = re.compile(
    r"/(?:proc|sys|dev(?!/shm)|snap|var/snap|var/lib/(?:docker|containerd|containers|kubelet|lxd"
    r"|lxcfs|incus|rancher)(?=/)|run/(?:user|netns|docker|containerd|containers|k3s|credentials"
    r"|snapd|systemd))(?:/|$)|.*/(?:containers/[0-9a-f]{64}/|systemd-private-|\.mount_|\.zfs/)"
)
_MOUNT_OPTIONS = ("noexec", "nosuid")
_MANAGED = re.compile(
    r"\bDOCKER\b|\bdocker(?:0|_gwbridge|-bridges)\b|\bbr-[0-9a-f]{12}\b|\bf2b-|\bfail2ban\b"
    r"|\b(?:KUBE|CNI|FLANNEL|NETAVARK)[-_]|\bcali-|\bLIBVIRT_|\b(?:netavark|sshguard|kube-proxy)\b"
    r"|(?i:crowdsec|incident[-_]commander)"
    # Docker adds these two for each published port, without naming itself.
    r"|-s (\S+) -d \1 .*-j MASQUERADE$|^raw -A PREROUTING -d 127\.\S+ ! -i lo .*-j DROP$"
)
"""Rules that container runtimes, intrusion blockers and Incident Commander add and remove."""
_DOCKER_USER = "DOCKER-USER"
"""The chain that Docker leaves to the administrator."""
_VERSIONED = re.compile(r"(.+?)-(\d[^-]*)(?:-.+)?\.(?:dist-info|egg-info|gemspec)")


def mount_lines(mountinfo: str) -> list[str]:
    """Return the lasting mounts in the text of ``/proc/PID/mountinfo``, sorted by path."""
    lines: list[str] = []
    automatic: list[str] = []
    for row in mountinfo.splitlines():
        fields, _, filesystem = (it.split(" ") for it in row.partition(" - "))
        if len(fields) < 6 or len(filesystem) < 3:
            continue
        path, (kind, source, flags) = fields[4], filesystem[:3]
        if kind == "autofs":
            automatic.append(path)
        is_transient = (kind in _TRANSIENT_TYPES and path != "/") or _TRANSIENT_PATH.match(path)
        if is_transient or any(is_within(path, it) for it in automatic):
            continue
        options = {*fields[5].split(","), *flags.split(",")}
        mode = "rw" if options.isdisjoint(("ro", "emergency_ro")) else "ro"
        shown = (mode, *(it for it in _MOUNT_OPTIONS if it in options))
        lines.append(" ".join((path, kind, source, *shown)))
    return sorted(lines)


def iptables_lines(dump: str) -> Iterator[str]:
    """Yield the administrator's rules and policies in the output of ``iptables-save``, with their table."""
    table = ""
    for line in dump.splitlines():
        words = line.split()
        if line.startswith("*"):
            table = line[1:]
        elif line.startswith(":") and words[1:2] == ["DROP"] and words[0] != ":FORWARD":
            # Docker sets the policy of FORWARD, and a chain that accepts is listed only once it is used.
            yield f"{table} -P {words[0][1:]} DROP"
        elif line.startswith("-A ") and line != f"-A {_DOCKER_USER} -j RETURN":
            rule = f"{table} {line}"
            is_users = words[1:2] == [_DOCKER_USER] and "incident-commander" not in line
            if is_users or not _MANAGED.search(rule):
                yield rule


def iptables_chains(dump: str, family: str) -> Iterator[str]:
    """Yield the chains in the output of ``iptables-save`` as nft names them, such as ``ip filter INPUT``."""
    table = ""
    for line in dump.splitlines():
        if line.startswith("*"):
            table = line[1:]
        elif line.startswith(":"):
            yield f"{family} {table} {line[1:].partition(' ')[0]}"


def nftables_lines(listing: str, skipped_chains: Collection[str] = ()) -> Iterator[str]:
    """Yield the administrator's rules and policies in the output of ``nft -s -t list ruleset``."""
    table = chain = ""
    for line in listing.splitlines():
        text = line.strip()
        if line.startswith("table "):
            table = " ".join(text.split()[1:3])
        elif not line.startswith("\t\t"):
            chain = f"{table} {text.split()[1]}" if text.startswith("chain ") else ""
        elif chain and chain not in skipped_chains:
            is_open_hook = text.startswith("type ") and text.endswith("policy accept;")
            if not (is_open_hook or _MANAGED.search(f"{chain} {text}")):
                yield f"{chain} {text}"


def without_comments(text: str) -> list[str]:
    """Return the lines of a file that are neither blank nor comments, which often hold a date."""
    lines = (" ".join(it.split()) for it in text.splitlines())
    return [it for it in lines if it and it[0] not in "#;"]


def package_of(entry: str) -> str:
    """Return the name and version that an entry of a pip or gem directory stands for, or ""."""
    found = _VERSIONED.fullmatch(entry)
    return f"{found[1]} {found[2]}" if found else ""
