"""The times of the diagnosis pipeline. No I/O.

The queries in ``engine.agents.symptoms``, which detection shares, and the change verdicts have their own.
"""

from engine.agents.symptoms.broken_links import SCRAPE_SPAN_MS
from engine.observe.checks.datastores.locks import PILE_UP_MS

# --- What belongs to an outage --------------------------------------------------------------------

MAX_DETECTION_MS = 60_000
"""User impact that began longer before an incident opened belongs to an earlier problem."""
LEAD_MS = 300_000
"""A finding that was critical for longer before an outage does not explain that outage."""
SECOND_FAULT_MS = 40_000
"""What fails this long after an outage began is not its cause. Every site is probed sooner."""
LAG_MS = 120_000
"""A finding that became critical later than this after an outage began is not its cause."""
PROPAGATION_MS = 15_000
"""Time within which users are affected by the failure of a service that they depend on."""
RECENT_MS = 10_000
"""How far back to look if the onset of the failure is unknown."""

# --- How long evidence counts ---------------------------------------------------------------------

RECENT_DEATH_MS = 20_000
"""A process that has been restarted still counts as dead for this long."""
RECENTLY_RECOVERED_MS = 6_000
"""A service that has just come back still explains the failures of its callers for this long."""
RECENT_WORK_MS = 120_000
"""A process that exits this soon after a manual restart may have been broken by that work."""
RECENT_ERRORS_MS = 15_000
"""The period in which a service's own errors and log lines belong to its current failure."""

# --- When a cause is confirmed --------------------------------------------------------------------

SETTLE_MS = 5_000
"""Time for the check of an underlying problem to report, before a possible effect is confirmed."""
DEATH_SETTLE_MS = 3_000
"""Time for a dead process's last log lines to arrive, which may give another cause."""

# --- Waits ----------------------------------------------------------------------------------------

CONCLUSIVE_PERMILLE = ((0, 850), (1_500, 700), (3_000, 500), (5_000, 0))
"""Pairs of waiting time (ms) and the probability that the best hypothesis then needs.

The first second of an alarm often has only one scrape, which cannot distinguish a crash from
errors. The next scrape can. Of 30 live kills, 27 were clear at once, and in three the wrong kind
led with 608 to 715 ‰.
"""
UNEXPLAINED_WAIT_MS = 3_000
"""How long to wait if errors or latency have no known cause. A retry storm or a log line shows slightly later than the failures."""
METRICS_WAIT_MS = SCRAPE_SPAN_MS
"""How long to wait if the suspect's own metrics have not been scraped since the incident began, or if it may be slow rather than hung."""
CHECK_WAIT_MS = 7_000
"""How long to wait for a direct check to name what has used up a resource, or to see lock waits. A restart would hide both."""
WALK_WAIT_MS = 7_000
"""How long to wait for a walk before a running service is blamed. A restart would not lift a firewall rule."""
WALK_LEAD_MS = 1_000
"""A walk that began this long before an incident opened has met the same failure."""
LOCK_WAIT_MS = PILE_UP_MS + CHECK_WAIT_MS
"""How long to wait for lock waits in a database to end or to become a critical finding."""
REPORT_DELAY_MS = 8_000
"""Time for a change to be observed, measured and delivered to the agents."""
MAX_HOLD_MS = 75_000
"""How long after it opened an incident waits for readings, such as the verdict on a deployment."""
OVERDUE_ESCALATES_MS = 5_000
"""How long an incident still waits for an overdue start while users fail."""

# --- After an escalation --------------------------------------------------------------------------

REVISION_INTERVAL_MS = 2_000
"""How often the services of an escalated incident are ranked again."""
REVISION_SETTLE_MS = 5_000
"""How long a new cause must lead before it replaces the diagnosis of an escalated incident."""
AFTERMATH_MS = 30_000
"""The same for log lines and for a finding that can be an effect. Both outlast a cause that has ended."""
