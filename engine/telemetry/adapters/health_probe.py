"""Pages and ports of one's own, asked in turn with all other processes of the swarm (a shell).

``engine.telemetry.turns`` says when, and how long an answer is worth waiting for.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial

import aiohttp
import msgspec

from engine.clock import Clock
from engine.telemetry.known_causes import cause_in
from engine.telemetry.samples import HealthAnswer
from engine.telemetry.turns import Ask, Drop, Effect, Heard, Place, Told, Visits, address_of

__all__ = ["TCP", "WITHIN_S", "InTurn", "Question", "Said", "accepts", "answer_of", "asked_about"]

LOOK_EVERY_S = 0.25
WITHIN_S = 1.9
"""A port that takes connections does so at once."""
GREETS_WITHIN_S = 0.2
MOST_OF_GREETING = 512
"""Bytes. MySQL, Redis and mail servers speak first; whoever has no connection left for us says that there."""
FULL = "connections-used-up"
TCP = "tcp://"
REDIRECTED = 400
"""Everything below this status is a good answer."""


class Said(msgspec.Struct, frozen=True):
    """An answer in its own words."""

    answer: HealthAnswer
    why: str = ""
    """What speaks against it."""
    status: int = 0
    """Of a page; 0 where there was none."""


Hear = Callable[[tuple[Heard, ...], Said], None]
"""Is given what came of a question, and the newest answer in its own words."""


class Question:
    """One URL, and who wants to know what it answers."""

    def __init__(
        self, url: str, about: Collection[str], hear: Hear, host: str = "", promise: str = ""
    ) -> None:
        """``about`` names the services of which it tells; it is asked as ``host`` where that is no part of ``url``.

        The page of users has the name of their ``promise``.
        """
        self.url = url
        self.host = host
        self.about = frozenset(about)
        self.hear = hear
        self.promise = promise


class InTurn:
    """Asks all ``questions`` of one process, address by address."""

    def __init__(
        self,
        questions: Sequence[Question],
        place: Place,
        clock: Clock,
        in_question: Callable[[], Collection[str]] = frozenset,
    ) -> None:
        """``in_question`` names the services that an open incident is about, and the promises that it may break."""
        at: defaultdict[str, dict[str, list[Question]]] = defaultdict(dict)
        pages = {address_of(it.url): it.url for it in reversed(questions) if not _is_port(it.url)}
        for it in questions:
            address = address_of(it.url)
            if _is_port(it.url) and address in pages:
                # Whoever gets a page there knows that the port takes connections.
                host = next(other.host for other in questions if other.url == pages[address])
                it = Question(pages[address], it.about, partial(_tell_of_port, it.hear), host)
            at[address].setdefault(it.url, []).append(it)
        self._addresses = [_Address(address, urls, place) for address, urls in at.items()]
        self._clock = clock
        self._in_question = in_question

    async def run(self) -> None:
        """Ask until cancelled."""
        # A connection of its own for each request: as many are open as are asked, and a port has to take them.
        connector = aiohttp.TCPConnector(force_close=True)
        timeout = aiohttp.ClientTimeout(total=None)
        async with (
            aiohttp.ClientSession(connector=connector, timeout=timeout) as session,
            asyncio.TaskGroup() as tasks,
        ):
            while True:
                named = frozenset(self._in_question())
                for address in self._addresses:
                    effects = address.visits.step(
                        self._clock.unix_ms(), self._now_ms(), asked_about(address.questions, named)
                    )
                    self._carry_out(effects, address, session, tasks)
                await asyncio.sleep(LOOK_EVERY_S)

    def _now_ms(self) -> int:
        return self._clock.monotonic_ns() // 1_000_000

    def _carry_out(
        self,
        effects: Collection[Effect],
        address: "_Address",
        session: aiohttp.ClientSession,
        tasks: asyncio.TaskGroup,
    ) -> None:
        for effect in effects:
            match effect:
                case Ask(number, url):
                    asking = self._ask(number, url, address, session, tasks)
                    address.open[number] = tasks.create_task(asking)
                case Drop(number):
                    address.open.pop(number).cancel()
                case Told(url, heard):
                    for question in address.questions[url]:
                        question.hear(heard, _newest(address.said, heard[-1], url))

    async def _ask(
        self,
        number: int,
        url: str,
        address: "_Address",
        session: aiohttp.ClientSession,
        tasks: asyncio.TaskGroup,
    ) -> None:
        address.said = await answer_of(session, url, address.questions[url][0].host)
        del address.open[number]
        effects = address.visits.answered(number, address.said.answer, self._now_ms())
        self._carry_out(effects, address, session, tasks)


class _Address:
    """What is asked at one host and port."""

    def __init__(self, address: str, questions: Mapping[str, list[Question]], place: Place) -> None:
        of_users = any(it.promise for them in questions.values() for it in them)
        self.visits = Visits(address, list(questions), place, of_users=of_users)
        self.questions = questions
        self.open: dict[int, asyncio.Task[None]] = {}
        self.said = Said(HealthAnswer.WELL)
        """The newest answer."""


def asked_about(questions: Mapping[str, Sequence[Question]], names: Collection[str]) -> list[str]:
    """The URLs at one address that tell of whom ``names`` puts in question.

    The page of a promise that is in question is one of them only where no other is: else it would keep the agents
    from asking who is ill, and it is asked often enough beside.
    """
    ill = [
        url for url, them in questions.items() if any(not it.about.isdisjoint(names) for it in them)
    ]
    return ill or [
        url for url, them in questions.items() if any(it.promise in names for it in them)
    ]


def _newest(said: Said, heard: Heard, url: str) -> Said:
    """In words, what was heard last; nobody said anything where nobody answered."""
    is_silent = heard.answer is HealthAnswer.SILENT
    return Said(heard.answer, f"{url}: no answer in time") if is_silent else said


def _is_port(url: str) -> bool:
    return url.startswith(TCP)


def _tell_of_port(hear: Hear, heard: tuple[Heard, ...], said: Said) -> None:
    """Say of a port what the answers to a page mean for it; silence may be that of the page alone."""
    refused = HealthAnswer.REFUSED
    answers = tuple(
        it if it.answer is refused else msgspec.structs.replace(it, answer=HealthAnswer.WELL)
        for it in heard
        if it.answer is not HealthAnswer.SILENT
    )
    if answers:
        hear(answers, said if said.answer is refused else Said(answers[-1].answer))


async def accepts(address: str) -> bool:
    """Connect to ``host:port``, which is all that a database answers to strangers.

    False: it greets with the words that it has no connection left.

    Raises:
        OSError: nobody takes the connection; TimeoutError when nobody says anything.
    """
    host, _, port = address.rpartition(":")
    async with asyncio.timeout(WITHIN_S):
        reader, writer = await asyncio.open_connection(host.strip("[]"), int(port))
    greeting = b""
    with suppress(TimeoutError, OSError):
        async with asyncio.timeout(GREETS_WITHIN_S):
            greeting = await reader.read(MOST_OF_GREETING)
    writer.transport.abort()
    return cause_in(greeting.decode(errors="replace")) != FULL


async def answer_of(session: aiohttp.ClientSession, url: str, host: str = "") -> Said:
    """What came of asking ``url``, as ``host`` where one is given; the session says how long that may take."""
    try:
        if url.startswith(TCP):
            if await accepts(url.removeprefix(TCP)):
                return Said(HealthAnswer.WELL)
            return Said(HealthAnswer.UNWELL, f"{url}: all its connections are in use")
        headers, name = ({"Host": host}, host.partition(":")[0]) if host else ({}, None)
        async with session.get(
            url, allow_redirects=False, headers=headers, server_hostname=name
        ) as response:
            if response.status < REDIRECTED:
                return Said(HealthAnswer.WELL, status=response.status)
            why = f"{url}: status {response.status}"
            return Said(HealthAnswer.UNWELL, why, response.status)
    except TimeoutError:
        return Said(HealthAnswer.SILENT, f"{url}: no answer in time")
    except (aiohttp.ClientError, OSError) as error:
        return Said(HealthAnswer.REFUSED, f"{url}: {error}")
