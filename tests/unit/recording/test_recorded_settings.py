"""The settings in a recording have no secret, and a replay can still use them."""

import json
import socket

import msgspec
import pytest

from engine.observe.checks.collector import CheckContext
from engine.observe.checks.datastores.read.credentials import configured_password
from engine.observe.checks.model import CheckReport, FindingSeverity
from engine.observe.checks.plugins.read.plugin import PluginCollector
from engine.observe.checks.settings import ChecksConfig
from engine.observe.checks.synthetic.read.flows import FlowCollector
from engine.observe.host.readings import strand
from engine.server.inspection import Inspection
from engine.server.recorded_inspection import (
    InspectionRequest,
    record_inspection,
    replay_inspection,
)


@pytest.fixture
def recorded(monkeypatch):
    """Record and replay ``observe`` in the place of an inspection, so that no discovery runs."""

    def record(settings, observe):
        results = []

        def run(request):
            results.append(observe(request.config))
            return Inspection((), CheckReport(at_ms=1))

        monkeypatch.setattr(InspectionRequest, "run", run)
        _, recording = record_inspection(InspectionRequest(msgspec.convert(settings, ChecksConfig)))
        assert replay_inspection(recording).gaps == []
        return *results, json.dumps(msgspec.to_builtins(recording))

    return record


def test_a_flow_replays_without_what_it_sends(recorded, tmp_path):
    (secret := tmp_path / "password").write_text("sunshine")
    secret.chmod(0o600)
    step = {"url": "/login", "form": {"login": "reader@example.org", "password": "${password}"}}

    def observe(config):
        collector = FlowCollector(config.flow[0], "shop", None, retry_delay_s=0)
        return [it.summary for it in collector.collect(CheckContext(now_ms=1, once=True)).findings]

    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        flow = {"name": "sign in", "url": f"http://127.0.0.1:{refusing.getsockname()[1]}"}
        flow |= {"step": [step], "secrets": {"password": {"file": str(secret)}}}
        live, replayed, text = recorded({"flow": [flow]}, observe)

    assert live == replayed != []
    assert "reader" not in text


def test_a_store_with_its_password_in_a_variable_replays(recorded, monkeypatch):
    monkeypatch.setenv("SHOP_DB", "sunshine")
    settings = {"datastore": {"db": {"user": "monitor", "password_env": "SHOP_DB"}}}

    _, replayed, text = recorded(settings, lambda it: configured_password(it.datastore["db"]))

    assert replayed
    assert "sunshine" not in text


def test_plugins_replay_without_their_arguments(recorded):
    commands = [
        {"name": f"exit {it}", "run": ["/bin/sh", "-c", f"exit {it}", "-C", "sunshine"]}
        for it in (0, 2)
    ]

    def severity(check):
        with strand((collector := PluginCollector(check)).name):
            return collector.collect(CheckContext(now_ms=1, once=True)).findings[0].severity

    live, replayed, text = recorded({"command": commands}, lambda it: [*map(severity, it.command)])

    assert live == replayed == [FindingSeverity.INFO, FindingSeverity.CRITICAL]
    assert "sunshine" not in text
