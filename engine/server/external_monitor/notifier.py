"""The external monitor's notifier: the swarm's notifier, fed by this process instead of an engine."""

from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import aiohttp
import msgspec

from engine.consensus.cluster.policy import Handover
from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.io.toml_files import tables_in
from engine.core.paths import RunPaths
from engine.core.signing import Ed25519Signer, Signer
from engine.notify.engine_status import Situation
from engine.notify.journal import Journal
from engine.notify.process import Teller
from engine.notify.settings import Orders, read_tell

__all__ = ["names_anybody", "read_ways", "tell_people"]

Look = Callable[[str], Situation]
"""A function that takes the monitor's public key in hex and returns the current state."""


def read_ways(path: Path) -> Orders:
    """Read ``[tell]`` and ``[handover]`` from a settings file, ignoring its other tables.

    Raises:
        Malformed: The file is missing or invalid.
    """
    tell = read_tell(path)
    try:
        handover = msgspec.convert(tables_in(path).get("handover", {}), Handover)
    except OSError as error:
        raise Malformed(f"{path}: cannot read it: {error.strerror}") from None
    except msgspec.ValidationError as error:
        raise Malformed(f"{path}: handover: {error}") from None
    return Orders(tell, handover)


def names_anybody(ways: Orders) -> bool:
    """Check whether any notification channel is configured."""
    return bool(ways.ways)


async def tell_people(folder: Path, ways: Orders, look: Look, clock: Clock) -> None:
    """Send notifications for the state from ``look`` until cancelled, with a journal in ``folder``."""
    paths = RunPaths(folder)
    paths.make_private(paths.teller)
    signer = Ed25519Signer.load_or_create(paths.teller / "key")
    with closing(Journal(paths.teller_journal)) as journal:
        async with aiohttp.ClientSession() as session:
            await _OwnTeller(look, paths, ways, signer, journal, session, clock).run()


class _OwnTeller(Teller):
    """A notifier that polls the state before each decision, so it has no engine connection to lose."""

    def __init__(
        self,
        look: Look,
        paths: RunPaths,
        ways: Orders,
        signer: Signer,
        journal: Journal,
        session: aiohttp.ClientSession,
        clock: Clock,
    ) -> None:
        super().__init__(paths, ways, signer, journal, session, clock)
        self._look = look
        self._watcher = signer.public_key.hex()

    def think(self) -> None:
        """Fetch the current state, then decide which notifications to send."""
        self.hear(self._look(self._watcher))
        super().think()
