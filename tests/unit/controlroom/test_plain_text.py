"""The plain-text timeline matches a golden file, has no repeats and is safe for any terminal."""

from datetime import UTC
from itertools import pairwise

from msgspec.structs import replace

from controlroom.console.plain_text import EventLineFormatter, describe_changes
from engine.stream.connection import Connected, LinkEvent, ReconnectPending, StateReceived
from engine.stream.state import Health, ScreenState, TimelineEntry
from engine.stream.wire import StateSnapshot
from tests.console import briefed_states
from tests.incident_states import START_MS, all_states, calm

GOLDEN = """\
14:13:20  fleet         green: 8 services
14:13:20  swarm         ready: 5 agents, quorum 4, leader resolution-1
14:13:20  slo           checkout green; all requests succeeded in the last second
14:13:22  fleet         orders is broken
14:13:22  fleet         payments is broken: exited: signal 9
14:13:22  slo           checkout red; requests failed or were slow in the last second
14:13:22  detected      detection-1: checkout fails: orders errors 49 % (habit 0 %), 3 signals
14:13:22  confirmed     diagnosis-1: sees it too: orders errors 47 %
14:13:22  confirmed     prediction-1: sees it too: gateway errors 12 %
14:13:22  incident      #1 checkout fails
14:13:23  diagnosed     diagnosis-1: payments crash 0.97 (liveness of payments +4.2, errors \
orders>payments +3.1), orders errors 0.02, postgres slow 0.01; ruled out: gateway crash
14:13:23  incident      #1 payments crash
14:13:23  cause         #1 suspected: payments crashed
14:13:23  proposed      resolution-1: restart payments, low risk, undo none, reaches 3 services
14:13:23  fix           #1 restart payments (pid 4104, release 1.0.0)
14:13:23  risk          #1 low; affects payments, orders, gateway
14:13:24  voted         detection-1: accept: orders errors 51 % in its window (habit 0 %)
14:13:24  voted         diagnosis-1: accept: its ranking names payments
14:13:24  voted         prediction-1: abstain: no forecast for payments
14:13:25  voted         resolution-1: accept: its own plan
14:13:25  voted         communication-1: accept: the log says: connection refused by payments
14:13:26  decided       agents: accepted, 4 of 5 (3 needed)
14:13:26  certificate   agents: 5be1d04a5be1 signed by 4 of 5
14:13:26  acted         actuator: step 0 done, now pid 4242
14:13:27  fleet         green: 8 services
14:13:34  slo           checkout green; all requests succeeded in the last second
14:13:34  recovered     detection-1: attempt 1: the telemetry is back to normal
14:13:34  recovered     diagnosis-1: attempt 1: the telemetry is back to normal
14:13:34  recovered     prediction-1: attempt 1: the telemetry is back to normal
14:13:34  closed        shop/checkout#1: resolved, took 12 s
"""


def _event_lines(frames: list[ScreenState]) -> list[str]:
    return [
        line
        for old, new in pairwise([ScreenState(), *frames])
        for line in describe_changes(old, new, UTC)
    ]


def test_the_timeline_matches_the_golden_text() -> None:
    assert "\n".join(_event_lines(all_states())) + "\n" == GOLDEN


def test_nothing_is_printed_twice_when_states_are_skipped_or_repeated() -> None:
    frames = all_states()

    jumped = _event_lines([frames[0], frames[6], frames[6], frames[-1], frames[-1]])

    assert len(jumped) == len(set(jumped))
    assert [line for line in jumped if " closed " in line]


def test_the_same_state_again_is_worth_no_line() -> None:
    for frame in all_states():
        assert describe_changes(frame, replace(frame, at_ms=frame.at_ms + 1000), UTC) == []


def test_manual_work_on_a_service_is_printed_once() -> None:
    state = calm()
    work = "starting after a manual restart"
    row = replace(state.services["orders"], health=Health.WARN, worked_on=work)
    busy = replace(state, services={**state.services, "orders": row})

    assert _event_lines([state, busy, busy])[-1].endswith(f"fleet         orders: {work}")
    assert describe_changes(busy, busy, UTC) == []


def test_a_freeze_a_new_leader_and_notices_are_printed() -> None:
    state = calm()
    assert state.swarm is not None
    after = replace(
        state,
        swarm=replace(state.swarm, frozen=True, view=4, primary="detection-1"),
        notices=("telemetry is stale",),
    )

    assert [line[10:] for line in describe_changes(state, after, UTC)] == [
        "swarm         view 4: leader detection-1",
        "frozen        all automation",
        "notice        telemetry is stale",
    ]


