"""The workloads of a watched namespace that can become services. No I/O."""

from collections.abc import Iterator
from typing import Any

import msgspec

from engine.integrations.kubernetes.argo_rollouts import with_referenced_templates
from engine.integrations.kubernetes.changes.objects import pod_template
from engine.integrations.kubernetes.inventory import is_user_workload
from engine.integrations.kubernetes.namespace_settings import KubernetesConfig
from engine.observe.platforms.discovered import kind_of
from engine.observe.platforms.workload_watch import Candidate

PLURALS = {
    "Deployment": "deployments",
    "StatefulSet": "statefulsets",
    "DaemonSet": "daemonsets",
    "CronJob": "cronjobs",
    "ReplicationController": "replicationcontrollers",
    "Rollout": "rollouts",
    "Job": "jobs",
}
"""The API's name for each kind of workload."""


def candidates_in(listed: str, config: KubernetesConfig, namespace: str) -> Iterator[Candidate]:
    """Yield the workloads in a JSON list of a namespace's objects, except those being deleted.

    A Job is never selected. Jobs come and go, and each change of the fleet starts a new epoch.
    """
    items = msgspec.json.decode(listed, type=dict[str, list[dict[str, Any]]])["items"]
    items = [it for it in items if not it["metadata"].get("deletionTimestamp")]
    resolved = {(it["kind"], it["metadata"]["name"]): it for it in with_referenced_templates(items)}
    for it in items:
        kind, name = it["kind"], it["metadata"]["name"]
        try:
            binding = config.binding(namespace, kind, name)
        except ValueError:
            continue  # The name cannot be passed to kubectl.
        workload = resolved.get((kind, name))
        if workload is None or kind == "Job" or not is_user_workload(workload):
            yield Candidate(binding, False, config.digest)
            continue
        pod = pod_template(dict(workload)).get("spec") or {}
        image = str((pod.get("containers") or [{}])[0].get("image", ""))
        service_kind, keeps_data = kind_of(image.rpartition("/")[2].partition(":")[0])
        has_volume = any("persistentVolumeClaim" in one for one in pod.get("volumes") or ())
        yield Candidate(
            binding,
            config.selects(name, it["metadata"].get("labels") or {}),
            *(config.digest, service_kind, keeps_data or has_volume or kind == "StatefulSet"),
        )
