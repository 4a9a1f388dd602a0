"""Parsing of Kubernetes messages that name an object or count nodes. No I/O.

Text that a program, a registry or a user put into a message is ignored. Only valid object names are
extracted, and only from known positions.
"""

import re
from collections import Counter
from collections.abc import Iterator
from enum import Enum
from typing import NamedTuple

from engine.observe.fleet.findings import OrchestratorFindingKind

MAX_CHARACTERS = 2_048
"""Only this many characters of a message are parsed."""
LABEL = r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
_NAME = r"([a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?)"
OBJECT_TITLE = re.compile(r"Nodes|Controllers|[A-Za-z][A-Za-z0-9]{0,39} [a-z0-9][a-z0-9.-]{0,252}")
"""Matches a valid object title. No other text from a message may be passed on."""
_KINDS = (
    *("Cluster Secret Store", "Secret Store", "Cluster Issuer", "Issuer", "Secret", "Config Map"),
    *("Persistent Volume Claim", "Persistent Volume", "Storage Class", "Resource Claim Template"),
    *("Resource Claim", "Service Account", "Service", "Priority Class", "Runtime Class"),
    *("Namespace", "Node"),
)
"""Kinds that pods depend on, longer names first. Messages spell them with spaces, as one word, or as an API path."""
_TITLES = {it.replace(" ", "").lower(): it.replace(" ", "") for it in _KINDS}
_OBJECT = (
    rf"(?<![\w.-])((?i:{'|'.join(it.replace(' ', '[ -]?') for it in _KINDS)}))"
    r"(?i:e?s)?(?:\.[a-z0-9.-]{1,100})?"
    rf'(?: with name | "?{LABEL}"?/"?| "?){_NAME}"?'
)
_ABSENT = re.compile(
    rf"{_OBJECT}:?(?: was)? (?:not found|is being deleted|does not exist)"
    rf"|\b[Nn]o {_OBJECT} was found|\b(?:get|fetch|find|looking up|found for) {_OBJECT}(?<! from)(?![a-z0-9-]| all)"
)
_KEY = re.compile(
    rf"couldn't find key ([\w.-]{{1,253}}) in (Secret|ConfigMap) (?:{LABEL}/)?{_NAME}"
)
_VOLUME_KEY = re.compile(r"references non-existent (?:secret|config) key: ([\w.-]{0,252}\w)")
_EXACT = {
    rf"(?i:exceeded|status unknown for) quota: {_NAME}": (
        OrchestratorFindingKind.QUOTA,
        "ResourceQuota",
    ),
    rf"failed quota: {_NAME}: must specify": (
        OrchestratorFindingKind.NEEDS_LIMITS,
        "ResourceQuota",
    ),
    rf"\bValidatingAdmissionPolicy '{_NAME}' with binding": (
        OrchestratorFindingKind.REFUSED,
        "ValidatingAdmissionPolicy",
    ),
    rf'exceed limits for (?:nodepool|provisioner):? "{_NAME}"': (
        OrchestratorFindingKind.QUOTA,
        "NodePool",
    ),
    rf"\bnamespace {_NAME} (?:because it )?is being term": (
        OrchestratorFindingKind.REFUSED,
        "Namespace",
    ),
    rf'"system:serviceaccount:{LABEL}:{_NAME}" cannot ': (
        OrchestratorFindingKind.NO_RIGHT,
        "ServiceAccount",
    ),
    rf"image pull secrets \({_NAME}": (OrchestratorFindingKind.MISSING, "Secret"),
    rf'"{_NAME}" : .*(?:not ready for|not exist)': (
        OrchestratorFindingKind.NO_VOLUME,
        "PersistentVolume",
    ),
}


class ObjectFault(NamedTuple):
    """What is wrong with a Kubernetes object."""

    kind: OrchestratorFindingKind
    thing: str = ""
    """The object's title, or empty for the workload that owns the affected pods."""
    detail: str = ""
    since_ms: int = 0
    """When the objects were changed in the faulty way. Only routing faults have it."""


def parse_object_fault(message: str) -> ObjectFault | None:
    """Return the object that a message reports as missing, incomplete or exhausted, or None."""
    # The rest is text from a third-party webhook.
    text = message[:MAX_CHARACTERS].partition("denied the request")[0]
    for sentence, (kind, of) in _EXACT.items():
        if found := re.search(sentence, text):
            return ObjectFault(kind, f"{of} {found[1]}")
    if found := _KEY.search(text):
        return ObjectFault(
            OrchestratorFindingKind.MISSING, f"{found[2]} {found[3]}", f"key {found[1]}"
        )
    if found := _ABSENT.search(text):
        kind_of, name = (it for it in found.groups() if it)
        title = _TITLES[re.sub("[ -]", "", kind_of).lower()]
        return ObjectFault(OrchestratorFindingKind.MISSING, f"{title} {name}")
    return None


