"""Replaces the IP addresses of visitors in a recording. No I/O.

Each address gets one stand-in for the whole recording, so counts and comparisons still hold.
"""

import ipaddress
import re
from typing import Any

from msgspec.structs import replace

from engine.agents.recording.stored_texts import LOG_LINE, TextEditor
from engine.core.redaction.rules import IP, is_client, parsed_address
from engine.observe.host.recording import StoredAnswer
from engine.observe.host.values import from_json, to_json

_ADDRESS = re.compile(rf"(?<!\w[/-]){IP.pattern}")
_TABLE_PEER = re.compile(r"(?m)^( *\d+: \w+:\w{4} )([\dA-F]{32}|[\dA-F]{8})(?=:)")
_PEER_OFFSET, _PEER_BYTES = 24, {2: 4, 10: 16}
"""Where a row of sock_diag(7) has the peer's address, and its size for AF_INET and AF_INET6."""
_FIRST = {
    (4, True): "11.0.0.1",
    (6, True): "2003::1",
    (4, False): "10.251.0.1",
    (6, False): "fdff::1",
}
"""The first stand-ins, by version and by whether they are public, as the real addresses are."""


class StandIns:
    """The stand-ins of one recording: for a public address that no file configures, and for a client in a log."""

    def __init__(self) -> None:
        self._kept: set[str] = set()
        self._clients: set[str] = set()
        self._stand_ins: dict[str, str] = {}

    def learn(self, answer: StoredAnswer, *, is_log: bool, is_file: bool) -> None:
        """Note the addresses in an answer. Those of the machine's own networks must stay."""

        def note(text: str, _name: str) -> str:
            for line in text.split("\n") if _ADDRESS.search(text) else ():
                is_logged = is_log or LOG_LINE.match(line) or '"MESSAGE"' in line
                for found in _ADDRESS.finditer(line):
                    address = parsed_address(found[0])
                    if is_logged and is_client(found):
                        self._clients.add(found[0].removeprefix("::ffff:"))
                    elif address and ((is_file and not is_logged) or not address.is_global):
                        self._kept.add(found[0])
            return text

        TextEditor(note).value([answer.subject, answer.value])

    def replaced(self, stored: Any) -> Any:  # noqa: ANN401 - A JSON value.
        """Replace the addresses in a value."""
        return TextEditor(lambda text, _: self.in_text(text)).value(stored)

    def in_text(self, text: str) -> str:
        """Replace the addresses in a text."""
        return _ADDRESS.sub(lambda found: self._stand_in(found[0]), text)

    def table(self, it: StoredAnswer) -> StoredAnswer:
        """Replace the peers in one of the kernel's tables."""
        if it.reading == "socket.diagnostics" and it.value:
            return replace(it, value=to_json([self._row(row) for row in from_json(it.value, {})]))
        return replace(it, value=TextEditor(self._table).value(it.value))

    def _stand_in(self, text: str) -> str:
        if text.startswith("::ffff:") and "." in text:
            return "::ffff:" + self._stand_in(text.removeprefix("::ffff:"))
        is_new = text not in self._kept and text not in self._stand_ins
        if is_new and (address := parsed_address(text)) and not address.is_multicast:
            is_public = address.is_global and (address.version == 4 or text[0] in "23")
            if is_public or text in self._clients:
                first = ipaddress.ip_address(_FIRST[address.version, is_public])
                self._stand_ins[text] = str(first + len(self._stand_ins))
        return self._stand_ins.get(text, text)

    def _packed(self, address: bytes) -> bytes:
        is_mapped = address.startswith(bytes(10) + b"\xff\xff")
        prefix, own = (address[:12], address[12:]) if is_mapped else (b"", address)
        return prefix + ipaddress.ip_address(self._stand_in(str(ipaddress.ip_address(own)))).packed

    def _row(self, row: bytes) -> bytes:
        end = _PEER_OFFSET + _PEER_BYTES.get(row[0], 0)
        if end == _PEER_OFFSET or len(row) < end:
            return row
        return row[:_PEER_OFFSET] + self._packed(row[_PEER_OFFSET:end]) + row[end:]

    def _table(self, text: str, _name: str) -> str:
        def replaced(found: re.Match[str]) -> str:
            return (
                found[1] + _swapped(self._packed(_swapped(bytes.fromhex(found[2])))).hex().upper()
            )

        return _TABLE_PEER.sub(replaced, text)


def _swapped(address: bytes) -> bytes:
    """Convert between network order and the little-endian words of the kernel's tables."""
    return b"".join(address[at : at + 4][::-1] for at in range(0, len(address), 4))
