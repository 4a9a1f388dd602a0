"""Reads the sentences that Kubernetes itself writes into events, states and conditions (pure).

Only the places of known sentences in which Kubernetes names an object are read, and only what can be a
name. What a program, a registry or a user has put into a message is passed over.
"""

import re

from engine.consensus.cluster.findings import OrchestratorFindingKind

MAX_CHARACTERS = 2_048
"""Of a message that are looked at."""
_LABEL = r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
NAME = r"([a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?)"

# --- objects that are named -------------------------------------------------------------------------

_KINDS = (
    *("Secret Provider Class", "Cluster Secret Store", "Secret Store", "Cluster Issuer", "Issuer"),
    *("Secret", "Config Map", "Namespace", "Node"),
    *("Persistent Volume Claim", "Persistent Volume", "Storage Class", "Volume Snapshot"),
    *("Service Account", "Service", "Endpoints", "Priority Class", "Runtime Class"),
    *("Resource Claim Template", "Resource Claim", "Device Class", "Network Attachment Definition"),
)
"""What pods need, the longer names first. Messages write them as here, in one word, or as the API's path."""
_TITLES = {it.replace(" ", "").lower(): it.replace(" ", "") for it in _KINDS}
_OBJECT = (
    rf"(?<![\w.-])((?i:{'|'.join(it.replace(' ', '[ -]?') for it in _KINDS)}))"
    r"(?i:e?s)?(?:\.[a-z0-9.-]{1,100})?"
    rf'(?: with name | "?{_LABEL}"?/"?| "){NAME}"?'
)
"""``secrets "key"``, ``storageclass.storage.k8s.io "fast"``, ``service account shop/orders`` and their like."""
_MISSING = tuple(
    re.compile(it)
    for it in (
        rf"{_OBJECT}(?: was)? (?:not found|is being deleted)",
        rf"\b[Nn]o {_OBJECT} was found",
        rf"\bnon-existent {_OBJECT}",
        rf"\b(?:get|fetch|find|looking up|found for) {_OBJECT}",
        rf"couldn't find key \S{{1,253}} in (Secret|ConfigMap) (?:{_LABEL}/)?{NAME}",
    )
)
_PULL_SECRETS = re.compile(rf"Unable to retrieve some image pull secrets \({NAME}")
_NOT_OF_LOGIN = re.compile(
    r"(?i:toomanyrequests|too many requests|no match for platform)|no matching manifest|manifest unknown|: not found"
    r"|no such host|HTTP response to HTTPS client|x509: "
)
"""How registries and nodes say that an image cannot be had, which a login would not change."""
_OF_LOGIN = re.compile(
    r"Failed to pull image.*(?:40[13] |[Uu]nauthorized|authorization failed|token has expired"
    r"|no basic auth credentials|authentication required)",
    re.DOTALL,
)
_QUOTA = re.compile(rf"(?:exceeded|status unknown for) quota: {NAME}", re.IGNORECASE)
_POOL = re.compile(rf'exceed limits for (?:nodepool|provisioner):? "{NAME}"')
_ENDING = re.compile(rf"\bnamespace {NAME} (?:because it )?is being terminated")
_WEBHOOK = re.compile(
    rf"(?:failed calling (?:admission )?webhook|conversion webhook for) .{{1,300}}?//({_LABEL})\.{_LABEL}\.svc"
)
_ASKED = re.compile(
    r"failed calling (?:admission )?webhook|request did not complete within"
    r"|failed to complete (?:mutation|validation)"
)
"""How the cluster says that somebody whom it has to ask did not answer."""
_LIMITS = {
    "LimitRange": re.compile(
        r"\b(?:maximum|minimum|request ratio)\b.{0,60} per (?:Container|Pod|PersistentVolumeClaim) is "
    ),
    "PodSecurityPolicy": re.compile(r"\bagainst any pod security policy|PodSecurityPolicy: "),
    "SecurityContextConstraints": re.compile(r"\bagainst any security context constraint"),
}
"""What limits pods, and how Kubernetes says so without its name."""
_NO_RIGHT = re.compile(
    rf'(?:User "system:serviceaccount:{_LABEL}:|IAM role must be associated with service account )'
    rf'{NAME}(?:" cannot | \()'
)
_NONE_TRIED = re.compile(r"\bagainst any (?:pod security policy|security context constraint): \[\]")
"""How the cluster says that no policy has even refused a pod, as whoever runs it may use none."""
_PLACE = re.compile(rf'(?:failed to place pod on "|failed daemon pod \S{{1,320}} on node ){NAME}')
_DENIED = "denied the request"
"""Behind it stand the words of whoever wrote the webhook."""


def missing_in(message: str) -> str:
    """The object that does not exist or lacks a key, such as ``Secret orders-key``; empty for none."""
    text = message[:MAX_CHARACTERS].partition(_DENIED)[0]
    found = next(filter(None, (it.search(text) for it in _MISSING)), None)
    if found is None:
        return ""
    return f"{_TITLES[re.sub('[ -]', '', found[1]).lower()]} {found[2]}"