def test_a_new_epoch_is_printed_with_its_policy() -> None:
    state = calm()
    assert state.swarm is not None
    epoch, policy = state.swarm.epoch + 1, "low ask, medium ask, high ask"

    after = replace(state, swarm=replace(state.swarm, epoch=epoch, policy=policy))

    assert [line[10:] for line in describe_changes(state, after, UTC)] == [
        f"swarm         epoch {epoch} begins; policy {policy}"
    ]


def test_a_service_that_only_warns_is_not_broken() -> None:
    state = calm()
    services = state.services | {"cart": replace(state.services["cart"], health=Health.WARN)}

    assert describe_changes(state, replace(state, services=services), UTC) == []


def test_no_text_can_send_terminal_escape_codes() -> None:
    state = calm()
    evil = TimelineEntry(START_MS, 1, "noted", "anna", "\x1b[2J\x9b31m\nfake line\r")

    (line,) = describe_changes(state, replace(state, timeline=(evil,)), UTC)

    assert line.isprintable()


def test_an_outage_is_printed_once_however_often_the_link_retries() -> None:
    formatter = EventLineFormatter(UTC)
    events: list[LinkEvent] = [
        ReconnectPending("nobody listens", 1, 1),
        ReconnectPending("nobody listens", 2, 2),
        Connected("ws://127.0.0.1:1"),
        StateReceived(StateSnapshot(1, 1, calm()), 1),
        ReconnectPending("nobody listens", 3, 1),
        Connected("ws://127.0.0.1:1"),
        StateReceived(StateSnapshot(2, 1, calm()), 1),
    ]

    lines = [line for event in events for line in formatter.take(event, START_MS)]

    assert [line[10:] for line in lines] == [
        "engine        not connected: nobody listens",
        "engine        connected",
        "fleet         green: 8 services",
        "swarm         ready: 5 agents, quorum 4, leader resolution-1",
        "slo           checkout green; all requests succeeded in the last second",
        "engine        not connected: nobody listens",
        "engine        connected",
    ]


def test_an_incident_that_is_shown_again_is_not_printed_again() -> None:
    formatter, frames = EventLineFormatter(UTC), all_states()
    last = frames[-1]
    assert last.incident is not None
    entry = TimelineEntry(START_MS, 900, "opened", "detection-1", "catalog is gone")
    other = replace(last, incident=replace(last.incident, key="shop/catalog#2"), timeline=(entry,))

    lines = [
        line
        for number, state in enumerate([*frames, other, last, other, last])
        for line in formatter.take(StateReceived(StateSnapshot(number + 1, 1, state), 1), START_MS)
    ]

    assert "\n".join(lines[:-2]) + "\n" == GOLDEN
    assert lines[-2].endswith("detection-1: catalog is gone")
    assert " shop/catalog#2: resolved" in lines[-1]


def test_the_fleet_is_not_green_while_an_incident_waits() -> None:
    frames = all_states()
    waiting = next(it for it in frames if it.incident is not None and not it.incident.closed_ms)
    healthy = replace(waiting, services=calm().services)

    assert not [line for line in describe_changes(waiting, healthy, UTC) if "green" in line]


def test_a_brief_is_printed_once_and_again_only_for_what_is_new() -> None:
    state = briefed_states.waiting()
    assert state.incident is not None
    first = "\n".join(describe_changes(briefed_states.quiet(), state))
    brief = replace(
        briefed_states.BRIEF, severity=2, impact="41% of requests have failed for 5 min"
    )

    later = describe_changes(state, replace(state, incident=replace(state.incident, brief=brief)))

    assert f"SEV1 #1 {brief.headline}" in first
    assert f"{briefed_states.COMMAND} (on db1)" in first
    assert [line.split(maxsplit=2)[2] for line in later] == [f"SEV2 #1 {brief.headline}"]


def test_an_incident_that_closes_while_another_is_open_is_reported() -> None:
    alone = all_states()[6]
    other = replace(alone.incident, key="shop/cart#2")
    both = replace(alone, beside={other.key: other})

    assert [it[10:] for it in describe_changes(both, alone, UTC)] == [
        "closed        shop/cart#2: no longer open"
    ]
    assert not any("closed" in it for it in describe_changes(both, ScreenState(), UTC))
