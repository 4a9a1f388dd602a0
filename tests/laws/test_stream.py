"""A UI client rebuilds exactly the state that the engine published, in any order of events."""

import math
import random
from itertools import pairwise

import msgspec
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace
from websockets.frames import Frame, Opcode

from engine.core.codec import Malformed
from engine.core.types import AgentId, AuthorId, TraceEvent
from engine.stream.binary import BinaryFrameKind, decode_changes, encode_changes, pack_header
from engine.stream.connection import FIRST_DELAY_S, MAX_DELAY_S, delay_s
from engine.stream.extension_columns import EXTENSION_SECTION
from engine.stream.findings import FindingObject, ShownFinding
from engine.stream.frames import (
    BINARY_OPCODE,
    delta_frame,
    events_frame,
    read_message,
    reply_message,
    snapshot_frame,
    snapshot_payload,
    status_frame,
    websocket_frame,
)
from engine.stream.sections import COLUMNS, Section
from engine.stream.state import (
    AgentRow,
    ChangeRow,
    DeployRow,
    DrillRow,
    ExternalRow,
    GapRow,
    Health,
    HostRow,
    LedgerRow,
    LinkRow,
    MapLine,
    MapRow,
    MuteRow,
    MuteTargetRow,
    NodeRow,
    QuestionRow,
    ScreenState,
    ServiceRow,
    SiteRow,
    SloRow,
    SourceRow,
    SwarmRow,
    TimelineEntry,
    TrendRow,
    WarningRow,
    WorkRow,
)
from engine.stream.state_delta import OutOfOrder, apply, apply_delta, diff, list_delta
from engine.stream.wire import (
    BINARY,
    JSON,
    CommandReply,
    Delta,
    Hello,
    Lane,
    LaneEvent,
    LaneEventBatch,
    RateStatus,
    Resync,
    SignedCommand,
    StartStream,
    StateChanges,
    StateSnapshot,
    decode_from_client,
    decode_from_server,
    encode_message,
)
from tests.incident_states import all_states

names = st.sampled_from(["gateway", "orders", "payments", "redis"])
figures = st.floats(0, 1e6, allow_nan=False)
# Generating two full states is slow on a busy machine, which is no reason to fail.
patiently = settings(max_examples=50, deadline=None, suppress_health_check=[HealthCheck.too_slow])
small = st.integers(0, 5)
COUNTS = ("epoch", "n", "f", "quorum", "view", "executed", "budget", "bus_dropped", "trace_dropped")


def _tables(rows: st.SearchStrategy[object]) -> st.SearchStrategy[dict[str, object]]:
    return st.dictionaries(names, rows, max_size=4)


states = st.builds(
    ScreenState,
    at_ms=st.integers(0, 2**50),
    swarm=st.none() | st.builds(SwarmRow, **dict.fromkeys(COUNTS, st.integers(0, 2**63))),
    drill=st.none() | st.builds(DrillRow, st.booleans(), passed=st.none() | st.booleans()),
    slo=st.none()
    | st.builds(
        SloRow, names, st.booleans(), small, figures, st.lists(small, max_size=4).map(tuple)
    ),
    services=_tables(
        st.builds(
            ServiceRow,
            names,
            st.sampled_from(Health),
            names,
            small,
            figures,
            figures,
            figures,
            seen_by=st.none() | names,
        )
    ),
    links=_tables(st.builds(LinkRow, names, names, figures, figures, figures)),
    agents=_tables(
        st.builds(
            AgentRow,
            names,
            names,
            st.sampled_from(Health),
            st.booleans(),
            small,
            small,
            names,
            names,
            small,
            figures,
            quarantined=st.none() | st.booleans(),
        )
    ),
    deploys=_tables(
        st.builds(
            DeployRow,
            names,
            names,
            st.sampled_from(Health),
            names,
            st.booleans(),
            small,
            names,
            small,
            small,
            names,
            st.booleans(),
            names,
            names,
            small,
            names,
            hazards=st.lists(names, max_size=4).map(tuple),
        )
    ),
    sources=_tables(
        st.builds(SourceRow, names, st.sampled_from(Health), small, small, small, names)
    ),
    questions=_tables(st.builds(QuestionRow, names, names, names, names, names)),
    nodes=_tables(
        st.builds(NodeRow, last_contact_ms=st.integers(0, 1 << 50), name=names, version=names)
    ),
    warnings=_tables(st.builds(WarningRow, *[names] * 8, small, names)),
    changes=_tables(st.builds(ChangeRow, *[names] * 3, small, *[names] * 3, small)),
    trends=_tables(
        st.builds(
            TrendRow,
            names,
            small,
            small,
            *[st.lists(small, max_size=4).map(tuple)] * 3,
            st.booleans(),
        )
    ),
    hosts=_tables(st.builds(HostRow, names, st.sampled_from(Health), *[small] * 3, names, names)),
    mutes=_tables(
        st.builds(MuteRow, *[names] * 7, small, *[st.lists(names, max_size=2).map(tuple)] * 2)
    ),
    mute_targets=_tables(st.builds(MuteTargetRow, *[names] * 4, st.booleans())),
    map=st.none()
    | st.builds(
        MapRow,
        *(
            st.lists(it, max_size=3).map(tuple)
            for it in (st.builds(MapLine, *[names] * 4), st.tuples(names, names), names)
        ),
    ),
    sites=_tables(
        st.builds(
            SiteRow,
            names,
            st.sampled_from(Health),
            latency_ms=st.none() | small,
            backends=st.lists(names, max_size=2).map(tuple),
        )
    ),
    work=_tables(st.builds(WorkRow, names, names, st.sampled_from(Health))),
    externals=_tables(st.builds(ExternalRow, names, st.sampled_from(Health), names)),
    gaps=_tables(st.builds(GapRow, *[names] * 4)),
    beside=_tables(
        st.builds(
            msgspec.structs.replace,
            st.sampled_from([it.incident for it in all_states() if it.incident is not None]),
            finding=st.none()
            | st.builds(ShownFinding, names, names, st.builds(FindingObject, names, names), names),
        )
    ),
    timeline=st.lists(
        st.builds(
            TimelineEntry,
            small,
            small,
            names,
            names,
            names,
            about=st.lists(names, max_size=2).map(tuple),
        ),
        max_size=6,
    ).map(tuple),
    ledger=st.lists(
        st.builds(LedgerRow, small, small, small, st.just(("a: b",)), names), max_size=6
    ).map(tuple),
    notices=st.lists(names, max_size=3).map(tuple),
)


