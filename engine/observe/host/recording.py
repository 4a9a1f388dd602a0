"""The hosts that record a machine's answers and that replay them."""

import glob
import json
import threading
import time
from collections import Counter
from collections.abc import Generator
from contextlib import contextmanager
from fnmatch import fnmatchcase
from typing import Any

import msgspec

from engine.core.redaction import MASK
from engine.observe.host.guard import install_guard
from engine.observe.host.readings import (
    Answer,
    Instant,
    NotRecordedError,
    Question,
    current_strand,
    using,
)
from engine.observe.host.values import (
    classes_of,
    error_from_json,
    error_to_json,
    from_json,
    missing_answer,
    to_json,
)

MAX_ANSWERS = 200_000
MAX_GAPS, MAX_GAP_CHARS = 200, 2_000


class StoredAnswer(msgspec.Struct, frozen=True, array_like=True):
    """One question with its answer, as JSON values."""

    strand: str
    reading: str
    subject: Any
    elapsed_ns: int
    value: Any = None
    error: dict[str, Any] | None = None


class HostRecording(msgspec.Struct, frozen=True):
    """All answers that a machine gave during one observation, in their order."""

    start: Instant
    answers: list[StoredAnswer]


class _VirtualTime:
    """A host whose clocks stand at the time of the calling strand's latest answer."""

    def __init__(self, start: Instant) -> None:
        self.start = start
        self.gaps: list[str] = []
        """What a replay cannot reproduce: missing answers, and accesses that were no readings."""
        self._lock = threading.Lock()

    def now(self) -> Instant:
        elapsed_ns = current_strand().elapsed_ns
        return Instant(self.start.unix_ns + elapsed_ns, self.start.monotonic_ns + elapsed_ns)

    def add_gap(self, description: str) -> None:
        if len(self.gaps) < MAX_GAPS and description not in self.gaps:
            self.gaps.append(description)

    def _advance(self, elapsed_ns: int) -> None:
        strand = current_strand()
        strand.elapsed_ns = max(strand.elapsed_ns, elapsed_ns)


class RecordingHost(_VirtualTime):
    """This machine, whose answers are kept."""

    is_this_machine = True

    def __init__(self) -> None:
        super().__init__(Instant(time.time_ns(), time.monotonic_ns()))
        self._answers: list[StoredAnswer] = []

    @property
    def recording(self) -> HostRecording:
        """The answers so far. They still contain secrets."""
        with self._lock:
            return HostRecording(self.start, list(self._answers))

    def recall(self, question: Question) -> Answer | None:
        """Return None, so that this machine is asked."""
        return None

    def note(self, question: Question, answer: Answer) -> None:
        """Keep an answer, and advance the caller's clocks."""
        self._advance(elapsed_ns := time.monotonic_ns() - self.start.monotonic_ns)
        name = question.reading.name
        try:
            subject, value = to_json(question.subject), to_json(answer.value)
        except TypeError as error:
            self.add_gap(f"{name}: {error}")
            return
        failure = None if answer.error is None else error_to_json(answer.error)
        stored = StoredAnswer(current_strand().name, name, subject, elapsed_ns, value, failure)
        with self._lock:
            if len(self._answers) < MAX_ANSWERS:
                self._answers.append(stored)
            else:
                self.add_gap(f"there are more than {MAX_ANSWERS:,} answers")


class ReplayingHost(_VirtualTime):
    """A recorded machine. A question that was not recorded raises an ``OSError``.

    A strand gets its own answers in their order, and then its last one again. A question that only
    another strand has asked gets that strand's answer, because strands share caches.
    """

    is_this_machine = False

    def __init__(self, recording: HostRecording) -> None:
        """Index ``recording``."""
        super().__init__(recording.start)
        self._readings = {it.reading for it in recording.answers}
        self._query_counts = Counter[tuple[str, str]]()
        self._answers: dict[str, dict[str, list[StoredAnswer]]] = {}
        for it in recording.answers:
            by_strand = self._answers.setdefault(_key(it.reading, it.subject), {})
            by_strand.setdefault(it.strand, []).append(it)
        self._masked = sorted((it for it in self._answers if MASK in it), key=len, reverse=True)

    def recall(self, question: Question) -> Answer:
        """Return the recorded answer, and advance the caller's clocks to its time."""
        name, strand = question.reading.name, current_strand().name
        if question.reading.is_optional and name not in self._readings:
            return Answer(error=NotRecordedError(*missing_answer().args))
        subject = to_json(question.subject)
        if (key := _key(name, subject)) not in self._answers:
            key = next((it for it in self._masked if _fits(it, key)), key)
        if (by_strand := self._answers.get(key)) is None:
            self.add_gap(f"no answer to {key[:MAX_GAP_CHARS]}")
            return Answer(error=missing_answer())
        answers = by_strand.get(strand) or next(iter(by_strand.values()))
        with self._lock:
            stored = answers[min(self._query_counts[strand, key], len(answers) - 1)]
            self._query_counts[strand, key] += 1
        self._advance(stored.elapsed_ns if strand in by_strand else 0)
        current_strand().elapsed_ns += _wait_ns(
            question, self._query_counts[strand, key] > len(answers)
        )
        classes = classes_of(question.reading)
        try:
            if stored.error is not None:
                return Answer(error=error_from_json(stored.error, classes))
            return Answer(from_json(stored.value, classes))
        except Exception as error:
            self.add_gap(
                f"the answer to {key[:MAX_GAP_CHARS]} is invalid ({type(error).__name__}: {error})"
            )
            return Answer(error=missing_answer())

    def note(self, question: Question, answer: Answer) -> None:
        """Do nothing, because this machine is never asked."""


def _wait_ns(question: Question, is_repeated: bool) -> int:
    """Let time pass in a loop that waits more often than the recorded one did, so that it ends."""
    return 100_000_000 if is_repeated and question.reading.name == "clock.sleep" else 0


def _fits(masked: str, key: str) -> bool:
    """Check whether a stored question is ``key`` with some parts masked."""
    return fnmatchcase(key, "*".join(map(glob.escape, masked.split(MASK))))


def _key(name: str, subject: object) -> str:
    return f"{name} {json.dumps(subject)}"


@contextmanager
def observing(host: RecordingHost | ReplayingHost) -> Generator[None]:
    """Let ``host`` answer all readings, and add every other access to the machine to its gaps."""
    install_guard()
    with using(host):
        yield
