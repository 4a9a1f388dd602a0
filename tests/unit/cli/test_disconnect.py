"""The output of ``main.py admin uninstall`` about changes that users made by hand."""

from pathlib import Path

import pytest

import main

FILE = """
name = "shop"

[[service]]
name = "invoices"
resource = { type = "kubernetes", context = "prod", namespace = "billing", deployment = "invoices" }

[[service]]
name = "store"
resource = { type = "kubernetes", context = "prod", namespace = "books", deployment = "store" }
"""


def test_the_printed_permissions_can_be_revoked(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    file = tmp_path / "mine.toml"
    file.write_text(FILE)

    assert main.main(["admin", "uninstall", str(file)]) == 0

    output = capsys.readouterr().out
    for namespace in ("billing", "books"):
        assert (
            f"kubectl --context prod --namespace {namespace} delete serviceaccount,role,rolebinding "
            "incident-commander incident-commander-helm --ignore-not-found"
        ) in output
    assert "clusterrolebinding/incident-commander-of-billing" in output
    file.write_text("name = ")
    assert main.main(["admin", "uninstall", str(file)]) == 0
    assert "kubectl" not in capsys.readouterr().out
