"""The checks of the sites, ports and external dependencies on the map. No I/O."""

from engine.checks.mapping.externals import UNRESPONSIVE
from engine.checks.model import Check, CheckRole
from engine.core.types import FaultKind

SITE_DOWN = Check(
    id="site.down",
    title="A site is down",
    why="Its visitors get an error or no response.",
    condition=(
        "Critical if its probes have got no response or a server error for 5 s, or status 403 or 404 "
        "for a page that worked before. Information if the site has never worked."
    ),
    unit="",
    permission="root, or the user of the proxy",
    role=CheckRole.SYMPTOM,
    restart_helps=True,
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
CHECKS = (SITE_DOWN, PORT_UNRESPONSIVE, UNRESPONSIVE)
