"""What a model receives of a finding."""

import pytest

from engine.core.redaction import redact_example
from engine.observe.checks.collector import CollectorResult
from engine.observe.checks.tracking import ReportBuilder
from engine.observe.checks.traffic.blocking import address_rule
from engine.observe.checks.traffic.saturation import RULE_PREFIX
from engine.reports.assistant.mcp_tools.results import tool_result
from engine.reports.incidents.diagnostics.machine import describe_reports
from engine.stream.queries import Diagnostics
from tests.unit.checks.traffic.test_saturation import BOT, Site, flooded


def received(*lines: str) -> str:
    return tool_result("checks-1", Diagnostics(lines), log_lines=True).text


@pytest.mark.parametrize("address", ["203.0.113.77", "10.0.113.77", "2001:db8::77"])
def test_the_address_of_a_flooding_client_is_for_people_only(address):
    builder, collector = ReportBuilder(redact_example, lambda _: False), Site().collector
    builder.add(collector)
    builder.record(collector, CollectorResult((flooded(lambda _: (address, BOT, 200)),)), 1)
    lines = describe_reports([builder.report(1)], "", 1).lines

    assert f"The client {address} sent" in "\n".join(lines)
    assert "The client <ip> sent 300 of" in received(*lines)
    assert address not in received(*lines)


@pytest.mark.parametrize("is_forwarded", [False, True])
def test_a_rule_or_a_block_does_not_reveal_the_address(is_forwarded):
    rule = address_rule("nginx", "203.0.113.77", is_forwarded=is_forwarded)
    text = received(
        f"Rule: {RULE_PREFIX}the address in nginx: {rule}",
        "Everybody at 203.0.113.77 loses access to all sites on the ports 80.",
        "drop TCP from 203.0.113.77 to the ports 80 for 900 s",
    )
    assert "113" not in text


def test_the_addresses_of_servers_and_database_clients_stay():
    lines = ("The client 10.0.0.5 holds 90 of them.", "api cannot connect to 192.0.2.7:5432.")
    assert received(*lines).endswith("\n".join(lines))
