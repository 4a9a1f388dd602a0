"""A recording has nothing that a diff or a quoted log line masks."""

import json
import re

import pytest

from engine.agents.recording.host_redaction import HostRedactor
from engine.observe.host.readings import Instant
from engine.observe.host.recording import HostRecording, StoredAnswer
from engine.observe.host.values import to_json
from tests.unit.changes.test_masked_diffs import NAMED, NAMED_VARIABLES
from tests.unit.changes.test_secret_definition import BY_POSITION, IN_MESSAGES, PASSWORDS, UNNAMED
from tests.unit.telemetry.test_log_redaction import PRIVATE


def recorded(reading: str, value: object) -> str:
    answers = [StoredAnswer("", reading, ["/srv/file"], 0, to_json(value))]
    return str(HostRedactor().recording(HostRecording(Instant(0, 0), answers)).answers)


def forms_of(template: str, password: str) -> list[tuple[str, object]]:
    """Return a setting in a file and, if it is a variable, in a process and in a container."""
    text = template.replace("§", password)
    if template not in (*NAMED_VARIABLES, *IN_MESSAGES) or not text.partition("=")[0].isupper():
        return [("file.bytes", f"{text}\n")]
    container = json.dumps({"Env": [text]}, ensure_ascii=False)
    return [("file.bytes", f"{text}\n"), ("file.bytes", f"{text}\0"), ("docker.get", container)]


@pytest.mark.parametrize(
    "template", [*NAMED, *NAMED_VARIABLES, *BY_POSITION, *IN_MESSAGES, *UNNAMED]
)
def test_a_password_in_a_setting(template: str) -> None:
    is_named = template in (*NAMED, *NAMED_VARIABLES)
    for password in (*PASSWORDS, *["correcthorse"] * is_named):
        for reading, value in forms_of(template, password):
            assert password in str(to_json(value)) or not password.isalnum()
            assert password not in recorded(reading, value)


@pytest.mark.parametrize("marked", PRIVATE)
def test_a_secret_or_a_personal_value_in_a_log(marked: str) -> None:
    hidden = [part.partition("»")[0] for part in marked.split("«")[1:]]
    line = marked.replace("«", "").replace("»", "")

    for reading, value in (("log.part", line), ("test.program", json.dumps({"MESSAGE": line}))):
        assert [it for it in hidden if it in recorded(reading, value)] == []


@pytest.mark.parametrize(
    ("reading", "form"),
    [("log.part", "§"), ("log.part", '{"msg": "§"}'), ("test.program", '{"MESSAGE": "§"}')],
)
def test_free_text_stays_only_if_the_screen_has_quoted_it(reading: str, form: str) -> None:
    line = "Cannot ship to Jürgen Jost Okafor in Leeds: no such table: reviews"
    host = HostRecording(
        Instant(0, 0), [StoredAnswer("", reading, ["/f"], 0, to_json(form.replace("§", line)))]
    )

    hidden, quoted = (str(HostRedactor(shown=it).recording(host).answers) for it in ("", line))

    assert "no such table: reviews" in hidden
    assert not re.search("rgen|Jost|Okafor|Leeds", hidden)
    assert "Okafor in Leeds" in quoted
