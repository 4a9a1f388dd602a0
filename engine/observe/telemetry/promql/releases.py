"""Detection of releases from the image tags and version labels on a Prometheus server. No I/O."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from engine.observe.telemetry.metric_conventions import all_of, any_of
from engine.observe.telemetry.promql import labels
from engine.observe.telemetry.promql.answers import Labels, Sample
from engine.observe.telemetry.promql.exporters.containers import WORKING_SET, container_labels
from engine.observe.telemetry.promql.inventory import Inventory
from engine.observe.telemetry.promql.naming import ServiceNamer, first_value
from engine.observe.telemetry.promql.syntax import WINDOW, selector, tagged

IMAGE_METRICS = (*all_of(lambda it: it.image_metrics), WORKING_SET, "container_last_seen")
"""The metrics with a container's image, best first."""
VERSION = ("service_version", "version")
LABELS = ("image_spec", "image", *VERSION)
MAX_VERSION_CHARS = 100
_SIDECAR = any_of(
    lambda it: it.sidecars,
    r"POD|(?:istio|linkerd|cloud-?sql)-proxy|.*exporter|metrics|fluent-?(?:bit|d)"
    r"|filebeat|otc-container|vault-agent|config-reloader",
)
_VERSION_METRIC = re.compile(r"target_info|(?:app_|application_)?(?:build|version)_info|app_info")


class ImageRelease(NamedTuple):
    """A change of a service's image tag or version."""

    service: str
    old: str
    new: str


def version_metrics(names: frozenset[str]) -> list[str]:
    """Return the metrics whose labels may show what each service runs."""
    images = [it for it in IMAGE_METRICS if it in names][:1]
    return images or sorted(filter(_VERSION_METRIC.fullmatch, names))


def release_query(inventory: Inventory, namer: ServiceNamer) -> str:
    """Return the PromQL for releases, or an empty string if no metric shows versions.

    The result is empty except when a container starts, so it stays small over weeks. ``{step}``
    stands for the time since the previous evaluation.
    """
    names = [it for it in version_metrics(inventory.names) if inventory.present([it], LABELS)]
    if not names:
        return ""
    if names[0] in IMAGE_METRICS:
        keys = [*container_labels(inventory, names), *inventory.present(names, LABELS[:2])]
    else:
        keys = inventory.present(names, (*namer.service_labels, "instance", *VERSION))
    by = inventory.syntax.listed((*inventory.present(names, labels.SCOPE), *keys))
    on = inventory.syntax.listed(inventory.present(names, labels.CONTAINER))

    def running(over: str) -> str:
        parts = (f"group by {by} (last_over_time({selector(it)}{over}))" for it in names)
        return f"({' or '.join(parts)})"

    before = running(f"{WINDOW} offset {{step}}")
    new = f"({running(WINDOW)} unless {before})"
    earlier = running("[15m] offset {step}")
    return tagged(
        {"new": new, "before": f"{before} and on {on} {new}", "earlier": f"{earlier} and on {on} {new}"}
    )  # fmt: skip


def releases_in(samples: Sequence[Sample], namer: ServiceNamer) -> Iterator[ImageRelease]:
    """Yield the releases in one result of ``release_query``: new containers with a tag that did not run before."""
    tags = defaultdict[tuple[str, str], dict[str, set[str]]](lambda: defaultdict(set))
    for row, _ in samples:
        container = first_value(row, labels.CONTAINER)
        has_image = bool(first_value(row, LABELS[:2]))
        service = namer.workload(row) if has_image else namer.application(row)
        is_sidecar = container != service and _SIDECAR.fullmatch(container)
        if (tag := _version(row)) and namer.is_monitored(service) and not is_sidecar:
            tags[service, container][row.get("signal", "")].add(tag)
    found = dict[str, ImageRelease]()
    for (service, _), seen in sorted(tags.items()):
        # The strategy Recreate ends the old pods before it starts the new ones.
        old = seen["before"] or seen["earlier"]
        if old and (new := seen["new"] - old):
            found.setdefault(service, ImageRelease(service, max(old), max(new)))
    return iter(found.values())


def _version(row: Labels) -> str:
    """Return the tag of a series' image, or else the start of its digest, or else its version label."""
    image = first_value(row, LABELS[:2])
    name, _, digest = image.partition("@")
    if name.startswith("sha256:"):
        name, digest = "", name
    if re.search(r"(?:\A|/)pause[^/]*\Z", name):
        return ""
    tag = name.rpartition("/")[2].partition(":")[2] or digest.rpartition(":")[2][:12]
    return (tag or ("latest" if image else first_value(row, VERSION)))[:MAX_VERSION_CHARS]
