"""Questions in an engineer's own words find the alerts that they are about."""

from pathlib import Path

import pytest

from engine.core.codec import Malformed
from lab.bench import runbook_questions
from lab.bench.runbook_questions import bench, questions

RULES = """
groups:
- name: ceph
  rules:
  - alert: CephadmPaused
    annotations: {summary: Orchestration is paused, description: The orchestrator was stopped manually.}
  - alert: CephMonClockSkew
    annotations: {description: "{{ $value }} The time of a monitor has drifted, look at ntpd."}
  - record: room
    expr: "1"
"""


def test_only_questions_about_the_alerts_of_a_file_are_asked(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def none(_: str) -> None:
        raise Malformed("no model here")

    monkeypatch.setattr(runbook_questions, "open_encoder", none)
    lines: list[str] = []
    rules = tmp_path / "alerts.yml"
    rules.write_text(RULES)

    [by_words] = bench(rules, lines.append)

    assert by_words.name.startswith("of 2 questions")
    assert (by_words.value, by_words.holds, by_words.beside["the first"]) == (2, True, 2)
    assert lines == ["semantic search was not measured: no model here"]
    assert len(questions()) == 30


@pytest.mark.parametrize("text", ["groups: 7", "a: [", "groups: []"])
def test_another_file_is_refused_in_one_line(tmp_path: Path, text: str) -> None:
    rules = tmp_path / "alerts.yml"
    rules.write_text(text)

    with pytest.raises(Malformed, match=r"alerts.yml: (not a Prometheus|contains none)"):
        bench(rules, lambda _: None)
