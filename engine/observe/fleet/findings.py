"""Findings from Kubernetes and Docker: which object is at fault and how to fix it. No I/O.

A finding consists of a kind from this module, an object name and a detail. The detail quotes only
known phrases of the orchestrator, numbers and valid names, never free text from a message.
"""

from collections.abc import Mapping
from enum import StrEnum

import msgspec

from engine.core.lifecycle import MAX_DEPLOYMENT_MS
from engine.core.types import MAX_TEXT
from engine.migrations.finding_phrases import FORMER_FINDING_PHRASES

MAX_FINDINGS = 4
"""Maximum number of findings per service. The most significant come first."""
SETTLE_MS = 30_000
"""Objects that are applied together may refer to each other wrongly for this long."""
MISSING_REPLICAS_MS = 90_000
"""Time for the cluster to replace a pod, or to add a node for it, before operators are warned."""


class OrchestratorFindingKind(StrEnum):
    """The kinds of problem that a Kubernetes object or a Docker container can have.

    ``HAS_PORT``, ``DISPLACED``, ``FULL``, ``HIDES``, ``FORGETS`` and ``CHANGED_BESIDE`` are no
    longer produced. They remain so that stored data can be read.
    """

    MISSING = "missing"
    """A referenced Secret, ConfigMap, service account or volume claim does not exist."""
    NO_VOLUME = "no-volume"
    """A volume cannot be provisioned, attached or mounted."""
    HOLDS = "holds"
    """The old pods hold a single-node volume and will not stop until the new pods are ready."""
    HAS_PORT = "has-port"
    """Another workload uses the host port on every node where the pods could run."""
    DISPLACED = "has-place"
    """Another workload keeps the pods off the eligible nodes, by priority or by anti-affinity."""
    NO_ROOM = "no-room"
    """The eligible nodes have no free capacity."""
    FULL = "full"
    """The cluster's only node has no free capacity."""
    TOO_LARGE = "too-large"
    """The pods request nearly all the capacity of the largest node, or more."""
    NO_NODE_FITS = "no-node-fits"
    """No node matches the pods' scheduling constraints."""
    QUOTA = "quota"
    REFUSED = "refused"
    """The cluster rejects the creation of the pods."""
    NO_ANSWER = "no-answer"
    """An admission webhook's Service does not respond, so no pods can be created."""
    NOT_ALLOWED = "not-allowed"
    """The pods request more than a limit of the namespace allows."""
    NO_RIGHT = "no-right"
    NODE = "node"
    """A node is gone, or is short of a resource and evicts pods."""
    TAINTED = "tainted"
    """A node has a taint that the pods do not tolerate."""
    CORDONED = "cordoned"
    """A node is cordoned and accepts no new pods."""
    NO_NETWORK = "no-network"
    """A node cannot set up networking for its pods."""
    FINDS_NO_POD = "finds-no-pod"
    """A Service selects labels or ports that no pod has."""
    NO_IMAGE = "no-image"
    CANNOT_START = "cannot-start"
    """The container's command cannot be executed."""
    OUT_OF_MEMORY = "out-of-memory"
    OUT_OF_STORAGE = "out-of-storage"
    """A pod exceeded its ephemeral storage limit."""
    AILS_BESIDE = "ails-beside"
    """The pods work, but a related object such as an autoscaler or an Ingress reports a problem."""
    LEADS_ASTRAY = "leads-astray"
    """An object that routes to the pods refers to a missing object or to a wrong port."""
    SHUTS_OUT = "shuts-out"
    """A network policy blocks all incoming traffic to pods that have a Service."""
    NEEDED = "needed"
    """The pods call a Service by name, and its backends are down."""
    CHANGED = "changed"
    """Pods that crash or are not ready use an object that was changed just before."""
    OUTDATED = "outdated"
    """Pods that crash or are not ready use an object that is far older than what must match it."""
    UNREADABLE = "unreadable"
    """Pods that crash or are not ready have a configuration that no program could use."""
    LEAVES_OUT = "leaves-out"
    """A workload has pods on other nodes, but none on the node where the failing pods need one."""
    SWITCHED_OFF = "switched-off"
    """A workload is scaled to zero although other services call it."""
    CALLS_NOBODY = "calls-nobody"
    """A workload's configuration refers to a Service that does not exist."""
    CUTS_OFF = "cuts-off"
    """A network policy blocks the pods from reaching their dependencies."""
    HIDES = "hides"
    """A network policy blocks a node's health probes to its own pods."""
    FORGETS = "forgets"
    """A database that the pods call stores its data inside its own pods, which were recreated."""
    CHANGED_BESIDE = "changed-beside"
    """The pods work, but an object that routes to them was changed recently."""
    ENDS = "ends"
    FAILS_PROBE = "fails-probe"
    NOT_STARTED = "not-started"
    """The pods or containers are not created, and no reason is reported."""
    NOT_CARRIED_OUT = "not-carried-out"
    """The cluster's controllers are down, so requested changes are not applied."""
    HELD_BACK = "held-back"
    """A container is created and not started: Compose waits for its dependencies, or has given up."""
    UNHEALTHY = "unhealthy"
    """The container fails its Docker health check."""
    NEVER_HEALTHY = "never-healthy"
    """The container was never seen to pass its Docker health check, so a restart would not help."""
    ALL_UNHEALTHY = "all-unhealthy"
    """Every replica began to fail its health check at about the same time, and none is halted or has crashed."""
    HALTED = "halted"
    """A signal has stopped the processes of one replica."""
    REPLICA_DOWN = "replica-down"
    """One replica has crashed while others run."""
    DRAINED = "drained"
    """Incident Commander took a replica out of rotation a while ago, and nobody has put it back."""
    NEEDS_LIMITS = "needs-limits"
    """A quota rejects pods that do not set the requests or limits that it counts."""
    NO_SERVICE = "no-service"
    """A Service that others call was deleted, or was never created for its workload."""
    NO_CLASS = "no-class"
    """An Ingress names an IngressClass that does not exist, so no controller serves it."""
    NO_ROLE = "no-role"
    """A binding of the pods' service account refers to a role that does not exist."""
    NO_ENDPOINTS = "no-endpoints"
    """A workload behind a Service is scaled to zero, and no caller is known."""
    TOO_FEW_REPLICAS = "too-few-replicas"
    STALLED = "stalled"
    """A rollout has exceeded its progress deadline."""
    RESTARTS = "restarts"


