"""The messages in the documentation are those that are sent."""

from pathlib import Path

from tests.example_notifications import written

DOCS = Path(__file__).resolve().parents[4] / "docs/how-to/notifications.md"


def test_the_messages_in_the_documentation_are_those_that_are_sent() -> None:
    text = DOCS.read_text()

    assert [it for it in written() if it not in text] == []
