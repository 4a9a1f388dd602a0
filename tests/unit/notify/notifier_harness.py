"""A notifier in virtual time with fake receivers, which can be killed at any point of a delivery."""

from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import asynccontextmanager, closing
from pathlib import Path

import aiohttp

from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer
from engine.outputs.notify.channel import Channel, Notification
from engine.outputs.notify.engine_status import (
    EngineStatusReport,
    IncidentResolution,
    NotificationField,
    NotificationStage,
    NotifierReply,
    OpenProblem,
)
from engine.outputs.notify.journal import DeliveryJournal
from engine.outputs.notify.settings import NotifierProcessConfig, read_notify_config
from engine.server.notifier.engine_watch import EngineWatch
from engine.server.notifier.notifier_process import Notifier
from tests.receivers.office import Office, open_office

BEGAN_MS = 1_790_000_000_000
CLUSTER = "ab" * 32
SIGNER = Ed25519Signer.from_seed(b"t" * 32)


class Killed(BaseException):
    """The simulated death of the process."""


class VirtualClock:
    """A manually advanced clock."""

    def __init__(self) -> None:
        self.now_ms = BEGAN_MS
        self.behind_ms = 0
        """How far the wall clock has been set back."""

    def monotonic_ns(self) -> int:
        return (self.now_ms - BEGAN_MS + 1_000_000) * 1_000_000

    def unix_ms(self) -> int:
        return self.now_ms - self.behind_ms


def open_problem(
    number: int = 1, subject: str = "payments", stage: NotificationStage = NotificationStage.PEOPLE
) -> OpenProblem:
    """Return an incident as the engine reports it."""
    facts = (NotificationField("You can", "look"),)
    return OpenProblem(f"shop/{subject}#{number}", subject, f"{subject} crash", stage, facts)


def situation(clock: VirtualClock, *problems: OpenProblem, **changes: object) -> EngineStatusReport:
    given: dict[str, object] = {
        "ended": (IncidentResolution("shop/payments#1", "the swarm did this"),),
        **changes,
    }
    return EngineStatusReport(clock.now_ms, "shop", CLUSTER, 0, problems=problems, **given)  # type: ignore[arg-type]


class KillingChannel:
    """A channel that kills the process at a chosen point of the next delivery."""

    def __init__(self, channel: Channel, dies: Callable[[str], None]) -> None:
        self._channel = channel
        self._dies = dies

    async def send(self, notification: Notification) -> dict[str, str]:
        self._dies("before it is sent")
        receipt = await self._channel.send(notification)
        self._dies("before its receipt")
        return receipt


class NotifierHarness:
    """A sequence of notifier processes that share one journal."""

    def __init__(
        self, office: Office, session: aiohttp.ClientSession, lines: Sequence[str]
    ) -> None:
        self.office = office
        self.clock = VirtualClock()
        office.webhook.now_s = lambda: self.clock.now_ms / 1_000
        self.dies_at = ""
        self._session = session
        self.paths = DataPaths(office.secrets.parent)
        self.paths.make_private(self.paths.notifier_dir)
        self._orders = self._read(lines)
        self.replies: list[NotifierReply] = []
        self.start()

    def _read(self, lines: Sequence[str]) -> NotifierProcessConfig:
        file = self.office.secrets.with_name("tell.toml")
        file.write_text(self.office.settings(*lines))
        return NotifierProcessConfig(read_notify_config(file))

    def restart(self, *lines: str) -> None:
        """Start a new process with different ``lines`` in ``[tell]``."""
        self.journal.close()
        self._orders = self._read(lines)
        self.start()

    def start(self, watch: EngineWatch | None = None) -> None:
        """Start a new process."""
        journal = DeliveryJournal(self.paths.notifier_journal)
        self.journal = journal
        self.notifier = Notifier(
            self.paths, self._orders, SIGNER, journal, self._session, self.clock, watch=watch
        )
        for sender in self.notifier.senders.values():
            vars(sender)["_channel"] = KillingChannel(vars(sender)["_channel"], self._dies)

    def _dies(self, moment: str) -> None:
        if self.dies_at == moment:
            self.dies_at = ""
            raise Killed

    async def play(self, seconds: int, *problems: OpenProblem, **changes: object) -> None:
        """Report the same state for ``seconds``, restarting the notifier at once if it dies."""
        for _ in range(seconds):
            try:
                self.replies.append(
                    self.notifier.receive(situation(self.clock, *problems, **changes))
                )
                self.notifier.think()
                self._dies("before its intent")
                for sender in self.notifier.senders.values():
                    while await sender.send_next():
                        self._dies("after its receipt")
            except Killed:
                self.journal.close()
                self.start()
            self.clock.now_ms += 1_000


@asynccontextmanager
async def notifier_harness(directory: Path, *lines: str) -> AsyncGenerator[NotifierHarness]:
    """Yield a notifier with these lines in ``[tell]``, and all its receivers."""
    async with open_office(directory) as office, aiohttp.ClientSession() as session:
        found = NotifierHarness(office, session, lines)
        with closing(found.journal):
            yield found
        found.journal.close()
