from engine.observe.checks.model import FindingSeverity
from engine.observe.telemetry.promql.answers import Sample
from engine.reports.backtest.exporter_history import past_workload_events
from engine.reports.backtest.responses import PrometheusSeries
from engine.reports.backtest.workload_history import LostNodeChecks
from tests.unit.telemetry.promql.test_reading import reading_of

POD = {"namespace": "shop", "pod": "cart-7d9f6c5b8-x2x4z"}
ROWS = {
    "http_requests_total": [
        {"job": "cart", **POD},
        {"job": "orders", "instance": "10.0.0.7:8080"},
    ],
    "kube_pod_info": [{**POD, "node": "worker-1"}],
    "kube_node_status_condition": [],
    "node_uname_info": [{"job": "node", "instance": "10.0.0.7:9100", "nodename": "vm-7"}],
}


def lost(*rows):
    found = LostNodeChecks(reading_of(ROWS).fleet).evaluate([Sample(it, 0) for it in rows], 0)
    return [(it.object.name, it.affected, it.severity) for it in found]


def test_a_node_is_lost_with_the_pods_that_it_has_at_that_time():
    not_ready = {"signal": "not_ready", "node": "worker-2"}
    pod = {"signal": "pod", "node": "worker-2", **POD}
    assert lost(not_ready, pod) == [("worker-2", ("cart",), FindingSeverity.CRITICAL)]
    assert lost({"signal": "not_ready", "node": "worker-1"}) == []


def test_a_machine_whose_exporter_is_silent_is_a_warning():
    rows = ({"signal": "silent", "instance": it} for it in ("10.0.0.7:9100", "10.0.0.7:8080"))
    assert lost(*rows) == [("vm-7", ("orders",), FindingSeverity.WARNING)]


def test_restart_counters_and_desired_replicas_become_events():
    answer = [
        PrometheusSeries({"signal": "restarted", **POD}, [(120, "1")]),
        PrometheusSeries({"signal": "restarted", "pod": "other-0"}, [(120, "1")]),
        PrometheusSeries({"signal": "scaled", "deployment": "orders"}, [(600, "2")]),
    ]
    found = past_workload_events([answer], reading_of(ROWS).namer, 60)
    assert [(it.at_s, it.kind, it.service) for it in found] == [
        (60, "start", "cart"),
        (540, "scaled", "orders"),
    ]


def test_a_namespace_that_is_left_out_has_its_true_reason():
    rows = {**ROWS, "kube_pod_info": [POD, {**POD, "namespace": "staging"}]}
    assert "Pods in the namespace staging: the environment or namespace is not production." in map(
        str, reading_of(rows).left_out
    )
