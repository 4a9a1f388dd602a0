"""A driver that steps replicas one transcript command at a time. Nothing happens on its own.

Messages stay in flight until ``deliver`` or ``settle`` delivers them or ``drop`` discards them.
Only ``tick`` advances time. The commands are the methods of ``Director`` that start with ``do_``.
"""

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, NamedTuple

from engine.consensus.clients import ClientTable
from engine.consensus.committee import Committee
from engine.consensus.effects import (
    AnyRecord,
    Broadcast,
    Compact,
    Effect,
    Event,
    Execute,
    PacketTrace,
    Persist,
    Receive,
    ReportEvidence,
    Send,
    Serve,
    Submit,
    Tick,
)
from engine.consensus.messages import (
    Commit,
    Entries,
    Packet,
    Prepare,
    ProposalPacket,
    Vote,
    decode_packet,
    encode_packet,
)
from engine.consensus.replica import Replica
from engine.consensus.resume import ReplicaStartState
from engine.consensus.settings import ConsensusSettings
from engine.core.codec import encode
from tests.ledgers import chain_after
from tests.scripts.wording import FIRST, Wording
from tests.unit.consensus.speaking import Speaker

if TYPE_CHECKING:
    from engine.core.types import LedgerEntry

STEP_MS = 50
MAX_ROUNDS = 40


class BadCommand(ValueError):
    """An invalid line in a transcript."""


class Posted(NamedTuple):
    """A message in flight."""

    source: int
    target: int
    frame: bytes


class Machine:
    """One replica and its disk, which survives crashes."""

    def __init__(self) -> None:
        self.records: list[AnyRecord] = []
        self.entries: list[LedgerEntry] = []
        self.replica: Replica | None = None


