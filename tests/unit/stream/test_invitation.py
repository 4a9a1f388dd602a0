"""An invitation is a single string. It is either parsed whole or rejected with the fix."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.core.codec import Malformed
from engine.core.types import AuthorId, Digest
from engine.stream.invitation import OperatorInvitation, address_of, read_invitation

CLUSTER, SEED, PRINT = Digest(b"c" * 32), b"s" * 32, b"p" * 32


@pytest.mark.parametrize(
    "address", ["192.168.1.5:8700", "engine.example.com:443", "[fd00::5]:8700"]
)
@pytest.mark.parametrize("fingerprint", [PRINT, b""])
def test_an_invitation_survives_encoding_and_decoding(address: str, fingerprint: bytes) -> None:
    made = OperatorInvitation(AuthorId("ana"), address, CLUSTER, "shop", SEED, 9, fingerprint)

    assert read_invitation(f" {made.word}\n") == made
    assert read_invitation(f"{made.word[:60]}\r\n {made.word[60:]}") == made
    assert made.url == f"{'wss' if fingerprint else 'ws'}://{address}"


def test_a_truncated_invitation_is_rejected() -> None:
    word = OperatorInvitation(
        AuthorId("ana"), "10.0.0.5:8700", CLUSTER, "shop", SEED, 9, PRINT
    ).word

    for length in range(len(word)):
        with pytest.raises(Malformed, match=r"incomplete or invalid|not a valid address"):
            read_invitation(word[:length])


@given(st.text(max_size=200) | st.from_regex(r"[a-z]+@[a-z.:0-9]+/[A-Za-z0-9_-]+", fullmatch=True))
def test_arbitrary_text_is_not_an_invitation(text: str) -> None:
    with pytest.raises(Malformed):
        read_invitation(text)


@pytest.mark.parametrize(
    ("text", "address"),
    [
        ("10.0.0.5:8700", "10.0.0.5:8700"),
        ("wss://Engine.Example:443/", "engine.example:443"),
        ("ws://127.0.0.1:8700", "127.0.0.1:8700"),
        ("[::1]:8700", "[::1]:8700"),
    ],
)
def test_addresses_are_read_as_people_write_them(text: str, address: str) -> None:
    assert address_of(text) == address


@pytest.mark.parametrize(
    "text", ["", "engine", "engine:x", "ws://10.0.0.5:8700", "http://a:1", "[::1:1"]
)
def test_an_invalid_or_plaintext_address_is_rejected(text: str) -> None:
    with pytest.raises(Malformed):
        address_of(text)
