"""A malformed webhook request is rejected, and does not crash the Lambda function."""

import pytest

from infra.functions import alarm_formats, secret


def test_a_signature_that_is_not_ascii_is_rejected(monkeypatch):
    monkeypatch.setattr(secret, "_secret", lambda: b"made-up")

    assert not secret.has_valid_signature("é", "1000", b"{}", 1000.0)


def test_an_alert_whose_status_is_a_list_is_unreadable():
    with pytest.raises(alarm_formats.InvalidAlarmPayload, match="status"):
        alarm_formats._from_alertmanager({"labels": {"service": "billing"}, "status": []})