class FindingExplanation(msgspec.Struct, frozen=True):
    """The description, suggested fix and properties of one kind of Kubernetes or Docker problem."""

    phrase: str
    """The phrase that follows the object's name. It is unique to this kind.

    Ledgers store it. If you change it, keep the old one in ``FORMER_FINDING_PHRASES``.
    """
    remedy: str
    """The suggested fix: one imperative sentence without a full stop."""
    restart_may_fix: bool = False
    release_may_bring: bool = True
    """Whether rolling back a recent release may fix the problem."""
    may_pass: bool = False
    """Whether the problem may resolve itself, as with a slow start or a node that is being added."""
    is_symptom: bool = False
    """Whether a failing dependency can also cause the problem."""
    keeps_from_work: bool = True
    """Whether the problem stops pods from working. If not, it is mentioned only when something else fails."""
    command: str = "kubectl describe {thing}"
    """The command to run next. Placeholders: ``thing`` (``deployment/orders``), ``kind`` and ``name``."""
    incident_after_ms: int | None = None
    """The age at which the finding opens an incident, even if only one replica is affected.

    It is set only for problems that the orchestrator does not fix itself.
    """
    blocks_requests: bool = False
    """Whether requests fail because of the problem although the pods work."""
    warn_after_ms: int | None = None
    """The age at which operators get a warning about the problem, or None if they get none."""
    is_state: bool = False
    """Whether the finding describes a degraded state, for which other findings give the cause."""


