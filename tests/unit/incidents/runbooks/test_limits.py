"""Worst-case runbooks, diffs, questions and templates at their maximum size."""

from datetime import UTC, datetime

import pytest

from engine.agents.analysis.diagnosis.diffs import MAX_DIFF, read_diff
from engine.core.codec import Malformed
from engine.observe.fleet.manifest import read_manifest
from engine.reports.assistant.ask.question import MAX_CHARACTERS, parse_question
from engine.reports.incidents.postmortem.template import MAX_DOCUMENT, _fill_template
from engine.reports.incidents.runbooks.directory import MAX_BYTES
from engine.reports.incidents.runbooks.markdown import parse_runbook
from tests.cluster_harness import SHOP
from tests.parser_limits import assert_held_at_its_limit

SHAPES = {
    "comments that never end": "<!--",
    "headings that never end": "<h1>",
    "a heading of spaces": "# " + " " * 5_000 + "#x\n",
    "one long heading": "# [",
    "rules": "---\n",
    "links": "[a](",
}


@pytest.mark.parametrize("shape", SHAPES)
def test_a_malicious_runbook_is_read_in_time(shape: str) -> None:
    part = SHAPES[shape]
    assert_held_at_its_limit(
        lambda text: parse_runbook("a.md", text, ("orders",)),
        lambda share: part * (int(MAX_BYTES * share) // len(part)),
    )


@pytest.mark.parametrize(
    ("text", "title"),
    [
        ("<!-- # no --># Yes #", "Yes"),
        ("<!-- never ends\n# Yes ##  \n", "Yes"),
        ("# C#\n", "C#"),
        ("# #\n", "a"),
        ("text <h1 class='a'>Yes</h1>", "Yes"),
    ],
)
def test_a_title_is_the_first_heading_without_its_markup(text: str, title: str) -> None:
    assert parse_runbook("a.md", text).title == title


@pytest.mark.parametrize("part", ["+aB", "+'a"])
def test_a_malicious_diff_is_read_in_time(part: str) -> None:
    assert_held_at_its_limit(
        lambda text: read_diff(text, ["a.py"], ""),
        lambda share: part * (int(MAX_DIFF * share) // len(part)),
    )


def test_a_malicious_question_is_parsed_in_time() -> None:
    fleet, now = read_manifest(SHOP), datetime.now(UTC)
    for part in ("9 ", "-"):
        assert_held_at_its_limit(
            lambda text: parse_question(text, fleet, now),
            lambda share, part=part: part * (int(MAX_CHARACTERS * share) // len(part)),
        )


def test_a_template_cannot_ask_for_gigabytes() -> None:
    values = {"record": "x" * 1_000_000}
    assert len(_fill_template("$record ${record} $$", values)) == 2_000_003
    with pytest.raises(Malformed, match="use each variable only once"):
        _fill_template("$record" * (MAX_DOCUMENT // 1_000_000 + 1), values)
