"""An undo that gives a secret an earlier value is recognised, and no other undo is."""

import json
from pathlib import Path

import pytest

from engine.core.types import ChangeKind
from engine.integrations.kubernetes.changes.helm_releases import contents_of
from engine.observe.changes.observer import ContentFormat
from engine.observe.changes.restored_secrets import restored_secrets
from tests.unit.changes.test_tracker import SERVICES, Machine, file, record

ENV = "URL=redis://:plumtree@db:6379\nSESSION_SECRET=horse\nGIT_SHA=3e9da966a1b2\nMODE=a\n"
FILE = ["/etc/a.conf"]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("6379", "6380", []),
        ("3e9da966a1b2", "43de8ff4c5d6", []),
        ("MODE=a", "MODE=b\nNEW_TOKEN=abc", []),
        ("SESSION_SECRET", "SESION_SECRET", []),
        ("plumtree", "peartree", ["URL"]),
        ("horse", "zebra", ["SESSION_SECRET"]),
        ("=horse", "=zebra\nOLD_SECRET=horse", ["SESSION_SECRET"]),
        ("SESSION_SECRET=horse\n", "", ["SESSION_SECRET"]),
    ],
)
def test_variables(old: str, new: str, expected: list[str]) -> None:
    now, then = (file(it, format=ContentFormat.VARIABLES) for it in (ENV.replace(old, new), ENV))
    assert restored_secrets(now, then) == expected


@pytest.mark.parametrize(
    "text",
    [
        "port 6379\nrequirepass horse\n",
        'environment=API_KEY="horse",PORT="6379"\n',
        "dsn = host=db password=horse port=6379\n",
        "url: redis://:horse@db:6379/0\n",
        '{"token": "horse", "port": 6379}',
        "port: 6379\nkey: |\n  -----BEGIN KEY-----\n  horse\n  -----END KEY-----\n",
    ],
)
def test_a_file_with_a_secret_beside_a_port(text: str) -> None:
    assert restored_secrets(file(text.replace("6379", "6380")), file(text)) == []
    assert restored_secrets(file(text.replace("horse", "zebra")), file(text)) == FILE


def test_only_the_data_of_a_helm_release_s_secret_counts() -> None:
    def release(chart: str, value: str):
        text = f"kind: Secret\nmetadata: {{name: db, labels: {{chart: {chart}}}}}\ndata: {{a: {value}}}"
        return file(json.dumps(contents_of(text, "").digests), kind=ChangeKind.HELM)

    assert restored_secrets(release("v2", "x"), release("v1", "x")) == []
    assert restored_secrets(release("v1", "y"), release("v1", "x")) == ["Secret db"]


def test_the_record_and_the_report_show_a_rotation(tmp_path: Path) -> None:
    machine = Machine(tmp_path)
    machine.read(file(ENV, format=ContentFormat.VARIABLES))
    first = machine.state()
    (change,) = machine.read(file(ENV.replace("horse", "zebra"), format=ContentFormat.VARIABLES))
    machine.restart()
    state = machine.stored.state_of("shop", SERVICES)
    machine.stored.close()
    assert record(change).replaces_secret
    assert state.secrets_restored_by(first) == ("SESSION_SECRET",)