def pull_secret_in(message: str) -> str:
    """The Secret with a registry's login that does not exist; empty for none."""
    found = _PULL_SECRETS.search(message[:MAX_CHARACTERS])
    return f"Secret {found[1]}" if found else ""


def is_of_login(message: str) -> bool:
    """Whether a registry does not accept who asks for an image."""
    return bool(_OF_LOGIN.search(message[:MAX_CHARACTERS]))


def is_not_of_login(message: str) -> bool:
    """Whether nobody could pull an image, with whatever login."""
    return bool(_NOT_OF_LOGIN.search(message[:MAX_CHARACTERS]))


def not_made_in(message: str) -> tuple[OrchestratorFindingKind, str]:
    """Why a pod is not even made, and the object at fault; empty where that is what makes it."""
    text = message[:MAX_CHARACTERS].partition(_DENIED)[0]
    for sentence, kind, of in (
        (_QUOTA, OrchestratorFindingKind.QUOTA, "ResourceQuota"),
        (_POOL, OrchestratorFindingKind.QUOTA, "NodePool"),
        (_WEBHOOK, OrchestratorFindingKind.NO_ANSWER, "Service"),
        (_ENDING, OrchestratorFindingKind.REFUSED, "Namespace"),
        (_PLACE, OrchestratorFindingKind.NODE, "Node"),
        (_NO_RIGHT, OrchestratorFindingKind.NO_RIGHT, "ServiceAccount"),
    ):
        found = sentence.search(text)
        if found:
            return kind, f"{of} {found[1]}"
    missing = missing_in(text)
    if missing:
        return OrchestratorFindingKind.MISSING, missing
    return (OrchestratorFindingKind.NO_ANSWER if _ASKED.search(text) else OrchestratorFindingKind.REFUSED), ""


def limit_in(message: str) -> str:
    """The kind of object that does not allow a pod, which Kubernetes does not name; empty for none."""
    text = message[:MAX_CHARACTERS].partition(_DENIED)[0]
    return next((kind for kind, sentence in _LIMITS.items() if sentence.search(text)), "")


def may_use_none(message: str) -> bool:
    """Whether a pod is refused because its account may use no security policy, whatever these allow."""
    return bool(_NONE_TRIED.search(message[:MAX_CHARACTERS].partition(_DENIED)[0]))


_DRIVER = re.compile(
    r"(?:external provisioner [\"']|external-attacher of |[Dd]river name |DRA driver |CSINode \S{1,253} does not contain driver "
    r"|taint \{(?!node\.kubernetes\.io)(?=[^}:]{1,200}(?:not-ready|uninitialized|unregistered))|plugin type=\"|/kubelet/plugins/|connecting to provider \")"
    r"([a-zA-Z0-9][a-zA-Z0-9./-]{0,252})"
)
_LACKED = re.compile(rf"\b{NAME} CSI driver is not installed")


def driver_in(message: str) -> str:
    """Who has not made or mounted a volume, connected a pod or prepared a node; empty where nobody is meant."""
    text = message[:MAX_CHARACTERS]
    found = _DRIVER.search(text) or _LACKED.search(text)
    return found[1] if found else ""


# --- nodes ------------------------------------------------------------------------------------------

_SHORT_OF = re.compile(
    r"(\d{0,6}) ?Insufficient ([A-Za-z0-9./-]{0,63}[A-Za-z0-9])(?: \((\d{1,6})\))?"
)
"""How many nodes, before or behind, are short of what."""
_NOT_EVEN_NEW = re.compile(r"didn't trigger scale-up.*\bInsufficient ")
_OF_ALL_NODES = re.compile(r"\b0/(\d{1,6}) nodes are available")
_TOO_LITTLE = re.compile(r"PodExceedsFree([A-Z][A-Za-z]{1,20})|enough resource: ([A-Za-z-]{1,63})")
_NO_NODES = (
    "no nodes available",
    "cannot allocate all claims",
    "Too many pods",
    "max volume count",
    "MaxVolumeCount",
)
_OF_NODES = re.compile(
    r"taint \{node\.[a-z0-9.]{1,60}/([A-Za-z-]{1,40})"
    r"|\bwere (unschedulable|not ready|out of disk)|\bhad (?:disk|memory|pid) (pressure)"
    r"|\bNode(NotReady|Unschedulable|OutOfDisk|Under[A-Z][a-z]{1,20}Pressure|NetworkUnavailable)\b"
)
"""What Kubernetes itself holds against nodes; any other taint is somebody's wish."""
_SOME_TAINT = re.compile(r"untolerated taint\(s\)|had taints that")
_BY_CLUSTER = re.compile(
    r"CheckServiceAffinity|CheckNodeLabelPresence|match service affinity|CSI driver is not installed|have the requested labels"
)
"""What a scheduler is told to ask of all nodes, whatever pod it is for."""
_ANY_TAINT = re.compile(r"\btaint|PodToleratesNodeTaints")
_OTHER_WISH = re.compile(
    r"didn't (?:match|satisfy|have free)|MatchNodeSelector|affinity", re.IGNORECASE
)
NO_PORT = "its ports are taken"
_NO_PORT = re.compile(
    r"have free ports|port conflict|PodFitsHostPorts|NodePorts failed|cannot open hostport|[Hh]ost ?[Pp]ort\b.{1,200}already in use"
)
_UNBOUND = re.compile(
    r"unbound (?:immediate )?PersistentVolumeClaim|binding volumes:", re.IGNORECASE
)
_OF_VOLUMES = re.compile(r"volume|\bpvc|\bavailable disk|free storage", re.IGNORECASE)
_TOOK = re.compile(
    r"resource: (memory|ephemeral-storage)\b.{1,200}? was using (\d{7,20}Ki|\d{1,9}[GT]i),"
    r" (?:which exceeds its request of|request is) (\d{1,20}[A-Za-z]{0,2})"
)
_OF_PLUGIN = re.compile(r"plugin.{0,500}: (?:Unauthorized|Forbidden)", re.DOTALL)
_NO_NETWORK = re.compile(
    r"SetupNetwork|CreatePodSandbox|network is not ready|NetworkPluginNotReady|cni (?:config uninit|plugin not init)ialized"
    r"|network namespace"
)


