"""The registry of all checks. No I/O."""

from collections.abc import Mapping

from engine.core.integrations import Role
from engine.observe.checks.datastores.catalogue import CHECKS as DATASTORE_CHECKS
from engine.observe.checks.host.catalogue import CHECKS as HOST_CHECKS
from engine.observe.checks.integration_checks import checks_of
from engine.observe.checks.model import Check
from engine.observe.checks.network.catalogue import CHECKS as NETWORK_CHECKS
from engine.observe.checks.plugins.findings import CHECKS as PLUGIN_CHECKS
from engine.observe.checks.sites.catalogue import CHECKS as SITE_CHECKS
from engine.observe.checks.synthetic.catalogue import CHECKS as SYNTHETIC_CHECKS
from engine.observe.checks.traffic.catalogue import CHECKS as TRAFFIC_CHECKS
from engine.observe.checks.work import CHECKS as WORK_CHECKS

_GROUPS: Mapping[str, tuple[Check, ...]] = {
    "Sites and dependencies": SITE_CHECKS,
    "Real traffic": TRAFFIC_CHECKS,
    "Synthetic checks": SYNTHETIC_CHECKS,
    "Host and containers": HOST_CHECKS,
    "Other hosts and the network": NETWORK_CHECKS,
    "Data stores": DATASTORE_CHECKS,
    "Background work": WORK_CHECKS,
    "Cloud resources": checks_of(Role.PLATFORM),
    "Other servers": checks_of(Role.PROXY, Role.SERVER),
    "Your own checks": PLUGIN_CHECKS,
}
GROUPS: Mapping[str, tuple[Check, ...]] = {name: it for name, it in _GROUPS.items() if it}
"""The checks under each heading of the reference page."""
CHECKS: Mapping[str, Check] = {it.id: it for group in GROUPS.values() for it in group}
"""All checks by id. A ledger or a node of a later release may name ids that are not listed."""
