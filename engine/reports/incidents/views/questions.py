"""Builds the prompts that ask the user which service an unknown name in the telemetry means. No I/O."""

import shlex
from collections.abc import Collection, Iterator, Mapping

from engine.core.installation import COMMAND
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.likely_service import likely_service
from engine.observe.telemetry.service_names import ServiceNames
from engine.observe.telemetry.unknown_services import UnknownServices
from engine.stream.state import QuestionRow

MAX_OPEN_QUESTIONS = 8
"""Maximum number of questions shown at once. More appear as these are answered."""
REFRESH_EVERY_MS = 2_000
"""Interval for rebuilding the rows, whose counters change constantly. Source rows use the same one."""


class UnknownNameQuestions:
    """Builds a prompt, "which service is that?", for each unknown service name in the telemetry."""

    def __init__(self, unknown_services: UnknownServices) -> None:
        """Store the tracker of unknown service names in the telemetry, about which the user will be asked."""
        self.pages: Mapping[str, str] = {}
        """The health check URL of each service."""
        self.others: Collection[str] = ()
        """The names that the user has chosen to ignore."""
        self._unknown_services = unknown_services
        self._rows: tuple[int, Manifest | None, dict[str, QuestionRow]] = (0, None, {})

    def rows(self, manifest: Manifest, now_ms: int) -> dict[str, QuestionRow]:
        """Return a UI row for each unknown service name that the user has not yet mapped or ignored.

        The rows are keyed by that name and keep a stable order.
        """
        made_ms, cached_manifest, rows = self._rows
        if cached_manifest is not manifest or not 0 <= now_ms - made_ms < REFRESH_EVERY_MS:
            rows = {row.name: row for row in self._question_rows(manifest)}
            self._rows = (now_ms, manifest, rows)
        return {name: row for name, row in rows.items() if name not in self.others}

    def _question_rows(self, manifest: Manifest) -> Iterator[QuestionRow]:
        names = ServiceNames.of(manifest.service)
        caller_names = ServiceNames(dict.fromkeys(call.caller for call in manifest.call))
        likely, unlikely = list[QuestionRow](), list[QuestionRow]()
        for it in self._unknown_services:
            known = names.match(it.name) or caller_names.match(it.name)
            if known is not None or it.name in self.others or not it.is_noticeable:
                continue
            guess = likely_service(it, self._unknown_services, manifest, self.pages)
            service = guess.service if guess is not None else ""
            ask = f"is this {service}?" if service else f"which service is this? {names}"
            # Quote a name with unusual characters, so that it cannot pass for part of our message.
            quoted = shlex.quote(it.name)
            command = f"{COMMAND} fleet alias {service or 'SERVICE'} {quoted}"
            why = guess.why if guess is not None else ""
            row = QuestionRow(it.name, f"{it} of {quoted}: {ask}", service, command, why)
            (likely if service else unlikely).append(row)
        yield from likely[:MAX_OPEN_QUESTIONS]
        # A user who sends a whole cluster's telemetry is not asked about every name in it.
        if len(unlikely) <= MAX_OPEN_QUESTIONS:
            yield from unlikely[: MAX_OPEN_QUESTIONS - len(likely[:MAX_OPEN_QUESTIONS])]
