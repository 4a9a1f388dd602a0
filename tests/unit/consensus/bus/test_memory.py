"""The in-memory bus: ordered delivery by subject, with a bounded queue."""

from tests.memory_bus import MAX_QUEUED, MemoryBus
from tests.until import until


async def test_subscribers_receive_their_subjects_messages_in_order() -> None:
    bus, received = MemoryBus(), list[tuple[str, bytes]]()
    await bus.subscribe("pbft.*", lambda subject, payload: received.append((subject, payload)))

    for subject in ("pbft.a", "pbft.a.b", "other.a", "pbft.b"):
        await bus.publish(subject, subject.encode())

    await until(lambda: len(received) == 2)
    assert received == [("pbft.a", b"pbft.a"), ("pbft.b", b"pbft.b")]
    await bus.close()


async def test_the_newest_are_dropped_and_counted_when_too_many_wait() -> None:
    bus, received = MemoryBus(), list[bytes]()
    await bus.subscribe("a", lambda _subject, payload: received.append(payload))

    for number in range(MAX_QUEUED + 3):
        await bus.publish("a", b"%d" % number)

    assert bus.dropped == 3
    await until(lambda: len(received) == MAX_QUEUED)
    assert received[-1] == b"%d" % (MAX_QUEUED - 1)
    await bus.close()
