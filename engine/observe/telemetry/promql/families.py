"""The families of request metrics: those of libraries, ingress controllers and service meshes. No I/O."""

import re
from collections.abc import Collection, Iterator

from engine.observe.telemetry.calls.metric_dialects import DIALECTS, ReportingSide
from engine.observe.telemetry.calls.outcomes import HTTP_STATUS
from engine.observe.telemetry.metric_conventions import (
    BACKEND_LABELS,
    MetricConventions,
    RequestFamily,
    Viewpoint,
    any_of,
    conventions,
)
from engine.observe.telemetry.promql import labels
from engine.observe.telemetry.promql.inventory import Inventory
from engine.observe.telemetry.promql.syntax import WINDOW, selector

_GRPC_FAILURES = (
    "2|4|12|13|14|15|(?i:unknown|deadline_?exceeded|unimplemented|internal|unavailable|data_?loss)"
)
_HTTP_FAILURES = "5..|IO_ERROR|CLIENT_ERROR|STATUS_CODE_ERROR|(?i:error|failure|failed|timeout)"
"""As a status, Micrometer's CLIENT_ERROR means that no response arrived."""
FAILURES = {
    **dict.fromkeys((*HTTP_STATUS, "statusCode", "http_status", "http_code"), _HTTP_FAILURES),
    **dict.fromkeys(
        ("grpc_code", "grpc_status", "grpc_response_status", "rpc_grpc_status_code"), _GRPC_FAILURES
    ),
    "rpc_response_status_code": _GRPC_FAILURES,
    **{key: values for it in conventions().values() for key, values in it.failures.items()},
    "classification": "failure",
    "outcome": "SERVER_ERROR",
}
"""The labels that hold a request's result, each with the values that mean a failure."""


_ISTIO_CALLEE = (
    "destination_workload", "destination_canonical_service", "destination_service_name",
    "destination_app",
)  # fmt: skip
_ISTIO_CALLER = ("source_workload", "source_canonical_service", "source_app")
_ISTIO = ("istio_requests_total", "istio_request_duration_milliseconds", 0.001)
_LINKERD = ("response_total", "response_latency_ms", 0.001)
_SERVER_SPANS = ('span_kind=~"SPAN_KIND_SERVER|SPAN_KIND_CONSUMER"',)
_WITHOUT_INTEGRATION = (
    RequestFamily(Viewpoint.SERVER, "django_http_responses_total_by_status_total",
                  "django_http_requests_latency_seconds_by_view_method"),
    RequestFamily(Viewpoint.SERVER, "traces_span_metrics_calls_total",
                  "traces_span_metrics_duration_milliseconds", 0.001, _SERVER_SPANS),
    RequestFamily(Viewpoint.SERVER, "traces_spanmetrics_calls_total", "traces_spanmetrics_latency",
                  1.0, _SERVER_SPANS),
    RequestFamily(Viewpoint.SERVER, "calls_total", "duration_milliseconds", 0.001, _SERVER_SPANS),
    RequestFamily(Viewpoint.MESH, *_ISTIO, ('reporter=~"destination|waypoint"',), _ISTIO_CALLEE),
    RequestFamily(Viewpoint.MESH, *_LINKERD, ('direction="inbound"',), labels.WORKLOAD),
    RequestFamily(Viewpoint.INGRESS, "kong_http_requests_total", "kong_request_latency_ms", 0.001,
                  subject=BACKEND_LABELS),
    RequestFamily(Viewpoint.INGRESS, "kong_http_status", subject=BACKEND_LABELS),
    RequestFamily(Viewpoint.INGRESS, *_ISTIO,
                  ('reporter="source"', 'source_workload=~".*(ingress|gateway-istio).*"'),
                  _ISTIO_CALLEE),
    RequestFamily(Viewpoint.CLIENT, *_ISTIO, ('reporter="source"',), _ISTIO_CALLER, _ISTIO_CALLEE),
    RequestFamily(Viewpoint.CLIENT, *_LINKERD, ('direction="outbound"',), labels.WORKLOAD,
                  ("dst_deployment", "dst_statefulset", "dst_service", "authority")),
)  # fmt: skip
_RANKED = sorted(
    (MetricConventions(families=_WITHOUT_INTEGRATION), *conventions().values()),
    key=lambda it: it.rank,
)
_FIXED = sorted((family for it in _RANKED for family in it.families), key=lambda it: it.viewpoint)
LABELS = (
    *FAILURES,
    *("error_type", "span_kind", "reporter", "direction", *labels.PEER),
    *("destination_workload_namespace", "destination_service_namespace"),
    *(label for it in _FIXED for label in (*it.subject, *it.peer)),
)
"""All labels that the families use."""
_SIDES = {
    **{name: it.side for name, it in DIALECTS.items() if not name.startswith(("istio", "django"))},
    "db_client_operation_duration": ReportingSide.CALLER,
    "http_client_request": ReportingSide.CALLER,
    "http_server_request": ReportingSide.CALLEE,
    "grpc_client_handling": ReportingSide.CALLER,
    **dict.fromkeys(
        (f"{it}_{part}" for it in ("gin", "echo", "fastapi", "rails", "fiber")
         for part in ("requests", "request_duration", "requests_duration")),
        ReportingSide.CALLEE,
    ),
}  # fmt: skip
_LIBRARY = re.compile(
    rf"(?P<prefix>\w+?_)??(?P<name>{'|'.join(_SIDES)})"
    r"(?P<unit>_seconds|_milliseconds|_ms)?(?P<part>_total|_count)?"
)
"""A library's metric. Many libraries let an application put its own name in front."""
_MONITORING_PREFIX = any_of(
    lambda it: it.library_prefix,
    r"prometheus|alertmanager|grafana|thanos|loki|cortex|mimir|otelcol|vm|etcd|coredns"
    r"|kong|argocd|probe|promtail|tempo",
)
_OUTGOING_PREFIX = re.compile(r"client|outgoing|outbound|upstream|external")


