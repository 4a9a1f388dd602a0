"""All reports, split into those that may have shaped the rules and those held out to test them."""

from tests.reported_clusters import (
    capacity,
    claims,
    config_maps,
    crashes,
    dns,
    evictions,
    images,
    init_containers,
    jobs,
    memory,
    network,
    nodes,
    pod_security,
    probes,
    quotas,
    rights,
    scheduling,
    secrets,
    services,
    volumes,
    webhooks,
)
from tests.reported_clusters.objects import Report
from tests.reported_clusters.origins import JUDGING, Collection

KINDS = (
    capacity,
    claims,
    config_maps,
    crashes,
    dns,
    evictions,
    images,
    init_containers,
    jobs,
    memory,
    network,
    nodes,
    pod_security,
    probes,
    quotas,
    rights,
    scheduling,
    secrets,
    services,
    volumes,
    webhooks,
)
WORKLOADS = {"Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob"}


def _counts(it: Report) -> bool:
    """Check whether a report is included. Later reports need a workload to monitor."""
    return it.collection != Collection.LATER or any(one["kind"] in WORKLOADS for one in it.things)


REPORTS = tuple(it for kind in KINDS for it in kind.REPORTS)
SEEN = tuple(it for it in REPORTS if it.collection not in JUDGING and _counts(it))
JUDGES = tuple(it for it in REPORTS if it.collection in JUDGING)
