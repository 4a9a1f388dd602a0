"""The metrics and labels with which cAdvisor describes containers. No I/O."""

from collections.abc import Sequence

from engine.observe.telemetry.promql import labels
from engine.observe.telemetry.promql.inventory import Inventory
from engine.observe.telemetry.promql.naming import first_value

WORKING_SET, CPU_TIME = "container_memory_working_set_bytes", "container_cpu_usage_seconds_total"
_CONTAINER = (*labels.POD, *labels.CONTAINER, *labels.CONTAINER_SERVICE)


def container_labels(inventory: Inventory, names: Sequence[str]) -> list[str]:
    """Return the labels that identify a container in the given metrics."""
    found = inventory.present(names, _CONTAINER)
    has_no_pod = any(
        "name" in it and not first_value(it, labels.POD) for it in inventory.rows_of(names)
    )
    return [*found, *(["name"] if has_no_pod else [])]


def real_containers(inventory: Inventory) -> str:
    """Return the label matchers that leave out cAdvisor's totals for pods and its pause containers."""
    names = (WORKING_SET, CPU_TIME)
    keys = inventory.present(names, labels.CONTAINER)
    if "name" in container_labels(inventory, names) or not keys:
        return ",".join(('name!=""', *(f'{it}!="POD"' for it in keys)))
    return f'{keys[0]}!~"POD|"'
