"""The checks of the sites, ports and external dependencies on the map. No I/O."""

from engine.checks.mapping.externals import UNRESPONSIVE
from engine.checks.model import Check, CheckRole
from engine.core.types import FaultKind

SITE_DOWN = Check(
    id="site.down",
    title="A site is down",
    why="Its visitors get an error or no response.",
    condition=(
        "Critical if its probes have got no response or a server error for 5 s, or a refusal or a redirect loop "
        "for a page that worked before. Information if the site has never worked."
    ),
    unit="",
    permission="root, or the user of the proxy",
    role=CheckRole.SYMPTOM,
    restart_helps=True,
)
SITE_REMOVED = Check(
    id="site.removed",
    title="A site has left its proxy's configuration",
    why="If that was not intended, its visitors get another site or an error.",
    condition="A warning for one day, from 30 s after a site that had worked has left the map, unless its backends have left the fleet too.",
    unit="",
    role=CheckRole.SYMPTOM,
    opens_incident=False,
)
PORT_UNRESPONSIVE = Check(
    id="port.unresponsive",
    title="A running service does not answer on its port",
    why="Clients that use SMTP, IMAP or another protocol cannot reach it.",
    condition=(
        "Critical if for 5 s a port refuses connections, or does not send the greeting that it sent "
        "before. Information if the port has never answered."
    ),
    unit="",
    permission="root, or the user of the service",
    role=CheckRole.SYMPTOM,
    fault=FaultKind.HANG,
    restart_helps=True,
)
CHECKS = (SITE_DOWN, SITE_REMOVED, PORT_UNRESPONSIVE, UNRESPONSIVE)