def volume_key_in(message: str) -> str:
    """Return the Secret or ConfigMap key that a mount error reports as missing, or an empty string."""
    found = _VOLUME_KEY.search(message[:MAX_CHARACTERS])
    return f"key {found[1]}" if found else ""


_VOLUME = re.compile(rf'(?:\bvolume(?:Mount)?|\bspec\.Name:) "{_NAME}"')
_UNMOUNTED = re.compile(r"\bunmounted volumes=\[([a-z0-9. -]{1,1000})\]")


def volumes_in(message: str) -> list[str]:
    """Return the names of the volumes that a message mentions."""
    text = message[:MAX_CHARACTERS]
    listed = _UNMOUNTED.search(text)
    return [*_VOLUME.findall(text), *(listed[1].split() if listed else ())]


class UnschedulableReason(Enum):
    """Why a pod does not fit a node. Each value is a regular expression, and the first match counts."""

    VOLUME = r"(?i)unbound|volume node affinity|pvc|persistentvolume|find available persistent"
    CORDON = r"(?i)unschedulable"
    UNHEALTHY = r"taint \{node\.|(?i:were not ready|not ?ready|unreachable|had \w+ pressure|under\w+pressure)"
    PORT = r"free ports|HostPorts|NodePorts"
    ROOM = r"Insufficient|Too many pods|ExceedsFree|enough resource|(?i:max ?volume ?count)"
    TAINT = r"(?i)taint"
    OTHER_PODS = r"anti-affinity|pod affinity|topology spread"
    """The pod must be near other pods, or away from them."""
    SELECTOR = ""
    """The node does not match the pod's selector or affinity."""


_NUMBER = re.compile(r"(?<![\w/-])(\d{1,6})(?![\w/])")
_SHORT_OF = re.compile(r"Insufficient ([A-Za-z0-9./-]{1,63})")


class UnschedulableClause(NamedTuple):
    """One clause of a scheduler's message, such as ``2 node(s) were unschedulable``."""

    reason: UnschedulableReason
    nodes: int
    text: str


def unschedulable_clauses(message: str) -> Iterator[UnschedulableClause]:
    """Yield the clauses of a scheduler's message that rule out nodes."""
    text = message[:MAX_CHARACTERS].partition("preemption:")[0]
    for part in re.split(r", (?![^{]*\})|available: |following predicates:+ |nodes ?: ", text):
        number = _NUMBER.search(part)
        reason = next(it for it in UnschedulableReason if re.search(it.value, part))
        if number or reason in (UnschedulableReason.VOLUME, UnschedulableReason.ROOM):
            yield UnschedulableClause(reason, int(number[1]) if number else 1, part)


def count_unschedulable_reasons(message: str) -> Counter[UnschedulableReason]:
    """Count the nodes that a scheduler message rules out, by reason."""
    found: Counter[UnschedulableReason] = Counter()
    for it in unschedulable_clauses(message):
        found[it.reason] += it.nodes
    return found


def insufficient_resource(message: str) -> str:
    """Return a note on the resource that a message reports as insufficient, or an empty string."""
    found = _SHORT_OF.search(message[:MAX_CHARACTERS])
    return f"insufficient {found[1].lower().rstrip('.')}" if found else ""


class MessagePattern(Enum):
    """Categories of kubelet messages. Each value is a regular expression."""

    MACHINE = (
        r"no space left on device|cannot allocate memory|input/output error|too many open files"
        r"|read-only file system|resource temporarily unavailable"
    )
    """The node has run out of a resource or has a broken disk."""
    NO_DRIVER = r"need a /sbin/mount|unknown filesystem type|registered CSI drivers|not contain driver|csi\.sock"
    """The node lacks the driver to mount this type of volume."""
    NO_SANDBOX = r"sandbox image|failed pulling image|/(?:containerd|crio|docker)\.sock"
    """The node lacks the sandbox image or the container runtime."""
    BY_NODE = r"(?i)timeout expired|timed out waiting|deadline ?exceeded|\.MountDevice failed"
    """The node has the volume but cannot mount it."""
    FOR_NOBODY = (
        r"(?i:toomanyrequests)|no match(?:ing manifest| for platform)|manifest unknown|: not found"
        r"|no such host|x509: "
    )
    """The image cannot be pulled with any credentials."""
    TOOK_MUCH = r"was using (?:\d{7,20}Ki|\d{1,9}[GT]i)\b"
    """An evicted pod used a gigabyte or more. Most pods use almost nothing."""


def message_matches(message: str, *any_of: MessagePattern) -> bool:
    """Check whether a message matches any of the given patterns."""
    return any(re.search(it.value, message[:MAX_CHARACTERS]) for it in any_of)
