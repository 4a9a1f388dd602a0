"""A person's decision that a changed page or a slower route is the new normal. No I/O."""

from collections.abc import Collection

import msgspec

from engine.core.installation import COMMAND
from engine.core.types import MuteKind

ACCEPTED = "accepted as the new normal"
"""The reason of the short mute with which the ledger records an acceptance."""
ACCEPTANCE_S = 120
"""How long that mute lasts. The checks learn the new normal meanwhile."""


class Acceptance(msgspec.Struct, frozen=True):
    """One use of the command ``accept``."""

    target: str
    """The site or the service, as a mute names it."""
    entry: int
    """The ledger entry of the command, so that it takes effect only once."""

    def covers(self, site: str, services: Collection[str]) -> bool:
        """Check whether the person has named ``site`` or one of ``services``."""
        return self.target in (MuteKind.SITE.target(site), *map(MuteKind.SERVICE.target, services))


def how_to_accept(name: str) -> str:
    """Return the advice for a finding that may describe an intended change."""
    return f"If that is intended, run `{COMMAND} accept {name}`."