def unframed(frame: bytes) -> bytes | str:
    """Return the payload of a server frame, as the WebSocket library does."""
    start = {126: 4, 127: 10}.get(frame[1], 2)
    return frame[start:].decode() if frame[0] == 0x81 else frame[start:]


@patiently
@given(states, states)
def test_applying_the_delta_gives_the_new_state(old: ScreenState, new: ScreenState) -> None:
    changes = diff(old, new)

    assert apply(old, changes) == new
    assert apply_delta(StateSnapshot(7, 3, old), Delta(7, 3, 4, changes)) == StateSnapshot(
        7, 4, new
    )


@patiently
@given(states, states)
def test_a_difference_survives_the_wire(old: ScreenState, new: ScreenState) -> None:
    delta = Delta(7, 3, 4, diff(old, new))

    arrived = decode_from_server(encode_message(delta))

    assert arrived == delta


@patiently
@given(states, states)
def test_the_binary_form_leads_to_the_same_state(old: ScreenState, new: ScreenState) -> None:
    payload = encode_changes(old, new)

    assert apply(old, decode_changes(old, payload)) == new


@patiently
@given(states)
def test_a_snapshot_is_the_change_from_nothing(state: ScreenState) -> None:
    known = StateSnapshot(7, 3, state)
    payload = snapshot_payload(BINARY, state)

    assert read_message(unframed(snapshot_frame(BINARY, known, payload, 5)), None) == known


@patiently
@given(states, states, st.sampled_from([BINARY, JSON]))
def test_a_delta_frame_applies_in_either_format(
    old: ScreenState, new: ScreenState, form: str
) -> None:
    before, after = StateSnapshot(7, 3, old), StateSnapshot(7, 9, new)
    message = read_message(unframed(delta_frame(form, before, after, 5)), before)

    assert (apply_delta(before, message) if isinstance(message, Delta) else message) == after


# Row widths of the binary format in the first UI release. Those clients reject wider rows, so these
# never change. New columns go into ``engine.stream.extension_columns``.
FIRST_WIDTHS = {
    "swarm": 14, "slo": 5, "drill": 4, "incident": 18, "services": 9, "links": 6, "agents": 11,
    "deploys": 20, "timeline": 6, "ledger": 5, "sources": 6, "questions": 5, "beside": 18,
    "nodes": 9, "warnings": 9, "changes": 8,
    "trends": 7,
    "hosts": 7,
    "gaps": 4,
    "mutes": 9,
    "mute_targets": 5,
    "map": 4, "sites": 14, "externals": 3, "work": 12,
}  # fmt: skip


