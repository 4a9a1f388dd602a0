"""Parses the denials of SELinux and AppArmor, and turns one into a cause. No I/O."""

import posixpath
import re
from collections.abc import Iterable, Iterator

from engine.core.redaction import redact_example
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites.catalogue import SECURITY_DENIAL
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.addresses import shown
from engine.observe.walk.model import Cause, Denial

_RECORD = re.compile(
    r'audit\((\d+\.\d+):\d+\): (?:avc: +denied +\{ ([\w ]+) \}|apparmor="DENIED")(.*)'
)
_FIELD = re.compile(r'(\w+)=("[^"]*"|\S+)')


def parse_denials(lines: Iterable[str], now_s: float) -> Iterator[Denial]:
    """Yield the enforced denials among the kernel's audit records."""
    for record in filter(None, map(_RECORD.search, lines)):
        fields: dict[str, str] = dict(_FIELD.findall(record[3]))
        text = {key: it.strip('"') for key, it in fields.items()}
        if text.get("permissive") == "1" or not text.get("pid", "").isdecimal():
            continue
        subject, target = (
            "".join(text.get(it, "").split(":")[2:3]) for it in ("scontext", "tcontext")
        )
        port = text.get("dest") or text.get("src", "")
        yield Denial(
            module="SELinux" if record[2] else "AppArmor",
            age_s=now_s - float(record[1]),
            pid=int(text["pid"]),
            program=_decoded(fields.get("comm", "")),
            operation=record[2] or text.get("operation", ""),
            rule=f"{subject} on {target}" if record[2] else f"profile {text.get('profile')}",
            path=_decoded(fields.get("path") or fields.get("name", "")),
            port=int(port) if port.isdecimal() else 0,
            is_network=text.get("tclass") == "tcp_socket"
            or (text.get("family", "").startswith("inet") and text.get("sock_type") == "stream"),
        )


def _decoded(value: str) -> str:
    """Return a name, which the kernel writes in hexadecimal if it has a space or a quotation mark."""
    if re.fullmatch(r"(?:[\dA-F]{2})+", value):
        return bytes.fromhex(value).decode(errors="replace")
    return value.strip('"')


def concerns(denial: Denial, target: Address) -> bool:
    """Check whether a denial is about a port or a path. SELinux may record only one name of a path."""
    if not target.path:
        return denial.is_network and denial.port in (0, target.port)
    if denial.path.startswith("/"):
        return posixpath.normpath(denial.path) in (target.path, target.path.removeprefix("/var"))
    return bool(denial.path) and denial.path in target.path.split("/")


def blocks_connection(denial: Denial, target: Address) -> bool:
    """Check whether a denial is of an operation that a connection to ``target`` needs."""
    if not target.path:
        needed = {"create", "connect", "name_connect"}
    elif posixpath.basename(denial.path) == posixpath.basename(target.path):
        return concerns(denial, target)
    else:
        needed = {"search"}
    return concerns(denial, target) and not needed.isdisjoint(denial.operation.split())


def denial_cause(service: str, denial: Denial, target: Address | None) -> Cause:
    """Describe a denial. It is confirmed if the failure is known to have needed ``target``."""
    what = denial.path or (f"port {denial.port}" if denial.port else "")
    what = shown(target) if target else redact_example(what)
    summary = f"{denial.module} denies {service} `{denial.operation}`"
    summary += f"{what and f' on {what}'} ({denial.rule})."
    hint = ""
    if denial.operation == "name_connect" and denial.rule.startswith("httpd_t "):
        hint = "The port's label and the boolean httpd_can_network_connect decide this."
    # A boolean or a new rule would allow more than this one access, so no repair is printed.
    command = "journalctl --since=-10min --grep=DENIED _TRANSPORT=audit _TRANSPORT=kernel"
    if denial.module == "SELinux":
        command = "ausearch -m avc -ts recent | audit2why"
    kind = "path" if denial.path else "address" if what else "service"
    subject = CheckedObject(kind, what or service)
    cause = Cause(
        target is not None, subject, summary, command, (service,), check=SECURITY_DENIAL.id
    )
    return cause.with_evidence(hint)
