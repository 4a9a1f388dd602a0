"""Parsers of input from UI clients, tools, LLMs and proxied clients, at their stated limits."""

from contextlib import suppress

import msgspec
import pytest

from chaos.link_proxy.http1 import MAX_HEAD_BYTES, HttpFramingParser
from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.core.io.bounded_json import MAX_DEPTH, JsonLimitExceeded
from engine.llm.answer_schema import read_draft
from engine.llm.mcp import messages
from engine.llm.mcp.tool_results import parse_tool_result
from engine.llm.openai_model import MAX_RESPONSE_BYTES
from engine.outputs.notify.channels import slack
from engine.outputs.notify.http import ChannelHttpResponse
from engine.stream.binary import EMPTY, decode_changes
from engine.stream.sections import Section
from engine.stream.wire import (
    MAX_DOWNSTREAM_BYTES,
    MAX_UPSTREAM_BYTES,
    decode_from_client,
    decode_from_server,
)
from tests.parser_limits import assert_held_at_its_limit


@pytest.mark.parametrize(
    ("data", "max_values", "why"),
    [
        (b"[" + b"[]," * 50 + b"[]]", 64, "102 values exceed the limit of 64"),
        (b"[" * 65 + b"]" * 65, 1_000, "nested more than 64 levels deep"),
        (b"[" * 90, 1_000, "nested more than 64 levels deep"),
    ],
    ids=["many", "deep", "without end"],
)
def test_too_much_json_is_refused_with_the_limit(data: bytes, max_values: int, why: str) -> None:
    with pytest.raises(JsonLimitExceeded, match=why):
        bounded_json.check(data, max_values)


@pytest.mark.parametrize(
    "text",
    [
        "," * 500,
        "[[" * 500,
        '"' * 500,
        '\\"[' * 500,
        "\\" * 501 + ",",
    ],
)
def test_brackets_inside_strings_do_not_count_towards_the_limit(text: str) -> None:
    given = {text: [text, {"a": text}]}
    assert bounded_json.read(msgspec.json.encode(given), dict[str, object], 6) == given


def test_the_maximum_depth_is_accepted() -> None:
    bounded_json.check(b"[" * MAX_DEPTH + b"]" * MAX_DEPTH, 1_000)


def mcp_answer(share: float) -> bytes:
    rows = b'{"a":[]},' * int(share * messages.MAX_VALUES / 3.1)
    return b'{"jsonrpc":"2.0","id":1,"result":{"structuredContent":[' + rows + b"{}]}}"


def slack_answer(share: float) -> bytes:
    return b'{"ok":true,"a":[' + b"{}," * int(share * slack.MAX_VALUES / 2.1) + b"{}]}"


def subscription_message(share: float) -> bytes:
    lanes = b'"ledger",' * int(share * (MAX_UPSTREAM_BYTES - 99) / 9)
    return b'{"op":"start","lanes":[' + lanes + b'"trace"]}'


def events(share: float) -> bytes:
    rows = b'{"lane":"trace"},' * int(share * (MAX_DOWNSTREAM_BYTES - 99) / 17)
    return b'{"op":"events","epoch":1,"after":1,"upto":1,"events":[' + rows[:-1] + b"]}"


def later_columns(share: float) -> bytes:
    """Return a timeline in which every row has an extension column."""
    count = int(share * 40_000)
    rows = [[1, "", "", "", "", ""]] * count
    body = {
        Section.AT_MS: 1,
        Section.TIMELINE: (0, rows),
        12: [(Section.TIMELINE, index, "later", "") for index in range(count)],
    }
    return msgspec.msgpack.encode(body)


def draft(share: float) -> str:
    spaces = " " * int(share * MAX_RESPONSE_BYTES / 3)
    thoughts = "<think>" * int(share * MAX_RESPONSE_BYTES / 12)
    return f'{thoughts}{{"sentences":[{{"text":"a{spaces}b"}}]}}'


def requests(share: float) -> bytes:
    head = b"GET / HTTP/1.1\r\n" + b"a:b\r\n" * int((MAX_HEAD_BYTES - 99) / 5) + b"\r\n"
    return head * round(30 * share)


def _quiet(read):
    def reading(given):
        with suppress(Malformed):  # The input may be rejected, but it must be rejected quickly.
            read(given)

    return reading


PARSERS = {
    "a tool's answer": (
        lambda it: parse_tool_result("a", "b", messages.read(it).result),
        mcp_answer,
    ),
    "Slack's answer": (lambda it: slack._checked(ChannelHttpResponse(200, it, 0)), slack_answer),
    "what a screen wants": (decode_from_client, subscription_message),
    "events in JSON": (decode_from_server, events),
    "columns that came later": (_quiet(lambda it: decode_changes(EMPTY, it)), later_columns),
    "a model's draft": (read_draft, draft),
    "proxied requests": (lambda it: HttpFramingParser().feed(it), requests),
}


@pytest.mark.parametrize(("parse", "build"), PARSERS.values(), ids=PARSERS)
def test_a_parser_stays_within_its_time_and_memory_limits(parse, build) -> None:
    assert_held_at_its_limit(parse, build)


def test_a_header_sent_byte_by_byte_stays_within_the_limits() -> None:
    def follow(head: bytes) -> None:
        reader = HttpFramingParser()
        for position in range(len(head)):
            reader.feed(head[position : position + 1])

    def build(share: float) -> bytes:
        return b"GET / HTTP/1.1\r\n" + b"a" * int(share * (MAX_HEAD_BYTES - 20))

    assert_held_at_its_limit(follow, build)


def test_a_table_cannot_change_more_rows_than_it_has() -> None:
    body = {Section.AT_MS: 1, Section.SERVICES: ([0] * 9, [], [])}
    with pytest.raises(Malformed, match="more rows changed than the 0 in the table"):
        decode_changes(EMPTY, msgspec.msgpack.encode(body))
