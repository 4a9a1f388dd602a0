"""Root causes for pods that exit or are not ready because something they need is broken. No I/O."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from functools import cached_property

from msgspec.structs import replace

from engine.integrations.kubernetes.diagnosis.cluster import (
    NOT_READY,
    NamespaceSnapshot,
)
from engine.integrations.kubernetes.diagnosis.dependencies import (
    mentioned_config_maps,
    referenced_objects,
)
from engine.integrations.kubernetes.diagnosis.messages import ObjectFault
from engine.integrations.kubernetes.diagnosis.objects import KubernetesObject
from engine.integrations.kubernetes.diagnosis.quotes import valid_name
from engine.integrations.kubernetes.diagnosis.routes import RouteDiagnoser
from engine.integrations.kubernetes.diagnosis.value_parsing import has_valid_syntax
from engine.observe.fleet.findings import (
    MAX_FINDINGS,
    OrchestratorFinding,
    OrchestratorFindingKind,
)

CHANGE_WINDOW_MS = 600_000
"""A change that was made longer before a failure is rarely its cause."""
SLACK_MS = 60_000
"""Tolerance for timestamps. Objects of one deployment are not created at once, and failures are reported late."""
MIN_NODE_VICTIMS = 3
"""Number of workloads that must fail on one node to implicate it. Two may share another cause."""
_Findings = tuple[OrchestratorFinding, ...]


class CauseAnalyzer:
    """Finds causes across the workloads of a namespace, after each was diagnosed on its own."""

    def __init__(
        self,
        cluster: NamespaceSnapshot,
        routes: RouteDiagnoser,
        findings_by_title: Mapping[str, _Findings],
    ) -> None:
        """Store the findings of each workload, keyed by kind and name, such as ``Deployment orders``."""
        self._cluster = cluster
        self._routes = routes
        self._findings_by_title = findings_by_title
        self._used: dict[str, set[str]] = {}
        for title in findings_by_title:
            pods = (cluster.named[title].pattern, *cluster.pods[title])
            self._used[title] = {thing for it in pods for thing in referenced_objects(it)}
        daemonset_findings = [
            it for title, it in findings_by_title.items() if it and title.startswith("DaemonSet ")
        ]
        self._nodes_lack = any(
            not it[0].serves and it[0].detail != NOT_READY for it in daemonset_findings
        )
        """Whether a DaemonSet that nodes may need in order to be ready is failing everywhere."""
        self._has_unhealthy_callee = any(
            routes.leading[it]
            for it in findings_by_title
            if _is_only_symptom(findings_by_title[it])
        )

    def explained(self, title: str) -> _Findings:
        """Return a workload's findings, preceded by their root cause if one is found."""
        findings = self._findings_by_title[title]
        if findings and findings[0].detail == NOT_READY and self._nodes_lack:
            return (replace(findings[0], may_be_symptom=True), *findings[1:])
        if not _is_only_symptom(findings):
            return findings
        maker = self._cluster.named[title]
        if routing := self._routing_cause(maker, findings[0]):
            return (routing, *findings)[:MAX_FINDINGS]
        for kind, thing in self._causes(maker, findings[0]):
            has_own_finding = kind is OrchestratorFindingKind.NEEDED and bool(
                self._findings_by_title.get(thing)
            )
            cause = replace(
                findings[0], kind=kind, thing=thing, detail="", may_be_symptom=has_own_finding
            )
            return (cause, *(it for it in findings if it.thing != thing))[:MAX_FINDINGS]
        # A workload without a Service cannot cause others to fail, but may be affected by one that
        # has one.
        is_above = self._has_unhealthy_callee and not self._routes.leading[title]
        return (replace(findings[0], may_be_symptom=is_above), *findings[1:])

    def _routing_cause(
        self, maker: KubernetesObject, first: OrchestratorFinding
    ) -> OrchestratorFinding | None:
        """Return the missing Service that explains why a workload's pods fail, or None."""
        for it in () if first.serves else self._routes.wrong_addresses(maker):
            if it.kind in (OrchestratorFindingKind.NO_SERVICE, OrchestratorFindingKind.QUOTA):
                is_quota = it.kind is OrchestratorFindingKind.QUOTA
                kind = it.kind if is_quota else OrchestratorFindingKind.MISSING
                return replace(first, kind=kind, thing=it.thing, detail=it.detail)
        return None

    @cached_property
    def _bad_nodes(self) -> set[str]:
        """The nodes on which several workloads fail and none works, while pods work elsewhere."""
        failing: defaultdict[str, set[str]] = defaultdict(set)
        working = set[str]()
        for title, findings in self._findings_by_title.items():
            for pod in self._cluster.pods[title] if "Job" not in title.partition(" ")[0] else ():
                if self._cluster.works(pod):
                    working.add(pod.spec.node_name)
                elif pod.spec.node_name and _is_only_symptom(findings):
                    failing[pod.spec.node_name].add(title)
        if not working or len(failing) != 1:
            return set()
        return {it for it, own in failing.items() if len(own) >= MIN_NODE_VICTIMS} - working

    def _failing_node(self, maker: KubernetesObject) -> str:
        """Return the title of the node on which this and other workloads fail, or ""."""
        nodes = {it.spec.node_name for it in self._cluster.pods[maker.title]} & self._bad_nodes
        return f"Node {nodes.pop()}" if nodes else ""

    def _causes(
        self, maker: KubernetesObject, first: OrchestratorFinding
    ) -> Iterator[tuple[OrchestratorFindingKind, str]]:
        """Yield the possible causes of a workload's failure, most certain first."""
        for thing in self._needed(maker):
            yield OrchestratorFindingKind.NEEDED, thing
        if first.thing == maker.title and (node := self._failing_node(maker)):
            yield OrchestratorFindingKind.NODE, node
        if not first.is_new_release:
            for thing in self._changed(maker, first):
                yield OrchestratorFindingKind.CHANGED, thing
        if policy := self._routes.cutting_off(maker, self._cluster.pods[maker.title]):
            yield OrchestratorFindingKind.CUTS_OFF, policy
        for thing in self._rbac_objects(maker):
            yield OrchestratorFindingKind.NO_RIGHT, thing
        for thing in self._left_over(maker, first):
            yield OrchestratorFindingKind.OUTDATED, thing
        if first.kind is OrchestratorFindingKind.ENDS:
            yield from ((OrchestratorFindingKind.UNREADABLE, it) for it in self._unreadable(maker))
        for thing in sorted(self._used[maker.title] | mentioned_config_maps(maker.pattern)):
            if self._cluster.lacks(thing):
                yield OrchestratorFindingKind.MISSING, thing
        pods = self._cluster.pods[maker.title] if maker.kind == "DaemonSet" else ()
        healthy_nodes = {it.spec.node_name for it in pods if self._cluster.works(it)}
        unhealthy_nodes = {it.spec.node_name for it in pods} - healthy_nodes
        if healthy_nodes and len(unhealthy_nodes) == 1:
            yield OrchestratorFindingKind.NODE, f"Node {unhealthy_nodes.pop()}"

    def _needed(self, maker: KubernetesObject) -> Iterator[str]:
        """Yield the backends of the Services that a workload calls, if they are down or flapping."""
        for name in self._routes.calls[maker.title]:
            behind = self._routes.behind.get(name, [])
            if name not in self._routes.services or maker in behind:
                continue
            service = self._routes.services[name]
            if service.selector and self._routes.leads_nowhere(service):
                yield behind[0].title if behind else service.title
            for it in behind:
                if any(_is_new_block(one, maker) for one in self._findings_by_title[it.title]):
                    yield it.title
                if any(map(self._cluster.wavers, self._cluster.pods[it.title])):
                    yield it.title

    def _changed(self, maker: KubernetesObject, first: OrchestratorFinding) -> list[str]:
        """Return the objects that a workload uses and that changed just before it failed, newest first."""
        own = {f"{kind} {maker.metadata.name}" for kind in ("ConfigMap", "Secret")}
        own = own.difference(*self._used.values())
        parts = self._cluster.parts[maker.title]
        released_ms = max(maker.metadata.changed_ms, *(it.made_ms for it in parts))
        found = []
        for title in (self._used[maker.title] | own) & self._cluster.named.keys():
            it = self._cluster.named[title]
            changed_ms = max(it.made_ms, it.metadata.changed_ms)
            is_change = max(changed_ms - it.made_ms, it.made_ms - released_ms) > SLACK_MS
            if is_change and -SLACK_MS <= first.since_ms - changed_ms <= CHANGE_WINDOW_MS:
                found.append((-changed_ms, title))
        return [title for _, title in sorted(found)]

    def _unreadable(self, maker: KubernetesObject) -> Iterator[str]:
        """Yield ConfigMaps with files that do not parse in their format, or with a DNS forwarding loop."""
        own = f"ConfigMap {maker.metadata.name}"
        for title in sorted((self._used[maker.title] | {own}) & self._cluster.named.keys()):
            files = self._cluster.named[title].data or {}
            is_loop = title == own and " . /etc/resolv.conf" in str(files)
            if is_loop or not all(has_valid_syntax(*it) for it in files.items()):
                yield title

    def _rbac_objects(self, maker: KubernetesObject) -> Iterator[str]:
        """Yield the RBAC objects that may deny the given workload a permission that it needs.

        These are bindings with a missing role or the wrong account, and roles that allow ``list``
        but not ``watch``.
        """
        kinds, named = self._cluster.kinds, self._cluster.named
        pods = (maker.pattern, *self._cluster.pods[maker.title])
        account = next(filter(None, (it.spec.service_account_name for it in pods)), "default")
        bindings = [*kinds["RoleBinding"], *kinds["ClusterRoleBinding"]]
        own = [it for it in bindings if _binds_account(it, maker.metadata.namespace, account)]
        for it in own if account != "default" else ():
            kind, name = it.role_ref.get("kind"), it.role_ref.get("name")
            role = named.get(f"{kind} {name}")
            rules = (role.rules if role else None) or ()
            verbs = {verb for rule in rules for verb in rule.get("verbs") or ()}
            if role is None and (kinds[str(kind)] or f"Role {name}" in named):
                yield it.title
            elif role and "list" in verbs and verbs.isdisjoint(("watch", "*")):
                yield role.title
        if not own:
            yield from (it.title for it in bindings if it.metadata.name == account)

    def _left_over(self, maker: KubernetesObject, first: OrchestratorFinding) -> Iterator[str]:
        """Yield the volume claims that a newly installed workload reuses from an earlier installation.

        Their data may still expect the old passwords, while the Secrets are new.
        """
        own = self._used[maker.title]
        secrets = {it for it in own if it.startswith("Secret ")}
        own = own.union(*(it for it in self._used.values() if secrets & it))
        there = [self._cluster.named[it] for it in sorted(own & self._cluster.named.keys())]
        old = [it for it in there if maker.made_ms - it.made_ms > SLACK_MS]
        is_first = first.since_ms - maker.made_ms <= CHANGE_WINDOW_MS
        if is_first and not any(it.kind == "Secret" for it in old):
            yield from (it.title for it in old if it.kind == "PersistentVolumeClaim")