_SHOW_HEALTH = "docker inspect --format '{{{{json .State.Health}}}}' {name}"
FINDING_EXPLANATIONS: Mapping[OrchestratorFindingKind, FindingExplanation] = {
    OrchestratorFindingKind.MISSING: FindingExplanation(
        "does not exist, or lacks a key",
        "create the missing object or key, or correct its name",
        command="kubectl describe {kind}",
    ),
    OrchestratorFindingKind.NO_VOLUME: FindingExplanation(
        "provides no volume",
        "check the claim's events, and which node its volume is attached to",
        may_pass=True,
    ),
    OrchestratorFindingKind.HOLDS: FindingExplanation(
        "holds the volume that its new pods are waiting for",
        "set the strategy to Recreate, so that the old pods stop first",
    ),
    OrchestratorFindingKind.HAS_PORT: FindingExplanation(
        "uses the host port that the pods need",
        "change the host port of one of the two workloads, or remove it",
    ),
    OrchestratorFindingKind.DISPLACED: FindingExplanation(
        "keeps the pods off their eligible nodes",
        "check whether both workloads are needed, and compare their scheduling constraints",
        release_may_bring=False,
    ),
    OrchestratorFindingKind.NO_ROOM: FindingExplanation(
        "have no capacity for the pods",
        "add a node, or lower the pods' resource requests",
        release_may_bring=False,
        may_pass=True,
    ),
    OrchestratorFindingKind.FULL: FindingExplanation(
        "has no capacity for the pods",
        "add a node, or lower the pods' resource requests",
        release_may_bring=False,
        may_pass=True,
    ),
    OrchestratorFindingKind.TOO_LARGE: FindingExplanation(
        "requests more resources than any node has",
        "lower the pods' resource requests, or add a larger node",
        command="kubectl describe nodes",
    ),
    OrchestratorFindingKind.NO_NODE_FITS: FindingExplanation(
        "has scheduling constraints that no node matches",
        "compare the node selector with the nodes' labels",
        command="kubectl get nodes --show-labels",
    ),
    OrchestratorFindingKind.QUOTA: FindingExplanation(
        "is exhausted", "raise the quota, or free some of it", release_may_bring=False
    ),
    OrchestratorFindingKind.REFUSED: FindingExplanation(
        "causes the cluster to reject new pods",
        "check the events of the newest ReplicaSet",
        command="kubectl get events --sort-by=.lastTimestamp",
    ),
    OrchestratorFindingKind.NO_ANSWER: FindingExplanation(
        "does not respond to admission requests, so no pods can be created",
        "fix the pods behind that Service, or remove its webhook",
        release_may_bring=False,
    ),
    OrchestratorFindingKind.NOT_ALLOWED: FindingExplanation(
        "does not allow the resources that the pods request",
        "lower the pods' resource requests, or raise the limit",
    ),
    OrchestratorFindingKind.NO_RIGHT: FindingExplanation(
        "lacks a permission",
        "bind the service account to a role that has the permission",
        release_may_bring=False,
    ),
    OrchestratorFindingKind.NODE: FindingExplanation(
        "is failing or evicting pods",
        "repair or drain the node",
        release_may_bring=False,
        may_pass=True,
    ),
    OrchestratorFindingKind.TAINTED: FindingExplanation(
        "has a taint that the pods do not tolerate",
        "add a toleration to the pods, or remove the taint",
    ),
    OrchestratorFindingKind.CORDONED: FindingExplanation(
        "is cordoned and accepts no new pods",
        "uncordon the node when its maintenance is finished",
        release_may_bring=False,
        may_pass=True,
        command="kubectl uncordon {name}",
    ),
    OrchestratorFindingKind.NO_NETWORK: FindingExplanation(
        "cannot set up networking for its pods",
        "check the network plugin on that node",
        release_may_bring=False,
    ),
    OrchestratorFindingKind.FINDS_NO_POD: FindingExplanation(
        "selects labels or ports that no pod has",
        "change the Service's selector and ports to match the pods",
        command="kubectl get pods --show-labels",
    ),
    OrchestratorFindingKind.NO_IMAGE: FindingExplanation(
        "has an image that cannot be pulled",
        "correct the image name or the registry credentials, or roll back the release",
        command="kubectl rollout undo {thing}",
    ),
    OrchestratorFindingKind.CANNOT_START: FindingExplanation(
        "has a container that cannot be started",
        "correct the command, the image or the configuration",
        command="kubectl get events --sort-by=.lastTimestamp",
    ),
    OrchestratorFindingKind.OUT_OF_MEMORY: FindingExplanation(
        "exceeded its memory limit",
        "raise the memory limit, or look for a memory leak",
        restart_may_fix=True,
    ),
    OrchestratorFindingKind.OUT_OF_STORAGE: FindingExplanation(
        "exceeded its ephemeral storage limit",
        "raise the storage limit, or find what fills the storage",
        restart_may_fix=True,
    ),
    OrchestratorFindingKind.AILS_BESIDE: FindingExplanation(
        "is missing or reports a problem, although the pods are running",
        "check the object's events",
        keeps_from_work=False,
    ),
    OrchestratorFindingKind.LEADS_ASTRAY: FindingExplanation(
        "routes to a missing backend or a wrong port",
        "compare the object's names and ports with the existing Services and pods",
        keeps_from_work=False,
        blocks_requests=True,
        warn_after_ms=SETTLE_MS,
    ),
    OrchestratorFindingKind.SHUTS_OUT: FindingExplanation(
        "blocks all incoming traffic to the pods",
        "allow traffic from the pods' callers",
        keeps_from_work=False,
        blocks_requests=True,
    ),
    OrchestratorFindingKind.NEEDED: FindingExplanation(
        "is a dependency of the pods and is down",
        "fix that dependency first",
        release_may_bring=False,
        may_pass=True,
        is_symptom=True,
    ),
    OrchestratorFindingKind.CHANGED: FindingExplanation(
        "was changed just before the pods began to fail",
        "compare the object with its previous version",
        release_may_bring=False,
    ),
    OrchestratorFindingKind.OUTDATED: FindingExplanation(
        "is outdated or has expired",
        "renew the object, or recreate it together with the workloads that use it",
        release_may_bring=False,
    ),
    OrchestratorFindingKind.UNREADABLE: FindingExplanation(
        "contains configuration that the application cannot use",
        "check the application's log for the rejected line or the missing setting",
        release_may_bring=False,
    ),
    OrchestratorFindingKind.LEAVES_OUT: FindingExplanation(
        "has no working pod on a node that needs one",
        "add a toleration for that node's taints",
        release_may_bring=False,
    ),
    OrchestratorFindingKind.SWITCHED_OFF: FindingExplanation(
        "is scaled to zero, although other services call it",
        "scale the workload up, or remove it from its callers' configuration",
        release_may_bring=False,
        keeps_from_work=False,
        command="kubectl scale {thing} --replicas=1",
        blocks_requests=True,
        warn_after_ms=SETTLE_MS,
    ),
    OrchestratorFindingKind.CALLS_NOBODY: FindingExplanation(
        "calls a Service or port that does not exist",
        "correct the address in the workload's configuration",
        keeps_from_work=False,
        command="kubectl get services",
        blocks_requests=True,
        warn_after_ms=SETTLE_MS,
    ),
    OrchestratorFindingKind.CUTS_OFF: FindingExplanation(
        "blocks the pods from reaching their dependencies",
        "allow traffic to the dependencies, and to port 53 for DNS",
        release_may_bring=False,
    ),
    OrchestratorFindingKind.HIDES: FindingExplanation(
        "blocks the nodes' health probes to the pods",
        "allow traffic from the nodes' addresses to the probe ports",
        release_may_bring=False,
    ),
    OrchestratorFindingKind.FORGETS: FindingExplanation(
        "lost its data when its pod was replaced",
        "recreate the tables, and store the data on a PersistentVolumeClaim",
        release_may_bring=False,
    ),
    OrchestratorFindingKind.CHANGED_BESIDE: FindingExplanation(
        "was changed recently, although the pods are running",
        "compare the object with its previous version",
        is_symptom=True,
        keeps_from_work=False,
    ),
    OrchestratorFindingKind.ENDS: FindingExplanation(
        "exits unexpectedly",
        "read the log of the container that exited",
        restart_may_fix=True,
        is_symptom=True,
        command="kubectl logs {thing} --previous",
    ),
    OrchestratorFindingKind.FAILS_PROBE: FindingExplanation(
        "fails its probe",
        "check the probe's target and timeout",
        restart_may_fix=True,
        may_pass=True,
        is_symptom=True,
    ),
    OrchestratorFindingKind.NOT_STARTED: FindingExplanation(
        "has not started, and no reason is reported",
        "check the scheduler, the controllers and the network plugin",
        restart_may_fix=True,
        may_pass=True,
        is_symptom=True,
        command="kubectl get events --sort-by=.lastTimestamp",
    ),
    OrchestratorFindingKind.NOT_CARRIED_OUT: FindingExplanation(
        "of the cluster are down, so no changes are applied",
        "check kube-controller-manager",
        release_may_bring=False,
        command="kubectl describe lease kube-controller-manager --namespace=kube-system",
    ),
    OrchestratorFindingKind.HELD_BACK: FindingExplanation(
        "was created by a deployment that has not started it",
        "check the containers that it depends on, such as a migration",
        release_may_bring=False,
        command="docker ps --all",
        incident_after_ms=MAX_DEPLOYMENT_MS,
    ),
    OrchestratorFindingKind.UNHEALTHY: FindingExplanation(
        "fails its Docker health check",
        "read the output of the health check",
        restart_may_fix=True,
        is_symptom=True,
        command=_SHOW_HEALTH,
        incident_after_ms=0,
    ),
    OrchestratorFindingKind.ALL_UNHEALTHY: FindingExplanation(
        "and all other replicas began to fail their Docker health checks together",
        "look for a shared cause in the service's dependencies, such as a database lock",
        release_may_bring=False,
        is_symptom=True,
        command=_SHOW_HEALTH,
        incident_after_ms=0,
    ),
    OrchestratorFindingKind.NEVER_HEALTHY: FindingExplanation(
        "is unhealthy, and was never seen to pass its health check",
        "read the output of the health check, and compare the container's settings with the previous ones",
        is_symptom=True,
        command=_SHOW_HEALTH,
        incident_after_ms=0,
    ),
    OrchestratorFindingKind.HALTED: FindingExplanation(
        "is stopped by a signal",
        "resume the container, or restart it",
        restart_may_fix=True,
        release_may_bring=False,
        command="docker restart {name}",
        incident_after_ms=10_000,
    ),
    OrchestratorFindingKind.DRAINED: FindingExplanation(
        "failed, was taken out of rotation and is still stopped",
        "read the log of the container, then start it or deploy the service again",
        release_may_bring=False,
        is_symptom=True,
        command="docker logs --tail 50 {name}",
        incident_after_ms=0,
    ),
    OrchestratorFindingKind.REPLICA_DOWN: FindingExplanation(
        "has exited while other replicas run",
        "read the log of the container, then start it",
        is_symptom=True,
        command="docker logs --tail 50 {name}",
        incident_after_ms=10_000,
    ),
    OrchestratorFindingKind.NEEDS_LIMITS: FindingExplanation(
        "requires requests or limits that the pods do not set",
        "set them in the resources of each container, or add a LimitRange with defaults",
    ),
    OrchestratorFindingKind.NO_SERVICE: FindingExplanation(
        "does not exist, although workloads call it",
        "create the Service, or correct the address in its callers' configuration",
        release_may_bring=False,
        keeps_from_work=False,
        command="kubectl get services",
        blocks_requests=True,
        warn_after_ms=SETTLE_MS,
    ),
    OrchestratorFindingKind.NO_CLASS: FindingExplanation(
        "names an IngressClass that does not exist",
        "correct the class name, or install the ingress controller",
        release_may_bring=False,
        keeps_from_work=False,
        command="kubectl get ingressclasses",
        blocks_requests=True,
        warn_after_ms=SETTLE_MS,
    ),
    OrchestratorFindingKind.NO_ROLE: FindingExplanation(
        "grants the pods no permissions, because its role does not exist",
        "create the role, or recreate the binding with the right role",
        release_may_bring=False,
        keeps_from_work=False,
        warn_after_ms=SETTLE_MS,
    ),
    OrchestratorFindingKind.NO_ENDPOINTS: FindingExplanation(
        "is scaled to zero, so its Service has no endpoints",
        "scale the workload up if it is still needed",
        release_may_bring=False,
        keeps_from_work=False,
        command="kubectl scale {thing} --replicas=1",
        blocks_requests=True,
    ),
    OrchestratorFindingKind.TOO_FEW_REPLICAS: FindingExplanation(
        "has too few ready replicas",
        "check the pods that are not ready",
        is_symptom=True,
        keeps_from_work=False,
        warn_after_ms=MISSING_REPLICAS_MS,
        is_state=True,
    ),
    OrchestratorFindingKind.STALLED: FindingExplanation(
        "has a stalled rollout",
        "check the pods of the newest ReplicaSet",
        is_symptom=True,
        keeps_from_work=False,
        warn_after_ms=0,
        is_state=True,
    ),
    OrchestratorFindingKind.RESTARTS: FindingExplanation(
        "restarts repeatedly",
        "read the log of the previous container",
        is_symptom=True,
        keeps_from_work=False,
        command="kubectl logs {thing} --previous",
        warn_after_ms=0,
        is_state=True,
    ),
}


