"""The company's partners, outside its server: HTTP APIs and a mail relay.

They submit every job and receive its result, and append both events to the file in the first
argument. ``lab/scorecard/job_log.py`` reads that file. ``break.sh`` uses the paths below ``/control``.
"""

import itertools
import json
import re
import sys
import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import Envelope

ORDER_EVERY_S = 5
DUE_S = 25
RETRY_AFTER_S = 15
UPLOAD_DUE_S = {"stock": 35} | dict.fromkeys(
    ("backup", "prices", "pickup", "payments", "sales"), 75
)
"""The longest time between two results of each scheduled job."""
MIN_BACKUP_BYTES = 1000
SEGFAULT_DEPTH = 200_000
"""JSON that is nested this deeply overflows a stack of 8 MB."""

lock = threading.RLock()
numbers = itertools.count(1)
jobs: dict[str, dict] = {}
offered_at: dict[str, float] = {}
expected_uploads: dict[str, str] = {}
flags: set[str] = set()


def _record(**event: object) -> None:
    with Path(sys.argv[1]).open("a") as log:
        log.write(json.dumps({"at": time.time(), **event}) + "\n")


def _submit(kind: str, due_s: int = DUE_S, **details: object) -> None:
    key = f"{kind}-{next(numbers)}"
    is_scheduled = kind in UPLOAD_DUE_S
    jobs[key] = {"id": key, "kind": kind, "customer": "customer@example.test", **details}
    if is_scheduled:
        expected_uploads[kind] = key
    else:
        offered_at[key] = 0
    _record(type="submitted", id=key, kind=kind, due_s=due_s, is_scheduled=is_scheduled)


def _submit_order() -> None:
    for kind in ("invoice", "label", "pick"):
        _submit(kind, 120 if "sale" in flags else DUE_S)


def _finish(key: str) -> None:
    if jobs.pop(key, None):
        _record(type="finished", id=key)


def _control(verb: str, value: str) -> None:
    match verb:
        case "set":
            flags.add(value)
        case "clear":
            flags.difference_update((value, f"{value}-used"))
        case "orders":
            for _ in range(int(value)):
                _submit_order()
        case "statement":
            _submit("statement", 200, pages=int(value))
        case "invoice":
            _submit(
                "invoice", 120 if value == "greylisted" else DUE_S, customer=f"{value}@example.test"
            )


def _respond(path: list[str], body: bytes) -> object:
    match path:
        case ["control", verb, value]:
            _control(verb, value)
        case ["events", _]:
            return [jobs[it] for it, at in offered_at.items() if at <= time.time() and it in jobs]
        case ["accept", key] if offered_at.get(key, 0) <= time.time():
            offered_at.pop(key, None)
        case ["retry", key]:
            offered_at[key] = time.time() + RETRY_AFTER_S
        case ["orders", key]:
            job = jobs.get(key, {})
            is_poison = "poison" in flags and job.get("customer", "").startswith("mirabel")
            depth = SEGFAULT_DEPTH if is_poison else 1
            bundles = "[" * depth + "]" * depth
            return {"lines": [{"price": 12}], "bundles": bundles, "pages": job.get("pages", 0)}
        case ["documents", key]:
            _finish(key)
        case ["uploads", kind] if kind != "backup" or len(body) >= MIN_BACKUP_BYTES:
            _finish(expected_uploads[kind])
            _submit(kind, UPLOAD_DUE_S[kind])
    return [12, 30]


class _Api(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        path = self.path.strip("/").split("/")
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        # Only one request hangs, as on a connection that a load balancer has dropped.
        hang = f"hang-{path[0]}"
        if hang in flags and f"{hang}-used" not in flags:
            flags.add(f"{hang}-used")
            while hang in flags:
                time.sleep(0.5)
        time.sleep(0.4 if path[0] == "orders" else 0)
        with lock:
            response = json.dumps(_respond(path, body)).encode()
        with suppress(ConnectionError):
            self.send_response(200)
            self.send_header("Content-Length", str(len(response)))
            self.end_headers()
            self.wfile.write(response)

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, *_: object) -> None:
        pass


class _Relay:
    async def handle_DATA(self, _server: object, _session: object, envelope: Envelope) -> str:  # noqa: N802
        if "refuse-mail" in flags:
            return "450 4.7.25 No reverse DNS record for 203.0.113.1"
        if "greylist" in flags and "greylisted@example.test" in envelope.rcpt_tos:
            return "450 4.2.0 Greylisted, try again later"
        if found := re.search(rb"Subject: Your (invoice-\d+)", envelope.content):
            with lock:
                _finish(found[1].decode())
        return "250 OK"


def main() -> None:
    """Serve the APIs and the relay, and submit orders until the fleet is removed."""
    for kind in UPLOAD_DUE_S:
        _submit(kind, 0)  # The fleet is not healthy before each scheduled job has run once.
    Controller(
        _Relay(), "203.0.113.25", 587, server_hostname="smtp.example.test", ready_timeout=60
    ).start()
    threading.Thread(target=ThreadingHTTPServer(("", 80), _Api).serve_forever).start()
    while True:
        time.sleep(ORDER_EVERY_S)
        if "open" in flags:
            with lock:
                _submit_order()


if __name__ == "__main__":
    main()