def no_place_in(message: str, nodes_ail: bool = False) -> tuple[OrchestratorFindingKind, str]:
    """Why the scheduler finds no node: what is to blame, and a detail.

    Selectors, affinities and taints say which nodes were no choice from the start. So where the
    others are short of something, that is why; unless those that have room are known to be ill.
    """
    text = message[:MAX_CHARACTERS]
    if _UNBOUND.search(text):
        return OrchestratorFindingKind.NO_VOLUME, "not bound"
    ill = _OF_NODES.search(text)
    if nodes_ail and ill:
        return OrchestratorFindingKind.NODE, next(filter(None, ill.groups()))
    short = _SHORT_OF.findall(text)
    if short:
        most = max(short, key=lambda it: int(it[0] or it[2] or 0))
        return OrchestratorFindingKind.NO_ROOM, f"too little {most[1].lower()}"
    little = _TOO_LITTLE.search(text)
    if little:
        return OrchestratorFindingKind.NO_ROOM, f"too little {(little[1] or little[2]).lower()}"
    if ill:
        return OrchestratorFindingKind.NODE, next(filter(None, ill.groups()))
    if nodes_ail and (_SOME_TAINT.search(text) or _NO_NODES[0] in text):
        return OrchestratorFindingKind.NODE, ""
    if _BY_CLUSTER.search(text):
        return OrchestratorFindingKind.NODE, "lack a label or a driver"
    if any(words in text for words in _NO_NODES):
        return OrchestratorFindingKind.NO_ROOM, "too few nodes"
    if _OF_VOLUMES.search(text):
        return OrchestratorFindingKind.NO_VOLUME, "not where it may run"
    return OrchestratorFindingKind.NO_NODE_FITS, NO_PORT if lacks_port(text) else ""


def lacks_port(message: str) -> bool:
    """Whether a port of its node that a pod asks for is taken."""
    return bool(_NO_PORT.search(message[:MAX_CHARACTERS]))


def may_be_one(message: str) -> bool:
    """Whether a single node is short of something, and no other would be a choice."""
    short = _SHORT_OF.findall(message[:MAX_CHARACTERS])
    return bool(short) and all("1" in (before, behind) for before, _, behind in short)


def is_too_much_for_new(message: str) -> bool:
    """Whether an autoscaler says that not even a new node would have room, and not that it may add none."""
    text = message[:MAX_CHARACTERS]
    return bool(_NOT_EVEN_NEW.search(text)) and "max " not in text


def is_of_several(message: str) -> bool:
    """Whether there are more nodes than one, however many of them are told of."""
    found = _OF_ALL_NODES.search(message[:MAX_CHARACTERS])
    return found is not None and found[1] != "1"


def is_of_taint(message: str) -> bool:
    """Whether nodes would be what a pod asks for, and only want none such."""
    text = message[:MAX_CHARACTERS]
    return bool(_ANY_TAINT.search(text)) and not _OTHER_WISH.search(text)


def taken_in(message: str) -> tuple[str, str, str] | None:
    """Of what a node ran out, how much a pod that was thrown out had of it, and how much it had asked for.

    None where that was less than a gigabyte: most had written next to nothing.
    """
    found = _TOOK.search(message[:MAX_CHARACTERS])
    return (found[1], found[2], found[3]) if found else None


def is_of_network(message: str) -> bool:
    """Whether a pod gets no address on its machine."""
    return bool(_NO_NETWORK.search(message[:MAX_CHARACTERS]))


def is_of_plugin(message: str) -> bool:
    """Whether what connects a pod is itself not let in by the cluster, which no node can mend."""
    return bool(_OF_PLUGIN.search(message[:MAX_CHARACTERS]))
