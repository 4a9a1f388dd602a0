"""The containers' program. Usage: ``task.py PROGRAM DIRECTORY TARGET_GROUP``.

The HTTP, SQL and SQS calls are real. The log formats (pino, Spring Boot, Fluent Bit), the mail
provider and the defects of each image are imitated. ``VERSION`` repeats the image's tag.
"""

import json
import os
import sys
import time
from pathlib import Path
from typing import Any

CRASH_S = 20
REPLACEMENT_S = 15
"""Fargate needs time to replace a crashed task, whereas the emulator does so at once."""


def _log(line: str) -> None:
    sys.stdout.write(line + "\n")


def _network(directory: Path) -> dict[str, Any]:
    return dict(json.loads((directory / "network.json").read_text()))


def _book(directory: Path) -> dict[str, object]:
    """Insert a row, and return the log fields of the error, if there is one."""
    import pg8000.native

    network, column = (
        _network(directory),
        "seat_class" if os.environ["VERSION"] == "2.9.0" else "id",
    )
    address = ("orders", "127.0.0.1", "postgres", network["port"], os.environ["PGPASSWORD"])
    try:
        with pg8000.native.Connection(*address, ssl_context=False) as database:
            if os.environ["PGHOST"] in network["readers"]:
                database.run("set default_transaction_read_only = on")
            database.run(f"insert into orders ({column}) values (1)")  # noqa: S608 - A constant.
    except pg8000.native.DatabaseError as error:
        text, code = error.args[0]["M"], error.args[0]["C"]
        stack = f"error: {text}\n    at async createBooking (/srv/dist/bookings.js:41:18)"
        found = {"type": "DatabaseError", "message": text, "stack": stack, "code": code}
        return {"level": 50, "err": found, "msg": "request errored"}
    return {}


def _serve(directory: Path) -> None:
    from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            error = _book(directory) if self.path.startswith("/api/") else {}
            status = 500 if error else 200
            line = {"level": 30, "time": int(1_000 * time.time()), "req": {"url": self.path}}
            line |= {"res": {"statusCode": status}, "msg": "request completed", **error}
            _log(json.dumps(line, separators=(",", ":")))
            self.send_response_only(status)
            self.end_headers()

    while (wait_s := _crashed_at(directory) + REPLACEMENT_S - time.time()) > 0:
        time.sleep(wait_s)
    server, started = ThreadingHTTPServer(("127.0.0.1", 0), Handler), time.time()
    (target := directory / f"task-{sys.argv[3]}-{os.getpid()}-{server.server_port}").touch()
    server.timeout = 0.5
    while _crashed_at(directory) < started:
        server.handle_request()
    # The emulator marks the task as stopped when its sidecar exits, but leaves this process running.
    target.unlink()
    time.sleep(2 * REPLACEMENT_S)


def _crashed_at(directory: Path) -> float:
    marker = directory / f"crashed-{sys.argv[3]}"
    return marker.stat().st_mtime if marker.exists() else 0


def _route_logs(directory: Path) -> None:
    (newest := directory / "newest-sidecar").write_text(os.environ["VERSION"])
    _log(f"[{time.strftime('%Y/%m/%d %T')}] [ info] [engine] started (pid=1)")
    # All sidecars crash in the same second, because the tasks share one marker.
    time.sleep(10)
    time.sleep(CRASH_S - time.time() % CRASH_S)
    if {os.environ["VERSION"], newest.read_text()} != {"2.32.2"}:
        time.sleep(86_400)
    _log(f"[{time.strftime('%Y/%m/%d %T')}] [engine] caught signal (SIGSEGV)")
    (directory / f"crashed-{sys.argv[3]}").touch()
    sys.exit(139)


def _send_mail(directory: Path) -> None:
    if os.environ["VERSION"] == "1.5.0":
        sys.exit("exec /opt/java/openjdk/bin/java: exec format error")
    import boto3

    def log(level: str, text: str) -> None:
        _log(f"{time.strftime('%FT%T.000Z')} {level:>5} 1 --- [sqs-1] t.mail.Listener : {text}")

    os.environ.update(_network(directory)["environment"])
    sqs, url = boto3.client("sqs"), os.environ["QUEUE_URL"]
    was_stalled = (directory / "stalled").exists()
    while was_stalled or not (directory / "stalled").exists():
        for message in sqs.receive_message(QueueUrl=url, WaitTimeSeconds=2).get("Messages", []):
            if _network(directory)["has_internet"]:
                time.sleep(0.2)
                sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
                (directory / f"mail-{message['Body']}").unlink(missing_ok=True)
                log("INFO", f"Sent {message['MessageId']}")
                continue
            time.sleep(5)
            log("ERROR", f"Could not send {message['MessageId']}")
            _log(
                "org.springframework.web.client.ResourceAccessException: I/O error on POST request "
                f'for "{os.environ["PROVIDER_URL"]}": Connect timed out\n'
                "\tat travel.mail.Listener.send(Listener.java:58)\n"
                "Caused by: java.net.SocketTimeoutException: Connect timed out"
            )
    time.sleep(86_400)


if __name__ == "__main__":
    {"app": _serve, "log-router": _route_logs, "worker": _send_mail}[sys.argv[1]](Path(sys.argv[2]))
