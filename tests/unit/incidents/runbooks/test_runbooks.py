"""Runbooks are parsed correctly regardless of editor, encoding and Markdown dialect."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.reports.incidents.runbooks.encoding import decode_text
from engine.reports.incidents.runbooks.markdown import parse_runbook
from engine.reports.incidents.runbooks.terms import search_terms

SERVICES = ("payments", "order-service", "gateway")
TEXT = "# Käse läuft über\r\n\r\nWärme — prüfen\r\n"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-32"])
def test_utf8_and_text_with_a_byte_order_mark_are_read(encoding: str) -> None:
    assert decode_text(TEXT.encode(encoding)) == "# Käse läuft über\n\nWärme — prüfen\n"


@given(st.binary(max_size=400))
def test_any_bytes_are_some_runbook(data: bytes) -> None:
    entry = parse_runbook("x/y.md", decode_text(data), SERVICES)

    assert entry.title
    assert "\0" not in entry.text


@pytest.mark.parametrize(
    ("text", "title"),
    [
        ("# Disk *full*\n", "Disk full"),
        ("Disk full\n=========\ntext", "Disk full"),
        ("intro\n\n## [Disk](http://x) full ##\n", "Disk full"),
        ("```sh\n# no heading\n```\n# Disk full", "Disk full"),
        ("<!-- # old -->\n<h1 align=center>Disk <b>full</b></h1>", "Disk full"),
        ("---\ntitle: 'Disk full'\n---\n# Something else", "Disk full"),
        ("+++\ntitle = 'Disk full'\n+++\n# Something else", "Disk full"),
        ("only text", "Node Filesystem Space Filling Up"),
        ("", "Node Filesystem Space Filling Up"),
    ],
)
def test_the_title_is_found_as_people_write_it(text: str, title: str) -> None:
    assert parse_runbook("node/NodeFilesystemSpaceFillingUp.md", text).title == title


@pytest.mark.parametrize(
    ("path", "text", "services"),
    [
        ("a.md", "---\nservices: [Payments, OrderService]\n---\n", ("payments", "order-service")),
        ("a.md", "---\nservice:\n  - gateway  # the door\n---\n", ("gateway",)),
        ("a.md", "+++\nservices = ['payments']\n+++\n", ("payments",)),
        ("payments/slow.md", "# It is slow", ("payments",)),
        ("a.md", "# The order service does not answer", ("order-service",)),
        ("a.md", "# Repayments are late", ()),
        ("a.md", "---\nan aside\n---\npayments", ()),
    ],
)
def test_the_services_are_those_that_it_names(
    path: str, text: str, services: tuple[str, ...]
) -> None:
    assert parse_runbook(path, text, SERVICES).services == services


def test_a_query_is_reduced_to_its_significant_words() -> None:
    assert search_terms('Why is the "KubePod" of order_service slow, slow?') == (
        *("kubepod", "kube", "pod", "order_service", "order", "service"),
        "slow",
    )
