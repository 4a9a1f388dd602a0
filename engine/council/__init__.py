"""The replicated state machine, which derives incidents from the ordered submissions. No I/O.

``engine.council.fold.Council`` applies operations in order and gives the same result in every
agent. ``engine.council.authority`` defines who may sign which operation, and
``engine.council.docket`` and ``engine.council.state`` hold the state. Each stage of an incident is
a module of functions over that state: opening, planning, voting and approval, action results, and
closing. Further modules handle timeouts, operator commands and quarantine. There is no clock: time
enters only through ``Elapsed`` operations.
"""

from engine.council.fold import Council
from engine.council.state import Attempt, Happening, Incident, IncidentStatus, Proposal

__all__ = ["Attempt", "Council", "Happening", "Incident", "IncidentStatus", "Proposal"]
