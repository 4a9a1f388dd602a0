"""What an orchestrator complains of: which object is at fault, and what that means for people (pure).

Words of the orchestrator's own messages are never passed on: a complaint has a kind from this list and
the name of an object, in the letters that names may have.
"""

from collections.abc import Mapping
from enum import StrEnum

import msgspec

from engine.life import MAX_DEPLOYMENT_MS

MAX_COMPLAINTS = 4
"""About one service, the strongest first."""


class ComplaintKind(StrEnum):
    """What is wrong with an object.

    Nothing says ``HAS_PORT``, ``HAS_PLACE``, ``FULL``, ``HIDES``, ``FORGETS`` or ``CHANGED_BESIDE`` any more: they are
    there for what was stored.
    """

    MISSING = "missing"
    """A Secret, ConfigMap, account or claim that is named."""
    NO_VOLUME = "no-volume"
    """It cannot be made, attached or mounted."""
    HOLDS = "holds"
    """Its old pods have a volume that one node at a time may have, and do not go before the new ones work."""
    HAS_PORT = "has-port"
    """Another program has it on each node where these pods might run."""
    HAS_PLACE = "has-place"
    """It is where these pods might run, and keeps them out: by priority, or as it wants no such neighbours."""
    NO_ROOM = "no-room"
    """Of the nodes that pods may run on."""
    FULL = "full"
    """The same of a cluster's only node."""
    TOO_LARGE = "too-large"
    """Its pods ask for nearly all that any node has, or more."""
    NO_NODE_FITS = "no-node-fits"
    """No node is what its pods ask for."""
    QUOTA = "quota"
    REFUSED = "refused"
    """The cluster does not let its pods be made."""
    NO_ANSWER = "no-answer"
    """The cluster asks a Service before it makes pods, in vain."""
    NOT_ALLOWED = "not-allowed"
    """A limit of the namespace is less than its pods ask for."""
    NO_RIGHT = "no-right"
    NODE = "node"
    """It is gone, or runs out of something and throws pods out."""
    TAINTED = "tainted"
    """It takes only pods that say so."""
    CORDONED = "cordoned"
    """Somebody wants no new pods on it."""
    NO_NETWORK = "no-network"
    """A node cannot connect its pods."""
    FINDS_NO_POD = "finds-no-pod"
    """A Service looks for labels or ports that no pod has."""
    NO_IMAGE = "no-image"
    CANNOT_START = "cannot-start"
    """Its program cannot be run at all."""
    OUT_OF_MEMORY = "out-of-memory"
    OUT_OF_STORAGE = "out-of-storage"
    """It wrote more to its node's disk than it may."""
    AILS_BESIDE = "ails-beside"
    """What leads to pods that work, or looks after them, complains: an autoscaler, an Ingress."""
    LEADS_ASTRAY = "leads-astray"
    """What leads to pods names something that there is not, or a port that is not theirs."""
    SHUTS_OUT = "shuts-out"
    """A network policy by which nobody may call pods that have a Service."""
    NEEDED = "needed"
    """Pods call a Service by name, and what is behind that does not work."""
    CHANGED = "changed"
    """Pods that only end, or are not ready, use it."""
    OUTDATED = "outdated"
    """Pods that only end, or are not ready, use it, and it is far older than what has to fit it."""
    UNREADABLE = "unreadable"
    """Settings of pods that only end, or are not ready: nothing could work with them."""
    LEAVES_OUT = "leaves-out"
    """It has a pod on other nodes, and none on the one where these need it."""
    SWITCHED_OFF = "switched-off"
    """It shall have no pods, and others call it."""
    CALLS_NOBODY = "calls-nobody"
    """Its settings name a Service that there is not."""
    CUTS_OFF = "cuts-off"
    """A network policy that keeps pods from what they call."""
    HIDES = "hides"
    """A network policy by which a node cannot ask its own pods whether they are well."""
    FORGETS = "forgets"
    """A database that pods call keeps its data in its own pods, and these are new."""
    CHANGED_BESIDE = "changed-beside"
    """It leads to pods that work."""
    ENDS = "ends"
    FAILS_PROBE = "fails-probe"
    NOT_STARTED = "not-started"
    """Its pods or containers are not made, and nobody says why."""
    NOT_CARRIED_OUT = "not-carried-out"
    """Nobody in the cluster makes what is ordered: its controllers do not work."""
    HELD_BACK = "held-back"
    """A container is created and not started: Compose waits for its dependencies, or has given up."""
    UNHEALTHY = "unhealthy"
    """Docker's verdict on a container's health check."""
    NEVER_HEALTHY = "never-healthy"
    """The same for a container that was never seen to pass the check: a restart would change nothing."""
    ALL_UNHEALTHY = "all-unhealthy"
    """Every replica began to fail its health check at about the same time, and none is halted or has crashed."""
    HALTED = "halted"
    """A signal has stopped the processes of one replica."""
    REPLICA_DOWN = "replica-down"
    """One replica has crashed while others run."""


