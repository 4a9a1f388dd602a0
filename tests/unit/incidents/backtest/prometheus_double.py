"""A fake of the Prometheus HTTP API that validates requests as strictly as the real one."""

import json
import math
import re
import threading
from collections.abc import Callable, Generator, Mapping
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

MAX_POINTS = 11_000
_DURATION = re.compile(r"(?:\d+(?:ms|[smhdwy]))+|\d+(?:\.\d+)?")
Value = Callable[[str, float], float | None]
"""A function that returns a service's value at a time."""


class Refused(Exception):
    def __init__(self, status: int, kind: str, why: str) -> None:
        super().__init__(why)
        self.answer: tuple[int, dict[str, object]] = (
            status,
            {"status": "error", "errorType": kind, "error": why},
        )


class Double:
    """A fake server with ``metrics`` for all ``services``. ``{code=~"5.."}`` reads ``failed:NAME``."""

    def __init__(self, services: tuple[str, ...], metrics: Mapping[str, Value]) -> None:
        self.services, self.metrics = services, metrics
        self.max_samples = 50_000_000
        self.max_scanned_rows = 1_000
        self.longest_s = math.inf
        self.reaches_to_s = 0.0
        self.shown: set[str | None] = set()
        """The credentials that clients sent."""
        self.requests: list[tuple[str, dict[str, str]]] = []
        self.url = ""

    def answer(self, path: str, given: dict[str, str]) -> tuple[int, dict[str, object]]:
        self.requests.append((path, given))
        try:
            if path == "/api/v1/label/__name__/values":
                data: object = [it for it in self.metrics if not it.startswith("failed:")]
            elif path == "/api/v1/query":
                data = {"resultType": "vector", "result": self._now(given)}
            elif path == "/api/v1/query_range":
                data = {"resultType": "matrix", "result": self._over(given)}
            else:
                return 404, {}
        except Refused as refused:
            return refused.answer
        return 200, {"status": "success", "data": data}

    def _now(self, given: dict[str, str]) -> list[object]:
        at_s = _time(given, "time")
        rows = []
        for name in re.findall(r"[a-z_:]+", given["query"].partition('__name__=~"')[2]):
            for service in self.services:
                if name in self.metrics:
                    labels = {"__name__": name, "service": service, "job": "shop"}
                    if f"failed:{name}" in self.metrics:
                        labels["code"] = "200"
                    rows.append({"metric": labels, "value": [at_s, "1"]})
        if len(rows) > self.max_scanned_rows:
            raise Refused(422, "execution", "the query exceeded the maximum number of series")
        return rows

    def _over(self, given: dict[str, str]) -> list[object]:
        from_s, to_s = _time(given, "start"), _time(given, "end")
        if not _DURATION.fullmatch(given.get("step", "")):
            raise Refused(
                400, "bad_data", 'invalid parameter "step": cannot parse to a valid duration'
            )
        step_s = float(given["step"])
        if to_s < from_s:
            raise Refused(400, "bad_data", "end timestamp must not be before start time")
        if (to_s - from_s) / step_s > MAX_POINTS:
            raise Refused(
                400, "bad_data", "exceeded maximum resolution of 11,000 points per timeseries"
            )
        if to_s - from_s > self.longest_s:
            raise Refused(422, "execution", "the query time range exceeds the limit")
        times = [from_s + index * step_s for index in range(int((to_s - from_s) // step_s) + 1)]
        if len(times) * len(self.services) > self.max_samples:
            why = "query processing would load too many samples into memory in query execution"
            raise Refused(422, "execution", why)
        query = given["query"]
        if "count_over_time" in query:
            there = [[at_s, "60"] for at_s in times if at_s > self.reaches_to_s]
            return [{"metric": {}, "values": there}]
        name = next(
            it for it in (*self.metrics, "ALERTS") if not it.startswith("failed:") and it in query
        )
        if f"failed:{name}" in self.metrics and "=~" in query:
            name = f"failed:{name}"
        rows = []
        for service in self.services if name in self.metrics else ():
            samples = [(at_s, self.metrics[name](service, at_s)) for at_s in times]
            values = [[at_s, str(value)] for at_s, value in samples if value is not None]
            labels = {"service": service}
            if name == "ALERTS":
                labels |= {"alertname": "TooManyErrors", "severity": "page"}
            if values:
                rows.append({"metric": labels, "values": values})
        return rows


def _time(given: dict[str, str], name: str) -> float:
    try:
        return float(given[name])
    except KeyError, ValueError:
        why = (
            f'invalid parameter "{name}": cannot parse {given.get(name, "")!r} to a valid timestamp'
        )
        raise Refused(400, "bad_data", why) from None


@contextmanager
def listening(double: Double) -> Generator[str]:
    """Run the fake server and yield its address."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self._answer(urlsplit(self.path).query)

        def do_POST(self):
            self._answer(self.rfile.read(int(self.headers["Content-Length"])).decode())

        def _answer(self, text: str) -> None:
            given = {key: values[0] for key, values in parse_qs(text).items()}
            double.shown.add(self.headers["Authorization"])
            status, response = double.answer(urlsplit(self.path).path, given)
            body = json.dumps(response).encode()
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - as its base calls it
            pass

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    thread = threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True)
    thread.start()
    double.url = f"http://127.0.0.1:{server.server_port}"
    try:
        yield double.url
    finally:
        server.shutdown()
        server.server_close()
        thread.join()