def test_rows_keep_the_columns_that_the_first_ui_clients_know() -> None:
    agent = next(iter(all_states()[-1].agents.values()))
    entry = replace(all_states()[-1].timeline[0], about=("payments",))
    state = ScreenState(1, agents={"a": replace(agent, quarantined=True)}, timeline=(entry,))

    body = msgspec.msgpack.decode(encode_changes(ScreenState(), state))

    assert {part: len(names) for part, names in COLUMNS.items()} == FIRST_WIDTHS
    assert [len(row) for row in body[Section.AGENTS][2]] == [1 + FIRST_WIDTHS["agents"]]
    assert [len(row) for row in body[Section.TIMELINE][1]] == [FIRST_WIDTHS["timeline"]]
    assert body[EXTENSION_SECTION] == [
        [Section.AGENTS, "a", "convicted", True],
        [Section.TIMELINE, 0, "about", ["payments"]],
    ]


def test_columns_and_sections_of_a_later_engine_are_ignored() -> None:
    agent = next(iter(all_states()[-1].agents.values()))
    body = msgspec.msgpack.decode(
        encode_changes(ScreenState(), ScreenState(1, agents={"a": agent}))
    )
    body[EXTENSION_SECTION] = [[Section.AGENTS, "a", "mood", "calm"], [99, 0, "x", 1]]

    changes = decode_changes(ScreenState(), msgspec.msgpack.encode(body))

    assert changes.agents == {"a": agent}


@pytest.mark.parametrize(
    "known", [StateSnapshot(8, 3, ScreenState()), StateSnapshot(7, 4, ScreenState())]
)
def test_a_binary_delta_on_another_state_is_refused(known: StateSnapshot) -> None:
    frame = delta_frame(
        BINARY, StateSnapshot(7, 3, ScreenState()), StateSnapshot(7, 5, all_states()[1]), 5
    )

    with pytest.raises(OutOfOrder):
        read_message(unframed(frame), known)
    assert read_message(unframed(frame), None) is None


@pytest.mark.parametrize("form", [BINARY, JSON])
def test_events_status_and_replies_survive_either_form(form: str) -> None:
    entry = replace(all_states()[-1].timeline[0], about=("payments",))
    batch = all_states()[-1].ledger[0]
    traced = TraceEvent(
        AgentId(AuthorId("a")), AgentId(AuthorId("b")), "PREPARE", 1, 2, b"12345678", 3, 4
    )
    events = LaneEventBatch(
        7,
        4,
        9,
        (
            LaneEvent(Lane.TIMELINE, "shop/checkout#1", timeline=entry),
            LaneEvent(Lane.LEDGER, ledger=batch),
            LaneEvent(Lane.TRACE, trace=traced),
        ),
    )
    reply = CommandReply("anna-1", False, "no")

    assert read_message(unframed(events_frame(form, events, 5)), None) == events
    assert read_message(
        unframed(status_frame(form, 7, RateStatus(5, "slow"), 5)), None
    ) == RateStatus(5, "slow")
    message = reply_message(form, 7, reply, 5)
    assert read_message(message if form == BINARY else message.decode(), None) == reply


@pytest.mark.parametrize("size", [0, 125, 126, 65_535, 65_536])
def test_a_frame_is_what_the_library_makes(size: int) -> None:
    payload = bytes(size)

    assert websocket_frame(payload, BINARY_OPCODE) == Frame(Opcode.BINARY, payload).serialize(
        mask=False
    )


@settings(max_examples=100, deadline=None)
@given(st.data())
def test_a_damaged_binary_frame_is_a_message_or_malformed(data: st.DataObject) -> None:
    old, new = all_states()[3], all_states()[-1]
    whole = unframed(delta_frame(BINARY, StateSnapshot(1, 2, old), StateSnapshot(1, 3, new), 5))
    assert isinstance(whole, bytes)
    frame = bytearray(whole)
    for _ in range(data.draw(st.integers(1, 4))):
        frame[data.draw(st.integers(0, len(frame) - 1))] = data.draw(st.integers(0, 255))
    cut = data.draw(st.integers(0, len(frame)))

    for damaged in (bytes(frame), bytes(frame[:cut])):
        try:
            read_message(damaged, StateSnapshot(1, 2, old))
        except Malformed, OutOfOrder:
            continue


@given(st.integers(1, 5), st.binary(max_size=200))
def test_any_bytes_behind_a_header_are_a_message_or_malformed(kind: int, body: bytes) -> None:
    try:
        read_message(
            pack_header(BinaryFrameKind(kind), 1, 3, 2, 5) + body,
            StateSnapshot(1, 2, all_states()[-1]),
        )
    except Malformed, OutOfOrder:
        return


