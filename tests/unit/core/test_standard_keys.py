"""The standard keys that JSON output has beside released keys with former names."""

import json
from typing import ClassVar

import msgspec
import pytest

from engine.core.io.standard_keys import with_standard_keys
from engine.core.types import FaultKind
from engine.incidents.postmortem.model import PostmortemSuspect
from engine.stream.past_incidents import PastIncident
from engine.stream.state import Health, ServiceRow
from engine.summary.model import IncidentSummary, SuspectedCause, UserImpact

CAUSE = SuspectedCause("db", FaultKind.ERRORS, told="disk-full")
RELEASED = (
    CAUSE,
    IncidentSummary("shop/db#1", "open", "db", felt=UserImpact("Checkout", 700), suspects=(CAUSE,)),
    PostmortemSuspect(text="", service="db", kind="errors", probability=0.9, told="disk-full"),
    PastIncident("shop/db#1", "", "open", 1, told="disk-full"),
    ServiceRow("db", Health.OK, "v1", 7, 1.0, 0.0, 2.0, mended_by="systemd"),
)


class Inner(msgspec.Struct, omit_defaults=True):
    STANDARD_KEYS: ClassVar = {"old": "new"}

    old: str = ""
    digest: bytes = b""


class Outer(msgspec.Struct, tag="outer", rename={"by_name": "byName"}):
    STANDARD_KEYS: ClassVar = {"rows": "items"}

    rows: tuple[Inner, ...]
    by_name: dict[str, Inner]


def test_keys_are_added_at_any_depth_directly_after_their_former_names() -> None:
    value = Outer((Inner("a", b"\0"), Inner()), {"old": Inner("b")})

    rows = '[{"old":"a","new":"a","digest":"AA=="},{}]'
    assert msgspec.json.encode(with_standard_keys(value)).decode() == (
        f'{{"type":"outer","rows":{rows},"items":{rows},"byName":{{"old":{{"old":"b","new":"b"}}}}}}'
    )


def test_data_that_only_looks_like_a_former_key_is_unchanged() -> None:
    labels = {"told": "x", "felt": ["y"], "deeds": None, "mended_by": 1}

    assert with_standard_keys(labels) == labels


@pytest.mark.parametrize("value", RELEASED, ids=lambda it: type(it).__name__)
def test_only_the_output_has_the_standard_keys_and_it_still_decodes(value) -> None:
    stored = json.loads(msgspec.json.encode(value))
    output = msgspec.json.encode(with_standard_keys(value))

    fields = json.loads(output)
    assert all(fields[new] == stored[old] for old, new in value.STANDARD_KEYS.items())
    assert stored.keys().isdisjoint(value.STANDARD_KEYS.values())
    assert msgspec.json.decode(output, type=type(value)) == value