def find_families(names: Collection[str]) -> list[RequestFamily]:
    """Return the request families among a server's metrics, most reliable first."""
    fixed = (
        it if f"{it.timer}_sum" in names else it._replace(timer="")
        for it in _FIXED
        if it.counter in names
    )
    found = [it for _, it in sorted(_library_families(names))]
    return sorted([*found, *fixed], key=lambda it: it.viewpoint)


def _library_families(names: Collection[str]) -> Iterator[tuple[int, RequestFamily]]:
    """Yield the families that applications report themselves, each after its rank."""
    for name in names:
        form = _LIBRARY.fullmatch(name.replace(".", "_"))
        if form is None or _MONITORING_PREFIX.match(form["prefix"] or ""):
            continue
        key, is_timed = form["name"], bool(form["unit"]) or form["name"].endswith("duration")
        if not form["part"] and f"{name}_count" in names:
            continue  # The quantiles of a summary.
        is_native = is_timed and not form["part"]
        base = name.removesuffix("_count")
        timer = base if is_native or f"{base}_sum" in names else ""
        default_ms = DIALECTS[key].to_ms if key in DIALECTS else 1_000
        unit_s = {"_seconds": 1.0, None: default_ms / 1_000}.get(form["unit"], 0.001)
        is_client = _SIDES[key] is ReportingSide.CALLER or _OUTGOING_PREFIX.search(
            form["prefix"] or ""
        )
        viewpoint, peer = (Viewpoint.CLIENT, labels.PEER) if is_client else (Viewpoint.SERVER, ())
        family = RequestFamily(viewpoint, name, timer, unit_s, peer=peer, is_native=is_native)
        yield list(_SIDES).index(key), family


class FamilyQueries:
    """The PromQL for the request rate, the failure rate and the mean latency of one family."""

    def __init__(self, family: RequestFamily, inventory: Inventory, by: Collection[str]) -> None:
        """Group the results by the labels ``by``."""
        self._family, self._syntax = family, inventory.syntax
        self._sum = f"sum by {inventory.syntax.listed(by)}"
        results = inventory.present([family.counter], FAILURES)
        # Micrometer's outcome repeats its status.
        self._results = [it for it in results if it != "outcome"] or results

    def requests(self) -> str:
        """Return the query for requests per second."""
        return f"{self._sum} ({self._rate()})"

    def errors(self) -> str:
        """Return the query for failures per second, or an empty string if no label shows them.

        A service whose requests have a result but never failed gets 0, so that its first failure
        has a baseline. A service that reports no results gets no value.
        """
        family = self._family
        spelled = [(it, key) for key in self._results for it in self._syntax.spellings(key)]
        failed = [self._rate(f'{it}=~"{FAILURES[key]}"') for it, key in spelled]
        judged = [self._rate(f'{it}!=""') for it, _ in spelled]
        if family.reports_error_type:
            no_result = [f'{it}=""' for it, _ in spelled]
            kinds = self._syntax.spellings("error_type")
            failed += [self._rate(f'{it}!=""', f'{it}!~"4.."', *no_result) for it in kinds]
            judged = [self._rate()]
        if not failed:
            return ""
        return f"{self._sum} ({' or '.join(failed)}) or 0 * {self._sum} ({' or '.join(judged)})"

    def latency(self) -> str:
        """Return the query for the mean duration in seconds, or an empty string without a timer."""
        family = self._family
        if not family.timer:
            return ""
        took, count = (
            f"histogram_{part}(rate({selector(family.timer)}{WINDOW}))"
            if family.is_native
            else f"rate({selector(f'{family.timer}_{part}', *family.matchers)}{WINDOW})"
            for part in ("sum", "count")
        )
        scale = "" if family.unit_s == 1 else f"{family.unit_s:g} * "
        return f"{scale}{self._sum} ({took}) / {self._sum} ({count})"

    def _rate(self, *matchers: str) -> str:
        family = self._family
        rate = f"rate({selector(family.counter, *family.matchers, *matchers)}{WINDOW})"
        return f"histogram_count({rate})" if family.is_native else rate