class Meaning(msgspec.Struct, frozen=True):
    """What follows from a kind of complaint."""

    says: str
    """Of the object, in words that no other kind has."""
    remedy: str
    """For people: one imperative sentence without its full stop."""
    restart_may_mend: bool = False
    release_may_bring: bool = True
    """Whether rolling back a release of late may mend it."""
    may_pass: bool = False
    """Whether time alone may mend it: a slow start, a node that is being added."""
    is_symptom: bool = False
    """Whether what a service depends on may bring it, too."""
    keeps_from_work: bool = True
    """Whether pods do not work for it; else it is worth a word where something else is wrong."""
    command: str = "kubectl describe {thing}"
    """What people type next; with the object as ``deployment/orders``, its ``kind`` and its ``name``."""
    incident_after_ms: int | None = None
    """Set where the orchestrator does nothing about it: the age at which it is an incident, even for one replica."""


_SHOW_HEALTH = "docker inspect --format '{{{{json .State.Health}}}}' {name}"
MEANINGS: Mapping[ComplaintKind, Meaning] = {
    ComplaintKind.MISSING: Meaning(
        "does not exist, or lacks a key",
        "create what is missing, or correct its name",
        command="kubectl describe {kind}",
    ),
    ComplaintKind.NO_VOLUME: Meaning(
        "gives no volume",
        "see the claim's events, and which node holds its volume",
        may_pass=True,
    ),
    ComplaintKind.HOLDS: Meaning(
        "keeps the volume that its new pods wait for",
        "let it end its old pods first, by the strategy Recreate",
    ),
    ComplaintKind.HAS_PORT: Meaning(
        "has the port of their nodes that its pods ask for",
        "let one of the two use another port, or none of the node",
    ),
    ComplaintKind.HAS_PLACE: Meaning(
        "has the place that its pods look for",
        "see whether both are needed, and what each asks for",
        release_may_bring=False,
    ),
    ComplaintKind.NO_ROOM: Meaning(
        "have no room for its pods",
        "add a node, or let its pods ask for less",
        release_may_bring=False,
        may_pass=True,
    ),
    ComplaintKind.FULL: Meaning(
        "has no room for its pods",
        "add a node, or let its pods ask for less",
        release_may_bring=False,
        may_pass=True,
    ),
    ComplaintKind.TOO_LARGE: Meaning(
        "asks for more than a node can give",
        "let its pods ask for less, or add a larger node",
        command="kubectl describe nodes",
    ),
    ComplaintKind.NO_NODE_FITS: Meaning(
        "asks for a node that there is not",
        "compare its node selector with the nodes' labels",
        command="kubectl get nodes --show-labels",
    ),
    ComplaintKind.QUOTA: Meaning(
        "is used up", "raise the quota, or free a part of it", release_may_bring=False
    ),
    ComplaintKind.REFUSED: Meaning(
        "may not make its pods",
        "see the events of its newest ReplicaSet",
        command="kubectl get events --sort-by=.lastTimestamp",
    ),
    ComplaintKind.NO_ANSWER: Meaning(
        "does not answer the cluster, which makes no pods without it",
        "mend the pods behind that Service, or take its webhook away",
        release_may_bring=False,
    ),
    ComplaintKind.NOT_ALLOWED: Meaning(
        "does not allow what its pods ask for", "let its pods ask for less, or allow them more"
    ),
    ComplaintKind.NO_RIGHT: Meaning(
        "lacks a right", "bind it to a role that has it", release_may_bring=False
    ),
    ComplaintKind.NODE: Meaning(
        "fails, or throws pods out",
        "mend the node, or drain it",
        release_may_bring=False,
        may_pass=True,
    ),
    ComplaintKind.TAINTED: Meaning(
        "has a taint that its pods do not tolerate",
        "let them tolerate it, or take it away",
    ),
    ComplaintKind.CORDONED: Meaning(
        "is cordoned, and takes no new pods",
        "let it take pods again, once the work on it is done",
        release_may_bring=False,
        may_pass=True,
        command="kubectl uncordon {name}",
    ),
    ComplaintKind.NO_NETWORK: Meaning(
        "cannot connect its pods", "see the network plugin on that node", release_may_bring=False
    ),
    ComplaintKind.FINDS_NO_POD: Meaning(
        "looks for labels or ports that no pod has",
        "give the Service the pods' labels and ports",
        command="kubectl get pods --show-labels",
    ),
    ComplaintKind.NO_IMAGE: Meaning(
        "has an image that cannot be pulled",
        "correct the image's name or the registry's login, or take the release back",
        command="kubectl rollout undo {thing}",
    ),
    ComplaintKind.CANNOT_START: Meaning(
        "has a program that cannot be started",
        "correct the command, the image or the settings",
        command="kubectl get events --sort-by=.lastTimestamp",
    ),
    ComplaintKind.OUT_OF_MEMORY: Meaning(
        "uses more memory than it may",
        "allow it more memory, or find what keeps it",
        restart_may_mend=True,
    ),
    ComplaintKind.OUT_OF_STORAGE: Meaning(
        "uses more storage than it may",
        "allow it more storage, or find what fills it",
        restart_may_mend=True,
    ),
    ComplaintKind.AILS_BESIDE: Meaning(
        "is missing or complains, though the pods work",
        "see its events",
        keeps_from_work=False,
    ),
    ComplaintKind.LEADS_ASTRAY: Meaning(
        "leads to nothing, or to a wrong port",
        "compare the names and ports in it with what there is",
        keeps_from_work=False,
    ),
    ComplaintKind.SHUTS_OUT: Meaning(
        "lets nobody call its pods",
        "allow those who have to",
        keeps_from_work=False,
    ),
    ComplaintKind.NEEDED: Meaning(
        "is called by its pods and does not work",
        "mend that first",
        release_may_bring=False,
        may_pass=True,
        is_symptom=True,
    ),
    ComplaintKind.CHANGED: Meaning(
        "was changed just before its pods began to fail",
        "compare it with what it was before",
        release_may_bring=False,
    ),
    ComplaintKind.OUTDATED: Meaning(
        "is older than what uses it, or has expired",
        "renew it, or make it anew together with what uses it",
        release_may_bring=False,
    ),
    ComplaintKind.UNREADABLE: Meaning(
        "holds what its program cannot use",
        "see the program's log for the line that it does not accept, and what the settings lack",
        release_may_bring=False,
    ),
    ComplaintKind.LEAVES_OUT: Meaning(
        "has no working pod on a node that needs one",
        "let it tolerate that node's taints",
        release_may_bring=False,
    ),
    ComplaintKind.SWITCHED_OFF: Meaning(
        "shall have no pods, though others call it",
        "scale it up, or take it out of their settings",
        release_may_bring=False,
        keeps_from_work=False,
        command="kubectl scale {thing} --replicas=1",
    ),
    ComplaintKind.CALLS_NOBODY: Meaning(
        "calls a Service or a port that there is not",
        "correct the address in its settings",
        keeps_from_work=False,
        command="kubectl get services",
    ),
    ComplaintKind.CUTS_OFF: Meaning(
        "keeps its pods from what they call",
        "allow what they call, and port 53 for names",
        release_may_bring=False,
    ),
    ComplaintKind.HIDES: Meaning(
        "lets no node ask its pods whether they are well",
        "allow the nodes' addresses, at the ports of the probes",
        release_may_bring=False,
    ),
    ComplaintKind.FORGETS: Meaning(
        "has lost its data with its last pod",
        "make its tables anew, and give it a claim for its data",
        release_may_bring=False,
    ),
    ComplaintKind.CHANGED_BESIDE: Meaning(
        "was changed of late, though the pods work",
        "compare it with what it was before",
        is_symptom=True,
        keeps_from_work=False,
    ),
    ComplaintKind.ENDS: Meaning(
        "ends by itself",
        "see the log of the run that ended",
        restart_may_mend=True,
        is_symptom=True,
        command="kubectl logs {thing} --previous",
    ),
    ComplaintKind.FAILS_PROBE: Meaning(
        "fails its probe",
        "see what the probe asks, and how long it waits",
        restart_may_mend=True,
        may_pass=True,
        is_symptom=True,
    ),
    ComplaintKind.NOT_STARTED: Meaning(
        "has not started, and nothing says why",
        "see whether what makes and connects pods works",
        restart_may_mend=True,
        may_pass=True,
        is_symptom=True,
        command="kubectl get events --sort-by=.lastTimestamp",
    ),
    ComplaintKind.NOT_CARRIED_OUT: Meaning(
        "of the cluster do not work: nothing that is ordered gets carried out",
        "look at kube-controller-manager",
        release_may_bring=False,
        command="kubectl describe lease kube-controller-manager --namespace=kube-system",
    ),
    ComplaintKind.HELD_BACK: Meaning(
        "was created by a deployment that has not started it",
        "check the containers that it depends on, such as a migration",
        release_may_bring=False,
        command="docker ps --all",
        incident_after_ms=MAX_DEPLOYMENT_MS,
    ),
    ComplaintKind.UNHEALTHY: Meaning(
        "fails its Docker health check",
        "read the output of the health check",
        restart_may_mend=True,
        is_symptom=True,
        command=_SHOW_HEALTH,
        incident_after_ms=0,
    ),
    ComplaintKind.ALL_UNHEALTHY: Meaning(
        "and all other replicas began to fail their Docker health checks together",
        "look for a shared cause in the service's dependencies, such as a database lock",
        release_may_bring=False,
        is_symptom=True,
        command=_SHOW_HEALTH,
        incident_after_ms=0,
    ),
    ComplaintKind.NEVER_HEALTHY: Meaning(
        "is unhealthy, and was never seen to pass its health check",
        "read the output of the health check, and compare the container's settings with the previous ones",
        is_symptom=True,
        command=_SHOW_HEALTH,
        incident_after_ms=0,
    ),
    ComplaintKind.HALTED: Meaning(
        "is stopped by a signal",
        "resume the container, or restart it",
        restart_may_mend=True,
        release_may_bring=False,
        command="docker restart {name}",
        incident_after_ms=10_000,
    ),
    ComplaintKind.REPLICA_DOWN: Meaning(
        "has exited while other replicas run",
        "read the log of the container, then start it",
        is_symptom=True,
        command="docker logs --tail 50 {name}",
        incident_after_ms=10_000,
    ),
}


