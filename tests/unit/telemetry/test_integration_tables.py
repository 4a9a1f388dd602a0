"""The general tables that are assembled from the integrations."""

from engine.observe.telemetry.known_causes import CAUSES
from engine.observe.telemetry.log_patterns import LOG_PATTERNS
from engine.observe.telemetry.metric_conventions import all_of, any_of
from engine.observe.telemetry.promql.families import find_families
from engine.observe.telemetry.promql.naming import store_kind
from engine.observe.telemetry.promql.reading import EXPORTERS


def test_ingress_metrics_are_preferred_by_rank_and_not_by_the_alphabet():
    counters = [
        "nginx_ingress_controller_requests",
        "traefik_service_requests_total",
        "haproxy_backend_http_responses_total",
        "kong_http_requests_total",
        "envoy_cluster_upstream_rq_xx",
    ]

    assert [it.counter for it in find_families(set(counters))] == counters


def test_a_name_with_two_stores_means_the_one_with_the_lower_rank():
    assert store_kind("mysql-to-postgres") == "postgres"


def test_a_field_that_no_integration_fills_matches_nothing():
    assert any_of(lambda _: "").search("orders") is None


def test_each_placement_metric_is_inspected_as_an_exporters_anchor():
    anchors = {name for it in EXPORTERS for name in it.anchors}

    assert set() < set(all_of(lambda it: it.placement_metrics)) <= anchors


def test_each_integrations_log_patterns_belong_to_known_causes():
    causes = {cause for it in LOG_PATTERNS.all.values() for cause in it.causes}

    assert set() < causes <= CAUSES.keys()
