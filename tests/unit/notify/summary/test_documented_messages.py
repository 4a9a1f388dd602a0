"""The messages in the documentation are those that are sent."""

import re
from pathlib import Path

from tests.example_notifications import written

DOCS = Path(__file__).resolve().parents[4] / "docs/how-to/notifications.md"


def test_the_messages_in_the_documentation_are_those_that_are_sent() -> None:
    documented = re.findall(r"^(\[shop #.*?)\n```", DOCS.read_text(), re.MULTILINE | re.DOTALL)

    assert documented
    assert set(documented) <= set(written(for_phone=True))


def test_the_example_messages_keep_their_wording() -> None:
    expected = Path(__file__).with_name("example_notifications.txt").read_text()

    assert "\n\n".join(written()) + "\n" == expected