class Complaint(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One thing that keeps pods of a service from working."""

    kind: ComplaintKind
    thing: str
    """The object at fault, such as ``Secret orders-key``; ``Nodes`` are all that it may run on, ``Controllers`` the cluster's."""
    since_ms: int = 0
    """Unix milliseconds; 0 where it is not told."""
    detail: str = ""
    """An exit code, or what there is too little of."""
    serves: bool = False
    """Whether other pods of the service work meanwhile."""
    is_new_release: bool = False
    """Whether the pods in trouble are all of a new release, and those that work of the one before."""
    suffers: bool = False
    """Whether something else that does not work either, and is told of itself, may have brought it."""

    @property
    def meaning(self) -> Meaning:
        """What follows from it."""
        return MEANINGS[self.kind]

    @property
    def is_of_one_replica(self) -> bool:
        """Whether one replica fails while others work, and the orchestrator will not replace it."""
        return self.serves and self.meaning.incident_after_ms is not None

    @property
    def in_words(self) -> str:
        """``Secret orders-key does not exist, or lacks a key``."""
        return f"{self.thing} {self.meaning.says}{f' ({self.detail})' if self.detail else ''}"


def meaning_of(words: str) -> Meaning | None:
    """What follows from a complaint that is only known in words; None where they are none."""
    return next((it for it in MEANINGS.values() if f" {it.says}" in words), None)


def remedy_in(words: str, tool: str = "kubectl", undo: str = "") -> str:
    """What people do about a complaint that is only known in words, with the command to type next; empty for none.

    ``tool`` leads to the namespace of what complains, and ``undo`` takes its new release back, where that is at fault.
    """
    meaning = meaning_of(words)
    if meaning is None:
        return ""
    kind, _, name = words.partition(f" {meaning.says}")[0].partition(" ")
    kind = kind.lower()  # Not the name: that of a container may have capitals.
    thing = f"{kind}/{name}" if name else kind
    command = meaning.command.format(kind=kind, name=name, thing=thing)
    if "job" in kind and not command.startswith(("kubectl get", "kubectl describe")):
        # Its runs are pods that stay, and it has no releases.
        command = f"kubectl logs {thing}" if kind == "job" else f"kubectl describe {thing}"
    if "--namespace" in command:
        tool = tool.partition(" --namespace ")[0]
    exactly = f"{meaning.remedy}: {command.replace('kubectl', tool, 1)}"
    if not undo or " rollout undo " in command:
        return exactly
    back = f"take its new release back: {undo}"
    # Of all its pods the tool would read one that serves.
    return back if " logs " in command else f"{exactly}; or {back}"