def test_a_tick_in_which_a_fifth_of_fifty_agents_change_is_small() -> None:
    agents = {
        f"agent-{n}": AgentRow(
            f"agent-{n}", "detection", Health.OK, False, 3, 100, "idle", "", 0, 0.0
        )
        for n in range(50)
    }
    moved = agents | {
        f"agent-{n}": replace(
            agents[f"agent-{n}"], executed=101, phase="committed", vote="accept", age_s=2.0
        )
        for n in range(10, 20)
    }
    old, new = (
        ScreenState(1_790_000_000_000, agents=agents),
        ScreenState(1_790_000_000_100, agents=moved),
    )
    frame = delta_frame(BINARY, StateSnapshot(1, 2, old), StateSnapshot(1, 3, new), 5)

    assert len(frame) <= 512


@patiently
@given(states)
def test_nothing_changed_is_an_empty_difference_and_keeps_every_row(state: ScreenState) -> None:
    changes = diff(state, state)

    assert changes == StateChanges(at_ms=state.at_ms)
    assert changes.only_time
    assert apply(state, changes).services is state.services


@given(st.lists(small, max_size=8).map(tuple), st.lists(small, max_size=8).map(tuple))
def test_a_list_grows_to_the_new_one_by_dropping_and_appending(
    old: tuple[int, ...], new: tuple[int, ...]
) -> None:
    dropped, appended = list_delta(old, new)

    assert old[dropped:] + appended == new


def test_a_list_that_grew_by_one_travels_as_one() -> None:
    assert list_delta((1, 2, 3), (1, 2, 3, 4)) == (0, (4,))
    assert list_delta((1, 2, 3), (2, 3, 4)) == (1, (4,))
    assert list_delta((1, 2, 3), ()) == (3, ())


@pytest.mark.parametrize(("epoch", "base"), [(8, 3), (7, 2), (7, 4)])
def test_a_delta_on_another_state_is_refused(epoch: int, base: int) -> None:
    with pytest.raises(OutOfOrder):
        apply_delta(
            StateSnapshot(7, 3, ScreenState()), Delta(epoch, base, 5, StateChanges(at_ms=1))
        )


def test_the_deltas_of_a_whole_incident_lead_to_its_last_frame() -> None:
    frames = all_states()
    shown = StateSnapshot(1, 0, frames[0])

    for seq, (old, new) in enumerate(pairwise(frames)):
        shown = apply_delta(shown, Delta(1, seq, seq + 1, diff(old, new)))

    assert shown.state == frames[-1]


@given(st.binary(max_size=200) | st.text(max_size=200))
def test_bytes_from_anywhere_are_a_message_or_malformed(data: bytes | str) -> None:
    for decode in (decode_from_client, decode_from_server):
        try:
            decode(data)
        except Malformed:
            continue


@settings(max_examples=60, deadline=None)
@given(st.data())
def test_a_damaged_message_is_a_message_or_malformed(data: st.DataObject) -> None:
    whole = bytearray(encode_message(StateSnapshot(1, 2, all_states()[-1])))
    for _ in range(data.draw(st.integers(1, 4))):
        whole[data.draw(st.integers(0, len(whole) - 1))] = data.draw(st.integers(0, 255))

    try:
        decode_from_server(bytes(whole))
    except Malformed:
        return


@pytest.mark.parametrize(
    "message", [Hello("p", 1), CommandReply("c", False, "no"), CommandReply("c", True)]
)
def test_server_messages_survive_a_round_trip(message: Hello | CommandReply) -> None:
    assert decode_from_server(encode_message(message)) == message


@pytest.mark.parametrize("message", [StartStream(), Resync(), SignedCommand("c", b"\x00\xff")])
def test_client_messages_survive_a_round_trip(
    message: StartStream | Resync | SignedCommand,
) -> None:
    assert decode_from_client(encode_message(message)) == message


def test_an_oversized_command_is_malformed() -> None:
    with pytest.raises(Malformed, match="command has 20000 bytes"):
        decode_from_client(encode_message(SignedCommand("c", bytes(20_000))))
    with pytest.raises(Malformed, match="the limit is 65536"):
        decode_from_client(b" " * 70_000)


@given(st.integers(1, 10_000), st.integers())
def test_the_reconnect_delay_doubles_up_to_a_limit_with_jitter(attempt: int, seed: int) -> None:
    delay = delay_s(attempt, random.Random(seed))

    assert FIRST_DELAY_S / 2 <= delay <= MAX_DELAY_S
    assert delay <= FIRST_DELAY_S * math.ldexp(1, min(attempt - 1, 20))
