"""Removes people's data from a machine's recorded answers: addresses, mailboxes and SQL values. No I/O.

Each public address gets one stand-in for the whole recording, so counts and comparisons still hold.
"""

import ipaddress
import re
from contextlib import suppress
from typing import Any

from msgspec.structs import replace

from engine.host.recording import StoredAnswer
from engine.host.values import from_json, to_json
from engine.recording.stored_texts import TextEditor, path_of
from engine.telemetry.log_redaction import without_sql_literals

LOG_LINE = re.compile(
    r"\[?(?:\d{4}[-/]\d\d|\d\d?[-/ ][A-Z][a-z]{2}\b|[A-Z][a-z]{2} [A-Z \d][a-z\d]+ |\d+:[A-Z] \d\d )"
    r"|\S+(?: \S+){2,3} \[\d\d/"
)
FREE_TEXT_FIELDS = frozenset({"MESSAGE", "log", "msg", "message"})
_ADDRESS = re.compile(
    r"(?<![\w.-])(?<!\w/)\d{1,3}(?:\.\d{1,3}){3}(?!\w|\.\w)|\b[23][\da-f]{3}:[\da-f:]{3,34}"
)
_MAILBOX = re.compile(
    r"(?<![\w.+%-])[\w.+-]{1,64}(?=(?:@|%40)[\w-]+(?:\.[\w-]+)*\.[a-z]{2,}\b)"
    r"(?!@\S*\.(?:service|socket|slice|timer|target|device|mount)\b)"
)
_STATEMENT = re.compile(
    r"(?i)\s*(?:select|insert|update|delete|replace|(?:create|alter) (?:user|role))\s"
)
_KEY_VALUE = re.compile(
    r"(?:(?<=\)=\()|(?<=Failing row contains \()).*(?=\))|(?<=Duplicate entry ')[^']*"
)
_ENTRY_START = re.compile(r"\n(?![ \t])")
_TABLE_PEER = re.compile(r"(?m)^( *\d+: \w+:\w{4} )([\dA-F]{32}|[\dA-F]{8})(?=:)")
_PEER_OFFSET, _PEER_BYTES = 24, {2: 4, 10: 16}
"""Where a row of sock_diag(7) has the peer's address, and its size for AF_INET and AF_INET6."""
_FIRST = {4: ipaddress.ip_address("11.0.0.1"), 6: ipaddress.ip_address("2003::1")}
"""The first stand-ins. They must be public, as the real addresses are."""


class Anonymiser:
    """Removes people's data from the answers of one recording."""

    def __init__(self) -> None:
        self._kept: set[str] = set()
        self._stand_ins: dict[str, str] = {}
        self._editor = TextEditor(self._text)
        self._addresses = TextEditor(lambda text, _: _ADDRESS.sub(self._replaced, text))

    def learn(self, answer: StoredAnswer) -> None:
        """Keep the addresses that a configuration file, an environment or an interface has."""
        if answer.reading.startswith(("file.bytes", "file.regular", "config.")):
            is_log = re.search(r"(?i)(?<![a-z])logs?\b|\.(?:out|err)$|/fd/", path_of(answer))
            TextEditor(self._keep).value(None if is_log else answer.value)

    def answer(self, it: StoredAnswer, *, is_table: bool) -> StoredAnswer:
        """Return an answer without people's data. ``is_table`` marks the kernel's own tables."""
        if it.reading == "socket.diagnostics" and it.value:
            return replace(it, value=to_json([self._row(row) for row in from_json(it.value, {})]))
        if is_table:
            return replace(it, value=TextEditor(self._table).value(it.value))
        value, error = self._editor.value(it.value), self._editor.member(it.error)
        return replace(it, subject=self.addresses(it.subject), value=value, error=error)

    def addresses(self, stored: Any) -> Any:  # noqa: ANN401 - A JSON value.
        """Replace only the addresses in a value."""
        return self._addresses.value(stored)

    def _keep(self, text: str, _name: str) -> str:
        lines = (it for it in text.split("\n") if not (LOG_LINE.match(it) or it[:2] == '{"'))
        self._kept.update(_ADDRESS.findall("\n".join(lines)))
        return text

    def _text(self, text: str, name: str) -> str:
        if (edited := self._editor.document(text)) is not None:
            return edited
        return "\n".join(self._entry(it, name) for it in _ENTRY_START.split(text))

    def _entry(self, entry: str, name: str) -> str:
        """Edit a line together with the indented lines below it."""
        if entry[:2] == '{"' and (edited := self._editor.document(entry)):
            return edited
        entry = _MAILBOX.sub("user", entry) if "@" in entry or "%40" in entry else entry
        if name in FREE_TEXT_FIELDS or LOG_LINE.match(entry) or _STATEMENT.match(entry):
            entry = _KEY_VALUE.sub("?", without_sql_literals(entry, "'?'"))
        return _ADDRESS.sub(self._replaced, entry)

    def _replaced(self, found: re.Match[str]) -> str:
        return self._stand_in(found[0])

    def _stand_in(self, text: str) -> str:
        if text not in self._kept and text not in self._stand_ins:
            with suppress(ValueError):
                address = ipaddress.ip_address(text)
                if address.is_global and not address.is_multicast:
                    self._stand_ins[text] = str(_FIRST[address.version] + len(self._stand_ins))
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