class OrchestratorFinding(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One problem that keeps a service's pods from working."""

    kind: OrchestratorFindingKind
    thing: str
    """The object at fault, such as ``Secret orders-key``.

    ``Nodes`` means all eligible nodes, and ``Controllers`` means the cluster's controllers.
    """
    since_ms: int = 0
    """When the problem began, in Unix milliseconds, or 0 if unknown."""
    detail: str = ""
    """The orchestrator's reason and the field that it concerns, such as an exit code or a probe."""
    serves: bool = False
    """Whether other pods of the service still work."""
    is_new_release: bool = False
    """Whether all failing pods run a new release while the working pods run the previous one.

    If no pod works, it tells whether a new release has just begun to use the object at fault.
    """
    may_be_symptom: bool = msgspec.field(name="suffers", default=False)
    """Whether another failure, which is reported separately, may be the cause."""

    @property
    def meaning(self) -> FindingExplanation:
        """The description and suggested fix for this kind of finding."""
        return FINDING_EXPLANATIONS[self.kind]

    @property
    def is_of_one_replica(self) -> bool:
        """Whether one replica fails while others work, and the orchestrator will not replace it."""
        return self.serves and self.meaning.incident_after_ms is not None

    @property
    def is_guess(self) -> bool:
        """Whether the finding is about an unknown host name that the workload has always had.

        Such a name is often an optional dependency, or no address at all.
        """
        return self.kind is OrchestratorFindingKind.CALLS_NOBODY and not self.since_ms

    @property
    def in_words(self) -> str:
        """The finding as text, such as ``Secret orders-key does not exist, or lacks a key``.

        The detail is shortened so that the text fits into the ledger.
        """
        words = f"{self.thing} {self.meaning.phrase}"
        detail = self.detail[: max(0, MAX_TEXT - len(words) - len(" ()"))]
        return f"{words} ({detail})" if detail else words


def in_current_wording(words: str) -> str:
    """Return the text of a finding with an earlier release's phrase replaced by the current one."""
    for kind, former in FORMER_FINDING_PHRASES.items():
        if words.partition(" (")[0].endswith(f" {former}"):
            current = FINDING_EXPLANATIONS[OrchestratorFindingKind(kind)].phrase
            return words.replace(f" {former}", f" {current}", 1)
    return words


def finding_in_text(words: str) -> OrchestratorFinding | None:
    """Return the kind and the object of the finding that a text without a citation describes, or None."""
    words = in_current_wording(words)
    for kind, meaning in FINDING_EXPLANATIONS.items():
        thing, phrase, _ = words.partition(f" {meaning.phrase}")
        if phrase:
            return OrchestratorFinding(kind, thing)
    return None


def explanation_for(words: str) -> FindingExplanation | None:
    """Return the explanation of the Kubernetes or Docker problem that the given text describes, or None."""
    found = finding_in_text(words)
    return found.meaning if found is not None else None


def remedy_for_finding(
    words: str | OrchestratorFinding, tool: str = "kubectl", undo: str = ""
) -> str:
    """Return the suggested fix and command for a Kubernetes or Docker problem, or for its text.

    Return an empty string if the text describes no known problem. ``tool`` is the command prefix
    that selects the object's namespace. ``undo`` is the command that rolls back the new release, if
    that release is at fault.
    """
    found = finding_in_text(words) if isinstance(words, str) else words
    if found is None:
        return ""
    meaning = found.meaning
    kind, _, name = found.thing.partition(" ")
    kind = kind.lower()  # Keep the case of the name: container names may contain capitals.
    thing = f"{kind}/{name}" if name else kind
    command = meaning.command.format(kind=kind, name=name, thing=thing)
    if "job" in kind and not command.startswith(("kubectl get", "kubectl describe")):
        # A job's finished pods remain, and a job has no releases to roll back.
        command = f"kubectl logs {thing}" if kind == "job" else f"kubectl describe {thing}"
    if "--namespace" in command:
        tool = tool.partition(" --namespace ")[0]
    exactly = f"{meaning.remedy}: {command.replace('kubectl', tool, 1)}"
    if not undo or " rollout undo " in command:
        return exactly
    back = f"roll back the new release: {undo}"
    # Omit a ``logs`` command: it would pick one of the healthy pods.
    return back if " logs " in command else f"{exactly}; or {back}"