def _binds_account(binding: KubernetesObject, namespace: str, account: str) -> bool:
    """Check whether a role binding names the account. A ClusterRoleBinding has no default namespace."""
    own = "" if binding.kind == "ClusterRoleBinding" else namespace
    named = ((it.get("name"), it.get("namespace") or own) for it in binding.subjects or ())
    return (account, namespace) in named


def _is_new_block(finding: OrchestratorFinding, caller: KubernetesObject) -> bool:
    """Check whether a finding keeps requests from a workload, and ``caller`` never worked with it."""
    is_inbound = finding.thing.startswith(("Service ", "NetworkPolicy "))
    return finding.meaning.blocks_requests and is_inbound and finding.since_ms >= caller.made_ms


def missing_roles(cluster: NamespaceSnapshot, maker: KubernetesObject) -> Iterator[ObjectFault]:
    """Yield the bindings of a workload's service account whose Role does not exist."""
    account = maker.pattern.spec.service_account_name or "default"
    for it in cluster.kinds["RoleBinding"]:
        role = f"{it.role_ref.get('kind')} {valid_name(it.role_ref.get('name'))}"
        is_own = _binds_account(it, maker.metadata.namespace, account)
        if is_own and not role.endswith("?") and cluster.lacks(role):
            yield ObjectFault(
                OrchestratorFindingKind.NO_ROLE, it.title, f"roleRef {role}", it.edited_ms
            )


def _is_only_symptom(findings: _Findings) -> bool:
    return bool(findings) and findings[0].meaning.is_symptom and findings[0].meaning.keeps_from_work