class Director:
    """A cluster that advances only on command."""

    def __init__(self) -> None:
        """Start without a cluster. The first command creates it."""
        self.lines: list[str] = []

    def run(self, line: str) -> str:
        """Run one command and return its output."""
        verb, *words = line.split()
        command: Callable[[list[str]], None] | None = getattr(self, f"do_{verb}", None)
        if command is None:
            raise BadCommand(f"no command is called {verb!r}")
        self.lines = []
        command(words)
        return "\n".join(self.lines) or "nothing happens"

    # --- setup and crashes ------------------------------------------------------------------------

    def do_cluster(self, words: list[str]) -> None:
        """``cluster n=4 f=1 [quorum=Q] [period=K]``: create replicas, all in view 0."""
        given = {name: int(value) for name, _, value in (word.partition("=") for word in words)}
        n, f = given["n"], given["f"]
        self.speaker = Speaker(n, f)
        self.quorum = given.get("quorum", self.speaker.committee.quorum)
        self.settings = ConsensusSettings(
            checkpoint_period=given.get("period", 64), batch_submissions=4
        )
        self.wording = Wording(self.speaker.committee, self.speaker.digest(()))
        self.machines = [Machine() for _ in range(n)]
        self.wire: list[Posted] = []
        self.now_ms = 0
        for replica_index in range(n):
            self._start(replica_index)
        self.lines = [f"{n} replicas, quorum {self.quorum}; replica 0 leads view 0"]

    def _start(self, replica_index: int) -> None:
        machine, members = self.machines[replica_index], self.speaker.members
        committee = Committee(members.genesis, members.verifier)
        committee.quorum = self.quorum
        clients, chain = ClientTable(), committee.cluster
        for entry in machine.entries:
            clients.note(entry)
            chain = chain_after(chain, entry, committee.cluster, committee.epoch)
        agent = members.ids[replica_index]
        resume = ReplicaStartState((len(machine.entries), chain), clients, machine.records)
        machine.replica = Replica(committee, agent, members.signers[agent], self.settings, resume)
        self._step(replica_index, Tick(self.now_ms))
        self.lines.clear()

    def do_crash(self, words: list[str]) -> None:
        """``crash 0 ...``: stop these replicas. Their disks and messages in flight remain."""
        for replica_index in map(int, words):
            self.machines[replica_index].replica = None
            self.lines.append(f"{replica_index} is down")

    def do_restart(self, words: list[str]) -> None:
        """``restart 0 ...``: restart these replicas from their vote log and ledger."""
        for replica_index in map(int, words):
            self._start(replica_index)
        self.do_state(words)

    # --- submissions and Byzantine messages -------------------------------------------------------

    def _batch(self, words: Iterable[str]) -> tuple[bytes, ...]:
        letters = "".join(words).strip("[]")
        members = self.speaker.members
        batch = tuple(members.submission(ord(letter) - FIRST) for letter in letters)
        self.wording.learn(self.speaker.digest(batch), batch)
        return batch

    def do_submit(self, words: list[str]) -> None:
        """``submit a to 0 1``: deliver the operator's submission ``a`` to these replicas."""
        what, where = _split(words, "to")
        for replica_index in map(int, where):
            for frame in self._batch(what):
                self._step(replica_index, Submit(frame))

    def do_lie(self, words: list[str]) -> None:
        """``lie by 0: pre-prepare v0 #1 [a] to 1 2``: sign and send this as a Byzantine replica."""
        (by,), words = (
            _split(words[1:], ":") if ":" in words else ([words[1].rstrip(":")], words[2:])
        )
        what, where = _split(words, "to")
        kind, view, number = what[0], int(what[1][1:]), int(what[2][1:])
        batch = self._batch(what[3:])
        digest, it, byzantine_replica = self.speaker.digest(batch), self.speaker, int(by)
        packet: Packet
        if kind == "pre-prepare":
            packet = ProposalPacket(
                it.pre_prepare(view, number, digest, by=byzantine_replica), batch
            )
        else:
            vote = Prepare if kind == "prepare" else Commit
            packet = Vote(it.sign(vote(*it.head, byzantine_replica, view, number, digest)))
        for target in map(int, where):
            self.wire.append(Posted(byzantine_replica, target, encode_packet(packet)))
        self.lines.append(f"{by} sends {self.wording.packet(packet)} to {' '.join(where)}")

    # --- the wire ----------------------------------------------------------------------------

    def do_deliver(self, words: list[str]) -> None:
        """``deliver [KIND] [from 0 1] [to 2 3]``: deliver the messages now in flight, in order."""
        chosen, self.wire = self._choose(words)
        for posted in chosen:
            self._arrive(posted)

    def do_drop(self, words: list[str]) -> None:
        """``drop [KIND] [from ...] [to ...]``: discard the messages now in flight."""
        chosen, self.wire = self._choose(words)
        self.lines.append(f"{len(chosen)} messages are lost")

    def do_settle(self, words: list[str]) -> None:
        """``settle [from ...] [to ...]``: deliver repeatedly until no message is in flight."""
        for _ in range(MAX_ROUNDS):
            chosen, self.wire = self._choose(words)
            if not chosen:
                return
            for posted in chosen:
                self._arrive(posted)
        raise BadCommand("the cluster does not settle")

    def _choose(self, words: list[str]) -> tuple[list[Posted], list[Posted]]:
        before, targets = _split(words, "to")
        kinds, sources = _split(before, "from")
        chosen: list[Posted] = []
        kept: list[Posted] = []
        for posted in self.wire:
            kind = self.wording.packet(decode_packet(posted.frame)).split()[0]
            fits = (
                (not kinds or kind in kinds)
                and (not sources or str(posted.source) in sources)
                and (not targets or str(posted.target) in targets)
            )
            (chosen if fits else kept).append(posted)
        return chosen, kept

    def _arrive(self, posted: Posted) -> None:
        agent = self.speaker.members.ids[posted.source]
        packet_text = self.wording.packet(decode_packet(posted.frame))
        because = f"{packet_text} from {posted.source}"
        self._step(posted.target, Receive(agent, posted.frame), because)

    # --- time --------------------------------------------------------------------------------

    def do_tick(self, words: list[str]) -> None:
        """``tick 800 [at 0 1]``: advance all replicas, or these, by that many milliseconds."""
        amount, replica_indexes = _split(words, "at")
        chosen = [int(replica_index) for replica_index in replica_indexes] or range(
            len(self.machines)
        )
        for _ in range(0, int(amount[0]), STEP_MS):
            self.now_ms += STEP_MS
            for replica_index in chosen:
                self._step(replica_index, Tick(self.now_ms))

    def do_state(self, words: list[str]) -> None:
        """``state [0 1]``: print the state of these replicas, or of all."""
        for replica_index in map(int, words or map(str, range(len(self.machines)))):
            machine = self.machines[replica_index]
            ledger = " ".join(
                self.wording.learn(self.speaker.digest(entry.batch), entry.batch)
                for entry in machine.entries
            )
            replica = machine.replica
            view = "down" if replica is None else f"view {replica.view}"
            changing = "" if replica is None or replica.entered else " (not entered)"
            self.lines.append(f"{replica_index}: {view}{changing}, ledger {ledger or 'empty'}")

    # --- effects -----------------------------------------------------------------------------

    def _step(self, replica_index: int, event: Event, because: str = "") -> None:
        machine = self.machines[replica_index]
        if machine.replica is None:
            return
        done: list[str] = []
        for effect in machine.replica.step(event):
            self._carry_out(replica_index, effect, done)
        if done:
            opening = f"{replica_index} receives {because}: " if because else f"{replica_index}: "
            self.lines.append(opening + "; ".join(done))

    def _carry_out(self, replica_index: int, effect: Effect, done: list[str]) -> None:
        machine = self.machines[replica_index]
        ids = self.speaker.members.ids
        match effect:
            case Persist():
                machine.records.extend(effect.records)
            case Compact():
                machine.records = list(effect.records)
                done.append("discards the log up to the checkpoint")
            case Broadcast():
                self._post(replica_index, range(len(ids)), effect.frame, done)
            case Send():
                target = ids.index(effect.peer)
                self._post(replica_index, [target], effect.frame, done, f" to {target}")
            case Serve():
                found = machine.entries[effect.first - 1 : effect.first - 1 + effect.limit]
                target = ids.index(effect.peer)
                frame = encode(Entries(tuple(found)))
                self._post(replica_index, [target], frame, done, f" to {target}")
            case Execute():
                machine.entries.append(effect.entry)
                batch = effect.entry.batch
                words = self.wording.learn(self.speaker.digest(batch), batch)
                done.append(f"EXECUTES #{effect.entry.sequence_number} {words}")
            case ReportEvidence():
                done.append(self.wording.evidence(effect.evidence))
            case PacketTrace() if effect.refused:
                done.append(f"rejected, {effect.refused}")
            case _:
                pass

    def _post(
        self, source: int, targets: Iterable[int], frame: bytes, done: list[str], whom: str = ""
    ) -> None:
        packet = decode_packet(frame)
        if isinstance(packet, ProposalPacket):
            message = self.speaker.committee.read(packet.frame)
            self.wording.learn(getattr(message, "digest", b""), packet.batch)
        self.wire += [Posted(source, target, frame) for target in targets if target != source]
        words = self.wording.packet(packet)
        signer = source
        if isinstance(packet, Vote):
            signer = self.speaker.committee.read(packet.frame).replica
        if signer != source:
            done.append(f"forwards {words} of {signer}{whom}")
        elif not words.startswith("status"):
            done.append(f"sends {words}{whom}")


def _split(words: list[str], at: str) -> tuple[list[str], list[str]]:
    if at not in words:
        return words, []
    where = words.index(at)
    return words[:where], words[where + 1 :]
