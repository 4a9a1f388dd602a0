"""The actuator: carries out what a certificate allows, once, and says what came of it.

Intent is on disk before the effect and the effect is followed by an observation. After a crash an
intended step is done, not done or unknown: done is reported, not done may be carried out while the
certificate lasts, and unknown goes back to the council. Nothing is repeated blindly.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import Protocol

import msgspec
import structlog

from engine.actuator.journal import FreezeState, Journal, JournalEntry, Progress
from engine.actuator.orders_and_limits import (
    LAPSED,
    Conditions,
    Order,
    circumstance_objection,
    operator_orders,
    proof_objection,
    steps_of,
)
from engine.clock import Clock
from engine.cluster.constitution import amendments_of, law_of
from engine.cluster.fleet_manifest import Manifest
from engine.cluster.genesis import Genesis
from engine.cluster.policy import Rules
from engine.cluster.policy_in_force import Law, founding_law
from engine.codec import NO_DIGEST, Malformed, decode, digest_of, encode
from engine.ports import ActionKey, Executor, Report
from engine.signing import Domain, Verifier
from engine.telemetry.shortening import in_the_middle
from engine.vocabulary import (
    MAX_TEXT,
    Acted,
    Digest,
    Duty,
    Explained,
    Frozen,
    Operation,
    OutcomeKind,
    Policy,
    Post,
    Repair,
    Signed,
    Submission,
    Thawed,
    Undone,
)

RETRY_S = 0.5
"""Between two questions to an executor that cannot be reached."""
OBSERVATION_TRIES = 20
HOLD_WITHIN_S = 2.0
"""To get a reason ordered; the next orders wait for that."""
MAX_AHEAD_MS = 600_000
"""Of an operator's clock, by which words of freezing and thawing are numbered."""
MAX_HELD = 64
"""Steps that something holds back, of which it is known what was said about them."""
MAX_REFUSALS = 64
"""Refused freezes and unfreezes that are remembered as logged."""
SCATTERED = "its services stand at several places, and no hands reach them all"

log = structlog.get_logger()


class Reporter(Protocol):
    """Gets operations of the actuator ordered."""

    async def submit(self, operations: Sequence[Operation]) -> int:
        """Return the sequence number under which ``operations`` were ordered."""
        ...


