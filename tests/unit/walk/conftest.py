"""Keeps the walks of these tests from asking this machine's DNS server."""

import pytest


@pytest.fixture(autouse=True)
def resolver(monkeypatch):
    """The addresses by host name. Any other name has none."""
    names = {"a.test": ("192.0.2.1",)}
    monkeypatch.setattr("engine.observe.walk.read.system._look_up", lambda it: names.get(it, ()))
    return names
