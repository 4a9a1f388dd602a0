"""The child process behind the public Python API in ``incident_commander.py``.

It takes one JSON request as an argument and writes one JSON object per line to standard output.
Both sides always come from the same release, so this format is internal.
"""

import asyncio
import json
import os
import sys
import threading
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.core.redacted_fields import redact_fields

Emit = Callable[[object], None]
STATE_HZ = 1
"""State updates per second. This is the lowest rate that the stream offers."""


def main(request: str) -> None:
    """Execute the JSON ``request`` and write its results to standard output."""
    output, sys.stdout = sys.stdout.buffer, sys.stderr  # Log lines must not mix with the results.

    def emit(message: object) -> None:
        output.write(msgspec.json.encode(redact_fields(message)) + b"\n")
        output.flush()

    fields = json.loads(request)
    path = Path(fields["path"])
    try:
        match fields["operation"]:
            case "incidents":
                _read_incidents(path, emit)
            case "verify":
                trust = None if fields["trust"] is None else Path(fields["trust"])
                emit(_verify_ledger(path, trust, unsealed=fields["unsealed"]))
            case "follow":
                _follow_stream(path, emit)
            case unknown:
                raise ValueError(f"unknown operation {unknown!r}")
    except (Malformed, OSError) as error:
        emit({"error": str(error)})


def _read_incidents(path: Path, emit: Emit) -> None:
    from engine.reports.incidents.postmortem.history import IncidentHistory, ledger_at

    with closing(IncidentHistory(ledger_at(path))) as history:
        for incident in history.all():
            emit(msgspec.structs.asdict(incident))


def _verify_ledger(path: Path, trust: Path | None, *, unsealed: bool) -> dict[str, object]:
    from engine.cli.admin.verify import VerificationFailed, verify
    from engine.consensus.ledger.export import LedgerStream
    from engine.consensus.ledger.reading import open_any
    from engine.reports.incidents.postmortem.escaping import plain
    from engine.reports.incidents.postmortem.history import ledger_at

    ledger = ledger_at(path)
    try:
        ledger.open("rb").close()
    except OSError as error:
        raise Malformed(
            f"cannot open a ledger at {ledger}: {error.strerror}. Name a data directory or a ledger file."
        ) from None
    passed: list[str] = []
    try:
        # ``verify`` also accepts a certificate, which must not pass as a valid ledger.
        if not isinstance(open_any(ledger), LedgerStream):
            raise VerificationFailed(f"{ledger} is a certificate or evidence, not a ledger")
        for check in verify(ledger, trust, unsealed=unsealed):
            passed.append(plain(check))  # noqa: PERF401 -- the checks before a failure are kept
    except (VerificationFailed, Malformed) as error:
        return {"passed": passed, "failure": plain(str(error))}
    return {"passed": passed, "failure": None}


def _follow_stream(data_dir: Path, emit: Emit) -> None:
    from engine.stream.connection import EventsReceived, LinkEvent, ReconnectPending, StateReceived
    from engine.stream.link import StreamSubscription
    from engine.stream.local_instances import EngineLocator
    from engine.stream.wire import Lane, with_json_services

    def forward(event: LinkEvent) -> None:
        if isinstance(event, StateReceived):
            emit({"state": msgspec.to_builtins(with_json_services(event.snapshot.state))})
        elif isinstance(event, ReconnectPending):
            emit({"disconnected": event.reason})
        elif isinstance(event, EventsReceived):
            if event.lost:
                emit({"lost": event.lost})
            for it in event.events:
                if it.timeline is not None:
                    emit({"incident": it.incident, "timeline": msgspec.structs.asdict(it.timeline)})

    if not data_dir.is_dir():
        raise Malformed(f"{data_dir} is not a directory. Name the engine's data directory.")
    threading.Thread(target=_exit_with_parent, daemon=True).start()
    subscription = StreamSubscription(STATE_HZ, (Lane.TIMELINE,))
    asyncio.run(EngineLocator(data_dir).link(forward, subscription).run())


def _exit_with_parent() -> None:
    """Exit when standard input closes, which also happens when the parent is killed."""
    os.read(sys.stdin.fileno(), 1)
    os._exit(0)