class Actuator:
    """The only process that changes anything."""

    def __init__(
        self,
        genesis: Genesis,
        rules: Rules,
        manifest: Manifest,
        verifier: Verifier,
        journal: Journal,
        executor: Executor,
        reporter: Reporter,
        clock: Clock,
        *,
        retry_s: float = RETRY_S,
        place: str = "",
    ) -> None:
        """Take everything that it needs; it opens nothing itself.

        At a ``place`` of its own it acts on the services that the fleet has there, and on no others.
        """
        self._place = place
        self._constitutions: list[Genesis] = [genesis]
        self._laws = [founding_law(genesis, rules, manifest)]
        """What counted in each epoch: policy, fleet and catalogue come from what was proved."""
        self._verifier = verifier
        self._journal = journal
        self._executor = executor
        self._reporter = reporter
        self._clock = clock
        self._one_at_a_time = asyncio.Lock()
        self._retry_s = retry_s
        self._last_refusal = ""
        self._refused: deque[bytes] = deque(maxlen=MAX_REFUSALS)
        self._held: dict[ActionKey, str] = {}
        """What the council was told of steps that may not be done now."""
        self.another_fleet = asyncio.Event()
        """Set when another fleet counts: its services may be bound to other hands."""
        self.retired = asyncio.Event()
        """Set once nothing is being carried out, and nothing will be."""
        self.bound: Mapping[str, str] = {}
        """By service, the digest of what the settings bind it to now."""

    @property
    def constitutions(self) -> Sequence[Genesis]:
        """The genesis, and every charter that was proved to this actuator."""
        return self._constitutions

    @property
    def _genesis(self) -> Genesis:
        """The newest constitution that was proved to this actuator."""
        return self._constitutions[-1]

    @property
    def _law(self) -> Law:
        """What counts now."""
        return self._laws[-1]

    @property
    def is_frozen(self) -> bool:
        """Whether an operator has stopped all automation."""
        return self._journal.frozen

    @property
    def freeze_state(self) -> FreezeState:
        """The freeze state with its counter and the signed freeze."""
        return self._journal.freeze_state

    @property
    def fleet(self) -> Manifest:
        """The fleet that counts now."""
        return self._law.fleet

    def begin(self, charter: Genesis) -> None:
        """Obey in the epoch of ``charter`` from now on; a quorum of the last one has proved it."""
        assert charter.epoch == len(self._constitutions), "charters come one after another"
        log.warning("epoch_begins", epoch=charter.epoch)
        self._constitutions.append(charter)
        self._laws.append(law_of(charter, self._laws[0]))
        if self._laws[-1].fleet.watched != self._laws[-2].fleet.watched:
            self.another_fleet.set()

    async def settle(self) -> None:
        """Finish what a crash interrupted; called once, before any order is taken."""
        async with self._one_at_a_time:
            for entry in self._journal.unsettled():
                await self._resume(entry)

    async def retire(self) -> None:
        """End what is being carried out when another fleet counts, and begin nothing more."""
        await self.another_fleet.wait()
        await self._one_at_a_time.acquire()
        self.retired.set()

    async def obey(self, raw: bytes) -> None:
        """Carry out one encoded ``Order`` if it is proven and nothing stands against it."""
        try:
            order = decode(raw, Order)
        except Malformed as error:
            log.warning("order_malformed", why=str(error))
            return
        async with self._one_at_a_time:
            await self._obey(order)

    def _places_of(self, order: Order) -> set[str]:
        """Where the services stand that ``order`` acts on."""
        specs = (self._law.fleet.spec(it.service) for it in order.certificate.plan.actions)
        return {spec.place if spec is not None else "" for spec in specs}

    async def _obey(self, order: Order) -> None:
        places = self._places_of(order)
        is_scattered = len(places) > 1
        # The engine's hands speak for all where no hands reach everything.
        if self._place != ("" if is_scattered else places.pop()):
            return
        steps = steps_of(order)
        entries = [self._journal.entry(key) for key, _ in steps]
        if all(entry is not None and entry.progress is Progress.REPORTED for entry in entries):
            return
        law = self._law_for(order)
        objection = proof_objection(
            order, self._constitutions, law.fleet, self._verifier, law.catalogue
        )
        if objection:
            self._refuse("order_refused", objection)
            return
        if is_scattered:
            # What is bound here by the name of a service elsewhere is another one, or what it was before.
            self._refuse("order_refused", SCATTERED)
            await self._hold(steps[0][0], SCATTERED)
            return
        for key, action in steps:
            entry = self._journal.entry(key)
            report = await (self._resume(entry) if entry else self._begin(key, action, order))
            if report is None or report.outcome is not OutcomeKind.DONE:
                return

    async def _begin(self, key: ActionKey, action: Repair, order: Order) -> Report | None:
        """Carry out a step for the first time; None when something stands against it now."""
        conditions = self._conditions(order)
        objection = self._objection_now(order, conditions) or self._unbound(action)
        if objection:
            self._refuse("order_not_now", objection)
            await self._hold(key, objection)
            return None
        self._journal.intend(key, order, conditions.now_ms, self._clock.monotonic_ns())
        return await self._finish(key, await self._perform(key, action))

    async def _resume(self, entry: JournalEntry) -> Report:
        """Go on with a step that was begun before."""
        if entry.report is not None:
            if entry.progress is Progress.FINISHED:
                await self._report(entry.key, entry.report)
            return entry.report
        action = dict(steps_of(entry.order))[entry.key]
        report = await self._observe(entry.key, action)
        if report.outcome is OutcomeKind.NOT_DONE and self._may_still(entry):
            report = await self._perform(entry.key, action)
        return await self._finish(entry.key, report)

    def _may_still(self, entry: JournalEntry) -> bool:
        """Whether a step that was begun, and is known not to be done, may be done now."""
        # It was counted against the rate when it was intended.
        conditions = msgspec.structs.replace(self._conditions(entry.order), recent_actions=0)
        return not self._objection_now(entry.order, conditions)

    def _law_for(self, order: Order) -> Law:
        """What counted when ``order`` was certified, as far as it may still count."""
        epoch = order.certificate.body.epoch
        return self._laws[epoch] if 0 <= epoch < len(self._laws) else self._law

    def _objection_now(self, order: Order, conditions: Conditions) -> str:
        mode = self._law.mode(order.certificate.plan)
        if mode is Policy.AUTO and order.certificate.body.approval != NO_DIGEST:
            # The council asked: for a repair that was new there. What is approved lives longer.
            mode = Policy.ASK
        return circumstance_objection(order, self._law.rules, conditions, mode)

    def _unbound(self, action: Repair) -> str:
        """Why the settings name other hands for a service than operators ordered; empty when not."""
        spec = self._law.fleet.spec(action.service)
        pinned = spec.bound if spec is not None else ""
        if pinned and self.bound.get(action.service, "") != pinned:
            return f"the settings bind {action.service} to something else than was ordered"
        return ""

    def _conditions(self, order: Order) -> Conditions:
        by_operator = bool(order.undo_orders) and operator_orders(
            order, self._constitutions, self._verifier
        )
        return self._journal.conditions(order, self._clock.unix_ms(), by_operator=by_operator)

    def _refuse(self, event: str, why: str) -> None:
        """Say it once: agents send an order again and again until it is reported on."""
        if why != self._last_refusal:
            self._last_refusal = why
            log.warning(event, why=why)

    async def _hold(self, key: ActionKey, why: str) -> None:
        """Have the log say what keeps a step from being done, so that nobody has to guess it.

        Once for each reason, as agents send an order again and again; and that time went by says less
        than what it went by with.
        """
        said = self._held.get(key)
        if said == why or (said and why == LAPSED) or self._law.fold == 1:
            return
        try:
            # Without a quorum nothing is ordered, but what was certified before may still be done.
            async with asyncio.timeout(HOLD_WITHIN_S):
                await self._reporter.submit([_explained(key, why)])
        except TimeoutError:
            return
        self._held[key] = why
        while len(self._held) > MAX_HELD:
            del self._held[next(iter(self._held))]

    async def _perform(self, key: ActionKey, action: Repair) -> Report:
        log.info("acting", certificate=key.certificate.hex()[:12], step=key.step, undo=key.undo)
        try:
            return await self._executor.perform(key, action)
        except OSError as error:
            log.warning("executor_unreachable", why=str(error))
            return await self._observe(key, action)

    async def _observe(self, key: ActionKey, action: Repair) -> Report:
        for _ in range(OBSERVATION_TRIES):
            try:
                return await self._executor.observe(key, action)
            except OSError as error:
                log.warning("executor_unreachable", why=str(error))
                await asyncio.sleep(self._retry_s)
        return Report(OutcomeKind.UNKNOWN, reason="the executor cannot be reached")

    async def _finish(self, key: ActionKey, report: Report) -> Report:
        self._journal.finish(key, report, self._clock.monotonic_ns())
        log.info("acted", step=key.step, outcome=str(report.outcome), why=report.reason)
        await self._report(key, report)
        return report

    async def _report(self, key: ActionKey, report: Report) -> None:
        certificate = Digest(key.certificate)
        operation: Operation
        if key.undo:
            operation = Undone(certificate, key.step, report.outcome)
        else:
            operation = Acted(certificate, key.step, report.outcome, report.generation)
        operations: list[Operation] = [operation]
        if report.reason and report.outcome is not OutcomeKind.DONE and self._law.fold > 1:
            # Before the report: what follows from that is told with the reason.
            operations.insert(0, _explained(key, report.reason))
        await self._reporter.submit(operations)
        self._journal.reported(key)

    # --- freeze: one operator's word is enough, and no quorum is asked ----------------------------

    def freeze_or_thaw(self, raw: bytes) -> str:
        """Obey an operator's signed ``Frozen`` or ``Thawed``.

        Returns:
            ``frozen`` or ``thawed``, or ``refused: ...`` with the reason.
        """
        return self._switch(raw, self._apply_command)

    def catch_up(self, raw: bytes) -> str:
        """Apply the newest freeze or unfreeze of the ledger, which may be from an earlier epoch.

        Returns the same as ``freeze_or_thaw``.
        """
        return self._switch(raw, self._apply_missed)

    def adopt_freeze(self, raw: bytes) -> str:
        """Apply a freeze that a peer passes on, if it is newer than the last freeze or unfreeze here.

        An operator or a node may have signed it. Returns the same as ``freeze_or_thaw``.
        """
        return self._switch(raw, self._apply_adopted)

    def _switch(self, raw: bytes, apply: Callable[[Signed, Submission], None]) -> str:
        """Call ``apply``, which raises ``Malformed`` to refuse, and log the change or the refusal."""
        before = self._journal.freeze_state
        try:
            signed = decode(raw, Signed)
            submission = decode(signed.payload, Submission)
            apply(signed, submission)
        except Malformed as error:
            # Peers and the engine repeat a command, so each refusal is logged once.
            if (refused := digest_of("refused", raw, str(error).encode())) not in self._refused:
                self._refused.append(refused)
                log.warning("freeze_command_refused", why=str(error), frozen=before.frozen)
            return f"refused: {error}"
        after = self._journal.freeze_state
        answer = "frozen" if after.frozen else "thawed"
        if after != before:
            log.warning(answer, by=submission.author)
        return answer

    def _apply_command(self, signed: Signed, submission: Submission) -> None:
        self._require_operator(signed, submission, self._genesis.epoch)
        match submission.operations:
            case (Frozen(),):
                self._freeze(signed, submission)
            case (Thawed(),):
                # The log keeps every thaw: one sent again by somebody else must not take.
                if submission.epoch != self._genesis.epoch:
                    raise Malformed("of another epoch")
                self._unfreeze(submission)
            case _:
                raise Malformed("neither a freeze nor a thaw")

    def _apply_missed(self, signed: Signed, submission: Submission) -> None:
        match submission.operations:
            case (Frozen(),):
                # A freeze is fail-safe, so it holds even if its operator was revoked later.
                self._require_operator(signed, submission, self._known_epoch(submission))
                self._freeze(signed, submission)
            case (Thawed(),):
                # A revoked key could sign for an old epoch at any time, so it unfreezes nothing.
                self._require_operator(signed, submission, self._genesis.epoch)
                state = self._journal.freeze_state
                if state.frozen or submission.counter > state.counter:
                    self._unfreeze(submission)
            case _:
                raise Malformed("neither a freeze nor a thaw")

    def _apply_adopted(self, signed: Signed, submission: Submission) -> None:
        if [type(it) for it in submission.operations] != [Frozen]:
            raise Malformed("a node can pass on a freeze, but not an unfreeze")
        node = amendments_of(self._genesis).posts.get(submission.author)
        if node is not None and node.post is Post.HANDS:
            self._require_signature(signed, submission, node.public_key)
        else:
            self._require_operator(signed, submission, self._genesis.epoch)
        # With a capped counter, a freeze from the far future would return after every unfreeze.
        if submission.counter > self._latest_counter():
            raise Malformed(f"the clock of {submission.author} is more than ten minutes ahead")
        if submission.counter > self._journal.freeze_state.counter:
            self._freeze(signed, submission)

    def _known_epoch(self, submission: Submission) -> int:
        return min(max(submission.epoch, 0), self._genesis.epoch)

    def _require_operator(self, signed: Signed, submission: Submission, epoch: int) -> None:
        key = self._constitutions[epoch].operators.get(submission.author)
        self._require_signature(signed, submission, key)
        if not self._laws[epoch].lets(submission.author, Duty.RESPOND):
            raise Malformed("it takes another duty than this operator has")

    def _require_signature(self, signed: Signed, submission: Submission, key: bytes | None) -> None:
        if key is None or submission.cluster != self._genesis.cluster:
            raise Malformed("not signed by an operator of this cluster")
        if not self._verifier.verify(key, Domain.SUBMISSION, signed.payload, signed.signature):
            raise Malformed("the signature does not verify")

    def _latest_counter(self) -> int:
        """Return the highest counter that is accepted, so that no freeze outranks every later unfreeze."""
        return self._clock.unix_ms() + MAX_AHEAD_MS

    def _freeze(self, signed: Signed, submission: Submission) -> None:
        counter = min(submission.counter, self._latest_counter())
        if not self._journal.freeze(counter, digest_of("freeze", signed.payload), encode(signed)):
            raise Malformed("obeyed and thawed before; freeze anew")

    def _unfreeze(self, submission: Submission) -> None:
        if submission.counter > self._latest_counter():
            raise Malformed("your clock is ahead of the actuator's; set it, and thaw anew")
        if not self._journal.thaw(submission.counter):
            raise Malformed("older than the last word")


def _explained(key: ActionKey, why: str) -> Explained:
    return Explained(Digest(key.certificate), key.step, in_the_middle(why, MAX_TEXT), key.undo)
