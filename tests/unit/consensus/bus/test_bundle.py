"""Bundling of payloads into one bus message: order, limits, and rejection of malformed bundles."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.consensus.bus.bundle import MAX_BUNDLE_BYTES, MAX_PAYLOADS, PayloadBundler, split_bundle
from engine.core.codec import Malformed, encode

MESSAGES = st.lists(st.tuples(st.sampled_from("abc"), st.binary(max_size=300)), max_size=400)


@given(MESSAGES)
def test_each_subject_receives_its_payloads_in_order(messages: list[tuple[str, bytes]]) -> None:
    bundles = PayloadBundler(1 << 20)
    for subject, payload in messages:
        assert bundles.put(subject, payload)
    received: dict[str, list[bytes]] = {}
    for subject, payloads, data in bundles.take():
        parts = split_bundle(data)
        assert len(parts) == payloads
        received.setdefault(subject, []).extend(parts)

    for subject in "abc":
        assert received.get(subject, []) == [payload for it, payload in messages if it == subject]
    assert not bundles


def test_long_and_many_payloads_take_several_messages() -> None:
    bundles = PayloadBundler(1 << 24)
    long = bytes(MAX_BUNDLE_BYTES)
    for payload in (long, b"a", b"b", long, *[b"c"] * (MAX_PAYLOADS + 1)):
        bundles.put("x", payload)

    sizes = [payloads for _, payloads, _ in bundles.take()]

    assert sizes == [1, 2, 1, MAX_PAYLOADS, 1]


def test_payloads_over_the_limit_are_rejected_until_the_queue_is_drained() -> None:
    bundles = PayloadBundler(10)

    assert bundles.put("x", bytes(10))
    assert not bundles.put("y", b"1")
    assert len(list(bundles.take())) == 1
    assert bundles.put("y", b"1")


@given(st.binary(max_size=64))
def test_arbitrary_bytes_parse_as_a_bundle_or_raise_malformed(data: bytes) -> None:
    try:
        payloads = split_bundle(data)
    except Malformed:
        return
    assert all(isinstance(payload, bytes) for payload in payloads)


@pytest.mark.parametrize("data", [b"", encode((b"",) * (MAX_PAYLOADS + 1)), encode(("text",))])
def test_a_bundle_that_the_bundler_would_not_produce_is_malformed(data: bytes) -> None:
    with pytest.raises(Malformed, match="invalid message bundle"):
        split_bundle(data)
