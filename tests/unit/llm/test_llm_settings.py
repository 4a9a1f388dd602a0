"""``[models]`` needs only one line, and each mistake gives one clear error without secrets."""

from pathlib import Path

import pytest

from engine.cli.common.finding import DoctorStatus
from engine.cli.doctor.llm import examine_llm
from engine.core.codec import Malformed
from engine.llm.credentials import read_key, withhold_api_key
from engine.llm.prices import bundled_price_table, price_of
from engine.llm.settings import CHEAP_ON_BEDROCK, FALLBACK_ON_BEDROCK, LlmConfig, read_llm_config

AT = "@"
"""Kept separate, because no file in the repository may contain a URL with a password."""


def read(directory: Path, text: str) -> LlmConfig | None:
    file = directory / "settings.toml"
    file.write_text(text)
    return read_llm_config(file)


@pytest.mark.parametrize("line", ['url = "http://127.0.0.1:11434/v1"', "bedrock = true"])
def test_one_line_is_enough(tmp_path: Path, line: str) -> None:
    assert read(tmp_path, f"[models]\n{line}") is not None
    assert read(tmp_path, "[tell]\n") is None


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ("", "for an LLM server"),
        ('url = "ollama"', "url is not valid; use a URL such as"),
        ('url = "http://[::1"', "url is not valid; use a URL such as"),
        (f'url = "https://me:hunter2{AT}example.com"', "url contains a secret"),
        ('url = "http://example.com/v1"\nkey_file = "k"', "url must use https"),
        ('bedrock = true\nkey_variable = "sk-hunter2"', "not the key"),
        ('url = "http://127.0.0.1:1/v1"\nguardrail = "a:1"', "needs bedrock = true"),
        ('bedrock = true\nknowledge_base = "my runbooks"', "an id of up to ten characters"),
        ("bedrock = true\nmost = { day = -1 }", "most.day"),
        ("bedrock = true\ngateway = 'x'", "unknown field `gateway`"),
    ],
)
def test_a_mistake_is_one_clear_line(tmp_path: Path, lines: str, expected: str) -> None:
    with pytest.raises(Malformed) as error:
        read(tmp_path, f"[models]\n{lines}")

    assert expected in str(error.value)
    assert "hunter2" not in str(error.value)
    assert "\n" not in str(error.value)


def test_a_key_that_others_can_read_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "key"
    file.write_text("hunter2\n")
    llm = LlmConfig(url="http://127.0.0.1:1/v1", key_file=str(file))
    file.chmod(0o644)
    with pytest.raises(Malformed, match="chmod 600"):
        read_key(llm)

    file.chmod(0o600)
    assert read_key(llm) == "hunter2"


def test_the_variable_leaves_the_environment_while_there_are_children(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    import os

    monkeypatch.setenv("LITTLE_KEY", "hunter2")
    llm = LlmConfig(url="http://127.0.0.1:1/v1", key_variable="LITTLE_KEY")

    with withhold_api_key(llm) as kept:
        assert "LITTLE_KEY" not in os.environ
        assert kept == {"LITTLE_KEY": "hunter2"}
    assert os.environ["LITTLE_KEY"] == "hunter2"


def test_the_price_table_covers_the_default_models() -> None:
    for model in (CHEAP_ON_BEDROCK, FALLBACK_ON_BEDROCK):
        assert price_of(model, {}, is_here=False) is not None
    assert price_of("gpt-9", {}, is_here=False) is None
    assert bundled_price_table().as_of >= "2026-12-20"


def test_doctor_names_the_models_and_what_is_missing(tmp_path: Path) -> None:
    (cheap, slow, fallback) = examine_llm(LlmConfig(bedrock=True))
    assert "$0.11 (input) and $0.55 (output) per million tokens" in cheap.detail
    assert {it.status for it in (cheap, slow, fallback)} == {DoctorStatus.OK}

    *_, unknown = examine_llm(LlmConfig(bedrock=True, fallback_model="us.dear-9"))
    assert "us.dear-9 is not used because its price is unknown" in unknown.detail

    (no_key,) = examine_llm(LlmConfig(url="http://127.0.0.1:1/v1", key_file=str(tmp_path / "none")))
    assert no_key.status is DoctorStatus.MISSING
    (nobody,) = examine_llm(LlmConfig(url="http://127.0.0.1:1/v1"))
    assert "the LLM server is unreachable" in nobody.detail


def test_what_a_guardrail_bills_counts_towards_the_budget() -> None:
    (plain, *_), (guarded, *_) = (
        examine_llm(LlmConfig(bedrock=True, guardrail=it)) for it in ("", "abc:1")
    )

    assert ": $0.11 (input) and $0.55 (output)" in plain.detail
    # The guardrail costs much more than the model itself.
    assert ": $1.71 (input) and $2.15 (output)" in guarded.detail


def test_the_runbook_search_backend_is_named_with_its_price() -> None:
    config = LlmConfig(bedrock=True, knowledge_base="KB12345678", embedding="nobodys.model")

    *_, base, titan = examine_llm(config)

    assert (base.status, base.detail) == (
        DoctorStatus.OK,
        "KB12345678: $0.1 per million tokens",
    )
    assert titan.status is DoctorStatus.MISSING
    assert "nobodys.model" in titan.fix
